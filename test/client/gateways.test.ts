/** Every HTTP client against a gateway that answers with pages of its own, in virtual time. */
import * as fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { parseRetryAfterMs } from "../../base/httpSemantics.ts";
import { download } from "../../src/cli/download.ts";
import type { CairnClient } from "../../src/client/index.ts";
import { sendQuery } from "../../src/client/query/query.ts";
import { fetchAfterPause } from "../../src/explorer/nodeApi.ts";
import { START, VirtualNodes } from "./virtual.ts";

const PUT = { put: { key: "a", value: "b" } };
const page = (status: number, headers = {}): Response => new Response("<html>", { status, headers });
const parse = (value: string, now = START) => parseRetryAfterMs(new Headers({ "retry-after": value }), now);

test("Retry-After is read in all three forms of a date", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 3e9 }), (seconds) => {
      const date = new Date(seconds * 1_000);
      const [weekday, day, month, year, time] = date.toUTCString().split(/,? /);
      const longWeekday = date.toLocaleString("en", { weekday: "long", timeZone: "UTC" });
      for (const text of [
        date.toUTCString(),
        `${longWeekday}, ${day}-${month}-${year.slice(2)} ${time} GMT`,
        `${weekday} ${month} ${day.replace(/^0/, " ")} ${time} ${year}`,
      ])
        expect(parse(text, date.getTime() - 5_000), text).toBe(5_000);
    }),
  );
});

test("A malformed Retry-After is ignored, and the longest of several holds", () => {
  for (const text of ["", "-1", "soon", "in 2099"]) expect(parse(text), text).toBeUndefined();
  expect(parse(`1, ${new Date(START + 9_000).toUTCString()}, 5`)).toBe(9_000);
});

const timeoutMs = 200_000;
describe.each<[string, (client: CairnClient, signal: AbortSignal) => unknown]>([
  ["a submission", (client, signal) => client.submit(PUT, { timeoutMs, signal })],
  ["a read", (client, signal) => client.status({ timeoutMs, signal })],
  ["a query", (client, signal) => sendQuery({ name: "a", input: "{}" }, { timeoutMs, signal }, client.caller)],
  ["a stream", (client, signal) => Array.fromAsync(client.stream({ from: 1, signal }))],
  ["a download", (client) => download("http://a", "/v1/snapshot", undefined, client.caller.platform)],
])("%s", (_, call) => {
  test.each([413, 429, 502, 503])("The request is repeated only after the pause of a gateway's %i", async (status) => {
    // The gateway's clock is decades behind.
    for (const value of ["45", new Date(45_000).toUTCString()]) {
      const ended = new AbortController();
      const nodes = new VirtualNodes({
        a: () => {
          if (nodes.asked.length > 1) ended.abort();
          return page(status, { "retry-after": value, date: new Date(0).toUTCString() });
        },
      });
      await nodes.run(Promise.allSettled([call(nodes.client(), ended.signal)]));
      expect(nodes.asked[1].at - START).toBe(45_000);
    }
  });

  test("A gateway's limit of size ends the call at once, and is named", async () => {
    const nodes = new VirtualNodes({ a: () => page(413) });
    const called = Promise.resolve(call(nodes.client(), new AbortController().signal));
    await expect(nodes.run(called)).rejects.toThrow("a proxy or gateway (status 413) refuses a request of this size");
    expect(nodes.asked).toHaveLength(1);
  });
});

test("A pause that outlasts a call is named, and holds for requests that have already chosen their node", async () => {
  const nodes = new VirtualNodes({ a: () => page(429, { "retry-after": "60" }) });
  const client = nodes.client();
  await expect(nodes.run(client.status())).rejects.toThrow("try again in 30 s");
  await nodes.run(client.caller.exchange(client.caller.nodes.all[0], { path: "/", timeoutMs, maxBytes: 99 }));
  expect(nodes.asked.map(({ at }) => at - START)).toEqual([0, 60_000]);
});

test("The explorer sends nothing during a pause", async () => {
  const fetch = vi.fn(async () => page(429, { "retry-after": "5" }));
  vi.useFakeTimers().stubGlobal("fetch", fetch);
  onTestFinished(() => void vi.useRealTimers().unstubAllGlobals());
  await fetchAfterPause("/v1/status");
  const second = fetchAfterPause("/v1/status");
  await vi.advanceTimersByTimeAsync(4_999);
  expect(fetch).toHaveBeenCalledOnce();
  await vi.advanceTimersByTimeAsync(1);
  expect((await second).status).toBe(429);
});

test("A proxy's refusal of CONNECT is named, although fetch calls it a cancellation", async () => {
  const cause = new Error("Request was cancelled.", {
    cause: new Error("Proxy response (407) !== 200 when HTTP Tunneling"),
  });
  const nodes = new VirtualNodes({ a: () => Promise.reject(new TypeError("fetch failed", { cause })) });
  await expect(nodes.run(nodes.client().status())).rejects.toThrow("the proxy requires a valid user and password");
});
