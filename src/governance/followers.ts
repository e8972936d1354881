/**
 * Lists, admits and revokes followers (non-voting nodes). Decisions are written to a producer's `followers.json`, and
 * the producer's node then signs them.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CLAUSE, getClausesInForce, listClausesByPrefix } from "../../chain/producers/clauses.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { listConfigurations, type SetsFrom } from "../../chain/producers/producerSets.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import {
  type FollowerDecision,
  DECISIONS_MAX,
  FOLLOWER_NAME_BYTES,
  type FollowerList,
  FOLLOWERS_MAX,
  mergeFollowerDecisions,
} from "../../consensus/membership/followerList.ts";
import {
  CLOCK_AHEAD_MS,
  listPredecessorKeys,
  listReplacedKeys,
  type SetHistory,
  withInheritedRevocations,
} from "../../consensus/membership/inheritedRevocations.ts";
import {
  listAdmissions,
  computeEffectiveDecisions,
  FOLLOWERS_FILE,
  isFollowerName,
  type OwnDecision,
  readFollowerDecisions,
  readFollowerLists,
  mergeBackupDecisions,
  writeFollowerDecisions,
} from "../directory/followersFile.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { readPublicKey } from "../directory/keys.ts";
import { ChainDirectory } from "../inspect/chainDirectory.ts";
import { acquireLock } from "../storage/lock.ts";
import { StorageError } from "../storage/types.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { formatNameOrKey, toPrintable } from "../system/displayText.ts";
import { describeWriteError } from "../system/systemError.ts";

/** Timeout for a running node to sign a decision. The node reads `followers.json` every second. */
const SIGNING_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 50;

/** The producers and follower admissions, as read from a node's directory. */
export interface AdmissionState {
  readonly dir: string;
  readonly self: string;
  readonly isPrivate: boolean;
  /** Public keys of the nodes that the producers have banned. */
  readonly barred: readonly string[];
  readonly producers: readonly ProducerEntry[];
  /** The operator's admissions and revocations from `followers.json`. */
  readonly inFile: readonly OwnDecision[];
  readonly history: readonly SetsFrom[];
  /** Height of the newest block. */
  readonly height: number;
  /** The signed follower lists of all current producers. */
  readonly lists: readonly FollowerList[];
  readonly formerLists: readonly FollowerList[];
}

/** A follower, and the producer that admitted it. */
export interface Follower {
  readonly key: string;
  readonly name: string;
  readonly producer: { readonly key: string; readonly name: string };
  /** Time of the admission, ms since the epoch. */
  readonly since: number;
  /** True if the producers have banned the follower, so that the admission has no effect. */
  readonly barred?: true;
}

/** The effect of an admission or a revocation. */
export interface AccessChange {
  readonly key: string;
  readonly name: string;
  readonly admitted: boolean;
  /** Whether the node has signed the admission or revocation. If not, it signs when it next runs as a producer. */
  readonly inForce: boolean;
  readonly alsoAdmittedBy: readonly Follower["producer"][];
  /** Whether the chain is private. */
  readonly private: boolean;
  /** Whether the follower is also a producer, in which case it needs no admission. */
  readonly isProducer: boolean;
}

/** Lists the followers admitted by any producer, as stored in a node's directory. Throws a Failure. */
export function listFollowers(dir: string): { readonly private: boolean; readonly followers: readonly Follower[] } {
  const known = readAdmissionState(dir);
  return { private: known.isPrivate, followers: collectFollowers(known) };
}

/** Admits a follower. If no name is given, the follower retains its previous name. Rejects with a Failure. */
export async function admitFollower(
  dir: string,
  given: { readonly key: string; readonly name?: string | undefined },
): Promise<AccessChange> {
  const known = readAdmissionState(dir);
  if (!isProducer(known)) {
    const remedy = `run this command in the directory of one of them: ${known.producers.map(formatNameOrKey).join(", ")}`;
    throw new Failure("refused", `only producers admit followers, and ${dir} is not a producer's directory; ${remedy}`);
  }
  const own = listLocalAdmissionDecisions(known);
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
    throw new Failure("refused", `${toPrintable(name)} is admitted with the key ${namesake.key}; ${remedy}`);
  }
  return await applyAdmissionDecision(known, { key, name, admitted: true });
}

/**
 * Revokes an admission by this directory's producer. Rejects with a Failure.
 * @param text the follower's name, key or key prefix
 * @param node the follower's label in error messages
 */
