/** The check of a scheduled call's input counts towards the call's steps, so it must leave room for the operation. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import type { Application, ExecutionContext } from "../../../chain/execution/application.ts";
import {
  chooseSourceTrustMode,
  findApplication,
  writeSourceTrustMode,
} from "../../../src/directory/findApplication.ts";
import { getNewChainLimits } from "../../../src/directory/newGenesis.ts";
import { application as defineApplication } from "../../../src/application/index.ts";
import { hashOutput, NO_STAMP } from "../../../src/application/inputFingerprints.ts";
import { diffFiles } from "../../../src/governance/packedDifference.ts";
import { loadChainCode } from "../../../src/inspect/source/chainCode.ts";
import { noteFirstFile, noteReplacedFile } from "../../../src/runtime/isolation/replacedFiles.ts";
import { readCodeNumber, replaceCodeNumber } from "../../../src/runtime/isolation/codeNumber.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import type { Packed } from "../../../src/runtime/loading/packedFile.ts";
import { repeatInNode } from "../../../src/runtime/loading/repeatInNode.ts";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { BLOCK, newState, packSource } from "./guests.ts";

const dir = scratchDirectory();
const LINES = 200;
/** The fingerprint that release 0.8.0 gives an input which its schema returns as it is. */
const FINGERPRINT_OF_0_8_0 = " ".repeat(25);
/** The fingerprint that other code has given an output. */
const toFingerprint = (output: unknown): string => `${hashOutput(output)}${NO_STAMP}`;

test.each([
  ["copies its input", {}, 1_500],
  ["fills in defaults", { fee: 0 }, 1_900],
])("The check of a list takes few steps for each element if the schema %s", async (_, defaults, stepsMax) => {
  const output = `lines.map((line) => ({ ...line, ...${JSON.stringify(defaults)} }))`;
  const source = `const schema = { "~standard": { version: 1, vendor: "none", validate: (lines) => ({ value: ${output} }) } };
export default application("odd", {}).operation("pay", schema, () => {});`;
  const application = loadIsolatedApplication(await packSource(source));
  const lines = Array.from({ length: LINES }, (_, cents) => ({ to: `m${cents}`, cents }));
  const call = JSON.stringify({ pay: lines });
  const fingerprint = toFingerprint(lines.map((line) => ({ ...line, ...defaults })));
  const countSteps = (payload: string): number => {
    const before = application.usedSteps?.() ?? 0;
    application.execute(utf8(payload), newState(), { ...BLOCK, version: 1, isScheduled: true });
    return (application.usedSteps?.() ?? 0) - before;
  };
  expect((countSteps(call + fingerprint) - countSteps(call)) / LINES).toBeLessThan(stepsMax);
});

test("The check and the operation share one validation", async () => {
  const source = `let count = 0;
const schema = { "~standard": { version: 1, vendor: "none", validate: (value) => (count++, { value }) } };
export default application("odd", {}).operation("pay", schema, () => count);`;
  const application = loadIsolatedApplication(await packSource(source));
  const run = (payload: string) =>
    application.execute(utf8(payload), newState(), { ...BLOCK, version: 1, isScheduled: true });
  expect(run(`{"pay":[1]}${toFingerprint([1])}`)).toEqual(run('{"pay":[1]}'));
});

/** Schedules a call of `pay` on a chain with a limit for payloads, and returns its payload. */
async function schedule(input: string, bytesMax = Infinity): Promise<string | undefined> {
  const source = `export default application("odd", {}).operation("pay", any, () => {})
.operation("plan", any, (_, __, { schedule }) => schedule("key", 0, "pay", ${input}));`;
  let stored: string | undefined;
  const scheduler = {
    schedule: (_: string, __: number, payload: string) =>
      payload.length > bytesMax ? { code: "INVALID_SCHEDULE", message: "too long" } : void (stored = payload),
  } as never;
  const application = loadIsolatedApplication(await packSource(source));
  application.execute(utf8('{"plan":1}'), newState(), { ...BLOCK, version: 1, scheduler, isCodeUnnamed: true });
  return stored;
}

test("A call that leaves no room for its fingerprint is refused", async () => {
  const payload = `{"pay":"${"x".repeat(16_000)}"}${toFingerprint("x".repeat(16_000))}`;
  expect(await schedule('"x".repeat(16000)', payload.length)).toBe(payload);
  await expect(schedule('"x".repeat(16000)', payload.length - 1)).rejects.toThrow("too long");
});

