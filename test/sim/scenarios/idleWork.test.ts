/** An idle replica does only the periodic work that docs/design/idle.md lists. */
import { expect, test } from "vitest";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";

/** This time spans the periods of all messages between replicas. */
const SECONDS = 30;

test.each([
  { engine: "raft", producers: 3, steps: 13, ticks: 4.2, messages: 7.6 },
  { engine: "vsr", producers: 3, steps: 13, ticks: 4.2, messages: 7.6 },
  { engine: "bft", producers: 4, steps: 14, ticks: 4.2, messages: 8.6 },
] as const)(
  "An idle $engine producer averages at most $steps steps and $messages messages a second, and writes nothing",
  ({ engine, producers, ...bounds }) => {
    const cluster = Cluster.open(producers, { engine, gossip: true });
    cluster.commit(cluster.leader);
    cluster.advance(5_000);
    const counts = { steps: 0, ticks: 0, messages: 0, writes: 0 };
    cluster.simulation.listeners.push({
      onStep: (_, input, effects) => {
        counts.steps++;
        if (input.kind === "tick") counts.ticks++;
        counts.messages += effects.filter(({ kind }) => kind === "send").length;
        counts.writes += effects.filter(({ kind }) => kind === "persist" || kind === "flush").length;
      },
    });
    cluster.advance(1_000 * SECONDS);
    expect(counts.writes).toBe(0);
    for (const name of ["steps", "ticks", "messages"] as const)
      expect(counts[name] / producers / SECONDS, name).toBeLessThanOrEqual(bounds[name]);
  },
);
