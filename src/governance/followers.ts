/** Lists the admitted followers, and changes `followers.json` of a producer, which its node signs. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CLAUSE, clausesUnder, subjectsOf } from "../../chain/producers/clauses.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { configurationsOf, type SetsFrom } from "../../chain/producers/producerSets.ts";
import { termsOf } from "../../chain/producers/terms.ts";
import {
  type Decision,
  DECISIONS_MAX,
  FOLLOWER_NAME_BYTES,
  type FollowerList,
  FOLLOWERS_MAX,
  mergeDecisions,
} from "../../consensus/replica/membership/followerList.ts";
import {
  CLOCK_AHEAD_MS,
  predecessorsOf,
  replacedBy,
  type SetHistory,
  withRevocations,
} from "../../consensus/replica/membership/succession.ts";
import {
  admissionsIn,
  decisionsInForce,
  FOLLOWERS_FILE,
  isFollowerName,
  type OwnDecision,
  readDecisions,
  readFollowerLists,
  withLastDecisions,
  writeDecisions,
} from "../directory/followersFile.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { readPublicKey } from "../directory/keys.ts";
import { ChainDirectory } from "../inspect/chainDirectory.ts";
import { acquireLock } from "../storage/lock.ts";
import { StorageError } from "../storage/types.ts";
import { Failure, orFail } from "../system/failure.ts";
import { nameOrKey, printable } from "../system/shownText.ts";
import { whyNotWritten } from "../system/systemError.ts";

/** Longest wait for a running node, which reads the file every second. */
const SIGNED_WITHIN_MS = 15_000;
const LOOK_EVERY_MS = 50;

/** The producers and follower admissions, as read from a node's directory. */
export interface Known {
  readonly dir: string;
  readonly self: string;
  readonly isPrivate: boolean;
  /** Node keys that the producers have barred. */
  readonly barred: readonly string[];
  readonly producers: readonly ProducerEntry[];
  /** The decisions in `followers.json`. */
  readonly inFile: readonly OwnDecision[];
  readonly history: readonly SetsFrom[];
  /** Height of the newest block. */
  readonly height: number;
  /** The signed lists of all producers. */
  readonly lists: readonly FollowerList[];
  readonly formerLists: readonly FollowerList[];
}

/** An admission by one producer. */
export interface Follower {
  readonly key: string;
  readonly name: string;
  readonly producer: { readonly key: string; readonly name: string };
  /** Time of the admission, ms since the epoch. */
  readonly since: number;
  /** True if the producers have barred the follower, so that the admission has no effect. */
  readonly barred?: true;
}

/** The effect of an admission or a revocation. */
export interface AccessChange {
  readonly key: string;
  readonly name: string;
  readonly admitted: boolean;
  /** Whether the node has signed the decision. Otherwise it does so when it runs as a producer. */
  readonly inForce: boolean;
  readonly alsoAdmittedBy: readonly Follower["producer"][];
  /** Whether the chain is private. */
  readonly private: boolean;
  /** Whether the follower is a producer, too. Then it needs no admission. */
  readonly isProducer: boolean;
}

/** The admissions of all producers, as a node's directory knows them. Throws a Failure. */
export function listFollowers(dir: string): { readonly private: boolean; readonly followers: readonly Follower[] } {
  const known = knownIn(dir);
  return { private: known.isPrivate, followers: followersOf(known) };
}

/** Admits a follower. Without a name it keeps the one that it had. Rejects with a Failure. */
export async function admitFollower(
  dir: string,
  given: { readonly key: string; readonly name?: string | undefined },
): Promise<AccessChange> {
  const known = knownIn(dir);
  if (!isProducer(known)) {
    const remedy = `run this command in the directory of one of them: ${known.producers.map(nameOrKey).join(", ")}`;
    throw new Failure("refused", `only producers admit followers, and ${dir} is not a producer's directory; ${remedy}`);
  }
  const own = ownDecisions(known);
  const { key } = given;
  if (known.barred.includes(key)) {
    const remedy = `they can undo that with: cairn producers propose DIR --unbar ${key}`;
    throw new Failure("refused", `the producers have barred this key, so it gets no links; ${remedy}`);
  }
  const name = given.name ?? own.find((each) => each.key === key)?.name ?? "";
  if (!isFollowerName(name))
    throw new Failure("invalid", `--name: must be printable text of at most ${FOLLOWER_NAME_BYTES} bytes`);
  const others = own.filter((each) => each.admitted && each.key !== key);
  if (others.length >= FOLLOWERS_MAX)
    throw new Failure("refused", `a producer admits at most ${FOLLOWERS_MAX} followers; revoke one first`);
  const namesake = others.find((each) => name !== "" && each.name === name);
  if (namesake !== undefined) {
    const remedy = "revoke that follower first, or give this one another --name";
    throw new Failure("refused", `${printable(name)} is admitted with the key ${namesake.key}; ${remedy}`);
  }
  return await decide(known, { key, name, admitted: true });
}

