/** The pages on accounts, scheduled calls and agreements. Each has an application, and a program that tries it in the runtime. */
// @module-tag release
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { isSealed } from "../../../src/accounts/v2/index.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
programmer.install("croner");
const agreements = new Guide("agreements", programmer)
  .learn("REQUEST", /: request ([0-9a-f]{64})/)
  .learn("ID", /executed, in transaction ([0-9a-f]{64})/);
const accounts = new Guide("accounts", programmer);
const deadlines = new Guide("deadlines", programmer);
const PAGES = [
  ["purchases.ts", accounts, "Write the application", "Try it"],
  ["payouts.ts", accounts, "Hold money while a request waits", "Try the payouts"],
  ["refunds.ts", new Guide("logins", programmer), "Allow logins", "Try it"],
  ["auctions.ts", deadlines, "Schedule a call", "Try the auction"],
  ["club.ts", deadlines, "Run a job", "Try the club"],
  ["reports.ts", deadlines, "Follow a cron expression", "Try the reports"],
  ["orders.ts", agreements, "Write the application", "Try it"],
] as const;

programmer.write("package.json", '{"type":"module"}');
for (const [file, guide, written, tried] of PAGES) {
  programmer.write(file, guide.text(written, "ts"));
  programmer.write(`try-${file}`, guide.text(tried, "ts"));
}

const step = story("A reader follows the pages on accounts, scheduled calls and agreements");

for (const [file, guide, , tried] of PAGES)
  step(`The program that tries ${file} prints exactly what its page shows`, async () => {
    // The numbers matter here, and a warning would say that the results in the runtime differ.
    expect(`$ node try-${file}\n${await guide.follow(tried)}`).toBe(guide.text(tried, "console"));
  });

step("An offer lapses after a day, and a bad offer is refused when it is made", async () => {
  const refusals = `
    const attempt = async (id: string, supplier: string, about = id) => {
      const fee = await seal(chain, 1, { by: "north", about, to: [supplier] });
      return chain.as("ann").order({ id, supplier, fee, termMs: 1 });
    };
    const attempts = [
      attempt("north/a", "north"),
      attempt("north/a", "south", "north/b"),
      attempt("north/roof", "south"),
      (async () => chain.as("sam").approve({ request: offer.request }))(),
    ];
    console.log((await Promise.all(attempts.map((each) => each.catch(({ code }) => code)))).join());`;
  const samples = ["Try it", "Let an offer lapse"].map((heading) => sampleOf("agreements", heading));
  programmer.write("try-orders.ts", samples.join("") + refusals);
  expect(await agreements.follow("Let an offer lapse")).toContain("SAME_PARTY,WRONG_SEAL,EXISTS,REQUEST_ENDED");
});

step("Two organisations agree on a development chain, and the proof names both", async () => {
  await agreements.follow("Run it on a chain", 1);
  for (const name of ["north", "south"])
    agreements.values.set(`${name.toUpperCase()}_KEY`, (await terminal.type(`age-keygen -y ${name}.agekey`)).trim());
  const manifest = { type: "module", ...JSON.parse(agreements.text("Run it on a chain", "json")) };
  programmer.write("package.json", JSON.stringify(manifest));
  programmer.write("offer.ts", agreements.text("Make the offer", "ts"));
  programmer.write("inbox.ts", agreements.text("Read and approve the offer", "ts"));
  for (const heading of ["Run it on a chain", "Make the offer", "Read and approve the offer"])
    await agreements.follow(heading);
  const verified = await agreements.follow("Prove the agreement");
  const shown = await terminal.type(`cairn tx show ${agreements.values.get("ID")}`);
  await terminal.stop("cairn dev");
  expect(shown).toContain("approved by north/ann, south/sam");
  expect(verified + shown).not.toContain("AGE ENCRYPTED");

  const { receipt } = JSON.parse(
    await terminal.type("cairn tx verify proof.json --genesis .cairn/node0/genesis.json --json"),
  );
  const input = { id: "north/roof", fee: expect.toSatisfy(isSealed) };
  expect(receipt.events.at(-1)).toMatchObject({ requestEnded: { status: "executed", operation: "order", input } });
});

step("A new project keeps the secret encryption keys out of git", async () => {
  await programmer.type("cairn new fresh");
  expect(readFileSync(join(terminal.dir, "fresh", ".gitignore"), "utf8").split("\n")).toContain("*.agekey");
});

step("The compiler accepts all these files", async () => {
  const flags = "--noEmit --strict --skipLibCheck --allowImportingTsExtensions --module nodenext --types node";
  expect(await programmer.type(`node_modules/.bin/tsc ${flags} *.ts`)).toBe("");
});
