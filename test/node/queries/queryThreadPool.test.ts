/** Long queries and dry runs of isolated code on a real node. */
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { rmSync } from "node:fs";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { Application } from "../../../chain/execution/application.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { loadIsolatedSource } from "../../../src/runtime/loading/isolatedSource.ts";
import { StateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const SOURCE = `
import { application, collection, fail } from "cairn-ledger/application";
import { z } from "zod";
const work = z.object({ loops: z.number().default(0), says: z.string().optional() });
function spin({ loops, says }) {
  if (says) console.log(says);
  for (let i = 0; i < loops; i++);
}
export default application("till", { sales: collection(), texts: collection() })
  .operation("sell", work, (input, { sales }) => (spin(input), sales.set([...sales.entries()].length, 1)))
  .operation("write", z.object({ id: z.int() }), ({ id }, { texts }) => texts.set(id, "x".repeat(50_000)))
  .operation("erase", z.object({ id: z.int() }), ({ id }, { texts }) => void texts.delete(id))
  .query("count", work, (input, { sales }) => (spin(input), [...sales.entries()].length))
  .query("clock", work, (input, _, { now }) => (spin(input), now))
  .query("height", work, (_, __, { height }) => height)
  .query("closed", work, (input) => (spin(input), fail("CLOSED", "come tomorrow")));`;
const LONG = { loops: 500_000 };

const root = scratchDirectory();
const stops: string[] = [];
let application: Application;
let node: SoleNode;
/** The thread of each task so far. */
const threads: Worker[] = [];
let onTask = (post: () => void): void => post();

beforeAll(async () => {
  const reports = { warn: () => undefined, stopped: (text: string) => void stops.push(text) };
  const loaded = loadIsolatedSource({ file: writeProject(root, SOURCE) }, reports);
  if (!loaded.ok) throw new Error(loaded.error.message);
  application = loaded.value;
  node = await startSoleNode(join(root, "sole"), application);
  // oxlint-disable-next-line typescript/unbound-method
  const { postMessage } = Worker.prototype;
  Worker.prototype.postMessage = function (this: Worker, ...given) {
    if (given[0]?.call === undefined) return postMessage.apply(this, given);
    threads.push(this);
    onTask(() => postMessage.apply(this, given));
  };
  return () => void (Worker.prototype.postMessage = postMessage);
});
afterAll(() => node.stop());
// A sale outdates the answers that the node keeps from other tests.
beforeEach(async () => {
  await sell();
});

/** Replaces the node by one that has no threads, streams or knowledge of long queries. */
async function replaceNode(): Promise<void> {
  await node.stop();
  rmSync(join(root, "sole"), { recursive: true });
  node = await startSoleNode(join(root, "sole"), application);
  threads.length = 0;
}

async function post(path: string, input: object): Promise<Record<string, unknown>> {
  const init = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(input) };
  return (await fetchAsOwner(`${node.url}/v1/${path}`, init)).json() as never;
}
const sell = () => post("transactions?wait=irreversible", { sell: {} });
const soon = <T>(read: () => T) => expect.poll(read);

/** Keeps the next task from its thread. Resolves with the function that hands it over. */
function holdTask(): Promise<() => void> {
  const before = onTask;
  return new Promise((resolve) => (onTask = (send) => ((onTask = before), resolve(send))));
}

test("Short calls start no thread", async () => {
  if (threads.length > 0) await replaceNode();
  const { result } = await post("query/count", {});
  await sell();
  expect(await post("query/count", {})).toMatchObject({ result: Number(result) + 1 });
  expect(await post("dry-run", { sell: {} })).toMatchObject({ ok: true });
  expect(threads).toEqual([]);
});

test.each([
  ["query/count", { loops: 1e12 }],
  ["dry-run", { sell: { loops: 1e12 } }],
])("A call of %s at the limit takes a hundredth of its steps on the consensus thread", async (path, input) => {
  const before = application.usedSteps!();
  expect(JSON.stringify(await post(path, input))).toContain("more than 100000000 steps");
  expect(application.usedSteps!() - before).toBeLessThan(1_000_000);
  expect(stops.splice(0)).toEqual([expect.stringContaining("application.ts")]);
});

test("A thread gives the results, steps, failures and times of a call in line, and prints once", async () => {
  const request = { payload: encodePayload({ sell: LONG }), author: undefined, transactionBytes: 1_000 };
  const { height: _, ...value } = await post("dry-run", { sell: LONG });
  expect(node.api.dryRun(request, "irreversible")).toEqual({ ok: true, value });
  expect(await post("query/closed", LONG)).toEqual(await post("query/closed", {}));
  const { result, now } = await post("query/clock", LONG);
  expect([typeof now, result]).toEqual(["number", now]);
  const log = vi.spyOn(console, "log").mockReturnValue();
  onTestFinished(() => log.mockRestore());
  await post("query/count", { says: "short" });
  const counted = await post("query/count", { ...LONG, says: "long" });
  expect(log.mock.calls).toEqual([["short"], ["long"]]);
  expect(node.api.ask("count", LONG, "head")).toEqual({ ok: true, value: counted["result"] });
});

test("A query that was long is not tried in line again", async () => {
  await post("query/count", LONG);
  await sell();
  const before = application.usedSteps!();
  await post("query/count", LONG);
  expect(application.usedSteps!()).toBe(before);
});