export async function revokeFollower(dir: string, text: string, node = text): Promise<AccessChange> {
  const known = readAdmissionState(dir);
  const isMeant = ({ key, name }: Pick<FollowerDecision, "key" | "name">): boolean =>
    (name !== "" && name === text) || (text.length >= 8 && key.startsWith(text.toLowerCase()));
  const meant = listLocalAdmissionDecisions(known).filter(isMeant);
  const admitted = meant.filter((each) => each.admitted);
  const [found, second] = admitted.length > 0 ? admitted : meant;
  if (second !== undefined) throw new Failure("invalid", `${node} matches several followers; give the whole key`);
  if (found !== undefined)
    return await applyAdmissionDecision(known, { key: found.key, name: found.name, admitted: false });
  const foreign = collectFollowers(known).find(isMeant);
  const why =
    foreign !== undefined
      ? `is admitted by ${formatNameOrKey(foreign.producer)}, and only that producer can revoke it. Without that producer, the others end its access with: cairn producers propose ${dir} --bar ${foreign.key}`
      : known.producers.some(isMeant)
        ? "is a producer; the producers remove it with: cairn producers propose --remove"
        : `is not a follower of this producer; cairn followers ${dir} lists them`;
  throw new Failure("refused", `${node} ${why}`);
}

/** Stores an admission or a revocation, and waits until a running producer has signed it. */
async function applyAdmissionDecision(
  known: AdmissionState,
  content: Omit<FollowerDecision, "at">,
): Promise<AccessChange> {
  const { key, name, admitted } = content;
  const decision: OwnDecision = { ...content, at: computeNextDecisionTimestamp(known, [key]), height: known.height };
  const { current, inForce } = await storeAdmissionDecisions(known, [decision]);
  if (hasAdmissionEnded(current, decision)) return applyAdmissionDecision(current, content);
  const alsoAdmittedBy = collectFollowers(known)
    .filter((each) => each.key === key && each.producer.key !== known.self)
    .map(({ producer }) => producer);
  const isMember = current.producers.some((each) => each.key === key);
  return { key, name, admitted, inForce, alsoAdmittedBy, private: known.isPrivate, isProducer: isMember };
}

/**
 * Returns a timestamp later than all earlier admissions and revocations of these keys, even if the clock was set back.
 */
export function computeNextDecisionTimestamp(known: AdmissionState, keys: readonly string[]): number {
  const now = Date.now();
  // Also exceed the timestamps of decisions about other keys, because a full follower list evicts its oldest decision.
  const before = listLocalAdmissionDecisions(known).filter(
    ({ key, at }) => keys.includes(key) || at <= now + CLOCK_AHEAD_MS,
  );
  return Math.min(Number.MAX_SAFE_INTEGER, Math.max(now, ...before.map(({ at }) => at + 1)));
}

/** Stores admissions and revocations, and waits until a running producer has signed them. Rejects with a Failure. */
export async function storeAdmissionDecisions(
  known: AdmissionState,
  decisions: readonly OwnDecision[],
): Promise<{ readonly current: AdmissionState; readonly inForce: boolean }> {
  const { dir, inFile } = known;
  const own = listLocalAdmissionDecisions(known);
  // A full follower list evicts its oldest decisions, so give current admissions a new timestamp to prevent their
  // eviction.
  const isStillAdmitted = (each: FollowerDecision): boolean =>
    each.admitted &&
    decisions.every(({ key }) => key !== each.key) &&
    own.some((newest) => newest.key === each.key && newest.admitted);
  const at = computeNextDecisionTimestamp(known, []);
  const isFull = own.length + decisions.length > DECISIONS_MAX;
  const made = isFull ? decisions.map((each) => ({ ...each, at: Math.max(at, each.at) })) : decisions;
  const renewed = isFull ? inFile.filter(isStillAdmitted).map((each) => ({ ...each, at })) : [];
  // Copy this producer's signed revocations into `followers.json` where the file still lists the follower as admitted.
  const revoked = own.filter(
    ({ key, admitted }) => !admitted && inFile.some((each) => each.key === key && each.admitted),
  );
  try {
    writeFollowerDecisions(
      dir,
      mergeFollowerDecisions([...made, ...renewed, ...revoked.filter((each) => each.at <= at)], inFile),
    );
  } catch (error) {
    throw new Failure("unavailable", `${describeWriteError(join(dir, FOLLOWERS_FILE), error)}; nothing has changed`);
  }
  const inForce = isProducer(known) && isNodeRunning(dir);
  let current = known;
  if (inForce) for (const decision of made) current = await awaitDecisionSigned(known, decision);
  return { current, inForce };
}

