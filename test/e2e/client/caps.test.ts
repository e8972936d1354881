/** The producers of two real nodes cap a member, whose cap outlasts its key, and free it again. */
// @module-tag release
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { LightClient } from "../../../src/client/light/index.ts";
import { CAIRN } from "../../../tools/network/processes.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { makeWith } from "../../soak/upgrade.ts";
import { backdateRules } from "../../fixtures/nodeDirectories.ts";

test("A proposal caps a member, and another one ends the cap", async () => {
  const shape = { engine: "bft", producers: 2, followers: 0, port: await reservePorts() } as const;
  const network = await makeWith(CAIRN, shape);
  backdateRules(
    network.nodes.map(({ node }) => node.dir),
    6,
  );
  onTestFinished(async () => {
    await network.stopAll("SIGKILL");
  });
  await network.startAll();
  await network.awaitLeader();
  const [free, capped] = network.nodes;
  const root = dirname(free.node.dir);
  const run = (line: string) => answerOf(line.split(" "), root);
  const succeed = async (line: string): Promise<string> => {
    const { status, out, err } = await run(line);
    expect(status, err).toBe(0);
    return out;
  };
  const propose = "producers propose node1 node0";

  expect((await run(`${propose} --cap-rate node1=5M`)).err).toContain("--upgrade");
  await succeed(`${propose} --upgrade`);
  expect((await run(`${propose} --cap-rate node1=5M`)).err).toContain("add --private");
  expect((await run(`${propose} --cap-bytes node1=1.5GB`)).err).toContain("a whole number such as");
  expect(await succeed(`${propose} --private --cap-rate node1=10k --cap-bytes node1=10k`)).toMatch(
    /cap +node1 \(\w+\): none -> 10000 steps a second and 10000 bytes a day/,
  );

  // These take the steps of about two seconds, so the client has to wait.
  const client = new CairnClient(capped.url);
  const puts = Array.from({ length: 35 }, (_, key) => client.submit({ put: { key: `${key}`, value: "1" } }));
  for (const { status } of await Promise.all(puts)) expect(status).toBe("irreversible");
  await succeed(`kv put large ${"x".repeat(6_000)} --url ${capped.url}`);
  const refusal = /has used its cap of 10000 steps a second and 10000 bytes a day; try again in \d+ s/;
  expect(await run(`kv put more 1 --url ${capped.url}`)).toMatchObject({
    status: 1,
    out: expect.stringMatching(refusal),
  });
  await succeed(`kv put other 1 --url ${free.url}`);
  const light = await LightClient.open(JSON.parse(readFileSync(join(free.node.dir, "genesis.json"), "utf8")), [
    free.url,
  ]);
  expect((await light.get("large")).value).toHaveLength(6_000);

  const { proposal } = JSON.parse(await succeed("keys rotate node1 --json"));
  await succeed(`producers approve ${proposal} node0 --yes`);
  const { key } = (await new CairnClient(free.url).producers()).caps[0];
  expect(key).not.toBe(capped.node.key);
  await vi.waitFor(async () => expect((await capped.fetchStatus()).node.key).toBe(key), 60_000);
  await succeed(`kv put other 2 --url ${free.url}`);
  expect(await succeed(`producers --url ${free.url}`)).toMatch(/cap +node1: .*; \d+ steps and 0 bytes are left/);
  expect(await run(`kv put more 1 --url ${capped.url}`)).toMatchObject({
    status: 1,
    out: expect.stringMatching(refusal),
  });

  await succeed(`wait --until votes --url ${capped.url}`);
  await succeed(`${propose} --cap-rate node1=none --cap-bytes node1=none --force`);
  await succeed(`kv put more 1 --url ${capped.url}`);
  await network.stopAll();
  expect(await succeed("inspect node0 verify")).toContain("ok: everything checked is right");
});
