/** `cairn followers`: lists the admitted followers, and changes `followers.json` of a producer, which its node signs. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isUsableKey } from "../../../chain/block/ed25519.ts";
import type { ProducerEntry } from "../../../chain/producers/producerChange.ts";
import type { SetsFrom } from "../../../chain/producers/producerSets.ts";
import { termsOf } from "../../../chain/producers/terms.ts";
import {
  type Decision,
  DECISIONS_MAX,
  FOLLOWER_NAME_BYTES,
  type FollowerList,
  FOLLOWERS_MAX,
  mergeDecisions,
} from "../../../consensus/replica/membership/followerList.ts";
import { NODE_FILES } from "../../directory/directory.ts";
import {
  decisionsInForce,
  FOLLOWERS_FILE,
  isFollowerName,
  type OwnDecision,
  readDecisions,
  readFollowerLists,
  writeDecisions,
} from "../../directory/followersFile.ts";
import { readNodeKey } from "../../directory/keys.ts";
import { readMemberFile } from "../../directory/memberFile.ts";
import { ChainDirectory } from "../../inspect/chainDirectory.ts";
import { acquireLock } from "../../storage/lock.ts";
import { StorageError } from "../../storage/types.ts";
import { printable, timeText } from "../../system/shownText.ts";
import { whyNotWritten } from "../../system/systemError.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { printResult, shortId, table } from "../terminal.ts";

interface JsonFlag {
  readonly json?: boolean;
}

/** Longest wait for a running node, which reads the file every second. */
const SIGNED_WITHIN_MS = 15_000;
const LOOK_EVERY_MS = 50;
const STAYS_ADMITTED =
  "It is a producer, and needs no admission. This admission keeps it connected if it is removed as a producer";
const IS_OPEN = "The chain is open: any node can connect until cairn producers propose --private takes effect";

/** The files about admitted nodes in a node's directory. */
interface Known {
  readonly dir: string;
  readonly self: string;
  readonly isPrivate: boolean;
  readonly producers: readonly ProducerEntry[];
  /** The decisions in `followers.json`. */
  readonly inFile: readonly OwnDecision[];
  readonly history: readonly SetsFrom[];
  /** Height of the newest block. */
  readonly height: number;
  /** The signed lists of all producers. */
  readonly lists: readonly FollowerList[];
}

/** An admission by one producer. */
interface Follower {
  readonly key: string;
  readonly name: string;
  readonly producer: { readonly key: string; readonly name: string };
  /** Time of the admission, ms since the epoch. */
  readonly since: number;
}

export function followersListCommand(dir: string, flags: JsonFlag): ExitStatus {
  const known = knownIn(dir);
  const followers = followersOf(known);
  return printResult(flags, { private: known.isPrivate, followers }, () => {
    const rows = followers.map((each) => [
      printable(each.name) || "-",
      each.key,
      nameOf(each.producer),
      timeText(each.since),
    ]);
    const list = rows.length === 0 ? "no follower is admitted" : table(["NAME", "KEY", "ADMITTED BY", "SINCE"], rows);
    return known.isPrivate ? list : `${list}\n\n${IS_OPEN}`;
  });
}

export function followersAdmitCommand(
  dir: string,
  node: string,
  flags: JsonFlag & { readonly name?: string },
): Promise<ExitStatus> {
  const known = knownIn(dir);
  if (!isProducer(known)) {
    const remedy = `run this command in the directory of one of them: ${known.producers.map(nameOf).join(", ")}`;
    throw new CliError(EXIT.no, `only producers admit followers, and ${dir} is not a producer's directory; ${remedy}`);
  }
  const given = readNode(node);
  const own = ownDecisions(known);
  const { key } = given;
  const name = flags.name ?? given.name ?? own.find((each) => each.key === key)?.name ?? "";
  if (!isFollowerName(name))
    throw new CliError(EXIT.usage, `--name: must be printable text of at most ${FOLLOWER_NAME_BYTES} bytes`);
  const others = own.filter((each) => each.admitted && each.key !== key);
  if (others.length >= FOLLOWERS_MAX)
    throw new CliError(EXIT.no, `a producer admits at most ${FOLLOWERS_MAX} followers; revoke one first`);
  const namesake = others.find((each) => name !== "" && each.name === name);
  if (namesake !== undefined) {
    const remedy = "revoke that follower first, or give this one another --name";
    throw new CliError(EXIT.no, `${printable(name)} is admitted with the key ${namesake.key}; ${remedy}`);
  }
  return decide(known, { key, name, admitted: true }, flags);
}

export function followersRevokeCommand(dir: string, node: string, flags: JsonFlag): Promise<ExitStatus> {
  const known = knownIn(dir);
  const text = node.endsWith(".json") ? readNode(node).key : node;
  const isMeant = ({ key, name }: Pick<Decision, "key" | "name">): boolean =>
    (name !== "" && name === text) || (text.length >= 8 && key.startsWith(text.toLowerCase()));
  const meant = ownDecisions(known).filter(isMeant);
  const admitted = meant.filter((each) => each.admitted);
  const [found, second] = admitted.length > 0 ? admitted : meant;
  if (second !== undefined) throw new CliError(EXIT.usage, `${node} matches several followers; give the whole key`);
  if (found !== undefined) return decide(known, { key: found.key, name: found.name, admitted: false }, flags);
  const foreign = followersOf(known).find(isMeant);
  const why =
    foreign !== undefined
      ? `is admitted by ${nameOf(foreign.producer)}, and only that producer can revoke it`
      : known.producers.some(isMeant)
        ? "is a producer; the producers remove it with: cairn producers propose --remove"
        : `is not a follower of this producer; cairn followers ${dir} lists them`;
  throw new CliError(EXIT.no, `${node} ${why}`);
}

