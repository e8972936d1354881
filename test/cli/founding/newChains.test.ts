/** Every way to found a chain makes it private and isolated, and keeps its data out of the genesis. */
import { existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { readFollowerDecisions } from "../../../src/directory/followersFile.ts";
import {
  createKvApplication,
  createNetwork,
  createNodeDirectory,
  generateNodeKey,
  parseGenesis,
  readNodeDirectory,
  SILENT,
  startNode,
} from "../../../src/index.ts";
import { loadApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reserveAddress, reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const SECRET = "91000 a year";
const SOURCE = `import { application, collection } from "cairn-ledger/application";
const any = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
export default application("pay", { salaries: collection() })
  .genesis(any, (salary, { salaries }) => salaries.set("ann", salary));`;
const PLAN = {
  name: "c",
  engine: "raft",
  producers: 1,
  followers: 0,
  basePort: 1,
  hosts: ["127.0.0.1"],
  time: 0,
} as const;

/** Makes a project whose package `host` has this source. */
function makeProject(host = "") {
  const root = scratchDirectory();
  const write = (path: string, text: string): void => writeFileSync(join(root, path), text);
  mkdirSync(join(root, "node_modules/host"), { recursive: true });
  write("node_modules/host/index.js", host.replace("TRACE", JSON.stringify(join(root, "trace"))));
  write("pay.js", `import "host"; ${SOURCE}`);
  write("package.json", JSON.stringify({ type: "module", cairn: { application: "./pay.js", initialState: SECRET } }));
  return root;
}

const cairn = (root: string, line: string, ...flags: string[]) => answerOf([...line.split(" "), ...flags], root);

/** Each founder returns its errors, and writes one genesis.json on success. */
const FOUNDERS: Record<string, (root: string, ...flags: string[]) => Promise<string>> = {
  init: async (root, ...flags) => (await cairn(root, "init node", ...flags)).err,
  testnet: async (root, ...flags) => (await cairn(root, "testnet net --producers 1", ...flags)).err,
  async found(root, ...flags) {
    await cairn(root, "member north --address 127.0.0.1:1");
    return (await cairn(root, "found north/north.member.json --name c", ...flags)).err;
  },
  async createNetwork(root, ...flags) {
    const module = join(root, "pay.js");
    const application = {
      get application() {
        return loadApplication(module, root).value;
      },
      module,
      initialState: SECRET,
    };
    const waivers =
      flags.length === 0 ? {} : { isOpen: flags.includes("--open"), isTrusted: flags.includes("--trusted") };
    return createNetwork(join(root, "net"), { ...PLAN, application, ...waivers }).error?.messages.join() ?? "";
  },
};

const findGenesis = (root: string): string[] =>
  globSync("**/genesis.json", { cwd: root }).map((file) => join(root, file));

describe.each(Object.entries(FOUNDERS))("%s", (_, found) => {
  test("The chain is private, has isolated code, and its data is in a file that only the owner reads", async () => {
    const root = makeProject('globalThis.process?.getBuiltinModule?.("fs").writeFileSync(TRACE, "");');
    expect(await found(root)).toBe("");
    const [file] = findGenesis(root);
    const text = readFileSync(file, "utf8");
    expect(JSON.parse(text)).toMatchObject({ private: true, application: { code: expect.any(String) } });
    expect(text).not.toContain(SECRET);
    const state = join(dirname(file), "genesis.state");
    expect(readFileSync(state, "latin1")).toContain(SECRET);
    if (process.platform !== "win32") expect(statSync(state).mode & 0o077).toBe(0);
    expect(existsSync(join(root, "trace"))).toBe(false);
  });

  test("Code that cannot be isolated does not run, unless it is trusted", async () => {
    const root = makeProject('require("node:fs").writeFileSync(TRACE, "");');
    expect(await found(root, "--open")).toMatch(/node:fs[^]*--trusted/);
    expect([findGenesis(root), existsSync(join(root, "trace"))]).toEqual([[], false]);
    expect(await found(root, "--open", "--trusted")).toBe("");
    const genesis = JSON.parse(readFileSync(findGenesis(root)[0], "utf8"));
    expect([genesis.private, genesis.application.code]).toEqual([undefined, undefined]);
    expect(JSON.stringify(genesis)).not.toContain(SECRET);
  });
});

test("A packed file of trusted code founds a chain only with --trusted", async () => {
  const root = makeProject();
  await cairn(root, "pack --trusted --out pay.cairn");
  const init = "init node --application pay.cairn";
  expect(await cairn(root, init)).toMatchObject({ status: 2, err: expect.stringContaining("is trusted code") });
  expect(await cairn(root, init, "--trusted")).toMatchObject({ status: 0 });
});

async function start(dir: string, options = {}) {
  const node = await startNode({
    ...readNodeDirectory(dir, {}).value,
    log: SILENT,
    onFatal: (error) => expect.fail(error.message),
    ...options,
  });
  onTestFinished(() => node.stop());
  return node.api;
}

test("The followers of testnet get its blocks, and a node that has only the genesis gets none", async () => {
  const root = scratchDirectory();
  await cairn(root, `testnet net --producers 1 --followers 1 --base-port ${await reservePorts()}`);
  await cairn(root, `join outsider net/node0/genesis.json --yes --listen ${await reserveAddress()}`);
  const [producer, outsider, follower] = await Promise.all(
    ["net/node0", "outsider", "net/node1"].map((dir) => start(join(root, dir))),
  );
  await vi.waitUntil(() => follower.status().irreversible.height > 0, 60_000);
  await vi.waitUntil(() => JSON.stringify(outsider.status()).includes("followers admit"), 60_000);
  expect(producer.peers().map(({ name }) => name)).toEqual(["node1"]);
  expect(outsider.status().head.height).toBe(0);
}, 150_000);

test("The producers share the followers that are too many for one", { tags: ["release"] }, () => {
  const root = scratchDirectory();
  expect(createNetwork(root, { ...PLAN, followers: 65 }).error.messages.join()).toContain("at most 64 followers");
  const nodes = createNetwork(root, { ...PLAN, producers: 2, followers: 65 }).value;
  const lists = nodes.slice(0, 2).map(({ dir }) => readFollowerDecisions(dir).value.map(({ key }) => key));
  expect(lists.map((list) => list.length)).toEqual([64, 64]);
  expect(new Set(lists.flat())).toEqual(new Set(nodes.slice(2).map(({ key }) => key)));
});

test("createNodeDirectory founds an open chain, or one with trusted code, only on request", () => {
  const [root, key] = [makeProject(), generateNodeKey()];
  const producers = [{ name: "north", key: key.publicKey, address: "" }];
  const create = (dir: string, terms: object, options = {}) => {
    const genesis = parseGenesis({ name: "c", time: 0, engine: "raft", producers, rules: 8, ...terms }).value;
    const settings = { "application.module": join(root, "pay.js") };
    return createNodeDirectory(join(root, dir), { genesis, key, settings, ...options }).error?.messages.join();
  };
  const open = { application: { name: "kv" } };
  expect(create("open", open)).toContain("isOpen");
  expect(create("open", open, { isOpen: true })).toBeUndefined();
  expect(create("follower", open, { key: generateNodeKey() })).toBeUndefined();
  const unpacked = { private: true, application: { name: "pay", initialState: "" } };
  expect(create("trusted", unpacked)).toContain("isTrusted");
  expect(create("trusted", unpacked, { isTrusted: true })).toBeUndefined();
});

test("startNode runs an application outside the sandbox only on request", async () => {
  const root = makeProject();
  await cairn(root, `init node --trusted --listen ${await reserveAddress()}`);
  const application = { ...createKvApplication(), name: "pay", version: 1 };
  await expect(start(join(root, "node"), { application })).rejects.toThrow("without the sandbox");
  await start(join(root, "node"), { application, withoutSandbox: true });
});
