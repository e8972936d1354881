/** A command uses the package.json and the keys of the project in whose folder it runs. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { makeNetwork, parseNetworkPlan } from "../../src/cli/setup/init.ts";
import {
  resolveKeyFile,
  openNamedSigner,
  resolveNamedPublicKey,
  expandKeyNames,
  replaceKeysWithNames,
} from "../../src/cli/setup/keyNames.ts";
import { resolveApplicationChoice, expandKeyNamesForGenesis } from "../../src/cli/setup/project.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";

const before = process.cwd();
let folder: string;

beforeEach(() => {
  folder = scratchDirectory();
  mkdirSync(join(folder, "src"));
  writeFileSync(
    join(folder, "src", "application.ts"),
    `import { application } from "cairn-ledger/application";
const text = { "~standard": { version: 1, vendor: "none", validate: (value) =>
  typeof value === "string" ? { value } : { issues: [{ message: "must be text" }] } } };
export default application("shop", {}).genesis(text, () => undefined);`,
  );
  process.chdir(folder);
});

afterEach(() => {
  process.chdir(before);
});

function describe(cairn: unknown): void {
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module", cairn }));
}

function make(given?: string): string {
  const plan = parseNetworkPlan({ engine: "raft", producers: "1", followers: "0", basePort: "46100" }, "dev");
  makeNetwork("net", { ...plan, application: resolveApplicationChoice(given), isDevelopment: true });
  const [genesis, config] = ["genesis.json", "config.toml"].map((name) =>
    readFileSync(join(folder, "net", "node0", name), "utf8"),
  ) as [string, string];
  const { name, initialState } = JSON.parse(genesis).application;
  return `${name} ${JSON.stringify(initialState)} ${/^module = (.*)/m.exec(config)?.[1]}`;
}

it("The application of package.json gets its initial state, also when --application names the same file", () => {
  describe({ application: "./src/application.ts", initialState: "hello" });
  process.chdir("src");
  expect(resolveApplicationChoice("./application.ts")?.initialState).toBe("hello");
  process.chdir("..");
  expect(make()).toBe('shop "hello" "../../src/application.ts"');
});

it("--application kv and package.json can name the built-in application", () => {
  describe({ application: "./src/application.ts", initialState: "hello" });
  expect(make("kv")).toBe("kv null undefined");
  rmSync("net", { recursive: true });
  describe({ application: "kv", initialState: { a: "b" } });
  expect(make()).toBe('kv {"a":"b"} undefined');
});

it("An initial state with a number that JavaScript cannot keep is refused", () => {
  const cairn = '{"application": "./src/application.ts", "initialState": {"supply": [9007199254740993]}}';
  writeFileSync(join(folder, "package.json"), `{"type": "module", "cairn": ${cairn}}`);
  expect(() => make()).toThrow("package.json has the number 9007199254740993, which cannot be kept exactly");
});

it("The error of a missing initial state names package.json and shows an example", () => {
  describe({ application: "./src/application.ts" });
  expect(() => make()).toThrow(/must be text[^]*package\.json, such as "cairn": \{.*"initialState": /);
});

it("@NAME in JSON input becomes a public key, and output shows that key as @NAME; quoted strings are unchanged", () => {
  const bob = generateNodeKey().publicKey;
  describe({ application: "./src/application.ts", keys: { bob } });
  const ann = resolveNamedPublicKey("ann");
  expect([resolveNamedPublicKey("ann"), openNamedSigner("ann").publicKey, resolveNamedPublicKey("bob")]).toEqual([
    ann,
    ann,
    bob,
  ]);
  process.chdir("src");
  const typed = '{"to": @bob, "from":@ann, "text": "write \\"to\\" @bob", @ann: [1]}';
  const json = expandKeyNames(typed);
  expect(JSON.parse(json)).toEqual({ to: bob, from: ann, text: 'write "to" @bob', [ann]: [1] });
  expect(replaceKeysWithNames(json)).toBe(typed);
  expect(replaceKeysWithNames(JSON.stringify({ text: `key "${bob}"`, other: "cd".repeat(32) }))).not.toContain("@");
  writeFileSync(join(folder, "package.json"), "{");
  expect(replaceKeysWithNames(json)).toBe(json);
  describe({ application: "./src/application.ts", keys: { bob } });
  expect(() => expandKeyNames("[@eve]")).toThrow(
    /@eve: there is no key of this name; there are bob, ann; cairn keys generate/,
  );
});

it("--key takes a file or the name of a key of the project", () => {
  describe({ application: "./src/application.ts", keys: { bob: "ab".repeat(32) } });
  openNamedSigner("ann");
  writeFileSync("other", "");
  mkdirSync("ann");
  expect(["ann", "ann.key", "other", "./none"].map((given) => resolveKeyFile(given).replace(folder, ""))).toEqual([
    "/ann.key",
    "ann.key",
    "other",
    "./none",
  ]);
  expect(() => resolveKeyFile("eve")).toThrow("cairn keys generate eve.key makes it");
  vi.stubEnv("SSH_AUTH_SOCK", "");
  expect(() => openNamedSigner("bob")).toThrow("only the public key");
  expect(() => openNamedSigner("../bob")).toThrow("letters, digits");
  vi.unstubAllEnvs();
});

it("The advice for a missing key works in a subfolder, and --key also finds a key in that subfolder", async () => {
  describe({ application: "./src/application.ts" });
  process.chdir("src");
  for (const use of [() => resolveKeyFile("eve"), () => expandKeyNames("@eve")])
    expect(use).toThrow("cairn keys generate ../eve.key makes it");
  await answerOf(["keys", "generate", "eve.key"], ".");
  expect(resolveKeyFile("eve")).toBe("eve.key");
});

it("Key names declared in package.json become keys in the initial state, and missing development keys are generated", () => {
  const bob = "ab".repeat(32);
  const initialState = { "@ann": ["@bob", "@eve", "to @ann", 'say "@ann', "@constructor"] };
  describe({ application: "./src/application.ts", initialState, devKeys: ["ann"], keys: { bob } });
  openNamedSigner("eve");
  const made = expandKeyNamesForGenesis(resolveApplicationChoice(undefined), "development")?.initialState;
  expect(readdirSync(folder)).toContain("ann.key");
  expect(made).toEqual({ [resolveNamedPublicKey("ann")]: [bob, ...initialState["@ann"].slice(1)] });
  describe({ application: "./src/application.ts", devKeys: ["bob"], keys: { bob } });
  expect(() => resolveApplicationChoice(undefined)).toThrow("bob is in cairn.keys and in cairn.devKeys");
});

it("Digits in package.json that are no public key reach no transaction, member file or real genesis", () => {
  describe({ application: "./src/application.ts", initialState: "@bob", keys: { bob: "02".repeat(32) } });
  const found = () => expandKeyNamesForGenesis(resolveApplicationChoice(undefined), "production");
  for (const use of [() => expandKeyNames("@bob"), () => resolveNamedPublicKey("bob"), found])
    expect(use).toThrow("cairn.keys.bob in package.json is not a public key");
});

it("No command puts a key for development into the genesis of a real chain", async () => {
  describe({ application: "./src/application.ts", initialState: "@ann", devKeys: ["ann"] });
  openNamedSigner("ann");
  await answerOf(["member", "north", "--address", "10.0.0.1:26600"], folder);
  const found = ["found", "north/north.member.json", "--name", "shop"];
  for (const command of [["init", "node"], ["testnet", "net"], found]) {
    const refusal = { status: 2, err: expect.stringContaining("@ann, a key of devKeys") };
    expect(await answerOf(command, folder), command[0]).toMatchObject(refusal);
  }
  expect(await answerOf([...found, "--initial-state", '"real"'], folder)).toMatchObject({ status: 0 });
});
