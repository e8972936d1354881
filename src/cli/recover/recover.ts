/** `cairn recover DIR`: makes a new chain that continues one whose producers are lost for good. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type BlockRank, isGreater } from "../../../chain/block/header.ts";
import type { ProducerEntry } from "../../../chain/producers/producerChange.ts";
import { quorumSize, reachesAll } from "../../../chain/producers/producerSets.ts";
import { RestoreError } from "../../../consensus/replica/restore.ts";
import { LinkError } from "../../../net/link/error.ts";
import { findApplicationOf } from "../../directory/findApplication.ts";
import {
  checkFree,
  DECISION_LOGS,
  lastRecovery,
  type NodeDirectory,
  readNodeDirectory,
} from "../../directory/directory.ts";
import { FIRST_STATE_FILE } from "../../directory/firstStateFile.ts";
import { finishTakeOver } from "../../snapshot/takeOver.ts";
import { replayJournal } from "../../storage/chain/journalReplay.ts";
import { acquireLock } from "../../storage/lock.ts";
import { StorageError } from "../../storage/types.ts";
import { printable, timeText } from "../../system/shownText.ts";
import { whyNotWritten } from "../../system/systemError.ts";
import { toleranceText } from "../producers/engineProposal.ts";
import { addressFault } from "../../directory/publicAddress.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { memberOf, namesOf, readEntry } from "../producers/proposedSet.ts";
import { type LastBlock, newGenesis, readLastBlock, recover } from "./recovery.ts";
import { fields, print, printJson, table } from "../terminal.ts";
import { type Answering, whoAnswers } from "../../diagnosis/whoAnswers.ts";

interface RecoverFlags {
  /** Names or keys of the lost producers. */
  readonly lost?: readonly string[];
  /** The name of an old producer, or `KEY,NAME,ADDRESS`. */
  readonly producer?: readonly string[];
  readonly out: string;
  readonly confirm?: boolean;
  readonly json?: boolean;
}

export async function recoverCommand(dir: string, flags: RecoverFlags): Promise<ExitStatus> {
  if (!existsSync(dir)) throw new CliError(EXIT.unreachable, `${dir} does not exist`);
  const node = orThrow(readNodeDirectory(dir, {}));
  try {
    const lock = acquireLock(dir);
    try {
      finishTakeOver(dir);
      const fault = replayJournal(dir, node.genesis.chainId, true);
      if (fault === undefined) return await recoverFrom(node, flags);
      const what = `the last blocks of ${dir} are in its chain.journal, which is ${fault}`;
      const remedy = "put the right file there; if it is permanently lost, start this node and stop it, and try again";
      throw new CliError(EXIT.no, `${what}: ${remedy}`);
    } finally {
      lock.release();
    }
  } catch (error) {
    if (error instanceof StorageError || error instanceof RestoreError || error instanceof LinkError)
      throw new CliError(EXIT.unreachable, error.message);
    throw error;
  }
}

