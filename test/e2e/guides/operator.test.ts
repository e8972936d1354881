/** The guides for operators, in the order in which they use the quick start's cluster. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { NodeStatus } from "../../../src/client/responseGuards.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { Terminal } from "./terminal.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
// One node is cheaper here, and test/installed/readme.test.ts starts the whole devnet.
const quickStart = new Guide("quick-start", {
  type: (line) => terminal.type(line.replace("cairn devnet", "$& --producers 1 --followers 0")),
});
const follower = new Guide("follower", terminal);
const monitoring = new Guide("monitoring", terminal);
const operate = new Guide("operate", terminal);
const backup = new Guide("backup", terminal);
const recovery = new Guide("recovery", terminal);
const inspect = new Guide("inspect", terminal)
  .learn("TRANSACTION", /^\d+ +([0-9a-f]{12}) .*invoice\/117/m)
  .learn("HEIGHT", /irreversible at height (\d+)/)
  .learn("AUTHOR", /^([0-9a-f]{64})$/m);
const producers = new Guide("producers", terminal)
  .learn("ID", /producers approve ([0-9a-f]+) /)
  .learn("KEY", /--replace \w+=([0-9a-f]{64})/);

const PRODUCER_PORTS = [26601, 26611, 26621];
const urlOf = (port: number): string => terminal.withOwnPorts(`http://127.0.0.1:${port}`);
const statusOf = async (port: number) => (await (await fetchAsOwner(`${urlOf(port)}/v1/status`)).json()) as NodeStatus;
const valueAt = async (port: number, key: string) =>
  (await fetchAsOwner(`${urlOf(port)}/v1/kv/${encodeURIComponent(key)}`)).text();

/** Waits until the nodes have the newest block, and hear each other. A reader is never faster than that. */
async function settled(ports: readonly number[]): Promise<void> {
  const differences = async () => {
    const all = await Promise.all(ports.map(statusOf));
    const ids = new Set(all.flatMap(({ head, irreversible }) => [head.id, irreversible.id]));
    return {
      blocks: ids.size,
      problems: all
        .flatMap(({ problems }) => problems.map(({ code }) => code))
        .filter((code) => !/^(?:DISK|CPU)_/.test(code)),
    };
  };
  await expect.poll(differences).toEqual({ blocks: 1, problems: [] });
}

const step = story("An operator follows the guides on one cluster");

step("A local cluster takes a write, and proves it", async () => {
  await quickStart.follow("Start a local cluster");
  await quickStart.follow("Write and read a key");
  await terminal.stop("cairn devnet");
});

step("Three producers elect a leader", async () => {
  await quickStart.follow("Create your own cluster");
  expect(await quickStart.follow("On several machines")).toContain("10.0.0.3:");
  await settled(PRODUCER_PORTS);
});

step("The history of a key names its author, and a proof shows that author to outsiders", async () => {
  await inspect.follow("Inspect blocks");
  const author = inspect.values.get("AUTHOR")?.slice(0, 12) ?? "no key";
  expect(await inspect.follow("Find who changed a key")).toContain(author);
  expect(await inspect.follow("Prove a change")).toContain(author);
  const show = (words: string) => terminal.type(`cairn inspect net/node0 ${words}`);
  expect(await show("")).toContain("raft, application kv");
  expect(await show("blocks --limit 2")).toContain("irreversible");
  expect(await show(`block ${inspect.values.get("HEIGHT")}`)).toMatch(/signed by +node\d/);
  expect(await show(`tx ${inspect.values.get("TRANSACTION")}`)).toMatch(/status +irreversible/);
  expect(await inspect.follow("Find a transaction")).toContain("invoice/117");
  expect(await inspect.follow("See what happened on one day")).toContain("invoice/117");
  await terminal.type("! cairn kv put invoice/117 void --if-version 0");
  const [, refused] = /^\d+ +(\w+) .*no effect/m.exec(
    await terminal.type("cairn inspect $CAIRN_URL history invoice/117"),
  );
  await expect(terminal.type(`cairn tx show ${refused}`)).rejects.toThrow(`cairn inspect URL tx ${refused} shows`);
  await terminal.type(`cairn inspect $CAIRN_URL proof tx ${refused} --out refused.json`);
  expect(await terminal.type("cairn tx verify refused.json --genesis genesis.json")).toContain("changed nothing");
  await show("forks");
  await inspect.follow("Verify a node's data");
  await inspect.follow("Continue an audit");
});

step("A producer admits a follower, which fetches the chain", async () => {
  await follower.follow("Start from the genesis");
  expect(await follower.follow("Join a private chain")).toContain("auditor");
  expect(await valueAt(26641, "invoice/117")).toContain("paid");
});

