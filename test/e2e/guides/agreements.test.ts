/** The pages on accounts, scheduled calls and agreements. Each has an application, and a program that tries it in the engine. */
import { expect, test } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { Guide } from "./guide.ts";
import { Programmer } from "./project.ts";
import { Terminal } from "./terminal.ts";

const programmer = new Programmer(new Terminal({ basePort: await reservePorts() }));
const PAGES = [
  ["purchases.ts", new Guide("accounts", programmer)],
  ["auctions.ts", new Guide("deadlines", programmer)],
  ["orders.ts", new Guide("agreements", programmer)],
] as const;

programmer.write("package.json", '{"type":"module"}');
for (const [file, guide] of PAGES) {
  programmer.write(file, guide.text("Write the application", "ts"));
  programmer.write(`try-${file}`, guide.text("Try it", "ts"));
}

test.each(PAGES)("The program that tries %s prints exactly what its page shows", async (file, guide) => {
  // The numbers matter here, and a warning would say that the results in the engine differ.
  expect(`$ node try-${file}\n${await guide.follow("Try it")}`).toBe(guide.text("Try it", "console"));
});

test("The compiler accepts all these files", async () => {
  const flags = "--noEmit --strict --skipLibCheck --allowImportingTsExtensions --module nodenext --types node";
  expect(await programmer.type(`node_modules/.bin/tsc ${flags} *.ts`)).toBe("");
});
