/** Each event of these applications has the version that emitted it as its data, which the stream must confirm. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import type { Application } from "../../../chain/execution/application.ts";
import { application, collection, event } from "../../../src/application/index.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";

vi.setConfig({ testTimeout: 120_000 });
const root = scratchDirectory();

/** `tick` schedules itself with priority, so that an event precedes the piece that switches. */
const begin = (entries: number) =>
  application("clock", { rows: collection<number, number>(), told: event<number>() })
    .genesis(z.unknown(), (_, { rows }) => {
      for (let key = 0; key < entries; key++) rows.set(key, key);
    })
    .operation("tell", z.null(), (_, { told }, { version }) => (told(version), version))
    .operation("tick", z.null(), (_, { told }, { version, time, schedule }) => {
      told(version);
      if (version === 1) schedule("tick", time + 1, "tick", null);
    });

const tell = async ({ client }: SoleNode): Promise<number> =>
  (await client.for<ReturnType<typeof begin>>("clock").submit.tell(null)).result;

/** Reads the events up to the first one of a version. */
async function readEvents({ client }: SoleNode, last: number) {
  const events = [];
  for await (const each of client.for<ReturnType<typeof begin>>("clock").events({ from: 1 }))
    if (events.push(each) && each.data === last) break;
  expect(events.map(({ applicationVersion }) => applicationVersion)).toEqual(events.map(({ data }) => data));
  return events;
}

test("Events have the earlier version until a migration in the background switches, also after a restart", async () => {
  const dir = join(root, "background");
  const node = await startSoleNode(dir, begin(1_000).nextVersion({}, { rows: (n) => -n }), undefined, undefined, 1);
  let events: Awaited<ReturnType<typeof readEvents>>;
  try {
    await node.client.for("clock").outcome({ tick: null });
    await node.migrate(2);
    while ((await tell(node)) === 1);
    events = await readEvents(node, 2);
  } finally {
    await node.stop();
  }
  const findAgain = async () => {
    const again = await node.startAgain();
    await vi.waitUntil(() => again.api.status().irreversible.height >= events.at(-1)!.height, 60_000);
    const found = events.map((each) => again.api.findApplicationVersion?.(each));
    await again.stop();
    return found;
  };
  expect(await findAgain()).toEqual(events.map(({ data }) => data));

  // A node without the file knows as much as one that has not executed the upgrade.
  rmSync(join(dir, "node", "application-versions.json"));
  const found = await findAgain();
  expect([found[0], ...found.slice(-2)]).toEqual([1, undefined, undefined]);
});

test("Events keep the earlier version after a migration in one step has failed", async () => {
  let fails = true;
  const second = begin(1).nextVersion({}, { rows: (n) => (fails ? expect.fail("not yet") : n) });
  const node = await startSoleNode(join(root, "failed"), second.nextVersion(), undefined, undefined, 1);
  onTestFinished(node.stop);
  await node.migrate(2);
  await vi.waitUntil(async () => (await tell(node)) && (await node.client.producers()).skippedVersion === 2, 60_000);
  expect(await tell(node)).toBe(1);
  fails = false;
  await node.migrate(3);
  while ((await tell(node)) === 1);
  await readEvents(node, 3);
});

test("Events of a hand-written application have its new version, although its state names none", async () => {
  const inner = begin(0);
  const handWritten: Application = {
    name: inner.name,
    version: 2,
    json: inner.json,
    initialize: () => undefined,
    check: inner.check.bind(inner),
    execute: inner.execute.bind(inner),
    describe: inner.describe.bind(inner),
  };
  const node = await startSoleNode(join(root, "hand-written"), handWritten, undefined, undefined, 1);
  onTestFinished(node.stop);
  expect(await tell(node)).toBe(1);
  await node.migrate(2);
  while ((await tell(node)) === 1);
  await readEvents(node, 2);
});
