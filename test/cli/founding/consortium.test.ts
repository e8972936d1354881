/** Real nodes of a founded private BFT chain: their operators rotate keys while the chain runs. */
// @module-tag release
import { cpSync, linkSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const PATIENCE = { timeout: 60_000, interval: 10 };
const running = new Map<string, Awaited<ReturnType<typeof open>>>();
afterEach(() => Promise.all([...running.keys()].map(stop)));

async function open(name: string) {
  const dir = join(root, name);
  const read = readNodeDirectory(dir, {});
  if (!read.ok) throw new Error(read.error.messages.join());
  const { config } = read.value;
  const onFatal = (error: Error): never => {
    throw error;
  };
  const node = await startNode({ ...read.value, dir, log: SILENT, onFatal });
  const http = await startHttp(node.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  return { api: node.api, url: http.url, stop: () => http.close().then(() => node.stop()) };
}
const start = async (name: string) => void running.set(name, await open(name));
async function stop(name: string): Promise<void> {
  await running.get(name)?.stop();
  running.delete(name);
}
const node = (name: string) => running.get(name) as NonNullable<ReturnType<typeof running.get>>;
const keyOf = (name: string): string => node(name).api.status().node.key;

async function cairn(line: string) {
  const { status, out, err } = await answerOf([...line.split(" "), "--json"], root);
  expect(status, `${line}: ${err}`).toBe(0);
  return JSON.parse(out);
}

/** Waits until all running nodes see this many producers vote. */
const voting = (count: number) =>
  vi.waitUntil(() => {
    const statuses = [...running.values()].map(({ api }) => api.status());
    return statuses.every(({ consensus, sync }) => consensus.quorum?.voting === count && sync.state === "synced");
  }, PATIENCE);

async function approve(id: string, name: string): Promise<void> {
  await vi.waitUntil(
    () =>
      node(name)
        .api.proposals()
        .some((each) => each.id === id),
    PATIENCE,
  );
  await cairn(`producers approve ${id} ${name} --yes`);
}

/** Whether a node has another key, and no file of the old one. */
const isRetired = (name: string, key: string): boolean =>
  keyOf(name) !== key &&
  readdirSync(join(root, name))
    .filter((file) => file.endsWith(".key"))
    .join() === "node.key";
let basePort: number;

/** Three founders who are all needed for a quorum can rotate a key after withdrawing a first attempt. */
async function rotateFounderKey(): Promise<void> {
  basePort = await reservePorts();
  const names = ["a", "b", "c"];
  for (const [index, name] of names.entries())
    await cairn(`member ${name} --address 127.0.0.1:${basePort + 2 * index}`);
  const { fingerprint } = await cairn(
    `found ${names.map((name) => `${name}/${name}.member.json`).join(" ")} --name trade`,
  );
  for (const name of names) await cairn(`join ${name} genesis.json --fingerprint ${fingerprint}`);
  await Promise.all(names.map(start));
  await voting(3);
  const old = keyOf("a");

  await cairn(`producers withdraw ${(await cairn("keys rotate a")).proposal} a`);
  const { proposal } = await cairn("keys rotate a");
  await approve(proposal, "b");
  await cairn(`kv put before approval --url ${node("a").url}`);
  expect(keyOf("a")).toBe(old);
  await approve(proposal, "c");
  await vi.waitUntil(() => isRetired("a", old), PATIENCE);
  await voting(3);
  await cairn(`kv put after approval --url ${node("a").url}`);
  const { key } = await cairn("keys show a");
  expect([keyOf("a"), (await cairn(`producers show --url ${node("b").url}`)).producers[0].key]).toEqual([key, key]);
  expect(
    node("b")
      .api.nodes()
      .nodes.map(({ name }) => name),
  ).toEqual(names);
  expect(readdirSync(join(root, "a")).filter((file) => file.includes(".key"))).toHaveLength(1);
}

/** A producer that misses the end of its key rotation switches to the new key when peers refuse the old one. */
async function missEndOfRotation(): Promise<void> {
  const { key } = await cairn(`member d --address 127.0.0.1:${basePort + 6}`);
  await cairn("join d genesis.json --follower --yes");
  await cairn(`followers admit a ${key}`);
  await start("d");
  await voting(3);
  const { proposal: adding } = await cairn("producers propose a --add d/d.member.json");
  for (const name of ["b", "c"]) await approve(adding, name);
  await cairn(`followers revoke a ${key}`);
  await voting(4);

  // Without its next key the node confirms nothing, so a copy of its directory has the change that waits.
  const { proposal } = await cairn("keys rotate d");
  const [next, hidden] = [join(root, "d/next.key"), join(root, "hidden.key")];
  renameSync(next, hidden);
  await approve(proposal, "a");
  const approved = approve(proposal, "b");
  await vi.waitUntil(() => node("d").api.producerSet().waiting !== undefined, PATIENCE);
  await voting(4);
  await stop("d");
  renameSync(hidden, next);
  cpSync(join(root, "d"), join(root, "behind"), { recursive: true });
  await start("d");
  await approved;
  await vi.waitUntil(() => isRetired("d", key), PATIENCE);
  const rotated = keyOf("d");
  await stop("d");

  // The copy has also crashed in the middle of the switch of its files.
  rmSync(join(root, "d"), { recursive: true });
  linkSync(join(root, "behind/node.key"), join(root, "behind/previous.key"));
  await start("behind");
  await vi.waitUntil(() => isRetired("behind", key), PATIENCE);
  expect(keyOf("behind")).toBe(rotated);
}

test("Producers rotate their keys while the chain runs, also if one misses the end of its rotation", async () => {
  await rotateFounderKey();
  await missEndOfRotation();
});

test("The last approval of a producer's own removal succeeds, although the others cut that producer off", async () => {
  const names = ["x", "y", "z"];
  const port = await reservePorts();
  for (const [index, name] of names.entries()) await cairn(`member ${name} --address 127.0.0.1:${port + 2 * index}`);
  const files = names.map((name) => `${name}/${name}.member.json`).join(" ");
  await cairn(`found ${files} --name second --engine raft --out second.json`);
  for (const name of names) await cairn(`join ${name} second.json --yes`);
  await Promise.all(names.map(start));
  await voting(3);
  const leader = await vi.waitUntil(
    () => names.find((name) => node(name).api.status().consensus.status === "leader"),
    PATIENCE,
  );
  const leaving = names.find((name) => name !== leader);
  const { proposal } = await cairn(`producers propose ${leader} --remove ${leaving} --out removal.json`);
  expect(await cairn(`producers approve ${proposal} ${leaving} --yes`)).toMatchObject({ status: "active" });
});
