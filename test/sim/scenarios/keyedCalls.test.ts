/** Calls with idempotency keys are repeated at random nodes, while nodes crash, links fail and the producers vote. */
import { expect, it } from "vitest";
import { z } from "zod";
import { utf8 } from "../../../base/bytes.ts";
import { CALL_RECORD_RULES } from "../../../chain/versions.ts";
import { application, collection, fail } from "../../../src/application/index.ts";
import { runSimulation } from "../../../tools/sim/run.ts";
import type { Simulation } from "../../../tools/sim/simulation.ts";
import type { TestedApplication } from "../../../tools/sim/world/application.ts";

/** A new order comes at this interval, and each call names one of the latest few, or any earlier one. */
const ORDER_EVERY_MS = 100;
const AUTHORS = 3;
const VOTE_SECONDS = [3, 4, 5, 6, 7];

/** Orders fail while they are closed, so that a key can have failures before its success. */
const define = () =>
  application("orders", { runs: collection<number, number>(), closed: collection<boolean>() })
    .operation("toggle", z.object({}), (_, { closed }) => closed.set("", closed.get("") !== true))
    .operation("place", z.object({ order: z.int() }), ({ order }, { runs, closed }) => {
      if (closed.get("") === true) fail("CLOSED", "orders are closed");
      runs.set(order, (runs.get(order) ?? 0) + 1);
    });

it.each([
  { engine: "raft", seed: 3, rules: CALL_RECORD_RULES - 1 },
  { engine: "vsr", seed: 1, rules: CALL_RECORD_RULES },
  { engine: "bft", seed: 2, rules: CALL_RECORD_RULES - 1 },
] as const)("No key runs twice under $engine, on a chain that begins with rules $rules", ({ engine, seed, rules }) => {
  // Earlier rules leave the keys to the application's library.
  const orders = rules < CALL_RECORD_RULES ? define().idempotencyKeys() : define();
  const counts = { calls: 0, done: 0 };
  let began: number | undefined;
  const tested: TestedApplication = {
    application: () => orders,
    rules,
    initialState: undefined,
    next: (random, _, time) => {
      if (random.chance(0.1)) return { payload: utf8('{"toggle":{}}'), author: 0 };
      const newest = Math.max(0, Math.floor((time - (began ??= time)) / ORDER_EVERY_MS));
      const order = random.integer(random.chance(0.7) ? Math.max(0, newest - 3) : 0, newest);
      const call = [{ place: { order } }, { "cairn.idempotencyKey": `order ${order}` }];
      counts.calls++;
      return { payload: utf8(JSON.stringify(call)), author: order % AUTHORS };
    },
    invariant: (state) => {
      const runs = [...orders.view(state).runs.entries()];
      expect(runs.filter(([, count]) => count > 1)).toEqual([]);
      counts.done = runs.length;
    },
  };
  let simulation!: Simulation;
  // A fault can lose a proposal, so an operator repeats it.
  const vote = (): void => {
    const node = simulation.nodes.find(({ isUp }) => isUp);
    if (node?.replica.ledger.nextVersions.rules === CALL_RECORD_RULES - 1)
      simulation.proposeVersions(node.index, { rules: CALL_RECORD_RULES });
  };
  const prepare = (given: Simulation): void => {
    simulation = given;
    for (const second of VOTE_SECONDS) simulation.queue.schedule(1_000_000 * second, vote);
  };
  const { violation } = runSimulation({
    engine,
    seed,
    producers: 4,
    followers: 1,
    tested,
    faults: "operated",
    durationMs: 8_000,
    prepare,
  });
  expect(violation).toBeUndefined();
  expect(counts.done).toBeGreaterThan(5);
  expect(counts.calls).toBeGreaterThan(2 * counts.done);
  const reached = simulation.nodes.filter(({ isUp }) => isUp).map(({ replica }) => replica.ledger.nextVersions.rules);
  expect(Math.min(...reached)).toBeGreaterThanOrEqual(CALL_RECORD_RULES);
});
