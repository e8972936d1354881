/** `cairn found` with large initial states, and with member files that name administrators. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import Database from "better-sqlite3";
import { beforeAll, expect, test, vi } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const PORT = await reservePorts();
const pathOf = (path: string): string => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const cairn = (line: string) => answerOf(line.split(" "), root);
const read = (file: string) => JSON.parse(readFileSync(join(root, file), "utf8"));
const write = (file: string, text: string): void => writeFileSync(join(root, file), text);

async function must(line: string): Promise<string> {
  const { status, out, err } = await cairn(line);
  expect(status, err).toBe(0);
  return out;
}

function found(folder: string, flags: string, members = "plain/plain.member.json") {
  mkdirSync(join(root, folder), { recursive: true });
  return cairn(`found ${members} --name c --engine raft --out ${folder}/genesis.json ${flags}`.trim());
}

async function withNode(name: string, use: (client: CairnClient, url: string) => Promise<unknown>): Promise<void> {
  const dir = join(root, name);
  const directory = readNodeDirectory(dir, {});
  if (!directory.ok) throw new Error(directory.error.messages.join());
  const node = await startNode({ ...directory.value, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const http = await startHttp(node.api, { ...directory.value.config.http, log: SILENT });
  try {
    await use(new CairnClient(http.url), http.url);
  } finally {
    await http.close();
    await node.stop();
  }
}

const VALUE = "x".repeat(1_000);
const KEYS = Array.from({ length: 1_200 }, (_, index) => `invoice/${index}`);
const MEMBERS = KEYS.map((key) => `"${key}": "${VALUE}"`);

beforeAll(async () => {
  await must(`member plain --address 127.0.0.1:${PORT}`);
  write("large.json", `{\n${MEMBERS.join(",\n")}\n}`);
  write(
    "rows.ts",
    `import { application, collection } from ${JSON.stringify(pathOf("src/application/index.ts"))};
     const any = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
     export const first = application("rows", { rows: collection() })
       .genesis(any, ({ rows }, state) => { for (const row of rows) state.rows.set(state.rows.count(), row); });
     export default first;`,
  );
  write("second.ts", `import { first } from "./rows.ts"; export default first.nextVersion({});`);
});

test(
  "A chain begins with genesis.state, which survives every way of copying the chain",
  { tags: ["release"] },
  async () => {
    await must(`member north --address 127.0.0.1:${PORT + 10}`);
    const made = await found("large", "--initial-state large.json", "north/north.member.json");
    expect(made.out).toContain("send it and large/genesis.state to every member");
    expect(statSync(join(root, "large/genesis.json")).size).toBeLessThan(2_000);
    expect(statSync(join(root, "large/genesis.state")).mode & 0o077).toBe(0);
    await must("join north large/genesis.json --yes");
    const hasState = (name: string) =>
      withNode(name, (client) =>
        vi.waitFor(async () => {
          const { entries } = await client.kvRange("invoice/119", { limit: 100 });
          expect(entries.map(({ version }) => version)).toEqual(Array(11).fill(0));
        }, 60_000),
      );
    await withNode("north", async (_, url) => {
      await must(`kv put invoice/7 paid --url ${url}`);
      await must(`kv get invoice/8 --verify --genesis large/genesis.json --url ${url}`);
      await must(`follow --to copy.db --once --url ${url}`);
      expect((await cairn(`backup create ${url} remote`)).err).toContain("that has genesis.state beside it");
      await must(`backup create ${url} remote --genesis large/genesis.json`);
    });
    const copy = new Database(join(root, "copy.db"));
    expect(copy.prepare("SELECT count(*) FROM keys").pluck().get()).toBe(KEYS.length);
    copy.close();

    const listens = `--listen 127.0.0.1:${PORT + 20} --http 127.0.0.1:${PORT + 21} --genesis large/genesis.json`;
    await must("inspect north verify");
    await must("backup create north backup");
    await must(`backup restore backup restored ${listens}`);
    await must("snapshot create north --out north.snapshot");
    await must(`snapshot restore north.snapshot joined --trust-source ${listens}`);
    await must("inspect north export --out blocks.jsonl");
    await must(`import blocks.jsonl imported ${listens}`);
    for (const path of ["north", "backup", "restored", "north.snapshot", "joined", "blocks.jsonl"])
      expect(statSync(join(root, path)).mode & 0o077, path).toBe(0);
    rmSync(join(root, "north/state.db"));
    for (const name of ["north", "restored", "joined", "imported"]) await hasState(name);

    await must(`member south --address 127.0.0.1:${PORT + 30}`);
    const { key } = read("south/south.member.json");
    await must(`recover restored --lost north --producer ${key},south,127.0.0.1:${PORT + 30} --confirm`);
    await must("join south recovered/genesis.json --yes");
    await hasState("south");
  },
);

test("A node that has all blocks but no genesis.state is verified from its signed snapshot", async () => {
  await must(`member lone --address 127.0.0.1:${PORT + 20}`);
  write("small.jsonl", '{"a": "b"}');
  await found("small", "--initial-state small.jsonl", "lone/lone.member.json");
  await must("join lone small/genesis.json --yes");
  const settings = readFileSync(join(root, "lone/config.toml"), "utf8");
  write("lone/config.toml", settings.replace("[storage]", "[storage]\nsnapshotSeconds = 1"));
  await withNode("lone", (client, url) =>
    vi.waitUntil(async () => {
      await must(`kv put a c --url ${url}`);
      return (await client.status()).snapshot;
    }, 60_000),
  );
  rmSync(join(root, "lone/genesis.state"));
  const report = await must("inspect lone verify");
  expect(report).toContain("the state is that of a signed snapshot");
  expect(report).not.toContain("executed again");
});

test("The same entries give the same state file, and join refuses another one or none", async () => {
  write(
    "large.jsonl",
    MEMBERS.toReversed()
      .map((member) => `{${member}}\n`)
      .join(""),
  );
  write("other.jsonl", '{"a": "b"}');
  const files = { one: "large.json", two: "large.jsonl", three: "other.jsonl" };
  for (const [folder, file] of Object.entries(files)) await found(folder, `--initial-state ${file}`);
  expect(read("two/genesis.json").application.stateFile).toEqual({
    parts: 2,
    root: read("one/genesis.json").application.stateFile.root,
  });
  writeFileSync(join(root, "one/genesis.state"), readFileSync(join(root, "three/genesis.state")));
  expect((await cairn("join reader one/genesis.json --yes")).err).toContain("not the state that genesis.json names");
  rmSync(join(root, "one/genesis.state"));
  expect((await cairn("join reader one/genesis.json --yes")).err).toContain("genesis.state is missing");
});

test.each([
  [
    "twice.json",
    `{\n${[...MEMBERS, '"invoice/3": ""'].join(",\n")}}`,
    'has the name "invoice/3" twice, in lines 5 and 1202',
  ],
  ["number.jsonl", '{"a": "b"}\n{"c": 1}', 'line 2: genesis initialState["c"]: the value must be text'],
  ["cut.jsonl", '{"a": "b"}\n{"c": ', "line 2, is not JSON"],
  ["long.json", '{"a": 9007199254740993}', "cannot be kept exactly"],
])("found refuses %s, and leaves no file", async (file, text, why) => {
  write(file, text);
  expect((await found("refused", `--initial-state ${file}`)).err).toContain(why);
  expect(["json", "state"].filter((ending) => existsSync(join(root, `refused/genesis.${ending}`)))).toEqual([]);
});

test("found names a null value of the initial state, and says nothing of administrators", async () => {
  const { status, err } = await found("null", '--initial-state {"a":null}');
  expect([status, err]).toEqual([2, expect.stringContaining('["a"]: the value must be text')]);
  expect(err).not.toContain("--admin");
});

test("Clients can ask for the genesis of an earlier release without its initial state", async () => {
  await found("inline", "--open");
  const application = { name: "kv", version: 2, initialState: { a: "b" } };
  write("inline/genesis.json", JSON.stringify({ ...read("inline/genesis.json"), application }));
  await must(`join reader inline/genesis.json --yes --listen 127.0.0.1:${PORT + 40} --http 127.0.0.1:${PORT + 41}`);
  await withNode("reader", async (client) => {
    expect(await client.genesis()).toEqual(read("inline/genesis.json"));
    expect((await client.genesis({ initialState: false })).application).toEqual({ name: "kv", version: 2 });
  });
});

test("An application takes each line as an initial state, unless that would repeat a migration", async () => {
  write("both.jsonl", '{"rows": ["a", "b"]}');
  write("each.jsonl", '{"rows": ["a"]}\n{"rows": ["b"]}');
  for (const name of ["both", "each"])
    expect((await found(name, `--trusted --application ./rows.ts --initial-state ${name}.jsonl`)).status).toBe(0);
  expect(read("each/genesis.json").application).toEqual(read("both/genesis.json").application);
  const second = await found("second", "--trusted --application ./second.ts --initial-state each.jsonl");
  expect(second.err).toContain("line 2: an initial state of several lines needs a genesis() in version 2");
});

test("found makes the organisations of member files, and a founder refuses other administrators", async () => {
  const carol = (await must("keys generate elsewhere.key")).trim();
  await must(`member east --address 127.0.0.1:${PORT + 50} --title Eastern --admin ann --admin carol=${carol}`);
  await must(`member west --address 127.0.0.1:${PORT + 60} --admin bob --admin dan`);
  const members = "east/east.member.json west/west.member.json";
  await must(`pack ${pathOf("examples/registry/frozen/1/src/application.ts")} --out registry.cairn`);
  const application = "--application registry.cairn";
  expect((await found("nobody", application)).err).toContain("cairn member --admin names administrators");
  expect((await found("accounts", application, members)).status).toBe(0);
  await must(`join east accounts/genesis.json --dry-run ${application}`);
  const east = read("east/east.member.json");
  expect(readFileSync(join(root, "accounts/genesis.json"), "utf8")).not.toContain(carol);

  const { admins } = east.organisation;
  const stranger = read("plain/plain.member.json").key;
  for (const [folder, change] of Object.entries({
    replaced: { admins: { ...admins, ann: stranger } },
    added: { admins: { ...admins, eve: stranger } },
    renamed: { title: "Other" },
  })) {
    write("altered.json", JSON.stringify({ ...east, organisation: { ...east.organisation, ...change } }));
    await found(folder, application, "altered.json west/west.member.json");
    const refused = await cairn(`join east ${folder}/genesis.json --dry-run ${application}`);
    expect([refused.status, refused.err], folder).toEqual([1, expect.stringContaining("your member file says")]);
  }
  const organisations = { east: { ...east.organisation, title: "Other" } };
  const inline = { name: "registry", initialState: { organisations } };
  write("earlier.json", JSON.stringify({ ...read("accounts/genesis.json"), application: inline }));
  expect((await cairn(`join east earlier.json --dry-run ${application}`)).err).toContain("your member file says");
  write("state.json", JSON.stringify({ organisations }));
  const twice = await found("never", `${application} --initial-state state.json`, members);
  expect(twice.err).toContain("the organisation east is in its member file and in state.json");
});

test(
  "A member is told before it joins that the founder's code can replace the producers, or that nobody has looked",
  { tags: ["release"] },
  async () => {
    const source = (body: string) => `import { application } from "cairn-ledger/application";
    const any = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
    export default application("coup", {}).operation("act", any, (keys, _, context) => ${body});`;
    mkdirSync(join(root, "node_modules"), { recursive: true });
    symlinkSync(pathOf(""), join(root, "node_modules", "cairn-ledger"));
    write("package.json", '{"type":"module"}');
    const changesOf = async (folder: string): Promise<string> => {
      const { out, err } = await cairn(`join plain ${folder}/genesis.json --dry-run`);
      return /^changes +(.*)$/m.exec(out + err)?.[1];
    };
    for (const [folder, body] of Object.entries({ harmless: "null", coup: "context.proposeProducers(keys)" })) {
      write(`${folder}.ts`, source(body));
      mkdirSync(join(root, folder));
      await must(`pack ./${folder}.ts --out ${folder}/coup.cairn`);
      await found(folder, `--application ${folder}/coup.cairn`);
    }
    expect(await changesOf("harmless")).toMatch(/rules or code$/);
    expect(await changesOf("coup")).toContain("CAN REPLACE THE PRODUCERS");
    rmSync(join(root, "coup/coup.cairn"));
    expect(await changesOf("coup")).toContain("file is not here");
  },
);
