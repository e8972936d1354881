/**
 * A network whose producers change under load: it grows, one of its producers dies and is replaced, it shrinks, and its
 * producers are restarted. Every change is made by the command that an operator types.
 */
import { type NodeProcess, poll } from "../../tools/network/processes.ts";
import { restartOneByOne } from "./crashes.ts";
import { changeProducers, entryOf, roleFaults, verify } from "./producerChanges.ts";
import { BATCH, type SoakOptions, type SoakReport, underLoad } from "./underLoad.ts";

const FIRST_PRODUCERS = 4;
const LAST_PRODUCERS = 3;
/** All chains are executed again at the end, so the load is light. */
const REST_MS = 200;
const ROLES_WITHIN_MS = 90_000;

/** Grows to `producers`, and restarts the last ones `times` times. */
export function growShrink({
  engine,
  producers: growTo,
  times,
  port,
  isLight,
  note,
}: SoakOptions): Promise<SoakReport> {
  // New producers follow at first. One more node is there to replace the producer that dies.
  const followers = growTo - FIRST_PRODUCERS + 1;
  const size = { engine, producers: FIRST_PRODUCERS, followers, basePort: port, load: { restMs: REST_MS, isLight } };
  return underLoad(size, async ({ network, load, figures, faults }) => {
    const { nodes } = network;
    let set: readonly NodeProcess[] = nodes.slice(0, FIRST_PRODUCERS);
    const step = async (name: string, work: () => Promise<readonly NodeProcess[]>): Promise<void> => {
      const pauseMs = await load.longestPauseMs(async () => {
        set = await work();
        await load.someAcknowledged(2 * BATCH);
      });
      figures[`${name}, longest pause ms`] = pauseMs;
      note(`${name}: longest pause ${pauseMs} ms`);
    };
    for (const added of nodes.slice(FIRST_PRODUCERS, growTo)) {
      await step(`grows to ${set.length + 1}`, () =>
        changeProducers(set, [...set, added], ["--add", entryOf(added)], note),
      );
    }
    await step("replaces a dead producer", async () => {
      const leader = await network.awaitLeader();
      const dead = set.find((each) => each !== leader) as NodeProcess;
      const added = nodes[growTo] as NodeProcess;
      await dead.stop("SIGKILL");
      const next = set.map((each) => (each === dead ? added : each));
      await changeProducers(set, next, ["--replace", `${dead.node.name}=${entryOf(added)}`], note);
      // It comes back one day, and finds that it follows.
      await dead.start();
      return next;
    });
    await step(`shrinks to ${LAST_PRODUCERS}`, async () => {
      // The leader leaves as well.
      const leader = await network.awaitLeader();
      const next = set.filter((each) => each !== leader).slice(0, LAST_PRODUCERS);
      const leaving = set.filter((each) => !next.includes(each));
      const flags = leaving.flatMap(({ node }) => ["--remove", node.name]);
      return changeProducers(set, next, flags, note);
    });
    for (let i = 0; i < times; i++) {
      await step("restarts the producers", async () => {
        await restartOneByOne(set, load, note);
        return set;
      });
    }
    // A node may still have to hear of the last change.
    const wrong = (): Promise<string[]> => roleFaults(nodes, set);
    await poll("roles", ROLES_WITHIN_MS, async () => (await wrong()).length === 0 || undefined).catch(() => undefined);
    faults.push(...(await wrong()));
    return async () => {
      note("verifies a chain from the genesis on");
      // All chains are equal, and this node came last.
      faults.push(...(await verify(nodes.at(-1) as NodeProcess)));
    };
  });
}
