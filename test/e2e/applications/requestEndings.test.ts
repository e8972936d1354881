/** Every reader tells the same about each way in which a request ends. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import Database from "better-sqlite3";
import { expect, onTestFinished, test } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { generateNodeKey, writeNodeKey } from "../../../src/directory/keys.ts";
import { CAIRN, NetworkProcesses, runProgram } from "../../../tools/network/processes.ts";
import { CHROMIUM, openBrowser, signIn } from "../../explorer/browser.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { GatewayProcess } from "../../fixtures/gatewayProcess.ts";
import { POSTGRES, PostgresServer } from "../../fixtures/postgres.ts";
import { previousRelease, whyNoPreviousRelease } from "../../fixtures/previousRelease.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { writeProject } from "../../../tools/bench/project.ts";

const keys = Object.fromEntries(
  ["ann", "bob", "cat", "sam", "sue", "wes", "win"].map((name) => [name, generateNodeKey()]),
);
const toOrganisation = (...names: string[]) => ({
  title: "A member",
  admins: Object.fromEntries(names.map((name) => [name, keys[name].publicKey])),
});
const organisations = {
  north: toOrganisation("ann", "bob"),
  south: toOrganisation("sam", "sue"),
  west: toOrganisation("wes", "win"),
};

/** North places an order, which south or west approves. */
const writeDesk = (options: string): string => `
import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection, fail } from "cairn-ledger/application";
import { z } from "zod";
const order = z.object({ id: z.string() });
const parties = [{ organisation: "north" }, { organisation: ["south", "west"] }];
export default application("desk", { closed: collection<boolean>() })
  .use(accounts({ inbox: true, organisations: ${JSON.stringify(organisations)} }))
  .operation("close", order, allow(), ({ id }, { closed }) => closed.set(id, true))
  .operation("place", order, approvedBy(({ id }, { closed }) => (closed.has(id) ? fail("CUT_OFF", "too late") : parties), ${options}), () => "placed");
`;
const WITH_RESERVATIONS = `{
  deadline: ({ id }) => Date.now() + (id === "expired" ? 1_000 : 3_600_000),
  reserve: ({ id }) => id,
  release: (id, { closed }) => void (id === "stuck" && !closed.has("books") && fail("FROZEN", "the books are open")),
}`;

/** Starts a chain, and a gateway with a webhook. @param packer the command of the release that packs the application */
async function startDesk(source: string, packer = CAIRN) {
  const [dir, port] = [scratchDirectory(), await reservePorts()];
  const url = `http://127.0.0.1:${port + 1}`;
  const cairn = (...words: string[]) => answerOf(words, dir);
  const module = writeProject(dir, source, join(packer, "..", ".."));
  await runProgram(process.execPath, [packer, "pack", module, "--out", "desk.cairn"], { cwd: dir });
  const testnet = `testnet net --producers 1 --base-port ${port} --application desk.cairn`;
  await runProgram(process.execPath, [CAIRN, ...testnet.split(" ")], { cwd: dir });
  const network = NetworkProcesses.openDirectory(join(dir, "net"), port);
  onTestFinished(async () => {
    await network.stopAll("SIGKILL");
  });
  await network.startAll();
  await network.awaitLeader();
  const client = new CairnClient(url);
  const as = (name: string) => client.for("desk", { signer: keys[name] });

  const heard: Record<string, unknown>[] = [];
  const receiver = createServer((request, response) => {
    void json(request).then(({ data }) => (heard.push(data), response.end()));
  });
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void receiver.close());
  const callers = ["ann", "cat", "sam"].map((name) => {
    writeNodeKey(join(dir, `${name}.key`), keys[name]);
    return `[callers.${name}]\ntoken = "the-token-of-${name}"\nkey = "${name}.key"\noperations = ["place"]\n`;
  });
  const gateway = new GatewayProcess(join(dir, "gateway.toml"));
  onTestFinished(() => gateway.kill());
  await gateway.start(`chain = "${(await client.status()).chainId}"
listen = "127.0.0.1:0"
[[nodes]]
url = "${url}"
${callers.join("")}[webhooks.orders]
url = "http://127.0.0.1:${receiver.address().port}/"
secret = "whsec_${Buffer.alloc(32, 7).toString("base64")}"
events = ["requestEnded"]
`);
  const askGateway = async (caller: string, path: string, body?: unknown, key = "none") => {
    const headers = { authorization: `Bearer the-token-of-${caller}`, "idempotency-key": key };
    const answer = await fetch(gateway.url + path, {
      headers,
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });
    return { http: answer.status, ...(await answer.json()) };
  };
  return { dir, url, cairn, client, as, heard, askGateway };
}

