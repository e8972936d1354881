/** Packed files run the code that `nextVersion` inherits. Trusted ones import the built library. */
// @module-tag release
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { loadApplication, loadPackedApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { encodePackedFile } from "../../../src/runtime/loading/packedFile.ts";
import { packIsolated } from "../../../src/runtime/packing/packIsolated.ts";
import { OPTIONAL_FIELDS_MODULE } from "../../../src/runtime/trusted/loadTrusted.ts";
import { packTrusted } from "../../../src/runtime/trusted/packTrusted.ts";
import { makeSetting } from "../../fixtures/memoryLedger.ts";
import { makeTransaction, testGenesis } from "../../fixtures/naiveChain.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { BLOCK, HEAD, newState } from "../../runtime/isolation/guests.ts";
import { write } from "../../runtime/sandbox/written.ts";

const SUCCESS = '{"ok":true}';

function writeUpgrade(upgrade: string): string {
  const dir = write(realpathSync(scratchDirectory()), {
    "package.json": '{"type":"module"}',
    "first.ts": `${HEAD}export default application("odd", { rows: collection<{ cents: number; note?: string; tag?: string }>() })
      .genesis(any, (_, { rows }) => rows.set("a", { cents: 5 }))
      .operation("read", any, (field, { rows }) => rows.get("a")[field] ?? null)
      .query("texts", any, (_, { rows }) => [rows.get("a").note, rows.get("a").tag])
      .operation("write", any, (row, { rows }) => rows.set("b", row));`,
    "main.ts": `${HEAD}import first from "./first.ts"; export default ${upgrade};`,
  });
  return join(dir, "main.ts");
}

describe("A migration sets and drops both optional and required fields", () => {
  const packings: Record<string, ReturnType<typeof packAnew>> = {};
  const pack = (kind: string) => (packings[kind] ??= packAnew(kind));

  async function packAnew(kind: string) {
    const file = writeUpgrade(`first.nextVersion(
      { rows: collection<{ cents?: number; note?: string; isOld?: true; currency: string }>() },
      { rows: ({ cents, note, tag, ...row }) => ({ ...row, isOld: true, currency: "EUR" }) })`);
    const made = kind === "trusted" ? await packTrusted(file) : packIsolated({ file, findsOldForm: true });
    return made.ok ? { ...made.value, source: loadApplication(file, ".") } : expect.fail(JSON.stringify(made.error));
  }

  function start(loaded: ReturnType<typeof loadApplication>): (json: object) => () => unknown {
    const [code, state] = [loaded.ok ? loaded.value : expect.fail(loaded.error), newState()];
    code.initialize(null, state, 2);
    return (json) => () => code.execute(encodePayload(json), state, { ...BLOCK, version: 2 });
  }

  /** Executes a block with a harmless and a harmful write, and returns their receipts. */
  function executeBlock(loaded: ReturnType<typeof loadApplication>, code?: string): string[] {
    const application = { ...(loaded.ok ? loaded.value : expect.fail(loaded.error)), prepare: undefined };
    const { setting } = makeSetting(testGenesis());
    const limits = { ...setting.limits, ...GENESIS_DEFAULTS };
    const sets = makeSingleSet(testGenesis().configuration);
    const block = new BlockExecution(
      { ...setting, application, limits, versions: { rules: 8, application: 2 }, terms: { code }, isTrial: true },
      { height: 1, parentTime: 0, time: 1, view: 1, sets, setsBefore: sets },
    );
    return [{ currency: "EUR" }, { cents: 1 }].map((row, index) => {
      const bytes = makeTransaction(JSON.stringify({ write: row }), index, 1_000);
      const receipt = block.apply(bytes, computeTransactionId(bytes), 0);
      return receipt.ok ? new TextDecoder().decode(receipt.value) : expect.fail(JSON.stringify(receipt.error));
    });
  }

  test.each(["isolated", "trusted"])("Packed %s code gives the results of the source files", async (kind) => {
    const { packed, source, oldForm } = await pack(kind);
    expect(oldForm).toMatchObject({
      conversions: [{ collection: "rows", calls: ["operation read", "operation write", "query texts"] }],
      uses: [{ name: "note" }, { call: "query texts", name: "tag" }],
    });
    expect(executeBlock(source)).toEqual([SUCCESS, SUCCESS]);
    expect(executeBlock(loadPackedApplication(packed), packed.code)).toEqual([SUCCESS, SUCCESS]);
  });

  test("A trusted file with the list of optional fields, as of release 0.6.0, keeps its checks", async () => {
    const { name, version, entry, modules } = (await pack("trusted")).packed;
    const list = { path: OPTIONAL_FIELDS_MODULE, imports: {}, text: '[["rows.note","rows.isOld"]]' };
    const earlier = encodePackedFile({ name, version, entry, isIsolated: false, modules: [...modules, list] });
    const packed = earlier.ok ? earlier.value : expect.fail(earlier.error);
    const loaded = loadPackedApplication(packed);
    const call = start(loaded);
    expect(call({ read: "cents" })).toThrow("reads rows.cents");
    expect(call({ read: "tag" })).toThrow("reads rows.tag");
    expect(call({ write: {} })).toThrow("without rows.currency");
    expect(call({ read: "note" })).not.toThrow();
    expect(call({ write: { currency: "EUR", note: "a" } })).not.toThrow();
    expect(executeBlock(loaded)).toEqual([SUCCESS, SUCCESS]);
    expect(executeBlock(loaded, packed.code)).toEqual([SUCCESS, expect.stringContaining("OLD_FORM")]);
  });
});
