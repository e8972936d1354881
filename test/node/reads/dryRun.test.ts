import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { Application, StateAccess } from "../../../chain/execution/application.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { application, collection, fail, onlyScheduled } from "../../../src/application/index.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { step } from "../../../src/runtime/trusted/steps.ts";
import { withStepLimit } from "../../../src/runtime/trusted/sandbox.ts";
import { DEFAULT_LIMITS } from "../../../src/directory/genesisFile.ts";
import { dryRun } from "../../../src/node/reads/dryRun.ts";
import { newState, packSource, sourceOfBodies } from "../../runtime/isolation/guests.ts";

const AUTHOR = "ab".repeat(32);
const SCHEDULED = { author: undefined, isScheduled: true };
const TRUSTED = application("odd", { rows: collection<number>().index("size", (size) => size) })
  .operation("move", z.object({ to: z.string() }), ({ to }, { rows }, context) => {
    rows.set(to, rows.get("a") ?? fail("EMPTY", "there is nothing"));
    rows.delete("a");
    rows.set("same", 5);
    context.schedule("kept", 9_000, "move", { to: "c" });
    context.schedule("dropped", 9_000, "move", { to: "d" });
    context.cancel("dropped");
    for (let count = 0; count < 3; count++) step();
    return [context.author, context.height, context.time, [...rows.keys()]];
  })
  .operation("close", z.object({}), onlyScheduled, (_, __, { time, schedule }) => {
    schedule("again", time + 60_000, "close", {});
    return time;
  })
  .operation("break", z.object({}), (_, { rows }) => (rows.set("x", 1), JSON.parse("{")));

function stateWith(entries: Iterable<readonly [string, number]>): StateAccess {
  const state = newState();
  const { rows } = TRUSTED.view(state) as unknown as { rows: Map<string, number> };
  for (const [key, value] of entries) rows.set(key, value);
  return state;
}

function run(tested: Application, json: unknown, state: StateAccess, more = {}, limits = DEFAULT_LIMITS) {
  const next = { height: 8, time: 5_000, view: 1, sets: makeSingleSet(makeConfiguration([AUTHOR])) };
  const versions = { rules: RULES_VERSION, application: 1 };
  const setting = { application: tested, engine: "raft", limits, versions, terms: undefined, state, next } as const;
  const ran = dryRun(setting, { payload: encodePayload(json), author: AUTHOR, transactionBytes: 1_000, ...more });
  return ran.ok ? ran.value : ran.error;
}

describe("A dry run", () => {
  test("sees its own writes, reports the entries that differ, and leaves the state as it was", () => {
    const state = stateWith(Object.entries({ a: 1, same: 5 }));
    const before = state.range("", undefined, 100);
    expect(run(withStepLimit(TRUSTED), { move: { to: "b" } }, state)).toEqual({
      ok: true,
      result: [AUTHOR, 8, 5_000, ["b", "same"]],
      events: [],
      changes: [
        { collection: "rows", key: "a", before: 1 },
        { collection: "rows", key: "b", after: 1 },
      ],
      scheduled: [{ key: "kept", at: 9_000, operation: { move: { to: "c" } } }],
      steps: 3,
    });
    expect(state.range("", undefined, 100)).toEqual(before);
  });

  test.each([
    [{ move: { to: "b" } }, { code: "TRANSACTION_FAILED", applicationCode: "EMPTY" }],
    [{ break: {} }, { code: "TRANSACTION_FAILED", message: expect.stringMatching(/^SyntaxError: ./) }],
    [{ move: { to: 1 } }, { code: "INVALID_INPUT" }],
    [{ none: {} }, { code: "UNKNOWN_OPERATION" }],
    [{ move: { to: "b".repeat(1_000) } }, { code: "TRANSACTION_TOO_LARGE" }],
  ])("gives the reason why transaction %# would not succeed", (json, error) => {
    expect(run(TRUSTED, json, stateWith([]))).toMatchObject({ ok: false, error, changes: [], scheduled: [] });
  });

  test("without an author is refused where signatures are required", () => {
    const limits = { ...DEFAULT_LIMITS, signaturesRequired: true };
    const ran = run(TRUSTED, { break: {} }, stateWith([]), { author: undefined }, limits);
    expect(ran).toMatchObject({ error: { code: "AUTHOR_MISSING" } });
  });

  test("of a scheduled call passes its guard without a signature, at the given time", () => {
    const limits = { ...DEFAULT_LIMITS, signaturesRequired: true };
    const call = (json: unknown) => run(TRUSTED, json, stateWith([]), { ...SCHEDULED, time: 70_000 }, limits);
    expect(run(TRUSTED, { close: {} }, stateWith([]))).toMatchObject({ ok: false });
    expect(call({ close: {} })).toMatchObject({ ok: true, result: 70_000, scheduled: [{ key: "again", at: 130_000 }] });
    expect(call({ move: { to: "b" } })).toMatchObject({ error: { applicationCode: "EMPTY" } });
    expect(call([{ close: {} }, { close: {} }])).toMatchObject({ error: { code: "INVALID_SCHEDULE" } });
  });

  test("of a scheduled call warns beyond the default steps, and fails beyond the most", async () => {
    const bodies = [10, 150_000, 1_500_000].map((turns) => `for (let i = 0; i < ${turns}; i++);`);
    const isolated = loadIsolatedApplication(await packSource(sourceOfBodies(bodies)));
    const [light, heavy, tooHeavy] = [0, 1, 2].map((body) => run(isolated, { run: body }, stateWith([]), SCHEDULED));
    expect(light).not.toHaveProperty("warning");
    expect(heavy).toMatchObject({ ok: true, warning: expect.stringContaining("the option steps") });
    expect(tooHeavy).toMatchObject({ error: { message: expect.stringContaining("TOO_MANY_STEPS") } });
  });

  test("of isolated code ends at the limits of a query, also if the code catches the error", async () => {
    const reads = "for (let i = 0; i <= 10001; i++) state.rows.get(i)";
    const bodies = [reads, `try { ${reads} } catch {}`, "state.rows.set('a', 2)"];
    const isolated = loadIsolatedApplication(await packSource(sourceOfBodies(bodies)));
    const state = stateWith([["a", 1]]);
    expect([0, 1, 2].map((body) => run(isolated, { run: body }, state))).toMatchObject([
      { code: "QUERY_TOO_LARGE" },
      { code: "QUERY_TOO_LARGE" },
      { ok: true, changes: [{ key: "a", before: 1, after: 2 }], steps: expect.any(Number) },
    ]);
  });
});
