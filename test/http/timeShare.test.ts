/** Slow work that readers cause. Anybody who may read can ask for the slowest query or operation of an application. */
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ThreadScheduler } from "../../src/http/guards/threadScheduler.ts";
import { TimeSliceScheduler } from "../../src/http/guards/timeSliceScheduler.ts";
import { appOf, FakeNode, JSON_HEADERS, testGenesis } from "./fakeNode.ts";

const happened: string[] = [];
let now = 0;
const work = (name: string, ms: number) => () => void (happened.push(name), (now += ms));
beforeEach(() => {
  happened.length = 0;
  vi.spyOn(performance, "now").mockImplementation(() => now);
  vi.spyOn(timers, "setTimeout").mockImplementation((ms) => (happened.push(`pause ${ms}`), timers.setImmediate()));
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

test("Quick work causes no pause, and lets the event loop turn after 5 ms", async () => {
  const share = new TimeSliceScheduler();
  const all = Array.from({ length: 6 }, (_, index) => share.run("a", work(`${index}`, 2)));
  setImmediate(() => happened.push("turn"));
  await Promise.all(all);
  expect(happened).toEqual(["0", "1", "2", "3", "turn", "4", "5"]);
});

test("A client does not wait for the whole backlog of another one", async () => {
  const share = new TimeSliceScheduler();
  const slow = Array.from({ length: 3 }, () => share.run("a", work("slow", 500)));
  await Promise.all([...slow, share.run("b", work("quick", 1)), share.run("b", work("quick", 1))]);
  expect(happened).toEqual(["slow", "pause 490", "slow", "pause 490", "quick", "quick", "slow", "pause 492"]);
});

function inSteps(share: TimeSliceScheduler, steps: number) {
  return share.run("live", work("step", 2), () => --steps > 0);
}

test("Work in many short steps gets as much time as slow queries beside it", async () => {
  const share = new TimeSliceScheduler();
  const slow = Array.from({ length: 11 }, () => share.run("a", work("slow", 500)));
  await Promise.all([...slow, inSteps(share, 3_000)]);
  const stepsBeforeLast = happened.slice(0, happened.lastIndexOf("slow")).filter((name) => name === "step").length;
  expect(2 * stepsBeforeLast).toBeGreaterThanOrEqual(8 * 500);
  expect(2 * stepsBeforeLast).toBeLessThanOrEqual(10 * 500);
});

test("A client with a cheap query in each turn of the event loop leaves the rest of the slice to others", async () => {
  const share = new TimeSliceScheduler();
  const round = inSteps(share, 100);
  for (let turn = 0; turn < 50; turn++) {
    void share.run("poller", work("cheap", 0.05));
    await timers.setImmediate();
  }
  expect(happened.filter((name) => name === "step")).toHaveLength(100);
  await round;
});

test("Ever new clients do not keep out one that has had time before", async () => {
  const share = new TimeSliceScheduler();
  const old = [share.run("old", work("first", 100)), share.run("old", work("second", 100))];
  const newcomers = async (name: string) => {
    for (let index = 0; index < 50; index++) await share.run(name + index, work("new", 100));
  };
  await Promise.all([...old, newcomers("a"), newcomers("b")]);
  expect(happened).toContain("second");
  expect(happened.filter((name) => !name.startsWith("pause")).indexOf("second")).toBeLessThan(10);
});

test("Long calls fill all threads and no more, and pass the backlog of another client", async () => {
  const share = new ThreadScheduler(2);
  const ends: (() => void)[] = [];
  const run = (client: string) =>
    void share.run(client, () => new Promise<void>((end) => (happened.push(client), ends.push(end))));
  for (const client of "aaaab") run(client);
  expect(happened.join("")).toBe("aa");
  for (const end of ends) {
    now += 500;
    await timers.setImmediate(end());
  }
  expect(happened.join("")).toBe("aabaa");
});

/** A node whose queries and dry runs of trusted code take 500 ms. */
function slowNode(firstThrows: boolean) {
  const run = () => {
    work("run", 500)();
    if (firstThrows && happened.length === 1) throw new Error("the disk fails");
    return { ok: true, value: { ok: true } };
  };
  const node = new FakeNode(testGenesis({ application: { name: "own", initialState: {} } }));
  return Object.assign(node, { dryRun: run, ask: run });
}

test.each([
  { method: "POST", url: "/v1/dry-run", headers: JSON_HEADERS, payload: '{"a":{}}' },
  { method: "POST", url: "/v1/query/a", headers: JSON_HEADERS, payload: "{}" },
  { method: "GET", url: "/v1/query/a" },
] as const)("A node pauses after each slow $method $url, also after one that throws", async (request) => {
  const app = await appOf(slowNode(true));
  const answers = await Promise.all([app.inject(request), app.inject(request), app.inject(request)]);
  expect(answers.map(({ statusCode }) => statusCode)).toEqual([500, 200, 200]);
  expect(happened).toEqual(["run", "pause 490", "run", "pause 490", "run", "pause 490"]);
});

test.each([
  ["another address", "192.0.2.1"],
  ["the same proxy", "127.0.0.1"],
])("A query from %s passes between the queries of a batch", async (_, remoteAddress) => {
  let other: Promise<unknown> | undefined;
  const ask = (name: string) => {
    work(name, 5)();
    other ??= app.inject({ url: "/v1/query/other", remoteAddress }).then(() => undefined);
    return { ok: true, value: 1 };
  };
  const app = await appOf(Object.assign(slowNode(false), { ask }));
  await app.inject({ method: "POST", url: "/v1/queries", payload: { queries: Array(30).fill({ name: "batched" }) } });
  await other;
  expect(happened).toHaveLength(31);
  expect(happened.indexOf("other")).toBeLessThan(10);
});

test("A node pauses after each slow live query", async () => {
  const app = await appOf(slowNode(false));
  const queries = [{ name: "a" }, { name: "b" }];
  const request = { method: "POST", url: "/v1/live", payload: { queries }, payloadAsStream: true } as const;
  for await (const chunk of (await app.inject(request)).stream()) if (String(chunk).includes('"index":1')) break;
  await app.close();
  expect(happened.slice(0, 4)).toEqual(["run", "pause 490", "run", "pause 490"]);
});
