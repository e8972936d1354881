// This release reads the chain of an application that each release stored, and the files beside it (`makeApplication.ts`).
import { cpSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CAIRN, NetworkProcesses, type NodeProcess } from "../../tools/network/processes.ts";
import { start } from "../e2e/applications/builtNode.ts";
import { runBuilt } from "../fixtures/builtPackage.ts";
import { awaitPorts, scratchDirectory } from "../fixtures/resources.ts";
import { storedArchives, unpack } from "./make.ts";
import { APPLICATION_PORT, linkPackage } from "./makeApplication.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const GENESIS = "--genesis net/node0/genesis.json";

await awaitPorts(APPLICATION_PORT);

describe.each(storedArchives().filter(([, kind]) => kind === "application"))("Release %s", (release, kind) => {
  const dir = scratchDirectory();
  unpack(release, kind, dir);
  linkPackage(dir, join(CAIRN, "..", ".."));
  // The source of a backup is copied before any test runs the node.
  cpSync(join(dir, "net/node0"), join(dir, "source"), { recursive: true });
  const isPacked = existsSync(join(dir, "notes.cairn"));
  const trusted = `${GENESIS} --application ./notes.${isPacked ? "cairn" : "js"}`;
  const network = NetworkProcesses.openDirectory(join(dir, "net"), APPLICATION_PORT);
  const [first] = network.nodes as [NodeProcess];
  const env = { CAIRN_URL: first.url, CAIRN_KEY: "author.key" };
  const cairn = (line: string) => runBuilt(line.split(" "), dir, env);
  const stored: unknown = JSON.parse(readFileSync(join(dir, "list.json"), "utf8"));
  const listAt = async (url: string): Promise<unknown> => JSON.parse(await cairn(`query list --url ${url}`));

  /** Restores a file into a new directory, and expects the stored notes from a node that has no peers. */
  async function expectRestored(command: string, name: string): Promise<void> {
    await cairn(`${command} ${name} ${trusted} --listen 127.0.0.1:0 --http 127.0.0.1:0`);
    const { url } = await start(join(dir, name));
    expect(await listAt(url)).toEqual(stored);
  }

  test("The saved proofs hold", async () => {
    await cairn(`tx verify transaction-proof.json ${GENESIS}`);
    if (isPacked) await cairn(`tx verify value-proof.json ${GENESIS} --collection notes --key "c"`);
  });

  test("The signed snapshot verifies, and a node from the newest snapshot has the notes", async () => {
    await cairn(`snapshot verify signed.snapshot ${trusted}`);
    await expectRestored("snapshot restore --trust-source newest.snapshot", "from-snapshot");
  });

  if (isPacked)
    test("A node from the backup has the notes", () => expectRestored("backup restore backup", "from-backup"));

  if (isPacked)
    test("A continued backup gains the restore from a snapshot", async () => {
      cpSync(join(dir, "backup"), join(dir, "continued"), { recursive: true });
      await cairn("backup create source continued");
      expect(await cairn(`backup restore continued quick ${trusted}`)).toContain("after a signed snapshot");
      const report = JSON.parse(await cairn("inspect quick verify --json"));
      expect([report.firstHeight, report.firstReceiptHeight]).toEqual([undefined, undefined]);
    });

  if (existsSync(join(dir, "project")))
    test("The project with a frozen version is packed as version 2", async () => {
      expect(await cairn("pack ./project/notes.js --out second.cairn")).toContain("version 2");
    });

  // The gate has the oldest and the newest tables of `cairn follow`.
  describe("when its nodes run", { tags: ["0.2.0-0eb50047", "0.6.0"].includes(release) ? [] : ["release"] }, () => {
    beforeAll(async () => {
      await network.startAll();
      await network.awaitLeader();
    });
    afterAll(() => network.stopAll("SIGKILL"));

    test("They answer as before, take a write, continue the copy in SQLite, and execute all blocks alike", async () => {
      await network.awaitConvergence();
      for (const { url } of network.nodes) expect(await listAt(url)).toEqual(stored);
      const producers = await (await fetchAsOwner(`${first.url}/v1/producers`)).json();
      expect(producers).toMatchObject(isPacked ? { terms: { private: true } } : {});
      await cairn('call add {"id":"e","text":"today"}');

      await cairn("follow --to follow.sqlite --once");
      const copy = new Database(join(dir, "follow.sqlite"), { readonly: true });
      const texts = copy.prepare("SELECT text FROM notes ORDER BY text").pluck().all();
      copy.close();
      expect(texts).toEqual(["STRASSE-A", "STRASSE-C", "STRASSE-D", "TODAY"]);

      await network.stopAll();
      for (const { node } of network.nodes)
        expect(await cairn(`inspect ${node.dir} verify`)).toContain("ok: everything checked is right");
    });
  });
});
