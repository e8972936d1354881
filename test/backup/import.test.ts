/**
 * `cairn inspect export` and its counterpart `cairn import`, on a chain of 20 irreversible and 2 uncommitted blocks.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import Database from "better-sqlite3";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { replayLog } from "../../src/backup/replayLog.ts";
import { readExport } from "../../src/inspect/exportChain.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const CLI = fileURLToPath(new URL("../../src/cli/run.ts", import.meta.url));
const root = scratchDirectory();
const cairn = (line: string) => answerOf(line.trim().split(" "), root);
const json = async (line: string) => JSON.parse((await cairn(`${line} --json`)).out);
const refusal = (status: number, words: RegExp) => ({ status, err: expect.stringMatching(words) });
const linesOf = async (flags = "") => (await cairn(`inspect node export ${flags}`)).out.split("\n").slice(0, -1);
const GENESIS = "--genesis node/genesis.json";

beforeAll(() => makeChain(join(root, "node"), SMALL_CHAIN));

describe("An export is complete or fails", () => {
  test.each([
    ["", 0, 20],
    ["--to irreversible", 0, 20],
    ["--from 19 --to head", 19, 22],
    ["--from 10 --to 12", 10, 12],
    ["--from 10 --limit 3", 10, 12],
    ["--from 19 --limit 30", 19, 20],
    ["--from 21", 21, 20],
  ])("The flags '%s' give the blocks from %i to %i", async (flags, from, to) => {
    const heights = (await linesOf(flags)).map((line) => JSON.parse(line).height);
    expect(heights).toEqual(Array.from({ length: to - from + 1 }, (_, index) => from + index));
  });

  test.each([
    ["--to 21", 1, /not irreversible yet/],
    ["--to 1000", 1, /the head is at height 22/],
    ["--to head --format protobuf", 2, /needs --format jsonl/],
  ])("The flags '%s' are refused", async (flags, status, words) => {
    expect(await cairn(`inspect node export ${flags}`)).toMatchObject({ ...refusal(status, words), out: "" });
  });

  test("Missing and deleted blocks end an export with an error, and leave no file", async () => {
    cpSync(join(root, "node"), join(root, "holed"), { recursive: true });
    deleteBlocks(join(root, "holed"), 5);
    const database = new Database(join(root, "holed", "chain.db"));
    database.exec("DELETE FROM chain WHERE height = 15");
    database.close();
    expect(await cairn("inspect holed export --out part")).toMatchObject(refusal(1, /--from 5/));
    expect(await cairn("inspect holed export --from 5 --out part")).toMatchObject(refusal(1, /block 15/));
    expect(readdirSync(root).filter((name) => name.startsWith("part"))).toEqual([]);
  });
});

describe("cairn import", () => {
  test.each([
    ["lines", "", 20, 20],
    ["pending", "--to head", 22, 20],
    ["short", "--to 10", 10, 8],
    ["binary", "--format protobuf", 20, 0],
  ])(
    "The export %s becomes a node on which only proven blocks are irreversible",
    async (name, flags, height, irreversible) => {
      await cairn(`inspect node export --out ${name}.export ${flags}`);
      const imported = await json(`import ${name}.export ${name} ${GENESIS}`);
      expect(imported).toMatchObject({ ok: true, height, irreversibleHeight: irreversible });
      const verified = { ok: true, blocks: irreversible, stateHeight: irreversible, reversible: height - irreversible };
      expect(await json(`inspect ${name} verify`)).toMatchObject(verified);
    },
  );

  test("A trusted block makes the blocks of an export without certificates irreversible", async () => {
    await cairn("inspect node export --format protobuf --out trusted.export");
    const { id } = await json("inspect node block 20");
    expect(await json(`import trusted.export trusted ${GENESIS} --trust 20:${id}`)).toMatchObject({
      irreversibleHeight: 20,
    });
  });

  test("Blocks that are too many to wait in memory need a later certificate", async () => {
    const lines = await linesOf();
    const replay = (count: number) => {
      const blocks = readExport(Readable.from([Buffer.from(lines.slice(0, count).join("\n"))]));
      const chain = { name: "", genesis: chainGenesis(), application: createKvApplication(), firstState: "" };
      return replayLog(
        { ...chain, blocks, evidence: [], trusted: undefined, waitingMaxBytes: 1 },
        undefined,
        () => undefined,
      );
    };
    expect(await replay(9)).toMatchObject({ irreversibleHeight: 8 });
    await expect(replay(11)).rejects.toThrow("no certificate covers");
  });

  /** Changes a character near the end of a field, which is within a signature. */
  const forged = (lines: string[], height: number, field: string): string[] => {
    const block = JSON.parse(lines[height]!);
    const text: string = block[field];
    return lines.with(
      height,
      JSON.stringify({ ...block, [field]: `${text.slice(0, -9)}${text.at(-9) === "A" ? "B" : "A"}${text.slice(-8)}` }),
    );
  };

  test.each<[string, (lines: string[]) => string[], RegExp]>([
    ["A missing block", (lines) => lines.toSpliced(7, 1), /block 7 is missing before block 8\n.*good block is 6/],
    ["A doubled block", (lines) => lines.toSpliced(7, 0, lines[6]!), /block 6 is there twice/],
    ["A late beginning", (lines) => lines.slice(5), /all blocks from height 1 on/],
    ["A line that is cut short", (lines) => lines.with(22, lines[22]!.slice(0, 99)), /line 23: .*cut short/],
    ["A forged signature of a block", (lines) => forged(lines, 7, "signature"), /signature at height 7/],
    ["A forged signature of an uncommitted block", (lines) => forged(lines, 22, "signature"), /signature at height 22/],
    ["A forged certificate", (lines) => forged(lines, 20, "certificate"), /certificate at height 20/],
    ["An empty file", () => [], /it is empty/],
  ])("%s is refused, and leaves no directory", async (_, change, words) => {
    writeFileSync(join(root, "wrong"), change(await linesOf("--to head")).join("\n"));
    expect(await cairn(`import wrong never ${GENESIS}`)).toMatchObject(refusal(1, words));
    expect(existsSync(join(root, "never"))).toBe(false);
  });

  test("Several files are imported as one, in either format, and a name that ends in .gz is compressed", async () => {
    await cairn("inspect node export --to 8 --out one.jsonl.gz");
    await cairn("inspect node export --from 9 --to 12 --format protobuf --out two.gz");
    await cairn("inspect node export --from 13 --out three.jsonl");
    expect(gunzipSync(readFileSync(join(root, "one.jsonl.gz"))).toString()).toBe(
      `${(await linesOf("--to 8")).join("\n")}\n`,
    );
    expect(await json(`import one.jsonl.gz two.gz three.jsonl joined ${GENESIS}`)).toMatchObject({
      irreversibleHeight: 20,
    });
    expect(await cairn(`import one.jsonl.gz three.jsonl never ${GENESIS}`)).toMatchObject(
      refusal(1, /three.jsonl .*blocks 9 to 12 are missing/),
    );
    writeFileSync(join(root, "cut.gz"), readFileSync(join(root, "one.jsonl.gz")).subarray(0, -20));
    expect(await cairn(`import cut.gz never ${GENESIS}`)).toMatchObject(
      refusal(1, /cut.gz .*gzip data is damaged or cut short/),
    );
  });

  test.each(["SIGINT", "SIGKILL"])(
    "An import goes on after %s, a failing run keeps its progress, and other blocks begin anew",
    { tags: ["slow"] },
    async (signal) => {
      const lines = await linesOf();
      const child = spawn(process.execPath, [CLI, "import", "-", signal, ...GENESIS.split(" ")], { cwd: root });
      const readCheckpoint = (): number => {
        const file = join(root, signal, ".unfinished/progress/audit/state/state.db");
        const state = new Database(file, { readonly: true });
        onTestFinished(() => void state.close());
        return state.prepare("SELECT height FROM applied").pluck().get();
      };
      child.stdin.write(`${lines.slice(0, 5).join("\n")}\n`);
      await vi.waitFor(readCheckpoint, 60_000);
      // A checkpoint is saved with the first block that comes after this time.
      await sleep(2_500);
      child.stdin.write(`${lines.slice(5, 13).join("\n")}\n`);
      await vi.waitUntil(() => readCheckpoint() > 0, 60_000);
      child.kill(signal);
      await once(child, "exit");
      writeFileSync(join(root, "all"), lines.join("\n"));
      const trust = `--trust 1:${"0".repeat(64)}`;
      expect(await cairn(`import absent ${signal} ${GENESIS}`)).toMatchObject({ status: 3 });
      expect(await cairn(`import all ${signal} ${GENESIS} ${trust}`)).toMatchObject(refusal(1, /trusted/));
      cpSync(join(root, signal), join(root, `${signal}-shorter`), { recursive: true });
      expect(await json(`import all ${signal}-shorter ${GENESIS} --to 1`)).toMatchObject({ ok: true, blocks: 1 });
      cpSync(join(root, signal), join(root, `${signal}-other`), { recursive: true });
      writeFileSync(join(root, "start"), lines.slice(0, 2).join("\n"));
      expect(await json(`import start ${signal}-other ${GENESIS}`)).toMatchObject({ ok: true, blocks: 1 });
      const resumed = await cairn(`import all ${signal} ${GENESIS} --json`);
      expect(resumed).toMatchObject({ status: 0, err: expect.stringContaining("going on after block") });
      expect(JSON.parse(resumed.out)).toMatchObject({
        irreversibleHeight: 20,
        checks: [{ kind: "audited" }, { to: 20 }],
      });
      expect(await json(`inspect ${signal} verify`)).toMatchObject({ ok: true, blocks: 20, stateHeight: 20 });
      expect(existsSync(join(root, signal, ".unfinished"))).toBe(false);
    },
  );

  test("An export of another chain is refused", async () => {
    const genesis = JSON.parse(readFileSync(join(root, "node", "genesis.json"), "utf8"));
    writeFileSync(join(root, "other.json"), JSON.stringify({ ...genesis, name: "other" }));
    writeFileSync(join(root, "right"), (await linesOf()).join("\n"));
    expect(await cairn("import right never --genesis other.json")).toMatchObject(refusal(1, /belong to another chain/));
  });
});
