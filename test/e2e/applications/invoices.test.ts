/** The example of invoices on a consortium. */
// @module-tag release
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { globSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { type Consortium, readKey } from "../../../tools/consortium/consortium.ts";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { CHROMIUM, openBrowser } from "../../explorer/browser.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { type OnStepFinished, story } from "../../fixtures/story.ts";
import { runQueued } from "../queuedCommands.ts";
import { copyInvoicesProject, foundCompanies } from "./invoicesProject.ts";

const PORT = await reservePorts();
const PAGE_URL = `http://127.0.0.1:${PORT + 5}`;
const PUBLIC_TOKEN = "5f0c81d2ae";
const TEST_MS = 400_000;
const PATIENTLY = { timeout: 90_000, interval: 250 };
const PDF = Buffer.concat([Buffer.from("%PDF-1.7\n"), randomBytes(70_000)]);
const TEN_YEARS_AHEAD = "--import=data:text/javascript,Date.now=(now=>()=>now()+3653*864e5)(Date.now)";
const project = copyInvoicesProject();
let consortium: Consortium;

const locateTool = (name: string): string => join(PACKAGE, "node_modules", ".bin", name);
const run = (program: string, args: readonly string[], env = {}) =>
  runProgram(program, args, { cwd: project, env, withinMs: TEST_MS });
const connect = (index: number, person: string) =>
  new CairnClient(consortium.nodes[index].url).for("invoices", {
    signer: readKey(join(project, `node${index}-${person}.key`)),
  });

function startNodes(): Promise<unknown> {
  const flags = ["--set", `http.origins=${PAGE_URL}`, "--set", `http.tokens=page write ${PUBLIC_TOKEN}`, "--set"];
  return Promise.all(
    consortium.nodes.map((each) => each.start([...flags, `documents.organisations=${each.node.name}`])),
  );
}

/** Starts a program for the rest of a step, and waits for its first output. @returns a function that kills it */
async function startProgram(
  args: readonly string[],
  url: string,
  onStepFinished: OnStepFinished,
): Promise<() => Promise<unknown>> {
  const env = { ...process.env, CAIRN_URL: url };
  const child = spawn(process.execPath, args, { cwd: project, env, stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(child, "exit");
  const kill = () => (child.kill("SIGKILL"), ended);
  onStepFinished(kill);
  await Promise.race([once(child.stdout, "data"), ended]);
  expect(child.exitCode).toBeNull();
  return kill;
}

/** Counts each node's files that have the size of the encrypted PDF. */
function countPdfs(): number[] {
  const isPdf = (file: string): boolean => {
    const extra = (statSync(file, { throwIfNoEntry: false })?.size ?? 0) - PDF.length;
    return extra > 0 && extra < 2_000;
  };
  return consortium.nodes.map(({ node }) => globSync(join(node.dir, "documents", "*", "**", "*")).filter(isPdf).length);
}

async function signIn(browser: Browser, person: string): Promise<Page> {
  const page = await browser.newPage();
  page.setDefaultTimeout(PATIENTLY.timeout);
  page.on("pageerror", (error) => expect.soft(error).toBeUndefined());
  await page.goto(PAGE_URL);
  await page.getByLabel("Your key").setInputFiles(join(project, `node1-${person}.key`));
  await page.getByLabel("encryption key").setInputFiles(join(project, "node1.agekey"));
  await page.getByRole("button", { name: "Sign in" }).click();
  return page;
}

test(
  "The example compiles, and passes its tests",
  async () => {
    await run(locateTool("tsc"), ["-p", "."]);
    const printed = await run(process.execPath, ["--test"]);
    expect(printed).toMatch(/pass 5\n.*fail 0\n/);
    expect(printed).not.toContain("is not isolated");
  },
  TEST_MS,
);

describe("On three nodes", () => {
  beforeAll(async () => {
    writeFileSync(join(project, "invoice.pdf"), PDF);
    consortium = await foundCompanies(project, PORT, undefined, { producers: 3, run: runQueued });
    for (const { node } of consortium.nodes) await runQueued(project, "keys", "generate", `${node.name}-erp.key`);
    await startNodes();
    await run(process.execPath, [CAIRN, "console", "seed.ts", "--url", consortium.nodes[0].url]);
    for (const [index, { node }] of consortium.nodes.entries()) {
      const { result } = await connect(index, "ann").submit.setDocumentNodes({ nodes: [node.key] });
      await connect(index, "bob").submit.approve({ request: result.request });
    }
  }, TEST_MS);
  afterAll(() => consortium?.stopAll("SIGKILL"));

  const step = story("Companies issue, accept and net invoices");

  step(
    "A back end that is killed issues and books each invoice once, and only the parties hold the PDFs",
    async (onStepFinished) => {
      const startBackEnd = () => startProgram(["backend.ts", "node0"], consortium.nodes[0].url, onStepFinished);
      let kill = await startBackEnd();
      const db = new DatabaseSync(join(project, "node0.db"), { timeout: PATIENTLY.timeout });
      onStepFinished(() => db.close());
      const pollRows = (sql: string) => expect.poll(() => db.prepare(sql).all().map(Object.values), PATIENTLY);
      const [clerk, approver] = [connect(1, "ann"), connect(1, "bob")];
      const accept = async (id: string) =>
        approver.submit.approve({ request: (await clerk.submit.accept({ id })).result.request });

      // The trigger drops each outcome, so the kill always falls between a transaction and the record of its success.
      db.exec("CREATE TRIGGER lose BEFORE UPDATE ON outbox WHEN new.status = 'issued' BEGIN SELECT RAISE(IGNORE); END");
      const insert = db.prepare("INSERT INTO outbox (number, debtor, cents, file) VALUES (?, 'node1', ?, ?)");
      insert.run("0", 1, "absent.pdf");
      for (const number of [1, 2, 3, 4, 5]) insert.run(`${number}`, number * 100_000, "invoice.pdf");
      await expect.poll(() => clerk.query.invoice({ id: "node0/2" }), PATIENTLY).not.toBeNull();
      await kill();
      db.exec("DROP TRIGGER lose");
      kill = await startBackEnd();
      await pollRows("SELECT status, problem, count(*) FROM outbox GROUP BY 1, 2").toEqual([
        ["delivered", null, 5],
        ["new", expect.stringContaining("absent.pdf"), 1],
      ]);

      await accept("node0/1");
      await pollRows("SELECT * FROM journal").toHaveLength(1);
      await kill();
      await accept("node0/2");
      await startBackEnd();
      await pollRows("SELECT * FROM journal").toEqual([
        ["node0/1", 100_000],
        ["node0/2", 200_000],
      ]);
      // The sender may also have an upload that the kill has left behind.
      expect(countPdfs()).toEqual([expect.toBeOneOf([5, 6]), 5, 0]);
    },
  );

  if (CHROMIUM !== undefined)
    step("In the page, people open a PDF, approve several invoices, and issue one", async (onStepFinished) => {
      const { url } = consortium.nodes[1];
      await run(locateTool("vite"), ["build"], { CAIRN_URL: url, PUBLIC_TOKEN });
      await startProgram(
        [locateTool("vite"), "preview", "--host", "127.0.0.1", "--port", `${PORT + 5}`],
        url,
        onStepFinished,
      );
      const browser = await openBrowser();
      onStepFinished(() => browser.close());
      const [ann, bob] = [await signIn(browser, "ann"), await signIn(browser, "bob")];
      const click = (page: Page, id: string, name: string) =>
        page.locator("tr", { hasText: id }).getByRole("button", { name }).click();

      const [download] = await Promise.all([ann.waitForEvent("download"), click(ann, "node0/3", "Open PDF")]);
      expect(readFileSync(await download.path()).equals(PDF)).toBe(true);
      for (const id of ["node0/3", "node0/4", "node0/5"]) await click(ann, id, "Accept");
      await expect.poll(() => bob.locator("tr").count(), PATIENTLY).toBe(3);
      await click(bob, "node0/5", "Dispute");
      await expect.poll(() => bob.locator("tr").count(), PATIENTLY).toBe(2);
      for (const name of ["Select all", "Approve selected"]) await bob.getByRole("button", { name }).click();
      await bob.getByText("Approved 2 of 2.").waitFor();
      await ann.getByText("No invoice is open.").waitFor();

      const [heldByOther] = countPdfs();
      for (const [label, text] of Object.entries({ Number: "A-1", Debtor: "node2", Euros: "19.99" }))
        await ann.getByLabel(label).fill(text);
      await ann.getByLabel("PDF").setInputFiles(join(project, "invoice.pdf"));
      await ann.getByRole("button", { name: "Issue" }).click();
      await ann.getByText("node2 has received node1/A-1.").waitFor();
      expect(await connect(1, "ann").query.invoice({ id: "node1/A-1" })).toMatchObject({ cents: 1_999 });
      expect(countPdfs()).toEqual([expect.toBeOneOf([5, heldByOther]), 6, 1]);
    });

  step("Ten years later, the chain nets the accepted invoices, and the nodes erase the PDFs", async () => {
    await consortium.stopAll();
    vi.stubEnv("NODE_OPTIONS", TEN_YEARS_AHEAD);
    await startNodes().finally(() => vi.unstubAllEnvs());
    const { query } = connect(2, "ann");
    // If a month has ended during the tests, the invoices are in two statements.
    const sumPositions = async (): Promise<number> =>
      (await query.statements({})).reduce((sum, [, { positions }]) => sum + Number(positions.node0 ?? 0), 0);
    await expect.poll(sumPositions, PATIENTLY).toBe(CHROMIUM === undefined ? 300_000 : 1_000_000);
    await expect.poll(countPdfs, PATIENTLY).toEqual([0, 0, 0]);
  });
});
