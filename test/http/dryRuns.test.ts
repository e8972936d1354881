/** Dry runs that come together. Anybody who may read can ask for the slowest operation of an application. */
import { expect, test } from "vitest";
import { appOf, FakeNode, JSON_HEADERS, testGenesis } from "./fakeNode.ts";

test("A node does its other work between dry runs that come together, also after one that throws", async () => {
  const happened: string[] = [];
  const node = Object.assign(new FakeNode(testGenesis({ application: { name: "own", initialState: {} } })), {
    dryRun: () => {
      setTimeout(() => happened.push("timer"));
      if (happened.push("run") === 1) throw new Error("the disk fails");
      return { ok: true, value: { ok: true } };
    },
  });
  const app = await appOf(node);
  const post = () => app.inject({ method: "POST", url: "/v1/dry-run", headers: JSON_HEADERS, payload: '{"a":{}}' });
  const answers = await Promise.all([post(), post(), post()]);
  expect(answers.map(({ statusCode }) => statusCode)).toEqual([500, 200, 200]);
  expect(happened.slice(0, 5)).toEqual(["run", "timer", "run", "timer", "run"]);
});
