import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { expect, it, test, vi } from "vitest";
import { toHex } from "../../base/bytes.ts";
import { scanVarint } from "../../chain/block/protobufScan.ts";
import { computeTransactionId } from "../../chain/block/transaction.ts";
import { kvPutCommand } from "../../src/cli/transactions/kv.ts";
import { withApplicationCode } from "../../src/application/failureCode.ts";
import { ApplicationClient, type ApplicationClientBackend } from "../../src/client/application.ts";
import type { tickets } from "../application/tickets.ts";
import { json, VirtualNodes } from "./virtual.ts";

/** An application client whose node returns this outcome for every transaction. */
function clientOf(outcome: object) {
  const host = {
    begin: (options: object) => options,
    identity: async () => ({ chainId: "aa".repeat(32), application: "tickets" }),
    submit: async () => ({ id: "1", height: 2, index: 0, ...outcome }),
    prepare: async () => ({}),
  } as unknown as ApplicationClientBackend;
  return new ApplicationClient<typeof tickets>("tickets", host, {});
}

test("codeOf returns the code that the application passed to fail, and undefined for other errors", async () => {
  const failed = withApplicationCode({ code: "TRANSACTION_FAILED", message: "NO_TICKET: there is none" });
  const client = clientOf({ status: "rejected", ...failed });
  const error: unknown = await client.submit.close({ id: "a" }).catch((thrown: unknown) => thrown);
  expect(client.codeOf(error)).toBe("NO_TICKET");
  const refused = clientOf({ status: "invalid", code: "INVALID_INPUT", message: "no" });
  expect(client.codeOf(await refused.submit.close({ id: "a" }).catch((thrown: unknown) => thrown))).toBeUndefined();
  expect(client.codeOf(new Error("NO_TICKET"))).toBeUndefined();
});

test.each<[string, unknown]>([
  ["id is a Map", new Map([["a", 1]])],
  ["id is NaN", Number.NaN],
  ["id is a Date", new Date(0)],
  ["id is a Uint8Array", new Uint8Array([7, 8])],
  ["id.1 is undefined", [1, undefined]],
  ["id.0.a is 9007199254740992, and numbers beyond 2^53 are not exact; use text", [{ a: 2 ** 53 }]],
])("Input that JSON cannot represent is refused with its path before anything is sent: %s", async (lost, id) => {
  const client = clientOf({ status: "accepted" });
  const { submit, query } = client;
  const refused = (place: string) => ({
    code: "INVALID_ARGUMENT",
    message: `what you send cannot be kept: ${place}${lost}`,
  });
  await expect(submit.close({ id } as never)).rejects.toMatchObject(refused("close."));
  await expect(query.list({ id } as never)).rejects.toMatchObject(refused(""));
  await expect(client.outcome([{ close: { id } }] as never)).rejects.toMatchObject(refused("0.close."));
  expect(await submit.close({ id: "a", note: undefined, price: 1e300 } as never)).toMatchObject({ id: "1" });
});

it.each([
  [{ result: null, isUndefined: true, height: 1 }, undefined],
  [{ result: null, height: 1 }, null],
])("A query whose answer is %j returns %j", async (answer, value) => {
  const chain = { "cairn-chain": "0a".repeat(32) };
  const genesis = { name: "a", producers: [], application: { name: "lab" } };
  const nodes = new VirtualNodes({ a: ({ path }) => json(path === "/v1/genesis" ? genesis : answer, 200, chain) });
  expect(await nodes.run(nodes.client().for("lab").query.find({ id: "a" }))).toBe(value);
});

it.each([
  ["NO_TICKET: there is none", "NO_TICKET", "there is none"],
  ["no ticket: see: a", "no ticket", "see: a"],
  ["TypeError", "TRANSACTION_FAILED", "TypeError"],
])("The failure message %j becomes an error with the application's own code", async (message, nodeCode, words) => {
  const { submit } = clientOf({ status: "rejected", ...withApplicationCode({ code: "TRANSACTION_FAILED", message }) });
  await expect(submit.close({ id: "a" })).rejects.toMatchObject({
    code: "NOT_DONE",
    message: words,
    details: { nodeCode },
  });
});

it.each([
  ["a node that names its chain in each answer", { "cairn-chain": "aa".repeat(32) }, 2],
  ["a node behind a proxy that drops headers", {}, 4],
])("`cairn kv put` sends the expected number of requests to %s", async (_, headers, count) => {
  const requests: string[] = [];
  const answer = async (request: IncomingMessage, reply: ServerResponse): Promise<unknown> => {
    const { method, url = "" } = request;
    requests.push(`${method} ${url.replace(/\?.*/, "")}`);
    const body = await buffer(request);
    reply.setHeader("content-type", "application/json");
    for (const [name, value] of Object.entries(headers)) reply.setHeader(name, value);
    if (method === "GET") return reply.end(JSON.stringify(url === "/v1/genesis" ? GENESIS : STATUS));
    const id = toHex(computeTransactionId(body.subarray(scanVarint(body, 0)?.end)));
    return reply.end(`${JSON.stringify({ id, status: "irreversible", height: 2, index: 0 })}\n`);
  };
  const node = createServer((request, reply) => void answer(request, reply));
  await new Promise<void>((resolve) => node.listen(0, "127.0.0.1", resolve));
  const printed = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  try {
    const url = `http://127.0.0.1:${(node.address() as AddressInfo).port}`;
    expect(await kvPutCommand("greeting", "hello", { url, wait: "irreversible", timeout: "60000" })).toBe(0);
  } finally {
    printed.mockRestore();
    node.close();
    node.closeAllConnections();
  }
  expect(requests).toHaveLength(count);
  expect([requests.at(0), requests.at(-1)]).toEqual(["GET /v1/genesis", "POST /v1/transactions/batch"]);
});

const GENESIS = { name: "test", application: { name: "kv" }, producers: [] };
const PLACE = { height: 1, id: "bb".repeat(32), time: 1 };
const STATUS = {
  chainId: "aa".repeat(32),
  name: "test",
  node: { name: "node0", key: "cc".repeat(32), role: "producer" },
  consensus: { engine: "raft", engines: [], status: "leader", view: 1, producers: [] },
  head: PLACE,
  irreversible: PLACE,
  sync: { state: "synced", rate: 0 },
  peers: 0,
  mempool: { count: 0 },
};

it.each([new Date(0), 5, { time: undefined }, { time: null }])(
  "asOf refuses %j, which names no moment, and asks no node",
  async (moment) => {
    const client = new ApplicationClient("assets", {} as never, {});
    await expect(client.asOf("assets", "a", moment as never)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  },
);
