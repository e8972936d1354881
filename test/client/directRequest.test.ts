/** Requests that go straight to the dispatcher of `fetch` end as those that go through `fetch`. */
import { getEventListeners, once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { brotliCompressSync, deflateSync, gzipSync } from "node:zlib";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { HttpCaller, type HttpRequest } from "../../src/client/request/httpRequest.ts";
import { NodePool } from "../../src/client/request/nodePool.ts";
import { canBypassFetch } from "../../src/client/request/directRequest.ts";
import { type Platform, WEB_PLATFORM } from "../../src/client/request/platform.ts";

const DISPATCHER = Symbol.for("undici.globalDispatcher.1");

// The first call sets the dispatcher up.
beforeAll(async () => {
  await fetch("data:,");
});

describe.each<[string, Partial<Platform>]>([
  ["the dispatcher", {}],
  ["fetch", { fetch: (url, init) => fetch(url, init) }],
])("A request through %s", (way, replaced) => {
  async function serve(listener: RequestListener) {
    const server = createServer(listener).listen(0, "127.0.0.1");
    onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");
    const platform = { ...WEB_PLATFORM, ...replaced, now: () => 1_000 };
    const nodes = new NodePool([`http://127.0.0.1:${(server.address() as AddressInfo).port}/a b`], "secret", platform);
    const send = (request?: Partial<HttpRequest>) =>
      new HttpCaller(nodes, platform).exchange(nodes.all[0]!, {
        path: "/é?x",
        timeoutMs: Infinity,
        maxBytes: 100,
        ...request,
      });
    return { server, send };
  }

  test.each(["é", new TextEncoder().encode("-é").subarray(1)])("carries its headers and the body %j", async (body) => {
    const { send } = await serve((request, response) => {
      const { url, headers } = request;
      response.writeEarlyHints({ link: "</a>; rel=preload" });
      response.writeHead(503, { "Retry-After": 2, "Cairn-Time": 1_500, "cairn-stale": "BEHIND" });
      response.write(`${url} ${headers.authorization} ${"sec-fetch-mode" in headers ? "fetch" : "the dispatcher"} `);
      request.pipe(response);
    });
    const { signal } = new AbortController();
    const answer = await send({ method: "POST", body, signal });
    expect(answer).toMatchObject({ status: 503, retryAfterMs: 2_000, aheadMs: 500, stale: "BEHIND" });
    expect(answer).toHaveProperty("text", `/a%20b/%C3%A9?x Bearer secret ${way} é`);
    expect(getEventListeners(signal, "abort")).toEqual([]);
  });

  test.each<[string, (text: string) => Buffer]>([
    ["identity", (text) => Buffer.from(text)],
    ["gzip", gzipSync],
    ["X-Gzip", gzipSync],
    ["deflate", deflateSync],
    ["br", brotliCompressSync],
  ])("bounds an answer with the encoding %s", async (encoding, encode) => {
    const body = "x".repeat(100);
    const { send } = await serve((_, response) => response.setHeader("content-encoding", encoding).end(encode(body)));
    expect(await send({ maxBytes: 99 })).toMatchObject({ why: "invalid" });
    for (const maxBytes of [100, Infinity]) expect(await send({ maxBytes })).toMatchObject({ text: body });
  });

  test("keeps the status of a compressed answer without a body", async () => {
    const { send } = await serve((_, response) => response.writeHead(503, { "content-encoding": "gzip" }).end());
    expect(await send()).toMatchObject({ status: 503, text: "" });
  });

  test("follows no redirect", async () => {
    const { send } = await serve((_, response) => response.writeHead(307, { location: "/other" }).end());
    const dispatch = vi.spyOn(Object.getPrototypeOf(globalThis[DISPATCHER]), "dispatch");
    onTestFinished(() => dispatch.mockRestore());
    expect(await send()).toMatchObject({ why: "invalid", message: expect.stringContaining("redirects to /other") });
    // Without this option, an agent of undici 6 follows as many redirects as it was made for.
    for (const [options] of dispatch.mock.calls) expect(options).toHaveProperty("maxRedirections", 0);
  });

  test("ends with its signal, which closes the connection, and at its time limit", async () => {
    const { server, send } = await serve((_, response) => response.write("a part"));
    const cancel = new AbortController();
    const answer = send({ signal: cancel.signal });
    const [, response] = await once(server, "request");
    cancel.abort();
    await once(response, "close");
    expect([await answer, await send({ signal: cancel.signal })]).toMatchObject([
      { why: "aborted" },
      { why: "aborted" },
    ]);
    expect(await send({ timeoutMs: 20 })).toMatchObject({ why: "timeout" });
  });

  test("tells a broken answer from a refused connection", async () => {
    const { server, send } = await serve((_, response) => response.write("a part", () => response.destroy()));
    expect(await send()).toMatchObject({ why: "unreachable", wasNotSent: false });
    await once(server.close(), "close");
    expect(await send()).toMatchObject({ systemCode: "ECONNREFUSED", wasNotSent: true });
  });
});

test("No request bypasses a wrapper of fetch that shows the source of the original", () => {
  const original = fetch;
  onTestFinished(() => void (globalThis.fetch = original));
  globalThis.fetch = Object.assign((url) => original(url), { toString: () => String(original) });
  expect(canBypassFetch(WEB_PLATFORM)).toBe(false);
});

test("No request bypasses a dispatcher that an older release of undici has set", () => {
  const original = globalThis[DISPATCHER];
  onTestFinished(() => void (globalThis[DISPATCHER] = original));
  globalThis[DISPATCHER] = { dispatch: () => true };
  expect(canBypassFetch(WEB_PLATFORM)).toBe(false);
});