/**
 * Whether an admission is void because the follower became a producer after the height recorded in the admission. This
 * can hit a new admission, because its height is read from `chain.db`, which lags behind a running node.
 */
function hasAdmissionEnded({ history }: AdmissionState, decision: OwnDecision): boolean {
  return decision.admitted && computeEffectiveDecisions([decision], history).some(({ admitted }) => !admitted);
}

/**
 * Waits until the node has signed an admission or revocation, or the admission has become void.
 * @returns the directory's updated state
 */
async function awaitDecisionSigned({ dir, self }: AdmissionState, decision: OwnDecision): Promise<AdmissionState> {
  const isAnswer = ({ key, at }: FollowerDecision): boolean => key === decision.key && at >= decision.at;
  for (const end = performance.now() + SIGNING_TIMEOUT_MS; performance.now() < end; await sleep(POLL_INTERVAL_MS)) {
    const lists = readFollowerLists(dir);
    const signed = lists.ok
      ? lists.value.find(({ producer }) => producer === self)?.decisions.find(isAnswer)
      : undefined;
    if (signed === undefined) continue;
    const current = readAdmissionState(dir);
    if (signed.admitted === decision.admitted || hasAdmissionEnded(current, decision)) return current;
  }
  const why = `${join(dir, FOLLOWERS_FILE)} is written, but the node has not signed the decision`;
  throw new Failure("refused", `${why}; see cairn status`);
}

export function readAdmissionState(dir: string): AdmissionState {
  try {
    using chain = ChainDirectory.open(dir);
    const lists = readFollowerLists(dir);
    if (!lists.ok) throw new Failure("unavailable", `${lists.error}; delete it, and start the node again`);
    return {
      dir,
      self: unwrapOrFail(readPublicKey(join(dir, NODE_FILES.key))),
      isPrivate: getTermsInForce(chain.getNextProducerSets().current, chain.genesis.terms).private,
      barred: listClausesByPrefix(
        getClausesInForce(chain.getNextProducerSets().current, chain.genesis),
        CLAUSE.barred,
      ).map(([key]) => key),
      producers: chain.listProducers(),
      inFile: mergeBackupDecisions(dir, unwrapOrFail(readFollowerDecisions(dir))),
      history: chain.producerSets(),
      height: chain.readForkTree().head.height,
      lists: lists.value,
      formerLists: unwrapOrFail(readFollowerLists(dir, "formerList")),
    };
  } catch (error) {
    throw error instanceof StorageError ? new Failure("unavailable", error.message) : error;
  }
}

/** Lists this operator's latest admission or revocation for each follower, whether or not the node has signed it. */
export function listLocalAdmissionDecisions(known: AdmissionState): FollowerDecision[] {
  const { self, inFile, history } = known;
  const earlier = listPredecessorKeys(toProducerSetHistory(known), self).map((key) => getSignedDecisions(known, key));
  return mergeFollowerDecisions(
    getSignedDecisions(known, self),
    withInheritedRevocations(computeEffectiveDecisions(inFile, history), earlier, Date.now()),
  );
}

/** Returns the admissions and revocations signed by the key of a current or former producer. */
export function getSignedDecisions({ lists, formerLists }: AdmissionState, key: string): readonly FollowerDecision[] {
  return [...lists, ...formerLists].find(({ producer }) => producer === key)?.decisions ?? [];
}

/** Lists the former producer keys that this directory's key has replaced. */
export function replacedKeys(known: AdmissionState): string[] {
  return listReplacedKeys(toProducerSetHistory(known), known.self);
}

function toProducerSetHistory({ history }: AdmissionState): SetHistory {
  return history.flatMap(({ sets }) => listConfigurations(sets)).map(({ producers }) => producers);
}

function collectFollowers(known: AdmissionState): Follower[] {
  const { self, producers, lists } = known;
  const own = isProducer(known) ? [{ producer: self, decisions: listLocalAdmissionDecisions(known) }] : [];
  return listAdmissions([...own, ...lists.filter(({ producer }) => producer !== self)]).map((each) => ({
    ...each,
    producer: { key: each.producer, name: producers.find(({ key }) => key === each.producer)?.name ?? "" },
    ...(known.barred.includes(each.key) && { barred: true }),
  }));
}

function isProducer({ self, producers }: AdmissionState): boolean {
  return producers.some(({ key }) => key === self);
}

function isNodeRunning(dir: string): boolean {
  try {
    acquireLock(dir).release();
    return false;
  } catch (error) {
    if (error instanceof StorageError) return error.code === "LOCKED";
    throw error;
  }
}
