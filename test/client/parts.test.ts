/** Parts of the client: event parser, circuit breaker, backoff, timers, reads, and the hash of the browser build. */
import { generateKeyPairSync, sign } from "node:crypto";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { toHex } from "../../base/bytes.ts";
import * as nodeHash from "../../base/hash.ts";
import { scanVarint } from "../../chain/block/protobufScan.ts";
import { computeTransactionId } from "../../chain/block/transaction.ts";
import { CircuitBreaker } from "../../src/client/request/circuitBreaker.ts";
import * as browserHash from "../../src/client/browser/hash.ts";
import { CairnClient, ClientError, newSigner } from "../../src/client/index.ts";
import { areSignaturesValid } from "../../src/client/light/signatures.ts";
import { backoffMs, WEB_PLATFORM } from "../../src/client/request/platform.ts";
import { SseParser, EventTooLargeError } from "../../src/client/stream/sse.ts";
import { block, event, idOf, status, streamed } from "./streamedBlocks.ts";
import { failure, type Handler, json, START, VirtualNodes } from "./virtual.ts";

interface AnyApplication {
  readonly name: string;
  readonly types: {
    readonly parts: object;
    readonly operations: { readonly put: object };
    readonly queries: { readonly get: object };
  };
}

/** A block with one transaction, which emits an event. */
const withEvent = (height: number) => ({
  ...block(height),
  transactions: [{ id: idOf(height), index: 0, bytes: "AA" }],
  receipts: [{ ok: true, events: [{ opened: null }] }],
});

describe("server-sent events", () => {
  const text =
    'retry: 5\n\nid: 1\ndata: {"a":1}\n\n: keep-alive\n\nid:2\r\ndata:x\r\ndata: y\r\n\r\nid: 3\n\ndata: half';
  const whole = [
    { id: "1", data: '{"a":1}' },
    { id: "2", data: "x\ny" },
    { id: "3", data: undefined },
  ];

  test("The parser of server-sent events gives the same events however the text is split", async () => {
    await fc.assert(
      fc.property(fc.uniqueArray(fc.nat(text.length), { maxLength: 20 }), (cuts) => {
        const parser = new SseParser(100);
        const places = [0, ...cuts.sort((a, b) => a - b), text.length];
        const pieces = places.slice(1).map((end, i) => text.slice(places[i], end));
        expect(pieces.flatMap((piece) => [...parser.push(piece)])).toEqual(whole);
      }),
    );
  });

  test("The size limit of a server-sent event applies whether it arrives in one piece or in many", () => {
    const parser = new SseParser(50);
    for (let i = 0; i < 10; i++) expect([...parser.push("id: 1\ndata: 0123456789\n\n")]).toHaveLength(1);
    expect(() => {
      for (let i = 0; i < 10; i++) expect([...parser.push("data: 0123456789\n")]).toEqual([]);
    }).toThrow(EventTooLargeError);
    expect(() => [...new SseParser(50).push("x".repeat(51))]).toThrow(EventTooLargeError);
  });
});

describe("circuit breaker", () => {
  const clock = { time: 0, now: () => clock.time, random: () => 0.5 };

  test("A breaker opens after three failures in a row, lets one request through, and closes when it succeeds", () => {
    const breaker = new CircuitBreaker(clock);
    breaker.onFailure();
    breaker.onFailure();
    breaker.onSuccess();
    breaker.onFailure();
    breaker.onFailure();
    expect([breaker.state, breaker.tryAcquire()]).toEqual(["closed", true]);
    breaker.onFailure();
    expect([breaker.state, breaker.tryAcquire()]).toEqual(["open", false]);
    clock.time = breaker.opensAt ?? Number.NaN;
    expect([breaker.tryAcquire(), breaker.state, breaker.tryAcquire()]).toEqual([true, "half-open", false]);
    breaker.onSuccess();
    expect([breaker.state, breaker.tryAcquire()]).toEqual(["closed", true]);
  });

  test("A breaker opens for longer after each failed test, up to a limit, and allows the next test at once if one is abandoned", () => {
    const breaker = new CircuitBreaker(clock);
    const openMs: number[] = [];
    for (let i = 0; i < 3; i++) breaker.onFailure();
    for (let i = 0; i < 8; i++) {
      openMs.push((breaker.opensAt ?? 0) - clock.time);
      clock.time = breaker.opensAt ?? 0;
      expect(breaker.tryAcquire()).toBe(true);
      breaker.onFailure();
    }
    expect(openMs).toEqual([...openMs].sort((a, b) => a - b));
    expect([openMs[0], openMs.at(-1)]).toEqual([375, 7_500]);
    clock.time = breaker.opensAt ?? 0;
    breaker.tryAcquire();
    breaker.onCancel();
    expect(breaker.tryAcquire()).toBe(true);
  });
});

