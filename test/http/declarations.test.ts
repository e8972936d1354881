import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { listRouteErrors, type Route, RIGHTS } from "../../src/api/route.ts";
import { PAGE_FILES } from "../../src/http/routes/explorerRoutes.ts";
import { makeHttpApp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import { appOf, FakeNode } from "./fakeNode.ts";

const API = join(import.meta.dirname, "..", "..", "src", "api");
const files = readdirSync(API, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".ts"));
const modules = await Promise.all(files.map((file) => import(join(API, file)) as Promise<object>));
const ROUTES = modules.flatMap((each) => Object.values(each)).filter((each): each is Route => each?.isValidResponse);

test("The server has a handler for every route that src/api declares", async () => {
  const app = await appOf(new FakeNode());
  expect(ROUTES.length).toBeGreaterThan(40);
  expect(ROUTES.filter(({ method, path }) => !app.hasRoute({ method, url: path }))).toEqual([]);
});

test("The example of every route passes the check of its answer", () => {
  expect(ROUTES.filter(({ isValidResponse: isAnswer, example }) => !isAnswer(example))).toEqual([]);
});

test("Every route accepts exactly the tokens that have its declared right", async () => {
  const tokens = RIGHTS.map((right) => ({ name: right, right, secret: right }));
  const app = await makeHttpApp(new FakeNode(), { tokens, readWithoutToken: false, log: SILENT });
  const ranks = ["none", ...RIGHTS];
  for (const { method, path, right } of ROUTES) {
    const accepted: string[] = [];
    for (const secret of ranks) {
      // The unknown parameter ends a request after the check of its right, so no stream begins.
      const url = `${path.replaceAll(/:\w+|\*/g, "x")}?unknown=1`;
      const { statusCode } = await app.inject({ method, url, headers: { authorization: `Bearer ${secret}` } });
      if (statusCode !== 401 && statusCode !== 403) accepted.push(secret);
    }
    expect(accepted, `${method} ${path}`).toEqual(ranks.slice(ranks.indexOf(right)));
  }
});

test("With default settings, only health checks and the files of pages answer without a token", async () => {
  const app = await makeHttpApp(new FakeNode(), { log: SILENT });
  const declared = ROUTES.map(({ method, path }) => [method, path] as const);
  // The server's own table also has the routes that nothing declares.
  const served = [...app.printRoutes({ commonPrefix: false }).matchAll(/\(([A-Z, ]+)\)/g)].length;
  const undeclared = ["/openapi.json", "/playground", ...Object.keys(PAGE_FILES)];
  expect(served).toBe(new Set([...ROUTES.map(({ path }) => path), ...undeclared]).size);
  const open = new Set<string>();
  for (const [method, path] of [...declared, ...undeclared.map((each) => ["GET", each] as const)])
    for (const each of method === "GET" ? ["GET", "HEAD"] : [method]) {
      const { statusCode } = await app.inject({ method: each, url: `${path.replaceAll(/:\w+|\*/g, "x")}?unknown=1` });
      if (statusCode !== 401) open.add(path);
    }
  expect(open).toEqual(new Set(["/health/live", "/health/ready", "/playground", ...Object.keys(PAGE_FILES)]));
});

test("Every error with which the guards refuse a request is declared for its route", async () => {
  const app = await appOf(Object.assign(new FakeNode(), { roomBytes: () => 0 }));
  const json = { "content-type": "application/json" };
  const requests = [
    { headers: { "content-encoding": "gzip" } },
    { headers: { origin: "https://example.org" } },
    { headers: json, payload: "{" },
    { headers: json, payload: " ".repeat(300_000) },
  ];
  for (const declared of ROUTES) {
    const { method, path } = declared;
    for (const request of requests) {
      const answer = await app.inject({ method, url: `${path.replaceAll(/:\w+|\*/g, "x")}?unknown=1`, ...request });
      if (answer.statusCode === 200) continue; // routes for monitoring ignore the query
      expect(listRouteErrors(declared), `${method} ${path}`).toContain(answer.json().error.code);
    }
  }
});

test("A listed page may use every route that needs only the right to read", async () => {
  const origin = "https://app.example.org";
  const app = await makeHttpApp(new FakeNode(), { isOpen: true, origins: [origin], log: SILENT });
  for (const { method, path } of ROUTES.filter(({ right }) => right === "read")) {
    const url = `${path.replaceAll(/:\w+|\*/g, "x")}?unknown=1`;
    const asked = await app.inject({
      method: "OPTIONS",
      url,
      headers: { origin, "access-control-request-method": method },
    });
    expect(asked.headers["access-control-allow-origin"], path).toBe(origin);
    expect((await app.inject({ method, url, headers: { origin } })).statusCode, path).not.toBe(403);
  }
});
