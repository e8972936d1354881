/** Concurrent queries of a client, against the real routes. */
import { expect, onTestFinished, test, vi } from "vitest";
import { err, ok } from "../../../base/result.ts";
import { CairnClient, type ClientError } from "../../../src/client/index.ts";
import { appOf, FakeNode, testGenesis } from "../../http/fakeNode.ts";

/** @param answerBatch takes the place of the first node's route for batches */
async function setUp(answerBatch?: () => Promise<Response>) {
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
  const fetch = async (url: string, { method, headers, body }) => {
    const { port, pathname, search } = new URL(url);
    if (pathname.startsWith("/v1/quer")) asked.push(pathname.split("/").at(-1)!);
    if (answerBatch && port === "1" && pathname === "/v1/queries") return answerBatch();
    const answer = await app.inject({ url: pathname + search, method, headers, body });
    return new Response(answer.body, { status: answer.statusCode, headers: answer.headers as never });
  };
  const { query } = new CairnClient(["localhost:1", "localhost:2"], { platform: { fetch, now: () => 0 } }).for("own");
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
  ["is busy", refuse(503, "BUSY")],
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
