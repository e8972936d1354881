/** Changes of the producers by the command that an operator types, and what has to be true afterwards. */
import { CAIRN, type NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import type { SoakOptions } from "./underLoad.ts";

const PRODUCES_WITHIN_MS = 30_000;
/** Verifying a long chain takes the longest. */
const COMMAND_WITHIN_MS = 600_000;

/**
 * Makes a change as an operator does who has the directories of all producers that run. Waits until the new ones know of it.
 * @param set the present producers
 * @param next those to come
 * @param flags of `cairn producers propose`
 */
export async function changeProducers(
  set: readonly NodeProcess[],
  next: readonly NodeProcess[],
  flags: readonly string[],
  note: SoakOptions["note"],
): Promise<readonly NodeProcess[]> {
  const running = set.filter((each) => each.running);
  const dirs = running.map(({ node }) => node.dir);
  const urls = running.flatMap(({ url }) => ["--url", url]);
  const json = await cairn(["producers", "propose", ...dirs, ...urls, ...flags, "--json"]);
  const { height, activeFrom } = JSON.parse(json) as { readonly height: number; readonly activeFrom: number };
  note(`  ${flags.join(" ").slice(0, 60)}: proposed at block ${height}, active from ${activeFrom}`);
  const isDone = async (node: NodeProcess): Promise<true | undefined> =>
    !node.running || (await node.fetchStatus().catch(() => undefined))?.node.role === "producer" || undefined;
  await Promise.all(
    next.map((each) => poll(`${each.node.name} produces`, PRODUCES_WITHIN_MS, () => isDone(each), 250)),
  );
  return next;
}

/** A producer as `--add` takes it. */
export function entryOf({ node }: NodeProcess): string {
  return `${node.key},${node.name},${node.address}`;
}

/** Tells which nodes have another role than they should, or know other producers. */
export async function roleFaults(nodes: readonly NodeProcess[], set: readonly NodeProcess[]): Promise<string[]> {
  const faults: string[] = [];
  const keys = set.map(({ node }) => node.key).sort();
  for (const each of nodes) {
    const { name } = each.node;
    if (!each.running) {
      faults.push(`${name} has died: ${each.stderr.slice(-1_000)}`);
      continue;
    }
    const { node, consensus } = await each.fetchStatus();
    const role = set.includes(each) ? "producer" : "follower";
    if (node.role !== role) faults.push(`${name} is a ${node.role}, should be a ${role}`);
    const known = consensus.producers.map(({ key }) => key).sort();
    if (known.join() !== keys.join()) faults.push(`${name} knows another set of producers`);
  }
  return faults;
}

/** Verifies the chain of a stopped node from its genesis on. @returns what is wrong */
export async function verify({ node: { name, dir } }: NodeProcess): Promise<string[]> {
  const failed = (error: Error): string[] => [`${name}: ${error.message}`];
  return cairn(["inspect", dir, "verify"]).then(() => [], failed);
}

function cairn(args: readonly string[]): Promise<string> {
  return runProgram(process.execPath, [CAIRN, ...args], { withinMs: COMMAND_WITHIN_MS });
}
