/** `cairn producers propose` lets no removed producer keep its access or its accounts by oversight. */
// @module-tag release
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { SILENT, startHttp, startNode } from "../../../src/index.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const port = await reservePorts();
const WAIT = { timeout: 60_000, interval: 50 };

async function cairn(line: string) {
  const answer = await answerOf(line.split(" "), root);
  expect(answer.status, `${line}: ${answer.err}`).toBe(0);
  return answer;
}

async function start(name: string) {
  const read = readNodeDirectory(join(root, name), {});
  if (!read.ok) throw new Error(read.error.messages.join());
  const { config, key } = read.value;
  const node = await startNode({ ...read.value, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const http = await startHttp(node.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  onTestFinished(() => http.close().then(() => node.stop()));
  return { api: node.api, url: http.url, key: key.publicKey };
}

test("A removal is refused while a remaining producer admits the key as a follower, and its remedy ends that access", async () => {
  for (const [index, name] of ["north", "east"].entries())
    await cairn(`member ${name} --address 127.0.0.1:${port + 10 * index}`);
  await cairn("found north/north.member.json east/east.member.json --name pair --engine raft");
  for (const name of ["north", "east"]) await cairn(`join ${name} genesis.json --yes`);
  const [north, east] = [await start("north"), await start("east")];
  await cairn(`kv put before 1 --url ${north.url}`);
  await cairn("followers admit north east/east.member.json");
  const guest = (await cairn("keys generate guest.key")).out.trim();
  await cairn(`followers admit north ${guest} --name guest`);
  await expect
    .poll(async () => (await answerOf(["followers", "revoke", "east", "guest"], root)).err, WAIT)
    .toContain(`cairn producers propose east --bar ${guest}`);

  const remove = "producers propose north east --remove east --force";
  expect(await answerOf(remove.split(" "), root)).toMatchObject({
    status: 1,
    err: expect.stringContaining(`--bar ${east.key}`),
  });
  const keeping = await cairn(`${remove.replace(" east", "")} --keep-access --out keeping.json`);
  expect(keeping.out).toMatch(/keeps access +east \(\w{12}\), as a follower admitted by north/);

  const { out, err } = await cairn(`${remove} --bar ${east.key}`);
  expect(out).toMatch("barred");
  expect(out + err).not.toMatch(/keeps access|still read/);
  await cairn(`kv put barred 1 --url ${north.url}`);
  await vi.waitUntil(() => east.api.status().problems.some(({ code }) => code === "LOCKED_OUT"), WAIT);
  expect(east.api.read(utf8("barred"), "head")).toBeUndefined();
});
