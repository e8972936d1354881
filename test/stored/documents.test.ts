// This release continues the consortium that each release left during a migration (`makeDocuments.ts`).
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { type NodeProcess, poll } from "../../tools/network/processes.ts";
import { start } from "../e2e/applications/builtNode.ts";
import { runBuilt } from "../fixtures/builtPackage.ts";
import { createDocumentClient } from "../soak/everything/documentClient.ts";
import { awaitPorts, scratchDirectory } from "../fixtures/resources.ts";
import { storedArchives, unpack } from "./make.ts";
import { ARTICLES, DOCUMENTS_PORT, LETTER, openConsortium } from "./makeDocuments.ts";

const timeoutMs = 480_000;
const RULES_AND_FORMATS: Record<string, unknown> = { "0.5.0": [7, "cairn-backup/3"], "0.6.0": [8, "cairn-backup/4"] };

await awaitPorts(DOCUMENTS_PORT);

describe.each(storedArchives().filter(([, kind]) => kind === "documents"))("Release %s", (release, kind) => {
  const dir = scratchDirectory();
  unpack(release, kind, dir);
  // The backup and the audit are copied before any test continues them.
  cpSync(join(dir, "audit"), join(dir, "unchanged-audit"), { recursive: true });
  cpSync(join(dir, "backup"), join(dir, "unchanged"), { recursive: true });
  const cairn = (line: string) => runBuilt(line.split(" "), dir);
  const ids = JSON.parse(readFileSync(join(dir, "documents.json"), "utf8"));

  test("The pending upgrade has format 3 of packed files", () => {
    expect(readFileSync(join(dir, "second.cairn"), "utf8")).toMatch(/^\/{4} cairn packed 3 /);
  });

  test("The chain has the rules of its release, and the backup has that release's format", () => {
    const read = (file: string) => JSON.parse(readFileSync(join(dir, file), "utf8"));
    expect([read("genesis.json").rules, read("unchanged/backup.json").format]).toEqual(RULES_AND_FORMATS[release]);
  });

  test("The backup restores from its snapshot, with the document", async () => {
    const said = await cairn("backup restore unchanged restored --genesis genesis.json");
    expect(said).toContain("after a signed snapshot");
    expect(said).toMatch(/documents +2 files/);
  });

  test("The stored audit vouches for the blocks that it has executed", async () => {
    const verify = "backup verify unchanged --genesis genesis.json --audit unchanged-audit --json";
    expect(JSON.parse(await cairn(verify)).checks.map((check) => check.kind)).toContain("audited");
  });

  test("One producer alone commits nothing, so it shows the stored progress of the migration and the job", async () => {
    const copy = scratchDirectory();
    unpack(release, kind, copy);
    const [{ node }] = openConsortium(copy).nodes;
    const { api, url } = await start(node.dir);
    expect(api.status().migration).toBeDefined();
    const { query } = new CairnClient(url, { onStale: () => undefined }).for("stock");
    expect(await query.countProgress({})).not.toBeNull();
  });

  test(
    "The killed producers finish the migration and the job, keep caps and documents, and continue the audit",
    { tags: ["release"], timeout: 900_000 },
    async () => {
      const consortium = openConsortium(dir);
      const [sender, recipient] = consortium.nodes as [NodeProcess, NodeProcess];
      const { query } = new CairnClient(sender.url, { onStale: () => undefined }).for("stock");
      try {
        await Promise.all(consortium.nodes.map((node) => node.start()));
        const isDone = async () => {
          const { migration } = await sender.fetchStatus();
          return (migration === undefined && (await query.countProgress({})) === null) || undefined;
        };
        await poll("the end of the migration and the job", timeoutMs, isDone, 1_000);
        const articles = Array.from({ length: ARTICLES }, (_, number) => ({ number, counts: 1, conversions: 1 }));
        expect(await query.list({})).toEqual(articles);
        const terms = await cairn(`producers --url ${sender.url}`);
        expect(terms).toContain("node0: 500000000 steps a second");
        expect(terms).toContain("node3: 200000000 bytes a day");

        await consortium.awaitConvergence(timeoutMs);
        const documents = createDocumentClient(recipient);
        expect(await new Response((await documents.open(ids.kept, { timeoutMs })).stream).text()).toBe(LETTER);
        expect(await documents.status(ids.erased)).toMatchObject({ state: "erased", heldFiles: [] });
      } finally {
        await consortium.stopAll("SIGKILL");
      }
      await cairn("backup create node0/node backup");
      const { checks } = JSON.parse(await cairn("backup verify backup --genesis genesis.json --audit audit --json"));
      expect(checks.map((check) => check.kind)).toEqual(expect.arrayContaining(["audited", "executed"]));
    },
  );
});