test("The backoff is a random time below a bound that doubles, up to two seconds", () => {
  const longest = [0, 1, 2, 5, 6, 100].map((attempt) => backoffMs(attempt, { random: () => 1 }));
  expect(longest).toEqual([50, 100, 200, 1_600, 2_000, 2_000]);
  expect(backoffMs(5, { random: () => 0 })).toBe(0);
});

describe("reads", () => {
  const value: Handler = () => json({ key: "a", value: "Yg", text: "b", version: 3, height: 9 });

  test("A read goes to the next node if one is down, gives an invalid answer or a too large one", async () => {
    const nodes = new VirtualNodes({
      a: () => "lost",
      b: () => json({ key: 1 }),
      c: () => new Response("{"),
      d: value,
    });
    expect((await nodes.run(nodes.client().kvGet("a")))?.text).toBe("b");
    expect(nodes.asked).toHaveLength(4);
  });

  test("A read skips nodes below the required height", async () => {
    const absent: Handler = () => failure(404, "KEY_NOT_FOUND", { height: 8 });
    const nodes = new VirtualNodes({ a: absent, b: value });
    expect((await nodes.run(nodes.client().kvGet("a", { minHeight: 9 })))?.version).toBe(3);
    expect(await nodes.run(new VirtualNodes({ a: absent }).client().kvGet("a"))).toBeUndefined();
    const behind = new VirtualNodes({ a: absent, b: absent });
    await expect(behind.run(behind.client().kvGet("a", { minHeight: 9 }))).rejects.toMatchObject({ code: "BEHIND" });
  });

  test("A client reads its own writes, also at a node that gets them later", async () => {
    const OTHER = "0b".repeat(32);
    const chain = { "cairn-chain": "0a".repeat(32) };
    const reading = (height: () => number): Handler => {
      return (asked) => {
        if (asked.method !== "POST") return json({ key: "a", value: "Yg", version: 3, height: height() }, 200, chain);
        const id = toHex(computeTransactionId(asked.body.subarray(scanVarint(asked.body, 0)?.end)));
        return new Response(`${JSON.stringify({ id, status: "irreversible", height: 7, index: 0 })}\n`, {
          headers: chain,
        });
      };
    };
    const nodes: VirtualNodes = new VirtualNodes({
      a: (asked) => (asked.method === "POST" ? reading(() => 7)(asked) : "lost"),
      b: reading(() => (chain["cairn-chain"] === OTHER ? 1 : nodes.time.now < START + 3_000 ? 6 : 7)),
    });
    const client = nodes.client();
    await nodes.run(client.submit({ put: { key: "a", value: "b" } }));
    expect(await nodes.run(client.kvGet("a", { minHeight: 0 }))).toMatchObject({ height: 6 });
    expect(await nodes.run(client.kvGet("a"))).toMatchObject({ height: 7 });
    expect(nodes.time.now - START).toBeGreaterThanOrEqual(3_000);
    expect(nodes.time.now - START).toBeLessThan(3_500);
    // A chain that replaces this one begins at block 1 again.
    chain["cairn-chain"] = OTHER;
    expect(await nodes.run(client.kvGet("a"))).toMatchObject({ height: 1 });
  });

  test("A read that no node can answer in time with its own write says which block is missing", async () => {
    const nodes = new VirtualNodes({ a: value });
    const error = {
      code: "BEHIND",
      message: expect.stringContaining("http://a is at block 9, and block 12 has to be seen"),
    };
    await expect(nodes.run(nodes.client().kvGet("a", { minHeight: 12 }))).rejects.toMatchObject(error);
    expect(nodes.time.now - START).toBeGreaterThan(9_000);
    expect(nodes.time.now - START).toBeLessThan(11_000);
    const work = nodes.client().kvGet("a", { minHeight: 12, timeoutMs: 500 });
    await expect(nodes.run(work)).rejects.toMatchObject(error);
  });

  test("A read fails early if no node answers, and names the nodes", async () => {
    const nodes = new VirtualNodes({ a: () => "lost", b: () => "lost" });
    const error = await nodes.run(
      nodes
        .client()
        .status()
        .catch((thrown: unknown) => thrown as ClientError),
    );
    expect(error).toMatchObject({ code: "UNREACHABLE" });
    expect((error as ClientError).details.causes).toHaveLength(4);
  });

  test("An answer 501 ends a read, and does not open the node's breaker", async () => {
    const nodes = new VirtualNodes({ a: () => failure(501, "NOT_IMPLEMENTED") });
    const client = nodes.client();
    for (let i = 0; i < 4; i++) {
      await expect(nodes.run(client.kvGet("a", { linearizable: true }))).rejects.toMatchObject({
        code: "REFUSED",
        details: { httpStatus: 501, nodeCode: "NOT_IMPLEMENTED" },
      });
    }
    expect([nodes.asked.length, nodes.time.now]).toEqual([4, START]);
  });

  test("A read ends at the deadline, with the names of the nodes, and when the signal aborts", async () => {
    const nodes = new VirtualNodes({ a: () => "hang" });
    await expect(nodes.run(nodes.client().status({ timeoutMs: 500 }))).rejects.toMatchObject({
      code: "TIMEOUT",
      message: "http://a: no answer within 500 ms",
    });
    const ofCall = { deadline: nodes.time.now + 700 } as never;
    await expect(nodes.run(nodes.client().status(ofCall))).rejects.toThrow("no answer within 700 ms");
    await expect(nodes.run(nodes.client().status({ signal: AbortSignal.abort() }))).rejects.toMatchObject({
      code: "ABORTED",
    });
  });

  test("A transaction lookup asks every node, and reports it absent up to the highest block that any node searched", async () => {
    const absent =
      (height: number): Handler =>
      () =>
        failure(404, "TRANSACTION_NOT_FOUND", { absentThrough: { height, time: height } });
    const id = "ab".repeat(32);
    const pending: Handler = () => json({ id, status: "pending" });
    const all = (handlers: Record<string, Handler>) => {
      const nodes = new VirtualNodes(handlers);
      return nodes.run(nodes.client().transaction(id));
    };
    expect(await all({ a: absent(3), b: absent(9), c: absent(5) })).toMatchObject({ absentThrough: { height: 9 } });
    expect(await all({ a: absent(3), b: pending, c: absent(5) })).toEqual({ id, status: "pending" });
    const place = { id, status: "included", height: 1, index: 0, blockId: id, transaction: { bytes: "AA" } };
    expect(await all({ a: pending, b: () => "lost", c: () => json(place) })).toEqual(place);
    await expect(all({ a: () => "lost" })).rejects.toMatchObject({ code: "UNREACHABLE" });
  });

  test("A node's URL may have a path, and be the address of its page", async () => {
    for (const url of ["http://a/cairn", "http://a/cairn/", "http://a/cairn/?x=/#/keys/b"]) {
      const asked: string[] = [];
      const client = new CairnClient(url, {
        platform: { fetch: (address) => (asked.push(String(address)), Promise.resolve(json({}))) },
      });
      await client.status().catch(() => undefined);
      expect(new Set(asked)).toEqual(new Set(["http://a/cairn/v1/status"]));
    }
  });

  test("The client refuses invalid node URLs", () => {
    expect(() => new CairnClient("localhost")).toThrow(/must be a URL/);
    expect(() => new CairnClient([])).toThrow(ClientError);
  });

  test("A token never follows a redirect, and the error names the address", async () => {
    const asked: string[] = [];
    const elsewhere = createServer((request, reply) => {
      asked.push(`${request.url} ${request.headers.authorization}`);
      reply.writeHead(307, { location: "/there" }).end();
    });
    await new Promise<void>((resolve) => elsewhere.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(elsewhere.address() as AddressInfo).port}`;
    const client = new CairnClient(url, { token: "secret" });
    const error = {
      code: "ANSWER_INVALID",
      message: `${url} redirects to /there; the client needs the node's final address`,
    };
    await expect(client.status()).rejects.toMatchObject(error);
    await expect(client.stream({ from: 1, giveUpMs: 200 }).next()).rejects.toMatchObject({ message: error.message });
    elsewhere.close();
    elsewhere.closeAllConnections();
    expect(new Set(asked)).toEqual(new Set(["/v1/status Bearer secret", "/v1/stream?from=1 Bearer secret"]));
  });

  test("The client passes `fetch` only options that Cloudflare Workers support", async () => {
    const inits: RequestInit[] = [];
    const platform = { fetch: (_: string, init: RequestInit) => (inits.push(init), Promise.resolve(json({}))) };
    const client = new CairnClient("http://a", { platform });
    await client.status().catch(() => undefined);
    await client
      .stream({ from: 1, giveUpMs: 100 })
      .next()
      .catch(() => undefined);
    const members = new Set(inits.flatMap((init) => Object.keys(init)));
    expect([...members].sort()).toEqual(["headers", "method", "redirect", "signal"]);
    expect(new Set(inits.map(({ redirect }) => redirect))).toEqual(new Set(["manual"]));
  });
});

