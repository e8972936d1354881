import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { Route } from "../../src/api/route.ts";
import { RIGHTS } from "../../src/directory/settings.ts";
import { makeHttpApp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import { appOf, FakeNode } from "./fakeNode.ts";

const API = join(import.meta.dirname, "..", "..", "src", "api");
const modules = await Promise.all(readdirSync(API).map((file) => import(join(API, file)) as Promise<object>));
const ROUTES = modules.flatMap((each) => Object.values(each)).filter((each): each is Route => each?.isAnswer);

test("The server has a handler for every route that src/api declares", async () => {
  const app = await appOf(new FakeNode());
  expect(ROUTES.length).toBeGreaterThan(40);
  expect(ROUTES.filter(({ method, path }) => !app.hasRoute({ method, url: path }))).toEqual([]);
});

test("The example of every route passes the check of its answer", () => {
  expect(ROUTES.filter(({ isAnswer, example }) => !isAnswer(example))).toEqual([]);
});

test("Every route accepts exactly the tokens that have its declared right", async () => {
  const tokens = RIGHTS.map((right) => ({ name: right, right, secret: right }));
  const app = await makeHttpApp(new FakeNode(), { token: undefined, tokens, readWithoutToken: false, log: SILENT });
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
