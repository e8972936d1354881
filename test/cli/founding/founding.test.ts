/** `cairn member`, `found` and `join`. */
import { appendFileSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { expect, test, vi } from "vitest";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { ChainDirectory } from "../../../src/inspect/chainDirectory.ts";
import { type Answer, answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const NAMES = ["acme", "bolt", "cora"];
const FILES = NAMES.map((name) => `${name}/${name}.member.json`).join(" ");

async function founded(flags = "") {
  const root = scratchDirectory();
  const cairn = (words: string): Promise<Answer> => answerOf(words.trim().split(" "), root);
  for (const name of NAMES) expect((await cairn(`member ${name} --address ${name}.example:26600`)).err).toBe("");
  const found = await cairn(`found ${FILES} --name trade ${flags}`);
  expect(found.err).toBe("");
  const path = (name: string): string => join(root, name);
  const genesis = JSON.parse(readFileSync(path("genesis.json"), "utf8"));
  const record = (dir: string): string => {
    const directory = ChainDirectory.open(path(dir));
    try {
      return directory.readVoteRecord().verdict;
    } finally {
      directory.close();
    }
  };
  return { cairn, path, found, genesis, record, fingerprint: /fingerprint +(\S+)/.exec(found.out)?.[1] as string };
}

const refusal = (status: number, text: string): object => ({ status, err: expect.stringContaining(text) });

test("Three members found a private BFT chain from public files, and each sees the same fingerprint", async () => {
  const { cairn, path, found, genesis, record, fingerprint } = await founded(
    '--limit signaturesRequired=true --limit expiryAheadMs=5s --initial-state {"a":"b"}',
  );
  expect(genesis).toMatchObject({ engine: "bft", private: true, rules: RULES_VERSION });
  expect(genesis.limits).toMatchObject({ signaturesRequired: true, expiryAheadMs: 5000 });
  expect(genesis.producers[1]).toEqual(JSON.parse(readFileSync(path("bolt/bolt.member.json"), "utf8")));
  expect(found.out).toContain("tolerates NO failure");
  expect(fingerprint).toMatch(/^(?:[0-9a-f]{5}-){7}[0-9a-f]{5}$/);
  expect(await cairn("config show acme")).toMatchObject({ status: 0 });
  expect(readNodeDirectory(path("acme"), {})).toMatchObject({
    error: { messages: [expect.stringContaining("cairn join")] },
  });
  appendFileSync(path("acme/config.toml"), "# a remark of the operator\n");
  for (const name of NAMES) {
    const { status, out } = await cairn(`join ${name} genesis.json --fingerprint ${fingerprint} --peer 10.0.0.9:1`);
    expect([status, record(name)]).toEqual([0, "ok"]);
    for (const text of [
      fingerprint,
      "private:",
      genesis.application.stateFile.root,
      "expiryAheadMs=5000",
      `${name} is a producer`,
    ])
      expect(out).toContain(text);
  }
  const p2p = { listen: "0.0.0.0:26600", announce: ["acme.example:26600"], peers: ["10.0.0.9:1"] };
  expect(readNodeDirectory(path("acme"), {})).toMatchObject({ value: { config: { name: "acme", p2p } } });
  expect(readFileSync(path("acme/config.toml"), "utf8")).toContain("# a remark of the operator");
  expect(await cairn("join acme genesis.json")).toMatchObject(refusal(2, "holds a node already"));
  expect(await cairn(`found ${FILES} --name trade`)).toMatchObject(refusal(2, "exists already"));
});

test("Joining refuses a genesis with another fingerprint, or in which the member's own entry is missing or altered", async () => {
  const { cairn, path, genesis, fingerprint } = await founded();
  const [own, ...others] = genesis.producers;
  const joinWith = (producers: object[], flags = ""): Promise<Answer> => {
    writeFileSync(path("other.json"), JSON.stringify({ ...genesis, producers }));
    return cairn(`join acme other.json ${flags}`);
  };
  expect(await joinWith([...others, own], `--fingerprint ${fingerprint}`)).toMatchObject(refusal(1, "was altered"));
  expect(await cairn(`join acme genesis.json --fingerprint ${fingerprint.slice(0, -1)}`)).toMatchObject(
    refusal(2, "all 40"),
  );
  expect(await joinWith(others)).toMatchObject(refusal(1, "does not name acme"));
  expect(await joinWith([{ ...own, key: others[0].key }])).toMatchObject(refusal(1, `your key is ${own.key}`));
  expect(await joinWith([{ ...own, address: "else.example:1" }])).toMatchObject(refusal(1, "address else.example:1"));
  expect(await joinWith([{ ...own, name: "else" }])).toMatchObject(refusal(1, "name else"));
  expect(await joinWith([own, { ...others[0], address: "0.0.0.0:1" }])).toMatchObject(refusal(1, "every interface"));
  expect(await cairn("join acme genesis.json --dry-run")).toMatchObject({ status: 0 });
  expect(existsSync(path("acme/genesis.json"))).toBe(false);
  const later = await joinWith(others, "--follower --yes");
  expect(later.out).toContain(`cairn followers admit DIR ${own.key}`);
  expect(later.out).toContain("cairn producers propose DIR --add");
  const reader = JSON.parse((await cairn("join reader genesis.json --json --yes")).out);
  expect(reader).toMatchObject({ role: "follower", fingerprint, isRecordLost: false });
});

test("A key gets a first vote record only if it has certainly never run", async () => {
  const { cairn, path, record } = await founded();
  cpSync(path("acme"), path("copy"), { recursive: true, preserveTimestamps: true });
  expect(await cairn("join acme genesis.json")).toMatchObject(refusal(1, "add --yes"));
  await cairn("join acme genesis.json --yes");
  expect(await cairn("join copy genesis.json")).toMatchObject(refusal(2, "is a copy"));
  rmSync(path("acme/chain.db"));
  expect(await cairn("join acme genesis.json")).toMatchObject(refusal(2, "has a node run with this key"));
  mkdirSync(path("saved"));
  cpSync(path("acme/node.key"), path("saved/node.key"));
  expect(await cairn("join saved genesis.json --vote-record lost --yes")).toMatchObject({ status: 0 });
  expect(await cairn("join copy genesis.json --vote-record first --yes")).toMatchObject({ status: 0 });
  expect([record("saved"), record("copy")]).toEqual(["missing", "ok"]);
});

test("On a terminal, a member joins only after a yes", async () => {
  const { cairn, path } = await founded();
  for (const [typed, status] of [
    ["\n", 1],
    ["", 1],
    ["y\n", 0],
  ] as const) {
    const input = Object.assign(new PassThrough(), { isTTY: true });
    const stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(input as never);
    input.end(typed);
    const answer = await cairn("join acme genesis.json").finally(() => stdin.mockRestore());
    expect([answer.status, existsSync(path("acme/chain.db"))]).toEqual([status, status === 0]);
  }
});

test("Founding a chain refuses invalid members, limits and initial states, and says what to do", async () => {
  const { cairn, path, genesis } = await founded("--open --engine raft");
  expect(genesis.private).toBeUndefined();
  expect(await cairn("member x --address 0.0.0.0:26600")).toMatchObject(refusal(2, "every interface"));
  expect(existsSync(path("x"))).toBe(false);
  await cairn("member local --address 127.0.0.1:26600");
  for (const [flags, text] of [
    ["local/local.member.json", "loopback"],
    ["acme/acme.member.json", "have the same key"],
    ["genesis.json", "is not a member file"],
    ["--limit blokBytes=5", 'did you mean "blockBytes"'],
    ["--limit blockBytes", "NAME=VALUE"],
    ['--initial-state {"price":12.5}', "must be text"],
    ["--initial-state [1]", "must be an object"],
    ["--rules 7", "a new chain needs version 8 of the rules"],
  ] as const)
    expect(await cairn(`found ${FILES} ${flags} --name trade --out new.json`), flags).toMatchObject(refusal(2, text));
  expect(existsSync(path("new.json"))).toBe(false);
});

test("Founders can lack an address, but not all of them", async () => {
  const { cairn } = await founded();
  for (const name of ["dora", "emil"]) expect((await cairn(`member ${name} --address none`)).status).toBe(0);
  const found = "found --name other --out other.json dora/dora.member.json emil/emil.member.json";
  expect((await cairn(found)).err).toContain("no member has an address");
  expect((await cairn(`${found} ${FILES}`)).status).toBe(0);
  expect((await cairn("join emil other.json --yes")).status).toBe(0);
});
