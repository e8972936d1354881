/** Concurrent queries of a client, against the real routes. */
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { err, ok } from "../../../base/result.ts";
import { CairnClient, type ClientError } from "../../../src/client/index.ts";
import { QueryBatcher } from "../../../src/client/query/queryBatcher.ts";
import type { NodeResponse, NoResponse } from "../../../src/client/request/httpRequest.ts";
import { WEB_PLATFORM } from "../../../src/client/request/platform.ts";
import { appOf, FakeNode, testGenesis } from "../../http/fakeNode.ts";

/** @param answerBatch takes the place of the first node's route for batches */
async function setUp(answerBatch?: () => Promise<Response>, nodes = 2, sleep = WEB_PLATFORM.sleep.bind(WEB_PLATFORM)) {
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const run = ({ name, input }, at: string) => {
    if (name === "slow") clock.mockReturnValue(performance.now() + 250);
    if (name === "unknown") return { json: err({ code: "UNKNOWN_QUERY", message: "there is none" }) };
    if (name === "fails") return { json: err({ code: "NO", message: "no\n".repeat(9_000), applicationCode: "NO" }) };
    const results = { at, nothing: undefined, large: "x".repeat(70_000) };
    return { json: ok(JSON.stringify(name in results ? results[name] : input)) };
  };
  const node = Object.assign(new FakeNode(testGenesis({ application: { name: "own", initialState: {} } })), {
    pinState: (at: string) => ({
      height: 0,
      runInLine: (call) => (call.name === "long" ? undefined : run(call, at)),
      runInThread: async (call) => run(call, at),
      release: () => undefined,
    }),
  });
  const app = await appOf(node);
  const asked: string[] = [];
  const servers = [answerBatch, undefined].slice(0, nodes).map((replaced) =>
    createServer((request, response) => {
      const [path = ""] = request.url!.split("?");
      if (path.startsWith("/v1/quer")) asked.push(path.split("/").at(-1)!);
      response.setHeader("connection", "close");
      if (replaced === undefined || path !== "/v1/queries") return app.routing(request, response);
      replaced().then(
        async (answer) => response.writeHead(answer.status, [...answer.headers].flat()).end(await answer.text()),
        () => response.destroy(),
      );
    }).listen(0, "127.0.0.1"),
  );
  onTestFinished(() => servers.forEach((server) => server.close().closeAllConnections()));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const urls = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  const { query } = new CairnClient(urls, { platform: { now: () => 0, random: () => 0, sleep } }).for("own");
  const ask = (name: string, input?: unknown, options = {}) =>
    query[name](input, options).catch((error: ClientError) => ({ ...error.toJSON(), url: undefined }));
  return { asked, ask };
}

const NUMBERS = [0, 1, 2, 3];

test("Concurrent queries share a request, and get the results and errors of single ones", async () => {
  const { asked, ask } = await setUp();
  const calls = [["echo", "a\nb"], ["fails"], ["nothing"], ["unknown"], ["echo", null], ["echo"]] as [string][];
  const single: unknown[] = [];
  for (const call of calls) single.push(await ask(...call));
  expect(await Promise.all(calls.map((call) => ask(...call)))).toEqual(single);
  expect(asked).toEqual([...calls.map(([name]) => name), "queries"]);
});

test("A batch has at most 32 queries, of one state and time limit, and without a signal", async () => {
  const { asked, ask } = await setUp();
  const { signal } = new AbortController();
  const options = [...Array(61).fill({ at: "head" }), {}, { at: "head", timeoutMs: 19_000 }, { at: "head", signal }];
  const results = await Promise.all(options.map((each) => ask("at", {}, each)));
  expect(results).toEqual(options.map(({ at = "irreversible" }) => at));
  expect(asked.sort()).toEqual(["at", "at", "at", "queries", "queries"]);
});

test.each([
  ["long", "long"],
  ["slow", "last"],
  ["large", "last"],
])("A batch with a %s query leaves out the %s one, which the client asks by itself", async (name, leftOut) => {
  const { asked, ask } = await setUp();
  const results = await Promise.all(["first", "second", name, "last"].map((each, index) => ask(each, index)));
  expect(asked).toEqual(["queries", leftOut]);
  expect(results).toEqual([0, 1, await ask(name, 2), 3]);
});

const refuse = (status: number, code: string) => async () =>
  Response.json({ error: { code, message: "" } }, { status });

