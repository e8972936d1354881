/** Every tool tells a transaction that waits for approvals from one that has executed its operation, under both versions of accounts. */
// @module-tag release
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, onTestFinished, test } from "vitest";
import { type ApplicationClient, CairnClient, newSigner } from "../../../src/client/index.ts";
import { CAIRN, NetworkProcesses } from "../../../tools/network/processes.ts";
import { CHROMIUM, openBrowser, signIn } from "../../explorer/browser.ts";
import { runBuilt } from "../../fixtures/builtPackage.ts";
import { POSTGRES, PostgresServer } from "../../fixtures/postgres.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const REPOSITORY = join(CAIRN, "..", "..");
const OUTCOMES = "SELECT id, outcome, request, operation FROM cairn_outcomes ORDER BY height";

type Call = { input: object; result: { request: string } };
type Lots = {
  name: "lots";
  types: {
    parts: {};
    operations: Record<"sell" | "approve" | "approveEach" | "decline" | "note", Call>;
    queries: { owner: Call };
  };
};

const sourceOf = (version: number, admins: object, policy: string): string => `
import { accounts, approvedBy } from "cairn-ledger/accounts/v${version}";
import { anybody, application, fail } from "cairn-ledger/application";
import { z } from "zod";
export default application("lots", {})
  .use(accounts({ organisations: { north: { title: "North", admins: ${JSON.stringify(admins)} } } }))
  .operation("sell", z.object({ lot: z.string() }), approvedBy(${policy}), () => "sold")
  .operation("note", z.object({ request: z.string() }), anybody, (input) => input)
  .query("owner", z.object({}), () => fail("NO_LOT_7", "there is no such lot"));
`;

async function startChain(write: (admins: object) => string) {
  const [dir, port] = [scratchDirectory(), await reservePorts()];
  const url = `http://127.0.0.1:${port + 1}`;
  const cairn = (line: string) => runBuilt(line.split(" "), dir, { CAIRN_URL: url });
  const signers = { ann: await newSigner(), bob: await newSigner() };
  mkdirSync(join(dir, "node_modules"));
  symlinkSync(REPOSITORY, join(dir, "node_modules", "cairn-ledger"));
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(dir, "node_modules", "zod"));
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  writeFileSync(join(dir, "lots.ts"), write({ ann: signers.ann.publicKey, bob: signers.bob.publicKey }));
  await cairn("pack ./lots.ts --out lots.cairn");
  await cairn(`testnet net --producers 1 --base-port ${port} --application lots.cairn`);
  const network = NetworkProcesses.openDirectory(join(dir, "net"), port);
  onTestFinished(async () => {
    await network.stopAll("SIGKILL");
  });
  await network.startAll();
  await network.awaitLeader();
  const client = new CairnClient(url);
  return { dir, url, cairn, signers, client };
}

test.for([
  { version: 1, policy: '2, "admin"', ran: "sell was executed" },
  { version: 2, policy: '{ role: "admin", count: 2 }', ran: "sell was executed for north/ann" },
])(
  "Tools show a request of accounts/v$version as waiting, and lead to its execution",
  async ({ version, policy, ran }) => {
    const { dir, url, cairn, signers, client } = await startChain((admins) => sourceOf(version, admins, policy));
    const as = (name: "ann" | "bob"): ApplicationClient<Lots> => client.for<Lots>("lots", { signer: signers[name] });

    expect(
      as("ann").codeOf(
        await as("ann")
          .query.owner()
          .catch((error: unknown) => error),
      ),
    ).toBe("NO_LOT_7");

    await expect(cairn(`call sell {"lot":"a"} --dry-run --key ${signers.ann.publicKey}`)).rejects.toThrow(
      "ended with 4\nit would wait for approvals: sell was not tried\n",
    );
    const opened = await as("ann").submit.sell({ lot: "a" });
    const { request } = opened.result;
    expect(opened.waiting).toEqual([{ status: "waiting", request, operation: "sell", missing: 1 }]);
    const history = { request, requestedIn: opened.id, operation: { sell: { lot: "a" } } };
    expect(await client.requestHistory(request)).toMatchObject({
      ...history,
      status: version === 1 ? "unknown" : "waiting",
    });
    const last = await as("bob").submit.approve({ request });
    expect(last.waiting).toBeUndefined();
    // A transaction that only mentions the request does not belong to it.
    const note = await as("bob").submit.note({ request });
    expect(await client.requestHistory(request)).toEqual({ ...history, status: "executed", endedIn: last.id });

    expect(await cairn(`tx show ${opened.id}`)).toMatch(
      new RegExp(`since then: sell was executed[^]*ended +${last.id}`),
    );
    expect(await cairn(`tx show ${last.id}`)).toMatch(new RegExp(`${ran}[^]*opened ${opened.id} +\\{"sell"`));
    const verify = async (id: string): Promise<string> => {
      writeFileSync(join(dir, "proof.json"), await cairn(`tx show ${id} --proof`));
      return cairn("tx verify proof.json --genesis net/node0/genesis.json");
    };
    expect(await verify(opened.id)).toContain("but its operation was left waiting");
    expect(await verify(last.id)).toContain(`${ran} (request ${request})`);

    const outcomes = [
      { id: opened.id, outcome: "executed later", request, operation: "sell" },
      { id: last.id, outcome: "executed", request, operation: "sell" },
      { id: note.id, outcome: "done", request: null, operation: null },
    ];
    await cairn("follow --to copy.db --once");
    const copy = new Database(join(dir, "copy.db"), { readonly: true });
    expect(copy.prepare(OUTCOMES).all()).toEqual(outcomes);
    copy.close();
    if (POSTGRES !== undefined && version === 2) {
      const postgres = new PostgresServer();
      onTestFinished(() => postgres.remove());
      await postgres.start();
      await cairn(`follow --to ${postgres.url("postgres")} --once`);
      expect(await postgres.query("postgres", OUTCOMES)).toEqual(outcomes);
    }

    if (CHROMIUM === undefined) return;
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await signIn(page, url);
    await page.goto(`${url}/#/tx/${opened.id}`);
    expect(await page.innerText("h2.outcome:not(.good)")).toBe("sell was only requested here, and was executed later");
    await page.click(`main a[href="#/tx/${last.id}"]`);
    expect(await page.innerText("h2.outcome.good")).toContain(ran);
    await page.waitForSelector(`main a[href="#/tx/${opened.id}"]`);
  },
);