/** Writes a decision down, and waits until a running producer has signed it. */
async function decide(known: Known, content: Omit<Decision, "at">, flags: JsonFlag): Promise<ExitStatus> {
  const { dir } = known;
  const own = ownDecisions(known);
  const { key, name, admitted } = content;
  // The clock may have been set back since the last decision.
  const lastAt = own.find((each) => each.key === key)?.at ?? 0;
  const at = Math.min(Number.MAX_SAFE_INTEGER, Math.max(Date.now(), lastAt + 1));
  const decision: OwnDecision = { ...content, at, height: known.height };
  // The oldest decision leaves a full list, and that must not be an admission.
  const isStillAdmitted = (each: Decision): boolean =>
    each.key !== key && each.admitted && own.some((newest) => newest.key === each.key && newest.admitted);
  const renewed = own.length < DECISIONS_MAX ? [] : known.inFile.filter(isStillAdmitted);
  try {
    writeDecisions(dir, mergeDecisions([decision, ...renewed.map((each) => ({ ...each, at }))], known.inFile));
  } catch (error) {
    throw new CliError(EXIT.unreachable, `${whyNotWritten(join(dir, FOLLOWERS_FILE), error)}; nothing has changed`);
  }
  const inForce = isProducer(known) && isRunning(dir);
  const current = inForce ? await awaitSigned(known, decision) : known;
  if (hasEnded(current, decision)) return decide(current, content, flags);
  const alsoAdmittedBy = followersOf(known)
    .filter((each) => each.key === key && each.producer.key !== known.self)
    .map(({ producer }) => producer);
  const isMember = current.producers.some((each) => each.key === key);
  return printResult(flags, { key, name, admitted, inForce, alsoAdmittedBy, private: known.isPrivate }, () =>
    [
      `${admitted ? "admitted" : "revoked"} ${name === "" ? key : `${printable(name)} (${shortId(key)})`}`,
      ...(inForce ? [] : [`This takes effect as soon as ${dir} runs as a producer`]),
      ...(admitted ? [] : alsoAdmittedBy.map((each) => `It stays connected, because ${nameOf(each)} admits it too`)),
      ...(isMember ? [admitted ? STAYS_ADMITTED : "It stays connected while it is a producer"] : []),
      ...(known.isPrivate ? [] : [IS_OPEN]),
    ].join("\n"),
  );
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
  throw new CliError(EXIT.no, `${why}; see cairn status. Releases before 0.3.0 do not read this file`);
}

function knownIn(dir: string): Known {
  let chain: ChainDirectory | undefined;
  try {
    chain = ChainDirectory.open(dir);
    const lists = readFollowerLists(dir);
    if (!lists.ok) throw new CliError(EXIT.unreachable, `${lists.error}; delete it, and start the node again`);
    return {
      dir,
      self: orThrow(readNodeKey(join(dir, NODE_FILES.key))).publicKey,
      isPrivate: termsOf(chain.nextSets().current, chain.genesis.terms).private,
      producers: chain.producers(),
      inFile: orThrow(readDecisions(dir)),
      history: chain.producerSets(),
      height: chain.tree().head.block.height,
      lists: lists.value,
    };
  } catch (error) {
    throw error instanceof StorageError ? new CliError(EXIT.unreachable, error.message) : error;
  } finally {
    chain?.close();
  }
}

/** The newest decisions of this node's operator, whether the node has signed them or not. */
function ownDecisions({ self, inFile, history, lists }: Known): Decision[] {
  const signed = lists.find(({ producer }) => producer === self)?.decisions ?? [];
  return mergeDecisions<Decision>(signed, decisionsInForce(inFile, history));
}

function followersOf(known: Known): Follower[] {
  const { self, producers, lists } = known;
  const own = isProducer(known) ? [{ producer: self, decisions: ownDecisions(known) }] : [];
  return [...own, ...lists.filter(({ producer }) => producer !== self)].flatMap(({ producer: by, decisions }) => {
    const producer = { key: by, name: producers.find(({ key }) => key === by)?.name ?? "" };
    const admitted = (decisions as readonly Decision[]).filter((each) => each.admitted).reverse();
    return admitted.map(({ key, name, at }) => ({ key, name, producer, since: at }));
  });
}

function isProducer({ self, producers }: Known): boolean {
  return producers.some(({ key }) => key === self);
}

function nameOf({ key, name }: { readonly key: string; readonly name: string }): string {
  return printable(name) || shortId(key);
}

/** Reads a public key, or the key and the name in a member file. Throws CliError. */
function readNode(text: string): { readonly key: string; readonly name?: string } {
  if (text.endsWith(".json")) return orThrow(readMemberFile(text));
  const key = text.toLowerCase();
  if (/^[0-9a-f]{64}$/.test(key) && isUsableKey(key)) return { key };
  const wanted = "give the 64 hex digits that cairn keys show prints on that node, or its NAME.member.json";
  throw new CliError(EXIT.usage, `${printable(text)} is not a public key: ${wanted}`);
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