step("A follower from a snapshot serves HTTPS, and asks for a token", async () => {
  await follower.follow("Start from a snapshot file");
  const dir = join(terminal.dir, "replica");
  operate.values.set("SECRET", "5f0c81d2ae5f0c81d2ae");
  const config = readFileSync(join(dir, "config.toml"), "utf8");
  writeFileSync(join(dir, "config.toml"), config.replace("[http]\n", operate.text("HTTP access and tokens", "toml")));
  await operate.follow("TLS");
  expect(await terminal.type("curl -si --cacert replica/cert.pem https://localhost:26651/v1/status")).toMatch(
    /^HTTP\S+ 401/,
  );
  await terminal.stop("start replica");
});

step("The cluster is healthy", async () => {
  await settled(PRODUCER_PORTS);
  expect(await monitoring.follow("Check the status")).toContain("survives 1 more failure");
  expect(await terminal.type("cairn peers")).toMatch(/^node1 +\w+ +producer/m);
  await monitoring.follow("Health checks");
});

step("An operator reads the settings, passes the lead, bans a peer and rejects a block", async () => {
  expect(await operate.follow("Configuration")).toContain("http.listen");
  const statuses = await Promise.all(PRODUCER_PORTS.map(statusOf));
  const leader = PRODUCER_PORTS[statuses.findIndex(({ consensus }) => consensus.status === "leader")] as number;
  expect(await terminal.type(`cairn producers pass-lead --url ${urlOf(leader)}`)).toMatch(/node\d leads/);
  expect(await terminal.type("cairn peers off $(cairn keys show follower)")).toContain("is banned");
  expect(await terminal.type("cairn peers on $(cairn keys show follower)")).toContain("is not banned");
  expect(await terminal.type("cairn inspect net/node0 forks --json")).toContain('"id":');
  // A healthy chain has no pending block that stays long enough.
  const block = "ab".repeat(32);
  expect(await terminal.type(`cairn blocks reject ${block}`)).toContain("rejected abab");
  await terminal.type(`cairn blocks accept ${block}`);
  await terminal.stop("start follower");
  expect(await follower.follow("Revoke an admission")).toContain("revoked auditor");
});

step("A backup and an export become nodes", async () => {
  await settled(PRODUCER_PORTS);
  await backup.follow("Make a backup");
  expect(await backup.follow("Keep an encrypted copy elsewhere")).toContain("everything checked is right");
  await backup.follow("Restore a node");
  expect(await terminal.type("cairn inspect net/node0 export --out blocks.jsonl")).toContain("blocks in blocks.jsonl");
  expect(await terminal.type("cairn import blocks.jsonl imported --genesis genesis.json")).toContain("made imported");
});

step("A fourth producer joins, and the chain changes to BFT", async () => {
  expect(await producers.follow("Add a producer")).toContain("new set active from block");
  await settled([...PRODUCER_PORTS, 26631]);
  const proposed = await terminal.type("cairn producers propose net/node0 --remove node3");
  const [, id] = /producers approve ([0-9a-f]+) /.exec(proposed) ?? [];
  expect(await terminal.type(`cairn producers withdraw ${id} net/node0`)).toContain("withdrawn by its proposer");
  await producers.follow("Change the engine");
  expect(await producers.follow("Approve with an offline key")).toContain("under bft");
  await settled([...PRODUCER_PORTS, 26631]);
  expect(await producers.follow("Change limits, names and addresses")).toContain("the new terms are in force");
  await recovery.follow("A Byzantine producer");
});

step("A producer changes its key while it runs, and again after a theft", async () => {
  const keyOfNode2 = async () => (await statusOf(26621).catch(() => undefined))?.node?.key;
  await settled([...PRODUCER_PORTS, 26631]);
  const [, next] = /^new key +(\w+)/m.exec(await producers.follow("Rotate a key")) ?? [];
  await expect.poll(keyOfNode2).toBe(next ?? "no key");
  await terminal.stop("start net/node2");
  expect(await producers.follow("Replace a stolen key")).toContain("new set active from block");
  expect(await keyOfNode2()).toBe(producers.values.get("KEY"));
});

step("A producer votes again after the loss of its disk", async () => {
  await recovery.follow("A lost disk", 1);
  await terminal.stop("start net/node2", "SIGKILL");
  await terminal.type("rm -r net/node2");
  await recovery.follow("A lost disk");
  await terminal.stop("start node2");
  expect(await recovery.follow("A lost vote record")).toContain("node2: votes");
});

step("A new chain continues after the loss of a majority, and another one from the backup", async () => {
  for (const node of ["net/node0", "net/node1", "node2"]) await terminal.stop(`start ${node}`, "SIGKILL");
  await terminal.stop("start net/node3");
  await recovery.follow("A lost majority");
  expect(await valueAt(26631, "invoice/117")).toContain("paid");
  await terminal.stop("start new3");
  await recovery.follow("Recover a chain from a backup");
  expect(await valueAt(26661, "invoice/117")).toContain("paid");
});
