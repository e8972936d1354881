/** The runtime ends whatever goes on for too long, and nothing of a call stays. */
import { describe, expect, it } from "vitest";
import type { Scheduler } from "../../../chain/execution/application.ts";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { RUNTIMES } from "../../../chain/execution/runtimes.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { formatErrorWithLocation } from "../../../src/application/faultMessages.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { getMachine } from "../../../src/runtime/isolation/loadMachine.ts";
import { encodePayload } from "../../../src/application/json.ts";
import {
  BLOCK,
  fromScript,
  hostile,
  moveToRuntime,
  newState,
  outcomeOf,
  packSource,
  QUERY,
  sourceOfBodies,
} from "./guests.ts";

const RECURSIONS = [
  "const down = () => { try { return down() + 1; } catch { return 0; } }; return down()",
  "const down = () => [1].map(down); return down()",
  "return JSON.parse('['.repeat(1e5))",
  "let list = []; for (let i = 0; i < 2e4; i++) list = [list]; return JSON.stringify(list)",
  "return Function('return ' + '('.repeat(1e5) + '1' + ')'.repeat(1e5))()",
  "return new RegExp('(?:'.repeat(1e5) + ')'.repeat(1e5)).test('')",
  "let proxy = {}; for (let i = 0; i < 2e4; i++) proxy = new Proxy(proxy, {}); return Object.keys(proxy)",
  "return Function(`let ${Array.from({ length: 2e3 }, (_, i) => `v${i}`)}; arguments.callee()`)()",
];
const STOPPED: readonly (readonly [body: string, code: string])[] = [
  ["for (;;) try { for (;;); } catch {}", "TOO_MANY_STEPS"],
  ["return /^(a+)+$/.test('a'.repeat(64) + '!')", "TOO_MANY_STEPS"],
  ["return 'a'.repeat(4e6).indexOf('a'.repeat(2e6) + 'b')", "TOO_MANY_STEPS"],
  ["const large = 3n ** 200000n; for (;;) large.toString()", "TOO_MANY_STEPS"],
  ["const bytes = new Uint8Array(8e6); for (let i = 0; i < 500; i++) bytes.copyWithin(1, 0)", "TOO_MANY_STEPS"],
  ["for (let i = 0; i < 2e5; i++) cairnHost.get('')", "TOO_MANY_STEPS"],
  ["const all = []; for (;;) try { all.push(new ArrayBuffer(1e5)); } catch {}", "TOO_MUCH_MEMORY"],
  ...RECURSIONS.map((body) => [body, "TOO_DEEP"] as const),
  ["try { return performance.now(); } catch {}", "NOT_DETERMINISTIC"],
  ["try { return random(); } catch {}", "NOT_DETERMINISTIC"],
];
const ENDING: readonly (readonly [body: string, result: unknown])[] = [
  ["return ++calls", 1],
  ["return (Array.prototype.seen = (Array.prototype.seen ?? 0) + 1)", 1],
  ["Promise.resolve().then(() => calls++); return calls", 0],
  ["const down = (n) => (n === 0 ? 0 : down(n - 1) + 1); return down(500)", 500],
  ["let sum = 0; for (let i = 0; i < 1e6; i++) sum += i; return sum", 499_999_500_000],
  [
    "const all = Function('return this')(); return [typeof all.process, typeof all.require, typeof all.fetch].join()",
    "undefined,undefined,undefined",
  ],
  [
    "const zero = Number('0.0'); return [...new Uint8Array(Float32Array.of(zero / zero, Math.sqrt(-1 - zero)).buffer)].join()",
    "0,0,192,127,0,0,192,127",
  ],
];
const BODIES = [...[...STOPPED, ...ENDING].map(([body]) => body), "const nothing: any = null; return nothing.x"];
const file = await packSource(`const { random } = Math; ${sourceOfBodies(BODIES)}`);

it("A set of numbers takes about as many steps as a set of texts", async () => {
  const keys = ["String(at)", "at", "4e9 + at"];
  const bodies = keys.map((key) => `new Set(Array.from({ length: 2000 }, (_, at) => ${key}))`);
  const sets = await packSource(sourceOfBodies(bodies));
  const [texts = 0, ...numbers] = keys.map((_, run) => {
    const each = loadIsolatedApplication(sets);
    expect(outcomeOf(each, { run })).toBe('{"ok":true}');
    return each.usedSteps?.() ?? 0;
  });
  expect(Math.max(...numbers)).toBeLessThan(2 * texts);
});

