/** Wrong arguments end in a ClientError within the caller's promise. The test runner fails on any error outside it. */
import { inspect } from "node:util";
import { expect, test } from "vitest";
import { ClientError } from "../../src/client/index.ts";
import { failure, json, VirtualNodes } from "./virtual.ts";

const PUT = { put: { key: "a", value: "b" } };
const ID = "ab".repeat(32);
const WRONG = [undefined, null, Number.NaN, -1.5, 7n, "text", true, {}, [{}], new Date(0), () => 1];
const OPTIONS = ["timeoutMs", "expiresInMs", "wait", "signal", "minHeight", "maxBytes", "signer"];

function connect() {
  const genesis = { name: "test", application: { name: "tickets" }, producers: [] };
  const nodes = new VirtualNodes({
    a: ({ path }) =>
      path === "/v1/genesis" ? json(genesis, 200, { "cairn-chain": ID }) : failure(400, "INVALID_REQUEST"),
  });
  const client = nodes.client();
  const call = (path: string, given: readonly unknown[]): Promise<unknown> => {
    const [owner, name] = path.split(".") as ["client" | "app" | "submit" | "query", string];
    const app = client.for("tickets");
    const target = { client, app, submit: app.submit, query: app.query }[owner];
    const result = Reflect.apply(Reflect.get(target, name), target, given) as Promise<unknown> | AsyncGenerator;
    return nodes.run(result instanceof Promise ? result : result.next()).then(
      () => undefined,
      (error: unknown) => error,
    );
  };
  return { nodes, call };
}

test.each<[string, ...unknown[]]>([
  ["client.status"],
  ["client.genesis"],
  ["client.block", 1],
  ["client.blocks", 1, 1],
  ["client.transaction", ID],
  ["client.kvGet", "a"],
  ["client.kvRange", "a"],
  ["client.kvVersionAfter", "a", ID],
  ["client.preparePayload", new Uint8Array(1)],
  ["client.submit", PUT],
  ["client.submitMany", [PUT]],
  ["client.stream"],
  ["client.watch", "a"],
  ["submit.open", {}],
  ["query.list", {}],
  ["app.outcome", { open: {} }],
  ["app.prepare", { open: {} }],
  ["app.dryRun", { open: {} }],
  ["app.history", "tickets", "a"],
  ["app.entriesAsOf", "tickets"],
  ["app.events"],
])("%s fails only with a ClientError, and only in its promise", async (path, ...valid) => {
  const calls = WRONG.flatMap((wrong) => [
    ...valid.map((_, at) => valid.with(at, wrong)),
    [...valid, wrong],
    ...OPTIONS.map((name) => [...valid, { [name]: wrong }]),
  ]);
  const faults: string[] = [];
  for (const given of calls) {
    const error = await connect().call(path, given);
    if (error !== undefined && !(error instanceof ClientError))
      faults.push(`${inspect(given)}: ${(error as Error).message}`);
  }
  expect(faults).toEqual([]);
});

test.each<[string, unknown]>([
  ["client.submitMany", PUT],
  ["client.submitMany", Promise.resolve([PUT])],
  ["client.stream", 1],
  ["client.stream", { topic: "not base64" }],
  ["app.events", "7@abababababababab"],
  ["app.events", { cursor: "7@abababababababab" }],
  ["app.events", { from: 1, name: ["opened", "closed"] }],
  ["app.events", { from: 1, where: { id: ["a", "b"] } }],
  ["app.events", { fromHeight: 1 }],
  ["client.status", { timeoutMs: "soon" }],
  ["client.status", { signal: new AbortController() }],
])("%s refuses an argument that it would ignore, or with which it would skip data: %o", async (path, wrong) => {
  const { nodes, call } = connect();
  expect(await call(path, [wrong])).toMatchObject({ code: "INVALID_ARGUMENT" });
  expect(nodes.asked).toEqual([]);
});

test.each<[string, unknown]>([
  ["client.status", { timeoutMs: "5000" }],
  ["client.status", { timeoutMs: null, minHeight: Number.NaN, onStale: null, signer: null }],
  ["client.stream", { label: "mailer", giveUpMs: "5000" }],
  ["client.submitMany", { 0: PUT, length: 1 }],
])("%s takes an argument of another type whose meaning is plain: %o", async (path, given) => {
  const { nodes, call } = connect();
  await call(path, [given]);
  expect(nodes.asked).not.toEqual([]);
});

test("A time limit that is given as text counts as its number", async () => {
  const nodes = new VirtualNodes({ a: () => new Promise(() => undefined) });
  const began = nodes.time.now;
  await expect(nodes.run(nodes.client().status({ timeoutMs: "5000" as never }))).rejects.toThrow(ClientError);
  expect(nodes.time.now - began).toBe(5_000);
});
