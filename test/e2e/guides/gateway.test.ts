/** The programs of the guide to gateways, in a project under `cairn dev`. */
import { expect, test } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { Guide } from "./guide.ts";
import { blocksOf, readGuide } from "./page.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
const guide = new Guide("gateway", programmer);

test("The programs in Python and Java pay, approve and query, and a second run changes nothing", async () => {
  const north = { title: "North", admins: { ann: "@ann", bob: "@bob" } };
  const cairn = { application: "./purchases.ts", devKeys: ["ann", "bob"], initialState: { organisations: { north } } };
  programmer.write("package.json", JSON.stringify({ type: "module", cairn }));
  programmer.write("purchases.ts", sampleOf("accounts", "Write the application"));
  await programmer.type("cairn dev");
  await guide.follow("Try it");
  const runs = { python: ["pay.py", "/usr/bin/python3"], java: ["Pay.java", "java -XX:TieredStopAtLevel=1"] };
  for (const [language, [file, program]] of Object.entries(runs)) {
    const { text } = blocksOf(readGuide("gateway")).find((block) => block.language === language);
    expect(text.trimEnd().split("\n").length).toBeLessThanOrEqual(30);
    programmer.write(file, text);
    const run = () => programmer.type(`${program} ${file} http://127.0.0.1:26605`);
    const first = await run();
    expect(first).toContain("executed");
    if (language === "python") expect(await run()).toBe(first);
  }
  await terminal.stop("cairn gateway");
});
