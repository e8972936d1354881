/** The page on private documents, on one development chain. */
// @module-tag release
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { DocumentClient, verifyDocument } from "../../../src/client/documents/index.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { newEncryptionKey } from "../../../src/client/sealed/index.ts";
import { keyOf } from "../../../tools/sim/testChain.ts";
import { readKey } from "../../../tools/consortium/consortium.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { blocksOf, readGuide } from "./page.ts";
import { Programmer } from "./project.ts";
import { Terminal } from "./terminal.ts";

const basePort = await reservePorts();
const terminal = new Terminal({ basePort });
const programmer = new Programmer(terminal);
const guide = new Guide("documents", programmer)
  .learn("ID", /"id": "(north-[0-9a-f]{64})"/)
  .learn("UPLOAD", /(north-[0-9a-f]{64}) +finished/);
const client = new CairnClient(`http://127.0.0.1:${basePort + 1}`);
const content = randomBytes(600_000);

const locate = (file: string): string => join(terminal.dir, file);
const read = (file: string): string => readFileSync(locate(file), "utf8");
const submitAs = (name: string) => client.for("bills", { signer: readKey(locate(`${name}.key`)) }).submit;
const run = (words: string): Promise<string> =>
  terminal.type(`cairn documents ${words.replace("ID", guide.values.get("ID")!)}`);

async function makeKey(name: string): Promise<string> {
  const { identity, encryptionKey } = await newEncryptionKey();
  programmer.write(`${name}.agekey`, identity);
  return encryptionKey;
}

const step = story("A reader follows the page on private documents");

step("A file reaches its recipient, who alone may read the copy", async () => {
  const { cairn } = JSON.parse(blocksOf(readGuide("agreements")).find(({ text }) => text.includes("NORTH_KEY"))!.text);
  const { organisations } = cairn.initialState;
  organisations.audit = { title: "Audit", admins: { ada: "@ada", abe: keyOf("abe") } };
  for (const name of Object.keys(organisations)) organisations[name].encryptionKey = await makeKey(name);
  const settings = { ...cairn, application: "./bills.ts", devKeys: [...cairn.devKeys, "ada"] };
  programmer.write("package.json", JSON.stringify({ type: "module", cairn: settings }));
  programmer.write("bills.ts", guide.text("Accept a document", "ts"));
  writeFileSync(locate("bill.pdf"), content);
  await guide.follow("Send and open");
  expect(content.equals(readFileSync(locate("received.pdf")))).toBe(true);
  expect(statSync(locate("received.pdf")).mode & 0o777).toBe(0o600);
});

step("An upload is listed and discarded, and an attached document is not", async () => {
  await guide.follow("List and discard uploads");
  expect(readdirSync(locate(".cairn/node0/documents/uploads"))).toEqual([]);
  expect(await run(`discard ${guide.values.get("UPLOAD")} --key ann 2>&1; test $? = 1`)).toContain("no such upload");
  await run("grant ID --to south --key ann --identity north.agekey");
  expect(await run("discard ID --key ann")).toContain("the document stays attached");
  expect(await run("discard ID --key ann 2>&1; test $? = 1")).toContain("only an operation can erase");
});

step("A command takes no second node for failover", async () => {
  const urls = `http://127.0.0.1:${basePort + 1},http://127.0.0.1:${basePort + 2}`;
  expect(await run(`attach bill.pdf --about a --key ann --url ${urls} 2>&1; test $? = 2`)).toContain("give one --url");
});

step("A dash as the output is refused, so that no plaintext is left in a file of that name", async () => {
  expect(await run("open ID --out - --key sam --identity south.agekey 2>&1; test $? = 2")).toContain("name a file");
});

step("The client's sample compiles and runs", async () => {
  programmer.write("sample.ts", guide.text("Use the client", "ts"));
  const flags = "--noEmit --strict --skipLibCheck --allowImportingTsExtensions --module nodenext --types node";
  expect(await programmer.type(`node_modules/.bin/tsc ${flags} *.ts`)).toBe("");
  const { send, receive } = await import(locate("sample.ts"));
  const id = await send(client, readKey(locate("ann.key")), new File(["a bill"], "bill.txt"));
  expect(await (await receive(client, readKey(locate("sam.key")), read("south.agekey"), id)).text()).toBe("a bill");
});

step("Only a colleague of the sender opens a reference that is not attached yet", async () => {
  await run("attach bill.pdf --about north/19 --to south --key ann > waiting.json");
  const open = 'open "$(cat waiting.json)" --out waiting.pdf';
  expect(await run(`${open} --key sam --identity south.agekey 2>&1; test $? = 1`)).toContain("NO_DOCUMENT");
  await run(`${open} --key bob --identity north.agekey`);
  expect(content.equals(readFileSync(locate("waiting.pdf")))).toBe(true);
});

step("An auditor opens a document only after a grant", async () => {
  const auditor = new DocumentClient(client, { signer: readKey(locate("ada.key")), identities: read("audit.agekey") });
  const grant = JSON.parse(await run("grant ID --to audit --key sam --identity south.agekey"));
  await expect(auditor.open(grant.document)).rejects.toMatchObject({ code: "NOT_A_RECIPIENT" });
  await submitAs("sam").audit({ grant });
  expect(content.equals(await new Response((await auditor.open(grant.document)).stream).bytes())).toBe(true);
});

step("A partner renews documents for a replaced key, once, and reports those that it cannot open", async () => {
  const encryptionKey = await makeKey("south");
  for (const name of ["sam", "sue"]) await submitAs(name).setEncryptionKey({ encryptionKey });
  const fails = "--key sam --identity south.agekey 2>&1; test $? = 1";
  expect(await run(`open ID --out failed.pdf ${fails}`)).toContain("WRONG_IDENTITY");
  expect(readdirSync(terminal.dir).join()).not.toContain("failed.pdf");
  expect(await run(`renew --for south ${fails}`)).toContain(`not renewed: ${guide.values.get("ID")}`);
  expect(await guide.follow("Add a recipient, or replace a key")).toContain("south: 2");
  expect(await run("renew --for south --key ann --identity north.agekey")).toContain("south: 0");
});

step("A proof fits only its own file, salt, id and chain", async () => {
  await guide.follow("Prove a document to an outsider");
  expect(statSync(locate("proof.json")).mode & 0o777).toBe(0o600);
  const [proof, genesis] = ["proof.json", ".cairn/node0/genesis.json"].map((file) => JSON.parse(read(file)));
  expect(await verifyDocument(content, proof, genesis)).toMatchObject({ by: "north", about: "north/17" });
  for (const wrong of [
    [content.with(9, content[9] ^ 1), proof, genesis],
    [content, { ...proof, salt: "0".repeat(32) }, genesis],
    [content, { ...proof, id: proof.id.replace("north", "south") }, genesis],
    [content, proof, { ...genesis, name: "other" }],
    [content, null, genesis],
  ])
    await expect(verifyDocument(wrong[0], wrong[1], wrong[2])).rejects.toMatchObject({ code: "NOT_PROVEN" });
  expect(await run("verify pdf.json proof.json --genesis .cairn/node0/genesis.json; test $? = 1")).toContain(
    "not proven",
  );
});

step("The end of the retention period erases the document", async () => {
  await guide.follow("Erase a document");
  await terminal.stop("cairn dev");
});
