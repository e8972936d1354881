/** The pages on proofs, SQL, HTTP and the client, on one node with the key-value store. */
// @module-tag release
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { POSTGRES, PostgresServer } from "../../fixtures/postgres.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { blocksOf, readGuide } from "./page.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
const proofs = new Guide("verify-proofs", terminal).learn("ID", /^([0-9a-f]{64}) +irreversible/m);
const client = new Guide("client", terminal);
const http = new Guide("../reference/http", terminal);
const sql = POSTGRES === undefined ? undefined : new Guide("sql", terminal);

const step = story("A reader follows the pages on proofs, SQL, HTTP and the client");

step("A reader proves a transaction and a value", async () => {
  await terminal.type("cairn devnet --producers 1 --followers 0");
  await proofs.follow("Verify proofs");
  await proofs.follow("Prove a transaction");
  expect(await proofs.follow("Prove the value of a key")).toMatch(/^value +paid$/m);
  programmer.write("verify.mjs", sampleOf("verify-proofs", "Verify in a program: the light client"));
  await proofs.follow("Verify in a program: the light client");
  expect(await proofs.follow("Audit nodes")).toContain("current");
});

if (sql !== undefined)
  step("A reader copies the chain to SQLite and PostgreSQL, and queries it", async (onStepFinished) => {
    const server = new PostgresServer();
    onStepFinished(() => server.remove());
    await server.start();
    const host = server.url("ledger").split("host=")[1];
    await terminal.type(`export PGHOST='${host}' PGUSER=tester PATH="${POSTGRES}:$PATH"`);
    await sql.follow("Copy to SQLite or PostgreSQL");
    expect(readFileSync(join(terminal.dir, "ledger.sqlite")).includes("order/42")).toBe(true);
    expect(await server.query("ledger", sql.text("Tables", "sql"))).toHaveLength(1);
  });

step("The requests of the HTTP reference succeed", async () => {
  await http.follow("Submit a transaction");
  programmer.write("body.json", http.text("Key-value operations and compare-and-set", "json"));
  const url = "http://127.0.0.1:26601/v1/transactions?wait=irreversible";
  expect(await terminal.type(`curl -s '${url}' -H 'content-type: application/json' -d @body.json`)).toContain(
    '"ok":true',
  );
});

step("The samples of the client write, read, and embed a node", async () => {
  const headings = ["Submit transactions", "Retry safely"];
  programmer.write("hello.mjs", headings.map((each) => sampleOf("client", each)).join(""));
  expect(await client.follow("Submit transactions")).toMatch(/^irreversible \d+\nhello\ntrue\n$/);
  await terminal.stop("devnet");
  await terminal.type("mv devnet/node0 node");
  const reference = blocksOf(readGuide("../reference/typescript/node"));
  programmer.write("embed.mjs", reference.findLast(({ heading }) => heading === "function startNode")!.text);
  expect(await terminal.type("node embed.mjs")).toMatch(/^\d+ http:\/\/127\.0\.0\.1:\d+$/m);
});