/**
 * Revokes an admission of this directory's producer. Rejects with a Failure.
 * @param text name of the follower, its key, or the beginning of its key
 * @param node how messages call the follower
 */
export async function revokeFollower(dir: string, text: string, node = text): Promise<AccessChange> {
  const known = knownIn(dir);
  const isMeant = ({ key, name }: Pick<Decision, "key" | "name">): boolean =>
    (name !== "" && name === text) || (text.length >= 8 && key.startsWith(text.toLowerCase()));
  const meant = ownDecisions(known).filter(isMeant);
  const admitted = meant.filter((each) => each.admitted);
  const [found, second] = admitted.length > 0 ? admitted : meant;
  if (second !== undefined) throw new Failure("invalid", `${node} matches several followers; give the whole key`);
  if (found !== undefined) return await decide(known, { key: found.key, name: found.name, admitted: false });
  const foreign = followersOf(known).find(isMeant);
  const why =
    foreign !== undefined
      ? `is admitted by ${nameOrKey(foreign.producer)}, and only that producer can revoke it`
      : known.producers.some(isMeant)
        ? "is a producer; the producers remove it with: cairn producers propose --remove"
        : `is not a follower of this producer; cairn followers ${dir} lists them`;
  throw new Failure("refused", `${node} ${why}`);
}

/** Stores an admission or a revocation, and waits until a running producer has signed it. */
async function decide(known: Known, content: Omit<Decision, "at">): Promise<AccessChange> {
  const { key, name, admitted } = content;
  const decision: OwnDecision = { ...content, at: nextTime(known, [key]), height: known.height };
  const { current, inForce } = await record(known, [decision]);
  if (hasEnded(current, decision)) return decide(current, content);
  const alsoAdmittedBy = followersOf(known)
    .filter((each) => each.key === key && each.producer.key !== known.self)
    .map(({ producer }) => producer);
  const isMember = current.producers.some((each) => each.key === key);
  return { key, name, admitted, inForce, alsoAdmittedBy, private: known.isPrivate, isProducer: isMember };
}

/** Returns a timestamp after all earlier decisions about these keys, even if the clock was set back. */
export function nextTime(known: Known, keys: readonly string[]): number {
  const now = Date.now();
  // A decision that is older than all the others would find no room in a full list.
  const before = ownDecisions(known).filter(({ key, at }) => keys.includes(key) || at <= now + CLOCK_AHEAD_MS);
  return Math.min(Number.MAX_SAFE_INTEGER, Math.max(now, ...before.map(({ at }) => at + 1)));
}

/** Stores admissions and revocations, and waits until a running producer has signed them. Rejects with a Failure. */
export async function record(
  known: Known,
  decisions: readonly OwnDecision[],
): Promise<{ readonly current: Known; readonly inForce: boolean }> {
  const { dir, inFile } = known;
  const own = ownDecisions(known);
  // A full list evicts its oldest decision, so admissions get a new timestamp.
  const isStillAdmitted = (each: Decision): boolean =>
    each.admitted &&
    decisions.every(({ key }) => key !== each.key) &&
    own.some((newest) => newest.key === each.key && newest.admitted);
  const at = nextTime(known, []);
  const isFull = own.length + decisions.length > DECISIONS_MAX;
  const made = isFull ? decisions.map((each) => ({ ...each, at: Math.max(at, each.at) })) : decisions;
  const renewed = isFull ? inFile.filter(isStillAdmitted).map((each) => ({ ...each, at })) : [];
  // Revocations that this key has signed are copied into `followers.json` if it lacks them.
  const revoked = own.filter(
    ({ key, admitted }) => !admitted && inFile.some((each) => each.key === key && each.admitted),
  );
  try {
    writeDecisions(dir, mergeDecisions([...made, ...renewed, ...revoked.filter((each) => each.at <= at)], inFile));
  } catch (error) {
    throw new Failure("unavailable", `${whyNotWritten(join(dir, FOLLOWERS_FILE), error)}; nothing has changed`);
  }
  const inForce = isProducer(known) && isRunning(dir);
  let current = known;
  if (inForce) for (const decision of made) current = await awaitSigned(known, decision);
  return { current, inForce };
}

