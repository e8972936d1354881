/** A version of an application whose migration throws: its trial, what the chain does with it, and the next attempt. */
// @module-tag release
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import { getApplicationFileHashes } from "../../../src/runtime/packing/sourceFiles.ts";
import { loadApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { parseGenesisText, toGenesis } from "../../../src/directory/genesisFile.ts";
import { UpgradeTrials } from "../../../src/node/trial/upgradeTrials.ts";
import { CAIRN, NetworkProcesses, poll } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";

const BASE_PORT = await reservePorts();
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();

const FILE = "src/application.ts";
const write = (name: string, text: string): void => writeFileSync(join(root, name), text);

function cairn(...args: readonly string[]): { status: number | null; text: string } {
  const env = { ...process.env, CAIRN_URL: `http://127.0.0.1:${BASE_PORT + 1}` };
  const { status, stdout, stderr } = spawnSync(process.execPath, [CAIRN, ...args], {
    cwd: root,
    encoding: "utf8",
    env,
  });
  return { status, text: stdout + stderr };
}

const HEAD = `import { application, collection } from "cairn-ledger/application";
import { z } from "zod";
`;
const FIRST = `${HEAD}export default application("things", { things: collection<{ size?: number }>() })
  .operation("add", z.string(), (id, { things }) => things.set(id, {}))
  .query("all", z.any(), (_, { things }) => [...things.entries()]);
`;

/** Returns an application that follows another. `migrates` is done for each entry. */
function later(version: number, migrates: string, before = "first.ts"): string {
  return `${HEAD}import before from "./${before}";
let n = 0;
export default application("things", { things: collection<{ size?: number }>() })
  .after(before, function* ({ things }) {
    for (const [id] of things.entries()) {
      ${migrates}
      yield;
    }
  }, { version: ${version} })
  .operation("add", z.string(), (id, { things }) => things.set(id, { size: 2 }))
  .query("all", z.any(), (_, { things }) => [...things.entries()]);
`;
}

const FAULTY = 'if (id === "b") throw new Error("what now with " + id);';
const RIGHT = "things.set(id, { size: 1 });";

const step = story("A chain outlasts a migration that throws, and the trial of an endless one ends");

step("The trial refuses the migration; with --force the chain skips the version, and takes the next one", async () => {
  mkdirSync(join(root, "node_modules"));
  mkdirSync(join(root, "src"));
  symlinkSync(REPOSITORY, join(root, "node_modules", "cairn-ledger"));
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(root, "node_modules", "zod"));
  write("package.json", `{"type":"module","cairn":{"application":"./${FILE}"}}`);
  write("src/first.ts", FIRST);
  write(FILE, FIRST);
  const shape = ["--producers", "1", "--followers", "0", "--base-port", `${BASE_PORT}`];
  expect(cairn("testnet", "net", "--trusted", ...shape)).toMatchObject({ status: 0 });
  const network = NetworkProcesses.openDirectory(join(root, "net"), BASE_PORT);
  const [node] = network.nodes as [NetworkProcesses["nodes"][number]];
  const install = async (source: string): Promise<void> => {
    write(FILE, source);
    if (node.running) await node.stop("SIGTERM");
    await node.start();
    await network.awaitLeader();
  };
  const propose = (...more: readonly string[]) => cairn("producers", "propose", "net/node0", "--upgrade", ...more);
  try {
    await install(FIRST);
    for (const id of ["a", "b"]) expect(cairn("call", "add", `"${id}"`)).toMatchObject({ status: 0 });

    await install(later(2, FAULTY));
    const threw = /its migration threw Error: what now with b .*application\.ts:8:\d+/;
    expect(propose()).toMatchObject({ status: 1, text: expect.stringMatching(threw) });
    write(FILE, later(2, RIGHT));
    expect(propose()).toMatchObject({
      status: 1,
      text: expect.stringContaining("has changed since the node started"),
    });
    write(FILE, later(2, FAULTY));

    const forced = propose("--force");
    expect(forced).toMatchObject({ status: 1, text: expect.stringContaining("the chain skips version 2") });
    await poll("the log says where", 60_000, async () => threw.test(node.stderr) || undefined);
    expect(node.stderr).toContain("{ version: 3 }");
    expect(cairn("call", "add", '"c"')).toMatchObject({ status: 0 });
    expect(cairn("producers", "show").text).toMatch(/skipped +version 2 of the application/);
    expect(propose()).toMatchObject({ status: 1, text: expect.stringContaining("{ version: 3 }") });

    await install(later(3, RIGHT));
    const upgraded = propose();
    expect(upgraded).toMatchObject({ status: 0, text: expect.stringMatching(/things +0 +3 +0 +node0/) });
    const entries = ["a", "b", "c"].map((id) => [id, { size: 1 }]);
    expect(JSON.parse(cairn("query", "all").text)).toEqual(entries);

    // The fixed program skips version 2 again, when it executes all blocks from the first one on.
    await node.stop("SIGTERM");
    expect(cairn("inspect", "net/node0", "verify")).toMatchObject({ status: 0 });
  } finally {
    await network.stopAll("SIGKILL");
  }
});

for (const [what, migrates, because] of [
  ["never ends", "for (;;) yield;", "no progress for 1 s"],
  [
    "adds entries for ever",
    'things.set("x" + String(n++).padStart(9, "0"), { size: 1 });',
    "more than 64 MB of memory",
  ],
  [
    "writes values outside of the heap",
    'things.set("x" + String(n++).padStart(9, "0"), { size: "x".repeat(20_000) });',
    "more than 150 MB of memory;",
  ],
] as const)
  step(`The trial of a migration that ${what} comes to an end`, async () => {
    const name = `endless${because.length}.ts`;
    write(`src/${name}`, later(4, migrates, "application.ts"));
    const dir = join(root, "net/node0");
    const genesis = parseGenesisText(readFileSync(join(dir, "genesis.json"), "utf8"));
    const module = `../../src/${name}`;
    if (!genesis.ok || !loadApplication(module, dir).ok) throw new Error("the directory cannot be read");
    const trials = new UpgradeTrials({
      maxMs: because.includes("MB") ? 40_000 : 1_000,
      memoryMb: 64,
      ...(because.includes("150") && { getFreeMemoryBytes: () => 300 * 2 ** 20 }),
    });
    const versions = { rules: 2, application: 3 };
    const report = await trials.run({
      dir,
      genesis: genesis.value,
      module,
      code: getApplicationFileHashes(),
      height: 1,
      time: Date.now(),
      configuration: toGenesis(genesis.value).configuration,
      decided: versions,
      tried: { ...versions, application: 4 },
    });
    expect(report).toMatchObject({ state: "fails", because: expect.stringContaining(because) });
  });
