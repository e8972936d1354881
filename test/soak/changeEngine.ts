/**
 * Three Raft producers that become more, and commit by another engine, while clients write through all nodes. Later the
 * same three go on alone with Raft. One of them is stopped in the middle of the first change, and is down during the second.
 */
import { type NodeProcess, poll } from "../../tools/network/processes.ts";
import { changeProducers, entryOf, roleFaults, verify } from "./producerChanges.ts";
import { type SoakOptions, type SoakReport, underLoad } from "./underLoad.ts";

const RAFT_PRODUCERS = 3;
/** The chain is executed again at the end, so the load is light. */
const REST_MS = 50;
/** Writes that are awaited before and after each change. */
const SOME = 20;
const SETTLED_WITHIN_MS = 90_000;
/** The line that a node logs when it has the last block of an engine. */
const LAST_BLOCK = "the engine changes once this block is irreversible";

export function changeEngine({ engine, producers, times, port, note }: SoakOptions): Promise<SoakReport> {
  const followers = producers - RAFT_PRODUCERS;
  const size = { producers: RAFT_PRODUCERS, followers, basePort: port, load: { batch: 1, restMs: REST_MS } };
  return underLoad(size, async ({ network, load, figures, faults }) => {
    const { nodes } = network;
    const few = nodes.slice(0, RAFT_PRODUCERS);
    const added = nodes.slice(RAFT_PRODUCERS);
    const change = async (
      name: string,
      ...args: readonly [readonly NodeProcess[], readonly NodeProcess[], readonly string[]]
    ): Promise<void> => {
      const waits = load.waitsMs.length;
      await load.someAcknowledged(SOME);
      await changeProducers(...args, note);
      await load.someAcknowledged(SOME);
      // A write may have begun before the change and still wait.
      await load.someAcknowledged(SOME);
      const longest = Math.round(Math.max(...load.waitsMs.slice(waits)));
      figures[`${name}, longest wait of a write ms`] = longest;
      note(`${name}: longest wait of a write ${longest} ms`);
    };
    const settled = async (set: readonly NodeProcess[], name: string): Promise<void> => {
      const wrong = async (): Promise<string[]> => {
        const statuses = await Promise.all(nodes.map((node) => node.fetchStatus()));
        const others = statuses.filter(({ consensus }) => consensus.engine !== name);
        return [
          ...others.map(({ node }) => `${node.name} has not changed to ${name}`),
          ...(await roleFaults(nodes, set)),
        ];
      };
      const isRight = async (): Promise<true | undefined> => (await wrong()).length === 0 || undefined;
      await poll(name, SETTLED_WITHIN_MS, isRight).catch(async () => faults.push(...(await wrong())));
    };
    const stopInside = async (node: NodeProcess): Promise<void> => {
      const lines = (): number => node.stderr.split(LAST_BLOCK).length;
      const before = lines();
      await poll("the last block of the engine", SETTLED_WITHIN_MS, async () => lines() > before || undefined);
      const end = await node.stop("SIGTERM");
      if (end !== 0) faults.push(`${node.node.name} ended with ${end} while the engine changed`);
    };
    for (let i = 1; i <= times; i++) {
      const adds = added.flatMap((each) => ["--add", entryOf(each)]);
      const away = few[i % RAFT_PRODUCERS] as NodeProcess;
      const stopped = stopInside(away);
      await change(`${i}: to ${producers} with ${engine}`, few, nodes, [...adds, "--engine", engine]);
      await stopped;
      await away.start();
      await settled(nodes, engine);
      await away.stop("SIGKILL");
      const removes = added.flatMap(({ node }) => ["--remove", node.name]);
      await change(`${i}: back to ${RAFT_PRODUCERS} with raft`, nodes, few, [...removes, "--engine", "raft"]);
      await away.start();
      await settled(few, "raft");
    }
    return async () => void faults.push(...(await verify(nodes.at(-1) as NodeProcess)));
  });
}