describe("time limits", () => {
  const deaf: Handler = () => "deaf";
  const endless: Handler = () => new Response(new ReadableStream({ pull: () => new Promise(() => undefined) }));
  type Limits = { readonly timeoutMs?: number; readonly signal?: AbortSignal };
  const calls: Record<string, (client: CairnClient, limits: Limits) => Promise<unknown>> = {
    "a read": (client, limits) => client.kvGet("a", limits),
    "a lookup": (client, limits) => client.transaction("ab".repeat(32), limits),
    "a transaction": (client, limits) => client.submit({ put: { key: "a", value: "b" } }, limits),
    "a query": (client, limits) => client.for<AnyApplication>("lab").query.get({}, limits),
    "an operation": (client, limits) => client.for<AnyApplication>("lab").submit.put({}, limits),
    "a stream": (client, { timeoutMs, ...limits }) =>
      client.stream({ from: 1, ...limits, ...(timeoutMs && { giveUpMs: timeoutMs }) }).next(),
    events: (client, { timeoutMs, ...limits }) =>
      client
        .for<AnyApplication>("lab")
        .events({ ...limits, ...(timeoutMs && { giveUpMs: timeoutMs }) })
        .next(),
  };
  const cases = Object.entries({ "does not answer": deaf, "never ends its answer": endless }).flatMap(([how, node]) =>
    Object.entries(calls).map(([what, call]) => [what, how, call, node] as const),
  );

  test.each(cases)("A client's first call ends at its time limit: %s at a node that %s", async (_, __, call, node) => {
    const late = new VirtualNodes({ a: node, b: node });
    const codes = expect.stringMatching(/^(?:TIMEOUT|OUTCOME_UNKNOWN|UNREACHABLE)$/);
    await expect(late.run(call(late.client(), { timeoutMs: 1_000 }))).rejects.toMatchObject({ code: codes });
    expect(late.time.now - START).toBeLessThanOrEqual(1_000);
    const aborted = new VirtualNodes({ a: node, b: node });
    const stop = new AbortController();
    void aborted.time.sleep(700).then(() => stop.abort());
    const work = call(aborted.client(), { signal: stop.signal });
    await expect(aborted.run(work)).rejects.toMatchObject({ code: "ABORTED" });
    expect(aborted.time.now - START).toBe(700);
  });

  test.each(Object.entries(calls))("The next node is asked in time if the first one is silent: %s", async (_, call) => {
    const chain = { "cairn-chain": "0a".repeat(32) };
    const answers: Handler = ({ path, method, body }) => {
      if (method === "POST") {
        const id = toHex(computeTransactionId(body.subarray(scanVarint(body, 0)?.end)));
        return new Response(
          `${JSON.stringify({ id, status: "irreversible", height: 1, index: 0, receipt: { ok: true } })}\n`,
          {
            headers: chain,
          },
        );
      }
      if (path === "/v1/genesis") return json({ name: "a", producers: [], application: { name: "lab" } }, 200, chain);
      if (path.startsWith("/v1/query")) return json({ result: 1, height: 1 }, 200, chain);
      if (path === "/v1/stream") return streamed(event(withEvent(1)), "stays");
      if (path === "/v1/status") return status(0);
      return path.startsWith("/v1/kv")
        ? json({ key: "a", value: "Yg", version: 1, height: 1 })
        : json({ id: path.slice(-64), status: "pending" });
    };
    const nodes = new VirtualNodes({ a: deaf, b: answers });
    await nodes.run(call(nodes.client(), { timeoutMs: 2_000 }));
    expect(nodes.time.now - START).toBeLessThan(2_000);
  });

  test("A call with a long time limit gets the genesis although a call with a short limit requested it first", async () => {
    const nodes: VirtualNodes = new VirtualNodes({
      a: async ({ path }) => {
        if (nodes.time.now < START + 1_000) return "hang";
        const answer =
          path === "/v1/genesis"
            ? { name: "a", producers: [], application: { name: "lab" } }
            : { result: 1, height: 1 };
        return json(answer, 200, { "cairn-chain": "0a".repeat(32) });
      },
    });
    const app = nodes.client().for<AnyApplication>("lab");
    const impatient = app.query.get({}, { timeoutMs: 1_000 }).catch(({ code }: ClientError) => code);
    const patient = [1, 2].map(() => app.query.get({}, { timeoutMs: 5_000 }));
    expect(await nodes.run(Promise.all([impatient, ...patient]))).toEqual(["TIMEOUT", 1, 1]);
  });

  test("The shared request for the genesis continues when one call times out, and is cancelled with the last call", async () => {
    const nodes = new VirtualNodes({ a: () => "hang" });
    const app = nodes.client().for<AnyApplication>("lab");
    const patient = app.query.get({}, { timeoutMs: 2_000 }).catch(() => undefined);
    await nodes.run(app.query.get({}, { timeoutMs: 1_000 }).catch(() => undefined));
    expect(nodes.asked.map(({ path, signal }) => [path, signal.aborted])).toEqual([["/v1/genesis", false]]);
    await nodes.run(patient);
    expect(nodes.asked.map(({ signal }) => signal.aborted)).toEqual([true]);
  });
});