describe.each(RUNTIMES)("runtime $release", (runtime) => {
  const packed = moveToRuntime(file, runtime);
  const application = loadIsolatedApplication(packed, { tracesStops: true });

  function twice(body: string): string {
    const [first, second] = [1, 2].map(() => {
      const before = application.usedSteps?.() ?? 0;
      const outcome = outcomeOf(application, { run: BODIES.indexOf(body) });
      expect(getMachine(packed).isReset).toBe(true);
      return { outcome, steps: (application.usedSteps?.() ?? 0) - before };
    });
    expect(second).toEqual(first);
    expect(first?.steps).toBeLessThanOrEqual(CALL_STEPS_MAX);
    return first?.outcome ?? "";
  }

  describe("a transaction of isolated code", () => {
    it.each(STOPPED)("`%s` fails with %s, twice at the same step", (body, code) => {
      expect(twice(body)).toMatch(new RegExp(`^${code}: `));
    });

    it.each(ENDING)("`%s` gives %j each time", (body, result) => {
      expect(JSON.parse(twice(body))).toEqual({ ok: true, result });
    });

    it.each([
      ["an exception", BODIES.length - 1],
      ["a limit", 1],
    ])("The error of %s names the line of the source", (_, index) => {
      const line = new RegExp(`main\\.ts:${index + 5}:`);
      expect(() => application.execute(encodePayload({ run: index }), newState(), BLOCK)).toThrow(
        expect.toSatisfy((error) => line.test(formatErrorWithLocation(error))),
      );
    });
  });

  describe("the stack of V8", () => {
    function below<T>(depth: number, run: () => T): T {
      return depth === 0 ? run() : ([below(depth - 1, run)][0] as T);
    }
    /** Depth that fills the stack. */
    function fullDepth(): number {
      let depth = 1_000;
      try {
        for (; ; depth += 200) below(depth, () => 0);
      } catch {
        return depth;
      }
    }
    const recur = (body: string) => () =>
      application.execute(encodePayload({ run: BODIES.indexOf(body) }), newState(), BLOCK);

    it("Every recursion reaches the runtime's limit, even if a third of the stack is in use", () => {
      const depth = Math.floor(fullDepth() / 3);
      for (const body of RECURSIONS)
        expect(() => below(depth, recur(body)), body).toThrow(expect.objectContaining({ code: "TOO_DEEP" }));
    });

    it("A stack overflow of the host is a fault of the node, and gives no receipt", () => {
      expect(() => below(Math.floor(0.93 * fullDepth()), recur(RECURSIONS[2] as string))).toThrow(NodeFault);
      expect(twice("return ++calls")).toContain('"result":1');
    });
  });

  describe("the other calls of isolated code", () => {
    const pack = async (source: string, version = 1) => moveToRuntime(await packSource(source, version), runtime);
    const LOOP = "() => { for (;;); }";
    const tooMany = expect.objectContaining({ code: "TOO_MANY_STEPS" });

    it("A query has the limit of a transaction", () => {
      expect(() => application.ask?.("run", 0, newState(), QUERY)).toThrow(tooMany);
    });

    it(
      "A schema, `admit` or a guard that never ends refuses the transaction, and the application still loads",
      { tags: ["release"] },
      async () => {
        const looping = loadIsolatedApplication(
          await pack(`export default application("odd", {})
        .operation("bySchema", { "~standard": { version: 1, vendor: "none", validate: ${LOOP} } }, () => 1)
        .operation("byGuard", any, { admit: ${LOOP}, run: ${LOOP} }, () => 1)
        .operation("byAdmit", any, () => 1)
        .admit(([name]) => { while (name === "byAdmit"); });`),
        );
        for (const name of ["bySchema", "byGuard", "byAdmit"])
          expect(looping.screen?.(encodePayload({ [name]: 0 }), newState(), BLOCK)).toEqual({
            ok: false,
            error: tooMany,
          });
        expect(outcomeOf(looping, { byAdmit: 0 })).toBe('{"ok":true,"result":1}');
      },
    );

    it("An application with 1,000 versions stays within the steps and the stack of the runtime", async () => {
      const source = `let newest = application("odd", { rows: collection().versioned() }).operation("add", any, () => 1);
      for (let version = 2; version <= 1000; version++) newest = newest.nextVersion();
      export default newest;`;
      const aged = loadIsolatedApplication(await pack(source, 1_000));
      const state = newState();
      aged.initialize(null, state, 1_000);
      expect(aged.describe?.()).toMatchObject({ operations: { add: {} }, versioned: ["rows"] });
      const receipt = aged.execute(encodePayload({ add: 0 }), state, { ...BLOCK, version: 1_000 });
      expect(Buffer.from(receipt).toString()).toBe('{"ok":true,"result":1}');
    });

    it(
      "A migration keeps its variables while queries run, and each of its steps has the limit",
      { tags: ["release"] },
      async () => {
        const source = `let moved = 0;
      export default application("odd", { rows: collection() }).query("moved", any, () => moved)
        .nextVersion({}, function* ({ rows }) { while (moved < 2) { rows.set(++moved, true); yield; } for (;;); });`;
        const next = loadIsolatedApplication(await pack(source, 2));
        const state = newState();
        const steps = next.prepare?.(state, 2, 6);
        for (const rows of [1, 2]) {
          expect(steps?.next().done).toBe(false);
          expect([state.entries.size, next.ask?.("moved", 0, state, QUERY)]).toEqual([rows, { ok: true, value: 0 }]);
        }
        expect(() => steps?.next()).toThrow(tooMany);
      },
    );

    it.each([
      ["for (const text = 'a'.repeat(1e6); ; ) cairnHost.log(text);", "more than 500000000 steps"],
      ['import "node:fs";', "main.ts imports node:fs, which isolated code does not have"],
      ['import "../../../../etc/passwd";', "which isolated code does not have"],
      ["\nthrow new RangeError('no');", "RangeError: no at <anonymous> (main.ts:2"],
      ["await new Promise(() => {});", "it does not finish loading"],
      ["", "something else than text"],
    ])("Code that cannot be loaded (`%s`) is unfit, and fails each transaction", (source, why) => {
      const unfit = fromScript(source, 1, runtime);
      expect(unfit.unfit).toContain(why);
      expect(outcomeOf(unfit, { run: 0 })).toBe("ENGINE_FAULT: the application cannot be loaded");
    });
  });
});

