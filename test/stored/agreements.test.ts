// This release reads the chain with isolated code that each release stored, and the files beside it (`makeAgreements.ts`).
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { describe, expect, test } from "vitest";
import { unseal } from "../../src/client/sealed/index.ts";
import { type NodeProcess, poll } from "../../tools/network/processes.ts";
import { start } from "../e2e/applications/builtNode.ts";
import { runBuilt } from "../fixtures/builtPackage.ts";
import { awaitPorts, scratchDirectory } from "../fixtures/resources.ts";
import { storedArchives, unpack } from "./make.ts";
import { AGREEMENTS_PORT, AS_AUDITOR, COMMAND_VARIABLES, decide, nodeIn, PRODUCERS } from "./makeAgreements.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

await awaitPorts(AGREEMENTS_PORT);

describe.each(storedArchives().filter(([, kind]) => kind === "agreements"))("Release %s", (release, kind) => {
  const dir = scratchDirectory();
  unpack(release, kind, dir);
  // The source of a backup is copied before any test runs the node.
  cpSync(join(dir, "north"), join(dir, "source"), { recursive: true });
  const cairn = (line: string) => runBuilt(line.split(" "), dir, COMMAND_VARIABLES);
  const read = (file: string): string => readFileSync(join(dir, file), "utf8");
  const histories = JSON.parse(read("histories.json"));
  const { calls, height } = JSON.parse(read("scheduled.json"));
  const callsAt = async ({ url }: Pick<NodeProcess, "url">): Promise<unknown[]> =>
    ((await (await fetchAsOwner(`${url}/v1/scheduled`)).json()) as { calls: unknown[] }).calls;

  test("The saved proofs and the signed snapshot verify", async () => {
    await cairn("tx verify transaction-proof.json --genesis genesis.json");
    await cairn('tx verify value-proof.json --genesis genesis.json --collection orders --key "wall"');
    await cairn("snapshot verify signed.snapshot --genesis genesis.json");
  });

  if (!["0.4.0", "0.5.0"].includes(release))
    test.each([
      ["past", `--time ${read("past-time.txt")}`, "wall", "open"],
      ["index", "--index state --value lapsed", "roof", "lapsed"],
    ])("The saved file %s.proof proves its one order", async (name, selection, key, state) => {
      const expected = `--genesis genesis.json --collection orders ${selection}`;
      await cairn(`collections verify ${name}.proof ${expected} --out ${name}.jsonl`);
      expect(JSON.parse(read(`${name}.jsonl`))).toMatchObject({ key, value: { state } });
    });

  test("A node from the backup has the orders and the waiting call", async () => {
    await cairn(`backup restore backup auditor ${AS_AUDITOR}`);
    const auditor = await start(join(dir, "auditor"));
    expect(await callsAt(auditor)).toEqual(calls);
    expect(JSON.parse(await cairn(`query histories --json --url ${auditor.url}`))).toEqual(histories);
  });

  if (release === "0.4.0")
    test("The backup of format 2 is converted by its next run, although a part is damaged, and keeps its first snapshot", async () => {
      expect(JSON.parse(read("backup/backup.json"))).toMatchObject({ format: "cairn-backup/2" });
      cpSync(join(dir, "backup"), join(dir, "continued"), { recursive: true });
      writeFileSync(join(dir, "continued/000001.blocks"), "");
      expect(await cairn("backup create source continued")).toContain("000001.blocks was damaged");
      expect(readdirSync(join(dir, "continued")).join()).not.toContain(".blocks");
      expect(read("continued/base.snapshot")).toBe(read("backup/base.snapshot"));
      await cairn("backup verify continued");
    });

  test(
    "The killed producers answer as before, continue requests, calls and governance, and verify",
    { tags: release === "0.6.0" ? [] : ["release"] },
    async () => {
      const nodes = PRODUCERS.map((name) => nodeIn(dir, name));
      const [north] = nodes as [NodeProcess];
      const call = async (name: string, input: object) =>
        JSON.parse(await cairn(`call ${name} ${JSON.stringify(input)} --key south-a --json`)).receipt;
      try {
        await Promise.all(nodes.map((node) => node.start()));
        await Promise.all(nodes.map((node) => node.awaitHeight(height)));
        for (const node of nodes) expect(await callsAt(node)).toEqual(calls);
        expect(JSON.parse(await cairn("query histories --json"))).toEqual(histories);

        const [[id, [newest]]] = histories;
        const opened = await unseal(newest.value.fee, read("south.agekey"));
        expect(await call("disclose", { id, ...opened })).toMatchObject({ result: 1200 });
        expect(await call("accept", { id: "wall" })).toMatchObject({ result: true });
        await call("approve", { request: JSON.parse(read("requests.json")).door });
        await poll("the lapse of door", 60_000, async () => (await callsAt(north)).length === 0 || undefined, 250);
        await decide(cairn, "--limit blockTransactions=10000");
        await expect
          .poll(async () => (await fetchAsOwner(`${north.url}/v1/producers`)).json())
          .toMatchObject({ limits: { signaturesRequired: true, blockTransactions: 10_000 } });

        await cairn("follow --to follow.sqlite --once");
        const copy = new Database(join(dir, "follow.sqlite"), { readonly: true });
        const states = copy.prepare("SELECT state FROM orders ORDER BY id").pluck().all();
        copy.close();
        expect(states).toEqual(["lapsed", "lapsed", "accepted"]);
      } finally {
        await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
      }
      expect(await cairn("inspect north verify")).toContain("ok: everything checked is right");
    },
  );
});
