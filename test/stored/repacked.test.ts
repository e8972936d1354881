// The chain that release 0.8.0 stored (`makeAgreements.ts`) gets the newest runtime by proposing its repacked sources.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";
import { runBuilt } from "../fixtures/builtPackage.ts";
import { awaitPorts, scratchDirectory } from "../fixtures/resources.ts";
import { unpack } from "./make.ts";
import { AGREEMENTS_PORT, COMMAND_VARIABLES, nodeIn, PRODUCERS } from "./makeAgreements.ts";
import { linkPackage } from "./makeApplication.ts";

await awaitPorts(AGREEMENTS_PORT);

const ADDED_SOURCE = `
  .query("finds", any, (text) => new Set([JSON.parse(JSON.stringify("a" + text))]).has("a" + text))
  .operation("plan", any, allow(), (_, __, { time, schedule }) => schedule("later", time + 1e10, "lapse", { id: "wall" }))`;

test("A chain of release 0.8.0 adopts a repacked file with rules 9, runs its waiting work, and verifies on both runtimes", async () => {
  const dir = scratchDirectory();
  unpack("0.8.0", "agreements", dir);
  linkPackage(dir, join(import.meta.dirname, "../.."));
  const cairn = (line: string) => runBuilt(line.split(" "), dir, COMMAND_VARIABLES);
  const read = (file: string) => readFileSync(join(dir, file), "utf8");
  writeFileSync(join(dir, "orders.js"), read("orders.js").replace(/;\n$/, `${ADDED_SOURCE};\n`));
  await cairn("pack ./orders.js --out repacked.cairn");

  const runtime = { from: "3.7.1", to: "3.12.0" };
  expect(JSON.parse(await cairn("code diff orders.cairn repacked.cairn --json"))).toMatchObject({ runtime });
  expect(JSON.parse(await cairn("code diff repacked.cairn repacked.cairn --json"))).not.toHaveProperty("runtime");
  const tried = JSON.parse(await cairn("code try repacked.cairn --from backup --json"));
  expect(tried).toMatchObject({ ok: true, trial: { runtime } });

  const nodes = PRODUCERS.map((name) => nodeIn(dir, name));
  const fetchProducers = async () => (await fetchAsOwner(`${COMMAND_VARIABLES.CAIRN_URL}/v1/producers`)).json();
  const listStates = async () =>
    JSON.parse(await cairn("query histories --json")).map(([id, [newest]]) => [id, newest.value.state]);
  try {
    await Promise.all(nodes.map((node) => node.start()));
    await Promise.all(nodes.map((node) => node.awaitHeight(JSON.parse(read("scheduled.json")).height)));
    const propose = "producers propose north --key officer.key --yes --application";
    await expect(cairn(`${propose} repacked.cairn`)).rejects.toThrow(/needs version 9 of the rules.*add --upgrade/s);
    const proposed = await cairn(`${propose} repacked.cairn --upgrade`);
    const id = /cairn producers approve (\w+)/.exec(proposed)?.[1];
    const approved = await cairn(`producers approve ${id} south --yes`);
    for (const shown of [proposed, approved]) {
      expect(shown).toContain("The runtime differs: quickjs-wasi 3.7.1 -> 3.12.0");
      expect(shown).toContain("The runtime changes from quickjs-wasi 3.7.1 to 3.12.0.");
    }
    await cairn(`producers approve ${id} west --yes`);
    await expect.poll(fetchProducers).toMatchObject({ versions: { rules: 9 }, terms: { code: tried.code } });

    expect(JSON.parse(await cairn(`query finds "${"x".repeat(600)}" --json`))).toBe(true);
    await cairn(`call approve {"request":"${JSON.parse(read("requests.json")).door}"} --key south-a`);
    await expect.poll(listStates, { timeout: 60_000 }).toEqual([
      ["door", "lapsed"],
      ["roof", "lapsed"],
      ["wall", "open"],
    ]);

    await cairn("call plan {} --key south-a");
    await expect(cairn(`${propose} orders.cairn`)).rejects.toThrow("pack its sources again with this release");
  } finally {
    await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
  }
  expect(await cairn("inspect north verify")).toContain("ok: everything checked is right");
});