const ENDINGS = [
  { id: "executed", status: "executed", short: "executed", told: "was executed" },
  { id: "declined", status: "declined", reason: "DECLINED", short: "declined", told: "was declined" },
  { id: "withdrawn", status: "withdrawn", reason: "WITHDRAWN", short: "withdrawn", told: "was withdrawn" },
  { id: "expired", status: "expired", reason: "DEADLINE_PASSED" },
  { id: "late", status: "void", reason: "CUT_OFF" },
  { id: "leaver", status: "void", reason: "REQUESTER_CHANGED", by: "cat" },
  {
    id: "stuck",
    status: "withdrawn",
    reason: "WITHDRAWN",
    isUnreleased: true,
    short: "withdrawn (unreleased)",
    told: "its reservation has failed",
  },
].map((each) => ({
  by: "ann",
  short: `${each.status} (${each.reason})`,
  told: `with the reason ${each.reason}`,
  ...each,
}));

test("Every reader shows each kind of ending with its reason, at each transaction of the request", async () => {
  const { dir, url, cairn, client, as, heard, askGateway } = await startDesk(writeDesk(WITH_RESERVATIONS));
  await as("ann").submit.addAccount({ name: "cat", roles: [], key: keys["cat"].publicKey });
  const place = (id: string, by = "ann") => as(by).submit.place({ id }, { idempotencyKey: id });
  const opened = Object.fromEntries(await Promise.all(ENDINGS.map(async ({ id, by }) => [id, await place(id, by)])));
  const requestOf = (id: string) => ({ request: opened[id].result.request });
  const waits = await place("waits");

  await as("sam").submit.approve(requestOf("executed"));
  const partial = await as("sam").submit.decline(requestOf("declined"));
  await as("wes").submit.decline(requestOf("declined"));
  for (const id of ["withdrawn", "stuck"]) await as("ann").submit.withdrawApproval(requestOf(id));
  await as("bob").submit.close({ id: "late" });
  const failed = await as("sam").outcome({ approve: requestOf("late") });
  expect(failed).toMatchObject({ status: "rejected", applicationCode: "CUT_OFF" });
  await as("ann").submit.suspendAccount({ account: "north/cat" });
  await expect.poll(() => heard.filter(({ operation }) => operation === "place").length).toBe(ENDINGS.length);

  const copies: ((sql: string) => Promise<unknown[]> | unknown[])[] = [];
  await cairn("follow", "--url", url, "--to", "copy.db", "--once");
  const sqlite = new Database(join(dir, "copy.db"), { readonly: true });
  onTestFinished(() => void sqlite.close());
  copies.push((sql) => sqlite.prepare(sql).all());
  if (POSTGRES !== undefined) {
    const postgres = new PostgresServer();
    onTestFinished(() => postgres.remove());
    await postgres.start();
    await cairn("follow", "--url", url, "--to", postgres.url("postgres"), "--once");
    copies.push((sql) => postgres.query("postgres", sql));
  }
  const sources = [url, "net/node0"];
  const lists: string[] = [];
  for (const source of sources) lists.push((await cairn("inspect", source, "transactions", "--limit", "100")).out);
  const findRows = (id: string) => lists.map((list) => list.split("\n").find((row) => row.includes(id.slice(0, 8))));

  for (const { id, by, status, reason, isUnreleased, short, told } of ENDINGS) {
    const { request } = requestOf(id);
    const ending = { status, ...(reason && { reason }), ...(isUnreleased && { isUnreleased }) };
    expect(heard.filter((event) => event["request"] === request)).toMatchObject([{ ...ending, input: { id } }]);
    expect(await client.requestHistory(request)).toMatchObject({
      ...ending,
      requestedIn: opened[id].id,
      endedIn: expect.any(String),
    });
    expect(await askGateway("ann", `/requests/${request}`)).toMatchObject(ending);

    const [found, repeated] = [
      await client.transaction(opened[id].id),
      await askGateway(by, "/calls/place", { id }, id),
    ];
    if (status === "executed") {
      expect(found).not.toHaveProperty("waiting");
      expect(repeated).toMatchObject({ http: 200, result: "placed" });
      expect(await place(id)).toMatchObject({ result: { status, result: "placed" } });
    } else {
      const code = `REQUEST_${status.toUpperCase()}`;
      expect(found).toMatchObject({ ended: [ending] });
      expect(repeated).toMatchObject({ ...ending, http: 400, status: 400, code });
      await expect(place(id, by)).rejects.toMatchObject({
        message: expect.stringContaining(told),
        details: { applicationCode: code },
      });
    }

    const others = { declined: [partial.id], late: [failed.id] }[id] ?? [];
    for (const transaction of [opened[id].id, ...others]) {
      const shown = [await cairn("tx", "show", transaction, "--url", url)];
      for (const source of sources) shown.push(await cairn("inspect", source, "tx", transaction));
      for (const { out } of shown) {
        expect(out).toContain(`${request}: ${short}\n`);
        expect(out).not.toContain("waiting: ");
      }
      for (const row of findRows(transaction)) expect(row).toContain(` ${short} `);
      for (const query of copies)
        expect(
          await query(
            `SELECT ending, reason FROM cairn_outcomes WHERE id = '${transaction}' AND request = '${request}'`,
          ),
        ).toEqual([{ ending: status, reason: reason ?? null }]);
    }
    const search = await client.get(`/v1/transactions?request=${request}`);
    expect(search.transactions.map((each) => each.id)).toEqual(expect.arrayContaining([opened[id].id, ...others]));
  }
  for (const row of findRows(waits.id)) expect(row).toContain(" waiting ");
  for (const query of copies) {
    expect(await query("SELECT id FROM cairn_outcomes WHERE outcome = 'waiting'")).toEqual([{ id: waits.id }]);
    expect(
      await query("SELECT request FROM cairn_outcomes WHERE outcome IN ('done', 'executed') AND operation = 'place'"),
    ).toEqual([requestOf("executed")]);
    expect(await query("SELECT id AS request FROM unreleasedrequests")).toEqual([requestOf("stuck")]);
  }
  expect((await cairn("status", "--url", url)).out).toContain(
    `the call to release the reservation of request ${requestOf("stuck").request}`,
  );

  const verify = async (id: string): Promise<string> => {
    writeFileSync(join(dir, "proof.json"), (await cairn("tx", "show", id, "--proof", "--url", url)).out);
    return (await cairn("tx", "verify", "proof.json", "--genesis", "net/node0/genesis.json")).out;
  };
  expect(await verify(opened["late"].id)).toContain("this proof does not show what has become of the request");
  expect(await verify((await client.requestHistory(requestOf("late").request)).endedIn)).toContain(
    "is void, with the reason CUT_OFF",
  );

  if (CHROMIUM !== undefined) {
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await signIn(page, url);
    for (const { id, told } of ENDINGS) {
      await page.goto(`${url}/#/tx/${opened[id].id}`);
      await page.locator("h2.outcome", { hasText: told }).waitFor();
      await page.goto(`${url}/#/transactions?request=${requestOf(id).request}`);
      await page.locator("main tr", { hasText: "was only requested here" }).filter({ hasText: told }).waitFor();
    }
    await page.goto(`${url}/#/tx/${failed.id}`);
    await page.locator("main dd", { hasText: "void (CUT_OFF) in transaction" }).waitFor();
    await page.goto(`${url}/#/scheduled`);
    await page.locator("main tr", { hasText: "end the expired requests of north" }).waitFor();
  }

  await as("bob").submit.close({ id: "books" });
  await as("bob").submit.retryRelease(requestOf("stuck"));
  expect((await client.transaction(opened["stuck"].id)).ended).toEqual([
    { ...requestOf("stuck"), operation: "place", status: "withdrawn", reason: "WITHDRAWN" },
  ]);
});

