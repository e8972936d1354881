/** Web pages of other origins, and queries by POST, which pages send for long inputs. */
import { text } from "node:stream/consumers";
import { expect, test } from "vitest";
import { QUERY_BODY_BYTES } from "../../../src/api/limits.ts";
import { webOrigin } from "../../../src/directory/settings.ts";
import type { AccessSettings } from "../../../src/http/guards/access.ts";
import { makeHttpApp, startHttp } from "../../../src/http/server.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { FakeNode, JSON_HEADERS } from "../fakeNode.ts";

const PAGE = "https://app.example.org";
const LOCAL_PAGE = "http://localhost:5173";
const ALLOWED = "access-control-allow-origin";
const PUT = JSON.stringify({ put: { key: "a", value: "b" } });

function nodeWith(access: Partial<AccessSettings> = {}) {
  const node = Object.assign(new FakeNode(), { ask: (_: string, value: unknown) => ({ ok: true, value }) });
  return makeHttpApp(node, { isOpen: true, origins: [PAGE, LOCAL_PAGE], ...access, log: SILENT });
}
const post = (url: string, headers: object, payload = PUT) =>
  ({ method: "POST", url, headers: { ...JSON_HEADERS, ...headers }, payload }) as const;
const preflight = (url: string, origin = PAGE) =>
  ({ method: "OPTIONS", url, headers: { origin, "access-control-request-method": "POST" } }) as const;
const corsOf = ({ headers }: { headers: object }) => Object.keys(headers).filter((name) => name.startsWith("access-"));
const open = await nodeWith();

test("Without http.origins, no web page gets CORS headers", async () => {
  const app = await nodeWith({ origins: [] });
  for (const request of [{ url: "/v1/status", headers: { origin: PAGE } }, preflight("/v1/transactions", LOCAL_PAGE)])
    expect(corsOf(await app.inject(request))).toEqual([]);
});

test.each([`${PAGE}:8443`, "http://app.example.org", `${PAGE}.example.net`, "https://example.org", "null"])(
  "An origin that is not listed exactly can neither read nor write: %s",
  async (origin) => {
    const written = await open.inject(post("/v1/transactions", { origin }));
    expect(written.json().error.code).toBe("FOREIGN_ORIGIN");
    const read = await open.inject({ url: "/v1/status", headers: { origin } });
    expect([written, read, await open.inject(preflight("/v1/transactions", origin))].flatMap(corsOf)).toEqual([]);
  },
);

test("A listed page writes, and reads answers, errors and their headers; caches keep origins apart", async () => {
  expect((await open.inject(post("/v1/transactions", { origin: PAGE }))).statusCode).toBe(200);
  for (const url of ["/v1/status", "/v1/blocks/0", "/v1/none", "/v1/blocks?from=x", "/v1/kv/%ff%"]) {
    const { headers } = await open.inject({ url, headers: { origin: PAGE } });
    expect(headers[ALLOWED], url).toBe(PAGE);
    expect(headers["access-control-expose-headers"]).toMatch(/cairn-chain.*cairn-time.*retry-after/);
    expect(headers["access-control-allow-credentials"]).toBeUndefined();
  }
  expect((await open.inject("/v1/blocks/0")).headers["vary"]).toBe("accept, origin");
});

test("A listed page needs the same tokens as a program, except for its preflight", async () => {
  const app = await nodeWith({ tokens: [{ name: "page", right: "read", secret: "r" }], readWithoutToken: false });
  const asked = await app.inject(preflight("/v1/transactions/batch?wait=irreversible"));
  expect([asked.statusCode, asked.headers[ALLOWED]]).toEqual([204, PAGE]);
  expect(asked.headers["access-control-allow-headers"]).toMatch(/authorization.*content-type.*last-event-id/);
  const reader = { origin: PAGE, authorization: "Bearer r" };
  for (const [request, status] of [
    [post("/v1/query/any", { origin: PAGE }), 401],
    [post("/v1/query/any", reader), 200],
    [post("/v1/transactions", reader), 403],
    [{ url: "/v1/status", headers: { origin: PAGE, host: "app.example.org" } }, 401],
  ] as const) {
    const { statusCode, headers } = await app.inject(request);
    expect([statusCode, headers[ALLOWED]]).toEqual([status, PAGE]);
  }
});

test.each([undefined, "secret"])("A listed page gets no route of operators or producers (token: %s)", async (token) => {
  const app = await nodeWith({ token, readWithoutToken: true });
  const { paths } = (await app.inject("/openapi.json")).json<{ paths: Record<string, object> }>();
  const urls = Object.keys(paths).filter((path) => "post" in paths[path]! && !path.startsWith("/v1/transactions"));
  expect(urls).toContain("/v1/lead/pass");
  for (const url of urls)
    for (const origin of [PAGE, LOCAL_PAGE]) {
      expect(corsOf(await app.inject(preflight(url, origin))), url).toEqual([]);
      const answer = await app.inject(post(url, { origin, authorization: "Bearer secret" }));
      expect(answer.json().error.code, url).toBe("FOREIGN_ORIGIN");
    }
});

test("The stream of a page ends when its origin is removed", async () => {
  const settings = { isOpen: true, origins: [PAGE] };
  const server = await startHttp(new FakeNode(), { ...settings, host: "127.0.0.1", port: 0, log: SILENT });
  try {
    const { headers, body } = await fetch(`${server.url}/v1/stream`, { headers: { origin: PAGE } });
    expect(headers.get(ALLOWED)).toBe(PAGE);
    server.setAccess({ ...settings, origins: [] });
    await expect(text(body!)).rejects.toThrow("terminated");
  } finally {
    await server.close();
  }
});

test.each([
  ["*", "without wildcards"],
  ["https://*.example.org", "without wildcards"],
  ["null", "such as"],
  ["app.example.org", "such as"],
  ["https://App.example.org:443/shop", `as browsers send it: ${PAGE}`],
  [`${PAGE}/`, `as browsers send it: ${PAGE}`],
  ["http://[::1]:5173", undefined],
])("The setting http.origins is checked to be an exact origin: %s", (origin, words) => {
  expect(webOrigin.safeParse(origin).error?.issues[0]?.message).toEqual(words && expect.stringContaining(words));
});

test("A query by POST takes 1,000 ids as JSON, also while the mempool is full, and has a bound", async () => {
  const node = Object.assign(new FakeNode(), {
    ask: (_: string, value: unknown) => ({ ok: true, value }),
    roomBytes: () => 0,
  });
  const app = await makeHttpApp(node, { readWithoutToken: true, log: SILENT });
  const ask = (body: string, headers = {}) => app.inject(post("/v1/query/any", headers, body));
  const ids = Array.from({ length: 1_000 }, (_, i) => String(i).padStart(64, "0"));
  expect((await ask(JSON.stringify(ids))).json()).toEqual({ result: ids, height: 0 });
  const refused = [
    await ask("{"),
    await ask(JSON.stringify("a".repeat(QUERY_BODY_BYTES))),
    await ask("{}", { "content-type": "application/octet-stream" }),
  ];
  expect(refused.map(({ statusCode }) => statusCode)).toEqual([400, 413, 415]);
});
