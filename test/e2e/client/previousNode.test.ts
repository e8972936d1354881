/** Today's client works with nodes of the earlier releases that it supports. */
// @module-tag release
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { CAIRN, NodeProcess, runProgram } from "../../../tools/network/processes.ts";
import {
  PREVIOUS,
  previousRelease,
  RELEASE_0_4,
  RELEASE_0_5,
  RELEASE_0_6,
  whyNoPreviousRelease,
} from "../../fixtures/previousRelease.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";

const COUNTER = `
import { application, collection, event } from "cairn-ledger/application";
import { z } from "zod";

export default application("counter", { counts: collection<number>(), counted: event<number>() })
  .operation("count", z.object({}), (_, state) => {
    state.counts.set("all", (state.counts.get("all") ?? 0) + 1);
    state.counted(state.counts.get("all"));
  })
  .query("all", z.object({}), (_, state) => state.counts.get("all") ?? 0);
`;

const PAYMENTS = `
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

export default application("payments", { paid: collection(z.object({ sum: z.int() })) })
  .idempotencyKeys()
  .operation("pay", z.object({ amount: z.int() }), ({ amount }, { paid }) => {
    const sum = (paid.get("all")?.sum ?? 0) + amount;
    paid.set("all", { sum });
    return sum;
  })
  .query("paid", z.object({}), (_, { paid }) => paid.get("all"));
`;

/** An application with enough rows for a migration in the background. */
const VERSIONS = `
import { application, collection, event } from "cairn-ledger/application";
import { z } from "zod";

export default application("versions", { rows: collection<number, number>(), told: event<number>() })
  .genesis(z.unknown(), (_, { rows }) => {
    for (let key = 0; key < 600; key++) rows.set(key, key);
  })
  .operation("tell", z.null(), (_, { told }, { version }) => (told(version), version))`;

/** Creates a chain with a release's command, and starts its only node. */
async function startChain(command: string, root: string, module: string, ...flags: string[]): Promise<NodeProcess> {
  const [address, http, dir] = [await reserveAddress(), await reserveAddress(), join(root, "node")];
  const init = ["init", dir, "--application", module, "--listen", address, "--http", http, ...flags];
  await runProgram(process.execPath, [command, ...init]);
  const node = new NodeProcess({ name: "old", dir, role: "producer", key: "", address, url: `http://${http}` });
  onTestFinished(async () => {
    await node.stop("SIGKILL");
  });
  await node.start([], command);
  return node;
}

const limit = { timeout: 900_000 };

const RELEASES = [RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, PREVIOUS];

test.for(RELEASES)("Cursors and live queries work with a node of $release", limit, async (release, { skip }) => {
  const why = whyNoPreviousRelease(release);
  if (why !== undefined) skip(why);
  const command = await previousRelease(release);
  const root = scratchDirectory();
  const module = writeProject(root, COUNTER, join(command, "..", ".."));
  const node = await startChain(command, root, module);

  const app = new CairnClient(node.url).for("counter");
  const shown: unknown[] = [];
  onTestFinished(app.live.all({}, (count) => shown.push(count), { onError: (error) => shown.push(error) }));
  await expect.poll(() => shown).toEqual([0]);
  const events = app.events({ name: "counted" });
  await app.outcome([{ count: {} }, { count: {} }]);
  await app.submit.count({});
  let event = (await events.next()).value;
  await events.return();
  for (const data of [2, 3]) {
    for await (event of app.events({ name: "counted", after: event.cursor })) break;
    expect(event.data).toBe(data);
  }
  await expect.poll(() => shown.at(-1)).toBe(3);
  expect(shown.filter((each) => typeof each !== "number")).toEqual([]);
});

test("Today's isolated code with schemas pays a keyed call once on release 0.6.0", limit, async ({ skip }) => {
  const why = whyNoPreviousRelease(RELEASE_0_6);
  if (why !== undefined) skip(why);
  const root = scratchDirectory();
  const packed = join(root, "payments.cairn");
  await runProgram(process.execPath, [CAIRN, "pack", writeProject(root, PAYMENTS), "--out", packed], { cwd: root });
  const node = await startChain(await previousRelease(RELEASE_0_6), root, packed, "--engine", "bft");

  const signer = await newSigner();
  const connect = () => new CairnClient(node.url).for("payments", { signer });
  const pay = (amount: number, idempotencyKey: string) => connect().submit.pay({ amount }, { idempotencyKey });
  const [first, simultaneous] = await Promise.all([pay(5, "order 7"), pay(5, "order 7")]);
  expect(first.result).toBe(5);
  expect([simultaneous, await pay(5, "order 7")]).toEqual([first, first]);
  await expect(pay(6, "order 7")).rejects.toMatchObject({ details: { applicationCode: "IDEMPOTENCY_KEY_CONFLICT" } });
  await pay(2, "order 8");
  expect(await connect().query.paid({})).toEqual({ sum: 7 });
});

test("A new follower's file gives events their versions after an upgrade on release 0.6.0", limit, async ({ skip }) => {
  const why = whyNoPreviousRelease(RELEASE_0_6);
  if (why !== undefined) skip(why);
  const [root, command] = [scratchDirectory(), await previousRelease(RELEASE_0_6)];
  const run = (entry: string, line: string) => runProgram(process.execPath, [entry, ...line.split(" ")], { cwd: root });
  const module = writeProject(root, VERSIONS, join(command, "..", ".."));
  await run(command, "pack application.ts --out 1.cairn");
  writeFileSync(module, `${VERSIONS}.nextVersion({}, { rows: (row) => -row })`);
  await run(command, "pack application.ts --out 2.cairn");
  const node = await startChain(command, root, join(root, "1.cairn"), "--engine", "bft");
  const tell = async () => (await new CairnClient(node.url).for("versions").submit.tell(null)).result;
  await tell();
  await run(command, "producers propose node --application 2.cairn --yes");
  await expect.poll(tell, { timeout: 300_000, interval: 200 }).toBe(2);
  await node.stop();
  await node.start();

  /** Lists the events whose version a node does not tell, or tells wrongly. */
  const listUnknown = async (url: string) => {
    const unknown = [];
    for await (const event of new CairnClient(url).for("versions").events({ from: 1 })) {
      if (event.applicationVersion !== event.data) unknown.push(event);
      if (event.data === 2) break;
    }
    return unknown;
  };
  expect(await listUnknown(node.url)).not.toEqual([]);

  const [address, http, dir] = [await reserveAddress(), await reserveAddress(), join(root, "follower")];
  await run(CAIRN, `join follower node/genesis.json --yes --listen ${address} --http ${http}`);
  const follower = new NodeProcess({ name: "new", dir, role: "follower", key: "", address, url: `http://${http}` });
  onTestFinished(async () => {
    await follower.stop("SIGKILL");
  });
  await follower.start(["--set", "storage.snapshotSeconds=0"]);
  expect(await listUnknown(follower.url)).toEqual([]);

  await node.stop();
  copyFileSync(join(dir, "application-versions.json"), join(root, "node", "application-versions.json"));
  await node.start();
  expect(await listUnknown(node.url)).toEqual([]);
});
