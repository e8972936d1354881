/** An idle replica does only the periodic work that docs/design/idle.md lists. */
import { expect, test, vi } from "vitest";
import { NOTICES } from "../../../consensus/peers/messages.ts";
import { decodeEnvelope } from "../../../net/transport/envelope.ts";
import { encodePrune } from "../../../net/transport/plumtreeMessages.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";

/** This time spans the periods of all messages between replicas. */
const SECONDS = 30;

test.each([
  { engine: "raft", producers: 3, steps: 10.2, ticks: 2.5, messages: 6.5 },
  { engine: "vsr", producers: 3, steps: 10.2, ticks: 2.5, messages: 6.5 },
  { engine: "bft", producers: 4, steps: 9.7, ticks: 2.5, messages: 5.9 },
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

// Release 0.5.0 activates a backup link that delivers a whole notice, and then gets blocks twice.
test.each([
  { rules: 7, crosses: false },
  { rules: 8, crosses: true },
])("A presence leaves a backup link as it is under rules $rules (crosses it: $crosses)", ({ rules, crosses }) => {
  const cluster = Cluster.open(3, { rules });
  cluster.growChain(cluster.leader, 10);
  cluster.advance(1_000);
  const [one, other] = cluster.listOtherNodes(cluster.leader).map((index) => cluster.node(index));
  const kinds = new Set<number>();
  cluster.simulation.listeners.push({
    onStep: (node, input) => {
      if (node !== one || input.kind !== "received" || input.from !== other.key) return;
      if (input.lane === "urgent") kinds.add(decodeEnvelope(input.frame)?.payload[0]);
    },
  });
  cluster.advance(4_000);
  cluster.growChain(cluster.leader, 3);
  expect(kinds.has(NOTICES.nodePresence.number)).toBe(crosses);
  expect(kinds).not.toContain(encodePrune("00".repeat(32))[0]);
});

// A Byzantine relay can make a node of release 0.5.0 announce a direct route that it does not have.
test.each([
  { rules: 7, senders: 2 },
  { rules: 8, senders: 1 },
])("A report reaches a producer over $senders of its two links under rules $rules", ({ rules, senders }) => {
  const cluster = Cluster.open(3, { rules, gossip: true });
  cluster.advance(6_000);
  const onReport = vi.spyOn(cluster.node(0).replica.reports, "onReport");
  cluster.advance(11_000);
  const copies = onReport.mock.calls.filter(([, { signer }]) => signer === cluster.node(1).key);
  expect(new Set(copies.map(([from]) => from)).size).toBe(senders);
});

test("The bytes that an idle BFT producer gets from each other one do not grow with their number", () => {
  const [few, many] = [4, 7].map((producers) => {
    const cluster = Cluster.open(producers, { engine: "bft", gossip: true });
    cluster.commit(cluster.leader);
    cluster.advance(11_000);
    let bytes = 0;
    cluster.simulation.listeners.push({
      onStep: (_, input) => void (bytes += input.kind === "received" ? input.frame.length : 0),
    });
    cluster.advance(1_000 * SECONDS);
    return bytes / producers / (producers - 1);
  });
  expect(many / few).toBeLessThan(1.03);
});