test.each([
  "{ a: [NaN] }",
  "{ a: new Map() }",
  "{ a() {} }",
  "new (class {})()",
  "JSON.parse('['.repeat(100) + ']'.repeat(100))",
])("No call is stored with %s, which JSON cannot represent", async (input) => {
  await expect(schedule(input)).rejects.toThrow("a scheduled call: the input of");
});

test("Undefined values and objects without a prototype count as their JSON", async () => {
  const input = "{ a: undefined, b: [undefined], c: Object.create(null), constructor: 1 }";
  const pay = { b: [null], c: {}, constructor: 1 };
  expect(await schedule(input)).toBe(JSON.stringify({ pay }) + toFingerprint(pay));
});

describe("Waiting work has the stamp of its code", () => {
  /** The schema fills in the fee. Its source is the same for every fee, and each version can have another. */
  const pack = (fee: number, comment = "") =>
    packSource(`${comment}import { repeating } from "cairn-ledger/application";
const fee = ${fee};
const schema = { "~standard": { version: 1, vendor: "none", validate: (lines) => ({ value: lines.map((line) => ({ ...line, fee })) }) } };
export default application("odd", {}).operation("pay", schema, () => {}).operation("again", schema, repeating(1000), () => {})
  .operation("plan", any, (name, _, { schedule }) => schedule("key", 0, name, Array.from({ length: ${LINES} }, (_, cents) => ({ cents }))));`);
  const load = async (fee: number, comment?: string) => loadIsolatedApplication(await pack(fee, comment));

  function run(application: Application, payload: string, given: Partial<ExecutionContext> = {}) {
    let stored = "";
    const scheduler = { schedule: (_: string, __: number, call: string) => void (stored = call) } as never;
    const runningCall = { key: "key", steps: 1e6, plannedAt: BLOCK.time } as never;
    const context = { ...BLOCK, version: 1, scheduler, runningCall, isScheduled: !payload.includes("plan"), ...given };
    const before = application.usedSteps?.() ?? 0;
    application.execute(utf8(payload), newState(), context);
    return { stored, steps: (application.usedSteps?.() ?? 0) - before };
  }
  const plan = (application: Application, name = "pay", given?: Partial<ExecutionContext>) =>
    run(application, JSON.stringify({ plan: name }), given).stored;
  /** Returns the context of a block that the code with this hash has executed. */
  const under = (code: string) => ({ producers: { ...BLOCK.producers, code } });
  const EARLIER = "7".repeat(64);
  noteReplacedFile({ code: EARLIER, entry: "", modules: [] });
  afterEach(() => noteFirstFile(""));

  test.each(["pay", "again"])("Its own code runs %s in fewer steps than code without fingerprints", async (name) => {
    const first = await load(1);
    const call = plan(first, name);
    expect(run(first, call).steps).toBeLessThan(run(first, call.trimEnd(), under(EARLIER)).steps);
  });

  test("Another file checks it, and so does another version of the same file", async () => {
    const first = await load(1);
    const call = plan(first);
    await expect(async () => run(await load(2), call)).rejects.toThrow("would change its input");
    expect(run(first, call, { version: 2 }).steps).toBeGreaterThan(run(first, call).steps + 100 * LINES);
  });

  test.each(["1n", "new Map([[1, new Set([2])]])", "Uint8Array.of(1)", "new Date(1)"])(
    "Another version runs a call whose schema gives %s, unless that value changes",
    async (value) => {
      const loadWith = async (output: string) =>
        loadIsolatedApplication(
          await packSource(`const schema = { "~standard": { version: 1, vendor: "none", validate: () => ({ value: [${output}] }) } };
export default application("odd", {}).operation("pay", schema, () => {})
  .operation("plan", any, (_, __, { schedule }) => schedule("key", 0, "pay", {}));`),
        );
      const [first, changed] = [await loadWith(value), await loadWith(value.replace("1", "3"))];
      run(first, plan(first), { version: 2 });
      expect(() => run(changed, plan(first))).toThrow("would change its input");
    },
  );

  test("A repeating call of earlier code goes on as it is if it leaves no room for a fingerprint", async () => {
    const [first, stored] = [await load(1), [] as string[]];
    const call = plan(first, "again").trimEnd();
    const schedule = (_: string, __: number, payload: string) =>
      payload.length > call.length ? { code: "INVALID_SCHEDULE", message: "too long" } : void stored.push(payload);
    run(first, call, { scheduler: { schedule } as never });
    expect(stored).toEqual([call]);
  });

  test("A repeating call takes the stamp of the file that has checked it, and keeps its protection", async () => {
    const [first, fixed] = [await load(1), await load(1, "/* a fix */")];
    const call = plan(first, "again");
    for (const waiting of [call, call.trimEnd(), call.trimEnd() + FINGERPRINT_OF_0_8_0])
      expect(run(fixed, waiting).stored).toBe(plan(fixed, "again"));
    await expect(async () => run(await load(2), run(fixed, call).stored)).rejects.toThrow("would change its input");
  });

  test("Files store the same if the chain names no code, or one stands in for the other", async () => {
    const [first, fixed, file] = [await load(1), await load(1, "/* a fix */"), await pack(1)];
    expect(plan(fixed)).not.toBe(plan(first));
    for (const unnamed of [{ isCodeUnnamed: true }, { rules: 7 }])
      expect(plan(fixed, "pay", unnamed)).toBe(plan(first, "pay", unnamed));
    noteReplacedFile(file);
    expect(plan(fixed, "pay", under(file.code))).toBe(plan(first));
  });

  test("A fix stands in for the files of a chain that a command reads from a URL", async () => {
    const [files, fixed] = [[await pack(3), await pack(4)], await pack(3, "/* a fix */")];
    const [first, second] = files as [Packed, Packed];
    const path = join(dir, "fixed.cairn");
    writeFileSync(path, fixed.bytes);
    const source = { findPackedCode: async (hash: string) => files.find(({ code }) => code === hash) } as never;
    const genesis = { application: { name: "odd" }, rules: BLOCK.rules, terms: { code: first.code } } as never;
    const { application, fetchCodeForBlock } = unwrapOrFail(await loadChainCode(source, genesis, path));
    await fetchCodeForBlock?.({ nextConfiguration: { code: second.code } as never });
    const getStamp = (code: Application, given?: object) => plan(code, "pay", given).slice(-24);
    expect(getStamp(application)).toBe(getStamp(loadIsolatedApplication(first), under(first.code)));
    expect(getStamp(application, under(second.code))).toBe(
      getStamp(loadIsolatedApplication(second), under(second.code)),
    );
  });

  test("An edit does not change what a chain of cairn dev stores", async () => {
    writeSourceTrustMode(dir, "isolated");
    const planWith = async (comment: string) => {
      writeFileSync(join(dir, "edited.cairn"), (await pack(1, comment)).bytes);
      return plan(unwrapOrFail(findApplication("odd", "./edited.cairn", dir)));
    };
    expect(await planWith("/* an edit */")).toBe(await planWith(""));
  });

  test("A command replays a chain of cairn dev from a URL in the way in which it has begun", async () => {
    const path = join(dir, "edited.cairn");
    writeFileSync(path, (await pack(1)).bytes);
    const toGenesis = (name: string, isIsolated: boolean) => {
      const limits = getNewChainLimits(isIsolated);
      return { name, application: { name: "odd" }, producers: [{}], terms: {}, limits } as never;
    };
    const { application } = unwrapOrFail(await loadChainCode({} as never, toGenesis("dev", true), path));
    expect(application.standsForIsolated).toBe(true);
    const modes = [toGenesis("dev", true), toGenesis("dev", false), toGenesis("real", true)];
    expect(modes.map((genesis) => chooseSourceTrustMode(genesis))).toEqual(["isolated", "trusted", "trusted"]);
  });

  test("For a debugger, the application's own copy of the library acts as in the runtime", async () => {
    const file = await pack(1);
    const library = { ...defineApplication("odd", {}).library };
    let seen: unknown;
    const execute = () => void (seen = [library.isIsolated, library.readCodeNumber()]);
    plan(repeatInNode(loadIsolatedApplication(file), { library, execute } as never, () => undefined));
    expect(seen).toEqual([true, readCodeNumber(file)]);
  });

  test("A reviewer sees the number of a file only if it is false", async () => {
    const [first, next] = [await pack(1), await pack(2)];
    const listChanged = (proposed: typeof next) => diffFiles(first, proposed).map(({ to }) => to);
    expect(listChanged(next)).toEqual(["main.ts"]);
    expect(listChanged(replaceCodeNumber(next, "0x12345678"))).toEqual(["main.ts", next.entry]);
  });
});