for (const release of ["this", "the previous"])
  test(
    `An approval that does not count fails with its reason in every interface, if ${release} release has packed the code`,
    release === "this" ? {} : { timeout: 900_000, tags: ["release"] },
    async ({ skip }) => {
      const why = release === "this" ? undefined : whyNoPreviousRelease();
      if (why !== undefined) skip(why);
      const packer = release === "this" ? CAIRN : await previousRelease();
      const { url, cairn, as, askGateway } = await startDesk(writeDesk("{}"), packer);
      const openLate = async (id: string): Promise<{ request: string }> => {
        const { request } = (await as("ann").submit.place({ id })).result;
        await as("bob").submit.close({ id });
        return { request };
      };

      const first = await openLate("client");
      expect(await as("sam").dryRun({ approve: first })).toMatchObject({
        ok: false,
        error: { applicationCode: "CUT_OFF" },
      });
      await expect(as("sam").submit.approve(first, { idempotencyKey: "a" })).rejects.toMatchObject({
        code: "NOT_DONE",
        details: { applicationCode: "CUT_OFF" },
      });

      const [{ request }, expected] = [await openLate("gateway"), { operation: "place", input: { id: "gateway" } }];
      expect(await askGateway("sam", `/requests/${request}/approve`, expected, "b")).toMatchObject({
        http: 400,
        code: "CUT_OFF",
      });

      const call = async (name: string, input: object) =>
        cairn("call", name, JSON.stringify(input), "--key", "sam.key", "--url", url);
      expect(await call("approve", await openLate("command"))).toMatchObject({
        status: 1,
        out: expect.stringMatching(/rejected at .*: CUT_OFF: /),
      });
      expect(await call("approveEach", { requests: [(await openLate("list")).request] })).toMatchObject({
        status: 1,
        out: expect.stringContaining("failed: CUT_OFF: "),
      });
    },
  );
