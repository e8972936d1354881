/** Isolated applications for tests, which are packed in memory. */
import { err } from "../../../base/result.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import type { Application, ExecutionContext, Scheduler, StateAccess } from "../../../chain/execution/application.ts";
import { CallScheduler } from "../../../chain/execution/calls/callScheduler.ts";
import { FIRST_RUNTIME, NEWEST_RUNTIME, type Runtime } from "../../../chain/execution/runtimes.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { buildIsolatedContent } from "../../../src/runtime/packing/guestLibrary.ts";
import { encodePackedFile, type Packed, type PackedContent } from "../../../src/runtime/loading/packedFile.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";
import { contextOf, testGenesis } from "../../fixtures/naiveChain.ts";

function packed(content: PackedContent): Packed {
  const encoded = encodePackedFile(content);
  if (!encoded.ok) throw new Error(encoded.error);
  return encoded.value;
}

/** Gives the same modules another runtime. A file for the first runtime gets the format that released files have. */
export function moveToRuntime(content: PackedContent, runtime: Runtime): Packed {
  return packed({ ...content, runtime: runtime === FIRST_RUNTIME ? undefined : runtime.hash });
}

const contentOf = (text: string, version: number): PackedContent => ({
  name: "odd",
  version,
  isIsolated: true,
  entry: "main.ts",
  modules: [{ path: "main.ts", imports: {}, text }],
});

/** The first two lines of a source. */
export const HEAD = `import { application, collection, event, fail, saltedHash, sha256 } from "cairn-ledger/application";
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
`;

/** Packs the source of the application `odd`, with the library. */
export function packSource(source: string, version = 1): Promise<Packed> {
  return packModules(contentOf(HEAD + source, version));
}

export async function packModules(content: Parameters<typeof buildIsolatedContent>[0]): Promise<Packed> {
  return packed(await buildIsolatedContent(content, "default"));
}

/** Source of an application whose operation and query `run` execute the body that their input numbers. */
export function sourceOfBodies(bodies: readonly string[]): string {
  return `let calls = 0;
const bodies = [\n${bodies.map((body) => `(state, context) => { ${body} },`).join("\n")}\n];
const run = (index, state, context) => bodies[index](state, context);
export default application("odd", { rows: collection(), happened: event() }).operation("run", any, run).query("run", any, run);`;
}

/** An application without the library. Its function `answer` gets the kind of a call and its input. */
export function hostile(answer: string, version = 1, runtime?: Runtime): Application {
  const outline = JSON.stringify(`+${JSON.stringify({ name: "odd", version, screens: true })}`);
  const source = `const host = cairnHost, answer = ${answer};
globalThis.cairnGuest = (kind, input) => kind === "outline" ? ${outline} : kind === "warmUp" ? "+" : answer(kind, input);`;
  return fromScript(source, version, runtime);
}

export function fromScript(source: string, version = 1, runtime: Runtime = NEWEST_RUNTIME): Application {
  return loadIsolatedApplication(moveToRuntime({ ...contentOf(source, version), changesProducers: true }, runtime));
}

export function newState(): MemoryState & StateAccess {
  const state = new MemoryState();
  return Object.assign(state, {
    put: (key: string, value: Uint8Array) => state.apply([{ key, value }]),
    delete: (key: string) => state.apply([{ key, value: null }]),
  });
}

export const BLOCK: ExecutionContext = {
  ...contextOf(7, 1_800_000_000_000, 3),
  rules: RULES_VERSION,
  author: "ab".repeat(32),
  proposeProducers: (keys) => err({ code: "NO_CHANGE", detail: keys.join() }),
};
/** Returns the chain's scheduler for a transaction that a test runs without a block. */
export function openScheduler(state: StateAccess, { height, time, rules } = BLOCK): Scheduler {
  const limits = { ...testGenesis().limits, ...GENESIS_DEFAULTS };
  const setting = { state, limits, height, time, rules, runsCalls: true, hasShares: true, charge: () => undefined };
  const scheduler = new CallScheduler(setting);
  scheduler.beginCaller({ index: 0 });
  return scheduler.methods;
}

export const QUERY = { height: 7, time: 1_000, now: 2_000, version: 1, rules: RULES_VERSION };

/** The receipt of a transaction, or the text that the chain keeps of its failure. */
export function outcomeOf(application: Application, json: unknown, state: StateAccess = newState()): string {
  try {
    const payload = json instanceof Uint8Array ? json : encodePayload(json);
    return Buffer.from(application.execute(payload, state, BLOCK)).toString();
  } catch (error) {
    const { name, code, message } = Object(error) as Record<string, string>;
    return name === "TransactionFailed" ? `${code}: ${message}` : (name ?? "");
  }
}
