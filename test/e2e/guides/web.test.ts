/** The guide to web pages. test/e2e/web uses the template's page in a browser. */
// @module-tag release
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { blocksOf, readGuide } from "./page.ts";
import { Programmer, sampleOf } from "./project.ts";
import { INSTALLED, Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
const guide = new Guide("web", {
  async type(line) {
    if (line.includes("--run vite")) await terminal.type("sed -i s/5173/26605/ package.json vite.config.ts");
    return programmer.type(line);
  },
});

const step = story("A reader follows the guide to web pages");

step("A reader serves the template's page, and builds it for other nodes", async () => {
  await terminal.type('PATH="$PWD/node_modules/.bin:$PATH"');
  await guide.follow("Start from the template");
  expect(
    await terminal.type("curl -sf --retry 60 --retry-delay 1 --retry-all-errors http://localhost:26605"),
  ).toContain("main.ts");
  await terminal.stop("cairn dev");
  await terminal.type("cp .cairn/node0/genesis.json .");
  await guide.follow("Deploy the page");
  const [script = ""] = globSync(join(terminal.dir, "board", "dist", "assets", "index-*.js"));
  expect(readFileSync(script, "utf8")).toContain("https://b.example.org");
});

step("The samples have the right types", async () => {
  const samples = ["Keep a key in the browser", "Live queries", "Verify a proof"].map((each) => sampleOf("web", each));
  programmer.write("board/web/samples.ts", samples.join(""));
  expect(await terminal.type("tsc --listFiles")).toContain("web/samples.ts");
});

step("The samples for Next.js have the right types, and the hook knows names, inputs and answers", async () => {
  await terminal.type("mkdir -p ../app/tickets ../ledger");
  await terminal.type(`cp -r '${INSTALLED.root}/dist/client' ../node_modules/cairn-ledger-client`);
  await terminal.type(`cp '${INSTALLED.root}/templates/tickets/src/application.ts' ../ledger`);
  const [page, list] = blocksOf(readGuide("web")).filter(({ language }) => language === "tsx");
  const mistakes = ['"lost", {})', '"list", { after: 1 })', '"list", {}).data?.[0][1].text', '"list", {}).data.length'];
  const refused = mistakes.map((each) => `// @ts-expect-error\nuseLiveQuery(app, ${each};\n`);
  programmer.write("app/tickets/page.tsx", page.text);
  programmer.write("app/tickets/list.tsx", list.text + refused.join(""));
  programmer.write("app/next.d.ts", 'declare module "next/server" { function connection(): Promise<void> }');
  const flags = "--ignoreConfig --noEmit --strict --skipLibCheck --module preserve --jsx react-jsx --types node";
  expect(await terminal.type(`tsc ${flags} ../app/next.d.ts ../app/tickets/page.tsx`)).toBe("");
});