async function recoverFrom(node: NodeDirectory, flags: RecoverFlags): Promise<ExitStatus> {
  const { dir, genesis } = node;
  const { out, json, confirm } = flags;
  const application = orThrow(findApplicationOf(genesis.application.name, dir), EXIT.usage);
  const last = await readLastBlock(node, application);
  if (last === undefined)
    throw new CliError(EXIT.no, `${dir} has no block that a chain could continue: make a new chain`);
  const lost = lostOf(last, flags, node);
  const producers = newProducers(last, flags);
  const recovery = { node, application, last, lost, producers, nowMs: Date.now(), out };
  checkProducers(recovery);
  refuseSecond(dir);
  orThrow(checkFree(out));

  const { height, id, time, undecided, unproven, damaged } = last;
  const irreversibleHeight = height - undecided;
  const { engine = genesis.engine } = last.sets.current;
  const answering = await whoAnswers({
    node,
    version: application.version,
    engine,
    irreversibleHeight,
    producers: last.producers,
  });
  const nodes = nodesOf(node, last, lost, answering);
  if (!json) print(`${findings(node, last, nodes)}\n\nthe new chain: ${toleranceText(producers, engine)}`);
  else if (!confirm) printJson({ chainId: genesis.chainId, height, id, time, undecided, unproven, damaged, nodes });
  refuseUnlessLost(node, last, lost, answering);
  if (!confirm) {
    const next = "read --help, compare with the other operators, then add --confirm";
    throw new CliError(EXIT.usage, `nothing was done: ${next}`);
  }

  const made = await recover(recovery).catch((error: unknown) => {
    if (error instanceof Error && "syscall" in error) throw new CliError(EXIT.unreachable, whyNotWritten(out, error));
    throw error;
  });
  const { chainId, continues, time: begins } = made;
  if (json) {
    printJson({ out, chainId, time: begins, continues, lost, producers });
    return EXIT.ok;
  }
  print(`\nmade ${join(out, "genesis.json")} and ${join(out, FIRST_STATE_FILE)}: chain ${chainId}`);
  if (begins > Date.now())
    print(`it accepts transactions from ${timeText(begins)} on, when all transactions of the old chain have expired`);
  print(`next: a directory for each node, made with cairn join (docs/guides/producers.md, "A lost majority")`);
  return EXIT.ok;
}

/** Keys of the lost producers. Throws CliError if the others can still decide. */
function lostOf(
  { sets, producers }: LastBlock,
  { lost: given = [] }: RecoverFlags,
  { key, genesis: { engine } }: NodeDirectory,
): string[] {
  if (given.length === 0) {
    const what = "name each permanently lost producer with --lost";
    throw new CliError(EXIT.usage, `${what}. The set: ${namesOf(producers)}`);
  }
  const lost = new Set(given.map((text) => memberOf(producers, text, "--lost").key));
  if (lost.has(key.publicKey))
    throw new CliError(EXIT.usage, "--lost: this directory's own producer is not lost, its blocks are here");
  const needed = (set: (typeof sets)["current"]): number => quorumSize(engine, set);
  if (!reachesAll(sets, needed, (each) => !lost.has(each))) return [...lost];
  const left = producers.filter((each) => !lost.has(each.key)).length;
  const why = `without the lost producers, ${left} of ${producers.length} producers are left, which is a quorum`;
  throw new CliError(
    EXIT.no,
    `${why}: start them, then replace the others (docs/guides/producers.md, "Replace a failed producer")`,
  );
}

function newProducers({ producers }: LastBlock, { producer: given = [] }: RecoverFlags): ProducerEntry[] {
  if (given.length === 0) {
    const how = "an old producer by its name, a new producer as KEY,NAME,ADDRESS";
    throw new CliError(EXIT.usage, `name each producer of the new chain with --producer: ${how}`);
  }
  const next = given.map((text) => {
    if (!text.includes(",")) return memberOf(producers, text, "--producer");
    const entry = readEntry(text, "--producer");
    if (entry.name !== "" && entry.address !== "") return entry;
    throw new CliError(EXIT.usage, `--producer ${text}: must be KEY,NAME,ADDRESS`);
  });
  const fault = addressFault(next, (entry) => !producers.includes(entry));
  if (fault !== undefined) throw new CliError(EXIT.usage, `--producer: ${fault}`);
  return next;
}

/** Checks the new producers by the rules of a genesis. Throws CliError 2. */
function checkProducers(recovery: Parameters<typeof newGenesis>[0]): void {
  try {
    newGenesis(recovery, { parts: 1, root: "0".repeat(64) });
  } catch (error) {
    throw new CliError(EXIT.usage, `--producer: ${(error as Error).message}`);
  }
}

/** Refuses to make a second chain from one directory: the two would contradict each other. */
function refuseSecond(dir: string): void {
  const earlier = lastRecovery(dir);
  if (earlier === undefined) return;
  const what = `a chain was made from ${dir} already, and a second chain would contradict it: ${earlier}`;
  const file = join(dir, DECISION_LOGS.recoveries);
  throw new CliError(EXIT.no, `${what}\nUse the files of that chain; if nobody has used them, delete ${file}`);
}