/**
 * Whether the follower became a producer above the height of its admission. `chain.db` lags behind a running node, so a
 * command right after that change records too low a height.
 */
function hasEnded({ history }: Known, decision: OwnDecision): boolean {
  return decision.admitted && decisionsInForce([decision], history).some(({ admitted }) => !admitted);
}

/** Waits until the node has signed a decision, or has ended it. @returns the directory as it is then */
async function awaitSigned({ dir, self }: Known, decision: OwnDecision): Promise<Known> {
  const isAnswer = ({ key, at }: Decision): boolean => key === decision.key && at >= decision.at;
  for (const end = performance.now() + SIGNED_WITHIN_MS; performance.now() < end; await sleep(LOOK_EVERY_MS)) {
    const lists = readFollowerLists(dir);
    const signed = lists.ok
      ? lists.value.find(({ producer }) => producer === self)?.decisions.find(isAnswer)
      : undefined;
    if (signed === undefined) continue;
    const current = knownIn(dir);
    if (signed.admitted === decision.admitted || hasEnded(current, decision)) return current;
  }
  const why = `${join(dir, FOLLOWERS_FILE)} is written, but the node has not signed the decision`;
  throw new Failure("refused", `${why}; see cairn status`);
}

export function knownIn(dir: string): Known {
  let chain: ChainDirectory | undefined;
  try {
    chain = ChainDirectory.open(dir);
    const lists = readFollowerLists(dir);
    if (!lists.ok) throw new Failure("unavailable", `${lists.error}; delete it, and start the node again`);
    return {
      dir,
      self: orFail(readPublicKey(join(dir, NODE_FILES.key))),
      isPrivate: termsOf(chain.nextSets().current, chain.genesis.terms).private,
      barred: subjectsOf(clausesUnder(chain.nextSets().current, chain.genesis), CLAUSE.barred).map(([key]) => key),
      producers: chain.producers(),
      inFile: withLastDecisions(dir, orFail(readDecisions(dir))),
      history: chain.producerSets(),
      height: chain.tree().head.block.height,
      lists: lists.value,
      formerLists: orFail(readFollowerLists(dir, "formerList")),
    };
  } catch (error) {
    throw error instanceof StorageError ? new Failure("unavailable", error.message) : error;
  } finally {
    chain?.close();
  }
}

/** The newest decisions of this node's operator, whether the node has signed them or not. */
export function ownDecisions(known: Known): Decision[] {
  const { self, inFile, history } = known;
  const earlier = predecessorsOf(setHistory(known), self).map((key) => listOf(known, key));
  return mergeDecisions(listOf(known, self), withRevocations(decisionsInForce(inFile, history), earlier, Date.now()));
}

/** The decisions that the key of a present or former producer has signed. */
export function listOf({ lists, formerLists }: Known, key: string): readonly Decision[] {
  return [...lists, ...formerLists].find(({ producer }) => producer === key)?.decisions ?? [];
}

/** The keys that this directory's key has replaced among the producers. */
export function replacedKeys(known: Known): string[] {
  return replacedBy(setHistory(known), known.self);
}

function setHistory({ history }: Known): SetHistory {
  return history.flatMap(({ sets }) => configurationsOf(sets)).map(({ producers }) => producers);
}

function followersOf(known: Known): Follower[] {
  const { self, producers, lists } = known;
  const own = isProducer(known) ? [{ producer: self, decisions: ownDecisions(known) }] : [];
  return admissionsIn([...own, ...lists.filter(({ producer }) => producer !== self)]).map((each) => ({
    ...each,
    producer: { key: each.producer, name: producers.find(({ key }) => key === each.producer)?.name ?? "" },
    ...(known.barred.includes(each.key) && { barred: true }),
  }));
}

function isProducer({ self, producers }: Known): boolean {
  return producers.some(({ key }) => key === self);
}

function isRunning(dir: string): boolean {
  try {
    acquireLock(dir).release();
    return false;
  } catch (error) {
    if (error instanceof StorageError) return error.code === "LOCKED";
    throw error;
  }
}