test("After a long run, other inputs of that query get a short try in line, until one is not long", async () => {
  const ask = async (loops: number) => {
    const [steps, tasks] = [application.usedSteps!(), threads.length];
    await post("query/count", { loops });
    return { isShort: application.usedSteps!() - steps <= 80_000, isInLine: threads.length === tasks };
  };
  await ask(500_001);
  expect(await ask(500_002)).toEqual({ isShort: true, isInLine: false });
  expect(await ask(3)).toEqual({ isShort: true, isInLine: true });
  expect(await ask(8_000)).toEqual({ isShort: true, isInLine: false });
  expect(await ask(8_001)).toEqual({ isShort: false, isInLine: true });
});

test.each([{ loops: 2 }, { loops: 200_000 }])("The answer for %j is reused until its reads change", async (input) => {
  const countReused = async () =>
    Number(
      /queries_total\{.*answer="reused".*\} (\d+)/.exec(await (await fetchAsOwner(`${node.url}/metrics`)).text())![1],
    );
  const { result } = await post("query/count", input);
  await post("transactions?wait=irreversible", { erase: { id: 50 } });
  const { height } = await post("transactions?wait=irreversible", { write: { id: 50 } });
  const [steps, tasks, reused] = [application.usedSteps!(), threads.length, await countReused()];
  expect(await post("query/count", input)).toEqual({ result, height });
  expect([application.usedSteps!(), threads.length, await countReused()]).toEqual([steps, tasks, reused + 1]);
  await sell();
  expect(await post("query/count", input)).toMatchObject({ result: Number(result) + 1 });
});

test.each([0, 200_000])("A query of %i loops that prints does so each time", async (loops) => {
  const log = vi.spyOn(console, "log").mockReturnValue();
  onTestFinished(() => log.mockRestore());
  for (let i = 0; i < 2; i++) await post("query/count", { loops, says: "again" });
  expect(log.mock.calls).toEqual([["again"], ["again"]]);
});

test("A query that reads the block's height or the present time gets the newest", async () => {
  for (let i = 0; i < 2; i++) {
    const { height } = await sell();
    expect(await post("query/height", {})).toEqual({ result: height, height });
    const { result, now } = await post("query/clock", {});
    expect(result).toBe(now);
  }
});

test.each(["at=irreversible", "at=head", "linearizable=true"])(
  "A long query with %s keeps its state while later blocks reach the database",
  async (how) => {
    await sell();
    const [held, short, long] = [holdTask(), post("query/count", {}), post(`query/count?${how}`, LONG)];
    const [send] = await Promise.all([held, short]);
    const { height } = await sell();
    const database = StateReader.open(join(root, "sole/node"));
    onTestFinished(() => database.close());
    await soon(() => database.readAppliedBlock()?.height).toBe(height);
    send();
    expect(await long).toEqual(await short);
  },
);

test("A dry run that takes few steps but shows large values leaves the consensus thread", async () => {
  const ids = Array.from({ length: 17 }, (_, id) => ({ id }));
  await Promise.all(ids.map((write) => post("transactions?wait=irreversible", { write })));
  const before = threads.length;
  await post(
    "dry-run",
    ids.map(({ id }) => ({ erase: { id: id + 100 } })),
  );
  expect(threads).toHaveLength(before);
  expect(
    (
      await post(
        "dry-run",
        ids.map((erase) => ({ erase })),
      )
    )["changes"],
  ).toHaveLength(17);
  expect(threads).toHaveLength(before + 1);
});

test("A long live query holds back the other answers of its stream, and none of other streams", async () => {
  onTestFinished(replaceNode);
  const watch = async (...inputs: readonly object[]) => {
    const body = JSON.stringify({ queries: inputs.map((input) => ({ name: "count", input })) });
    const init = { method: "POST", headers: { "content-type": "application/json" }, body };
    const response = await fetchAsOwner(`${node.url}/v1/live`, init);
    let text = "";
    void (async () => {
      for await (const chunk of response.body!) text += Buffer.from(chunk).toString();
    })().catch(() => undefined);
    return () => [...text.matchAll(/"result":(\d+)/g)].map(([, count]) => Number(count) - first);
  };
  const first = Number((await post("query/count", {}))["result"]);
  const [mixed, short] = [await watch({}, LONG, { loops: 1 }), await watch({})];
  await soon(mixed).toEqual([0, 0, 0]);
  const [send] = await Promise.all([holdTask(), sell()]);
  await sell();
  await soon(() => short().at(-1)).toBe(2);
  expect(mixed()).toEqual([0, 0, 0]);
  send();
  await soon(mixed).toEqual([0, 0, 0, 1, 1, 1, 2, 2, 2]);
});

test("A query whose thread dies is answered by a new one", async () => {
  const [held, long] = [holdTask(), post("query/count", LONG)];
  await held;
  await threads.at(-1)?.terminate();
  expect(await long).toEqual(await post("query/count", {}));
});

test("A stop ends all threads, and a call under way gives no answer", async () => {
  onTestFinished(replaceNode);
  const running = node.api.pinState("head").runInThread({ name: "count", input: { loops: 1e12 } });
  await Promise.all([expect(running).rejects.toThrow("released"), node.stop()]);
  expect(threads.filter(({ threadId }) => threadId !== -1)).toEqual([]);
});