/** Throws CliError 1 unless all other nodes agree that the lost producers are lost, and none has a better block. */
function refuseUnlessLost(
  { dir, key }: NodeDirectory,
  last: LastBlock,
  lost: readonly string[],
  answering: readonly Answering[],
): void {
  const { producers } = last;
  const nameOf = ({ key: of }: Answering): string =>
    nameOrKey(producers.find((each) => each.key === of) ?? { key: of, name: "" });
  const refuse = (why: string): never => {
    throw new CliError(EXIT.no, why);
  };
  const alive = answering.find((each) => lost.includes(each.key));
  if (alive !== undefined) refuse(`${nameOf(alive)} answers, so it is not lost`);
  const known = new Set([key.publicKey, ...lost, ...answering.map((each) => each.key)]);
  const silent = producers.find((each) => !known.has(each.key));
  if (silent !== undefined) {
    const remedy = "start it, so that it can report its height, or name it with --lost if it is permanently lost";
    refuse(`${nameOrKey(silent)} does not answer: ${remedy}`);
  }
  const mute = answering.find((each) => each.last === undefined);
  if (mute !== undefined) refuse(`${nameOf(mute)} does not report its height (${mute.why}): restart it, and try again`);
  for (const each of answering) {
    if (each.last === undefined || !isGreater(each.last, last)) continue;
    if (answering.some((other) => other.last !== undefined && isGreater(other.last, each.last as BlockRank))) continue;
    const remedy = `start this node, stop ${nameOf(each)}, and recover from its directory`;
    refuse(`${nameOf(each)} has ${placeOf(each.last)}, ${dir} only ${placeOf(last)}: ${remedy}`);
  }
}

/** A node of the old chain. */
interface FoundNode {
  readonly name: string;
  readonly key: string;
  readonly role: "producer" | "follower";
  readonly state: "this directory" | "answers" | "no answer" | "lost";
  /** Height of the block that a new chain from this node would continue; undefined: the node did not tell it. */
  readonly height: number | undefined;
}

function nodesOf(
  { key }: NodeDirectory,
  { height, producers }: LastBlock,
  lost: readonly string[],
  answering: readonly Answering[],
): FoundNode[] {
  const found = ({ key: of, name }: ProducerEntry | Answering, role: FoundNode["role"]): FoundNode => {
    if (of === key.publicKey) return { name, key: of, role, state: "this directory", height };
    const answer = answering.find((each) => each.key === of);
    if (answer !== undefined) return { name, key: of, role, state: "answers", height: answer.last?.height };
    return { name, key: of, role, state: lost.includes(of) ? "lost" : "no answer", height: undefined };
  };
  const others = answering.filter((each) => producers.every((producer) => producer.key !== each.key));
  return [...producers.map((each) => found(each, "producer")), ...others.map((each) => found(each, "follower"))];
}

function findings(
  { dir, genesis }: NodeDirectory,
  { height, id, time, undecided, unproven, damaged }: LastBlock,
  nodes: readonly FoundNode[],
): string {
  const lines: [string, string][] = [
    ["chain", `${genesis.name} (${genesis.chainId})`],
    ["last block", `${height} ${id}, ${timeText(time)}`],
  ];
  if (undecided > 0)
    lines.push(["undecided", `${undecided} blocks up to it: they might be irreversible, and are kept`]);
  if (unproven > 0)
    lines.push(["left out", `${unproven} other blocks in ${dir}: a new leader would not keep them either`]);
  for (const text of damaged) lines.push(["damaged", `${text}. The blocks after this one might be irreversible, too`]);
  const rows = nodes.map((each) => [nameOrKey(each), each.role, each.state, String(each.height ?? "-")]);
  return `${fields(lines)}\n\n${table(["NODE", "ROLE", "STATE", "LAST BLOCK"], rows)}`;
}

function placeOf({ view, height }: BlockRank): string {
  return `block ${height} of view ${view}`;
}

function nameOrKey({ name, key }: { readonly name: string; readonly key: string }): string {
  return printable(name) || key.slice(0, 12);
}