describe("the browser's SHA-256", () => {
  test("The browser's SHA-256 equals that of Node.js, for any bytes in any parts", async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 4 }), (parts) => {
        const whole = Buffer.concat(parts);
        expect(browserHash.sha256Parts(parts)).toEqual(new Uint8Array(nodeHash.sha256(whole)));
        expect(browserHash.sha256Hex(whole)).toBe(nodeHash.sha256Hex(whole));
        const [a, b] = [new Uint8Array(40), new Uint8Array(40)];
        browserHash.sha256Into(whole, a, 8);
        nodeHash.sha256Into(whole, b, 8);
        expect(a).toEqual(b);
      }),
    );
    expect(browserHash.sha256(new Uint8Array(1_000_000).fill(0x61))).toEqual(
      nodeHash.sha256(new Uint8Array(1_000_000).fill(0x61)),
    );
  });

  test("The browser's hash module has the same exports as base/hash.ts", () => {
    expect(Object.keys(browserHash).sort()).toEqual(Object.keys(nodeHash).sort());
  });
});

test("Signatures are checked without Web Cryptography, too", async () => {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const key = publicKey.export({ type: "spki", format: "der" }).subarray(-32).toString("hex");
  const digest = new Uint8Array(32).fill(7);
  const signature = new Uint8Array(sign(null, digest, privateKey));
  vi.stubGlobal("crypto", {});
  try {
    expect(await areSignaturesValid([{ key, digest, signature }])).toBe(true);
    expect(await areSignaturesValid([{ key, digest: new Uint8Array(32), signature }])).toBe(false);
  } finally {
    vi.unstubAllGlobals();
  }
});

test.each([
  ["a page that came over plain http", {}, "open it over https"],
  [
    "a platform without Ed25519",
    { subtle: { generateKey: () => Promise.reject(new DOMException("?", "NotSupportedError")) } },
    "Chromium 137",
  ],
])("newSigner() says what is missing in %s", async (_, crypto, words) => {
  vi.stubGlobal("crypto", crypto);
  try {
    await expect(newSigner()).rejects.toMatchObject({ code: "UNSUPPORTED", message: expect.stringContaining(words) });
  } finally {
    vi.unstubAllGlobals();
  }
});

test.each([Number.POSITIVE_INFINITY, 2 ** 31])("The client's sleep of %s ms does not end at once", async (ms) => {
  const waiting = new AbortController();
  let hasEnded = false;
  const wait = WEB_PLATFORM.sleep(ms, waiting.signal).then(() => (hasEnded = true));
  await WEB_PLATFORM.sleep(20);
  expect(hasEnded).toBe(false);
  waiting.abort();
  await wait;
});