const writeOffice = (admins: object): string => `
import { accounts, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection, fail } from "cairn-ledger/application";
import { z } from "zod";
export default application("lots", { sold: collection<boolean>().versioned() })
  .use(accounts({ inbox: true, organisations: { north: { title: "North", admins: ${JSON.stringify(admins)} } } }))
  .operation("sell", z.object({ lot: z.string() }), approvedBy(({ lot }) => ({ count: lot === "small" ? 1 : 2 })), ({ lot }, { sold }) => {
    sold.set(lot, true);
    if (lot === "bad") fail("BAD_LOT", "nobody wants it");
  });
`;

test("With the option inbox, tools show previews, the outcome of each approval, and who has approved or declined", async () => {
  const { dir, url, cairn, signers, client } = await startChain(writeOffice);
  const as = (name: "ann" | "bob") => client.for<Lots>("lots", { signer: signers[name] }).submit;
  const sell = (lot: string) => as("ann").sell({ lot });
  const [good, bad, small, declined, joined] = await Promise.all([
    sell("good"),
    sell("bad"),
    sell("small"),
    sell("no"),
    sell("both"),
  ]);
  const preview = `call previewRequest {"request":"${good.result.request}"} --dry-run --key ${signers.bob.publicKey}`;
  expect(await cairn(preview)).toContain('adds sold "good": true');
  const list = await as("bob").approveEach({ requests: [bad.result.request, good.result.request] });
  await as("bob").decline({ request: declined.result.request });
  const second = await as("bob").sell({ lot: "both" });
  for (const [first, last] of [
    [good, list],
    [small, small],
    [joined, second],
  ] as const)
    expect(await client.requestHistory(first.result.request)).toMatchObject({
      requestedIn: first.id,
      endedIn: last.id,
    });
  await expect(cairn(`tx show ${list.id}`)).rejects.toThrow("failed: BAD_LOT: nobody wants it");
  expect(await cairn(`tx show ${declined.id}`)).toContain("declined by north/bob");
  expect(await cairn(`inspect ${url} history good --collection sold`)).toContain("approved by north/ann, north/bob");

  const expectCopy = async (query: (sql: string) => unknown): Promise<void> => {
    expect(
      await query(
        `SELECT outcome, request FROM cairn_outcomes WHERE id IN ('${small.id}', '${list.id}') ORDER BY height, outcome`,
      ),
    ).toEqual([
      { outcome: "executed", request: small.result.request },
      { outcome: "executed", request: good.result.request },
      { outcome: "failed", request: bad.result.request },
    ]);
    expect(await query("SELECT * FROM sold")).toHaveLength(3);
    expect(JSON.stringify(await query("SELECT declinedby FROM operationrequests WHERE status = 'declined'"))).toContain(
      "north/bob",
    );
  };
  await cairn("follow --to copy.db --once");
  const copy = new Database(join(dir, "copy.db"), { readonly: true });
  await expectCopy((sql) => copy.prepare(sql).all());
  copy.close();
  if (POSTGRES !== undefined) {
    const postgres = new PostgresServer();
    onTestFinished(() => postgres.remove());
    await postgres.start();
    await cairn(`follow --to ${postgres.url("postgres")} --once`);
    await expectCopy((sql) => postgres.query("postgres", sql));
  }

  if (CHROMIUM === undefined) return;
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await signIn(page, url);
  await page.goto(`${url}/#/tx/${list.id}`);
  expect(await page.innerText("h2.outcome.bad")).toBe("1 of the approvals did not count");
  await page.click('main a:has-text("good")');
  await page.waitForSelector('td:has-text("approved by north/ann, north/bob")');
  await page.goto(`${url}/#/requests`);
  await page.click('a:text-is("Preview")');
  expect(await page.innerText("h3.bad")).toContain("nobody wants it");
});