describe("a scheduled call", () => {
  const scheduler = (noted: unknown[]): Scheduler => ({
    schedule: (...given) => void noted.push(given),
    cancel: () => false,
  });

  it("The options of a scheduled call reach the host, and the runtime enforces its step limit", async () => {
    const source = `const guard = { run: (_, __, ___, next) => next({}, { author: "a", party: "north" }) };
export default application("odd", {}).operation("run", any, guard, (count, _, { schedule }) => {
  for (let i = 0; i < count; i++);
  schedule("key", 0, "run", 1, { steps: 200_000 });
});`;
    const isolated = loadIsolatedApplication(await packSource(source));
    const noted: unknown[] = [];
    const run = (stepsMax: number) =>
      isolated.execute(encodePayload({ run: 1e5 }), newState(), { ...BLOCK, scheduler: scheduler(noted), stepsMax });
    expect(() => run(1_000_000)).toThrow("more than 1000000 steps");
    run(50_000_000);
    const withFingerprint = expect.stringMatching(/^{"run":1}\s+$/);
    expect(noted).toEqual([["key", 0, withFingerprint, { steps: 200_000, party: "north" }]]);
  });

  it.each(['{"at":"9"}', '{"at":9,"steps":"1"}', '{"at":9,"party":{}}', "9 "])(
    "The host refuses a scheduled call with the options %s",
    (terms) => {
      const application = hostile(`() => host.schedule("key", ${JSON.stringify(`${terms}\n{}`)})`);
      const run = () => application.execute(encodePayload({}), newState(), { ...BLOCK, scheduler: scheduler([]) });
      expect(run).toThrow(expect.objectContaining({ code: "ENGINE_FAULT" }));
    },
  );
});