test.each([
  ["lacks the route", refuse(404, "NOT_FOUND")],
  ["answers with too few lines", async () => new Response('{"status":200,"result":9,"height":0}\n')],
  ["closes the connection", () => Promise.reject(new Error("closed"))],
])("A node that %s gets single queries in the place of batches", async (_, answerBatch) => {
  const { asked, ask } = await setUp(answerBatch);
  for (let i = 0; i < 2; i++) expect(await Promise.all(NUMBERS.map((each) => ask("echo", each)))).toEqual(NUMBERS);
  expect(asked).toEqual(["queries", ...Array(8).fill("echo")]);
});

test.each([
  ["has no quorum", refuse(503, "NO_QUORUM")],
  ["gives invalid answers", async () => new Response('{"status":200,"result":9,"height":-1}\n'.repeat(4))],
  [
    "is stale",
    async () =>
      new Response('{"status":200,"result":9,"height":0}\n'.repeat(4), { headers: { "cairn-stale": "BEHIND" } }),
  ],
])("The queries of a batch go to the next node if the first %s", async (_, answerBatch) => {
  const { asked, ask } = await setUp(answerBatch);
  expect(await Promise.all(NUMBERS.map((each) => ask("echo", each)))).toEqual(NUMBERS);
  expect(asked[0]).toBe("queries");
});

test("Queries pass a proxy that has no backend for batches", async () => {
  const { asked, ask } = await setUp(async () => new Response("", { status: 503 }), 1);
  expect(await Promise.all(NUMBERS.map((each) => ask("echo", each)))).toEqual(NUMBERS);
  expect(asked).toEqual(["queries", ...Array(4).fill("echo")]);
});

test.each<[string, number, Partial<NodeResponse | NoResponse>]>([
  ["a quorum", 0, { kind: "answer", status: 503, text: '{"error":{"code":"NO_QUORUM"}}' }],
  ["a connection", 0, { kind: "lost", why: "unreachable", wasNotSent: true }],
  ["room in the node", 4, { kind: "answer", status: 503, text: '{"error":{"code":"BUSY"}}' }],
  ["room for its client", 4, { kind: "answer", status: 429, text: '{"error":{"code":"CLIENT_LIMIT"}}' }],
])("A batch that lacks %s leads to %i single queries, and batches go on", async (_, singles, failure) => {
  const exchange = vi.fn(async () => failure);
  const batcher = new QueryBatcher({ platform: WEB_PLATFORM, exchange } as never);
  const [node, request] = [{ url: "" } as never, { path: "", timeoutMs: 30_000, maxBytes: 100 }];
  for (let i = 0; i < 2; i++) await Promise.all(NUMBERS.map(() => batcher.exchange(node, request, "", "")));
  expect(exchange).toHaveBeenCalledTimes(2 * (1 + singles));
});

test("Queries with a short time limit do not wait for each other", async () => {
  // The client's timers run slowly, so only a query that is never answered reaches its limit.
  const sleep = (ms: number, signal?: AbortSignal) => WEB_PLATFORM.sleep(30 * ms, signal);
  const { ask } = await setUp(() => new Promise(() => undefined), 1, sleep);
  expect(await Promise.all(NUMBERS.map((each) => ask("echo", each, { timeoutMs: 1_900 })))).toEqual(NUMBERS);
});

test("A replaced fetch sees each query, in the asynchronous context of its caller", async () => {
  const { ask } = await setUp();
  await ask("echo");
  const [user, original, seen] = [new AsyncLocalStorage<number>(), fetch, [] as string[]];
  const replaced = vi.spyOn(globalThis, "fetch").mockImplementation((url, init) => {
    seen.push(`${user.getStore()} asks ${new URL(url as string).searchParams.get("input")}`);
    return original(url, init);
  });
  onTestFinished(() => replaced.mockRestore());
  await Promise.all(NUMBERS.map((each) => user.run(each, () => ask("echo", each))));
  expect(seen).toEqual(NUMBERS.map((each) => `${each} asks ${each}`));
});

test("A tracer sees a single query in the asynchronous context of its caller", async () => {
  const { ask } = await setUp();
  await ask("echo");
  const [trace, seen] = [new AsyncLocalStorage<number>(), [] as unknown[]];
  const onRequest = () => void seen.push(trace.getStore());
  subscribe("undici:request:create", onRequest);
  onTestFinished(() => void unsubscribe("undici:request:create", onRequest));
  await Promise.all([0, 1].map((each) => trace.run(each, () => ask("echo"))));
  expect(seen).toEqual([0, 1]);
});
