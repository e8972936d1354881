/** The guide to rehearsing an upgrade on a copy, repairing an entry and going back. */
// @module-tag release
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { Programmer, sampleOf } from "./project.ts";
import { Terminal } from "./terminal.ts";

const terminal = new Terminal({ basePort: await reservePorts() });
const programmer = new Programmer(terminal);
const guide = new Guide("repair", programmer);

const read = (file: string): string => readFileSync(join(terminal.dir, "tickets", file), "utf8");
const write = (file: string, text: string): void => programmer.write(join("tickets", file), text);
const edit = (from: string, to: string): void =>
  write("src/application.ts", read("src/application.ts").replace(from, to));
const list = async (flags = ""): Promise<unknown> => JSON.parse(await terminal.type(`cairn query list ${flags}`));
const deploy = () =>
  terminal.type(
    "cairn pack --out next.cairn && cairn producers propose devnet/node0 --application next.cairn && rm next.cairn",
  );
const COPY = "--url http://127.0.0.1:26621";

const step = story("A team rehearses an upgrade, explains a failure, repairs an entry and goes back");

step("A chain has an account, an entry and a failed transaction", async () => {
  await programmer.type("cairn new tickets && cd tickets");
  const [ann, bob] = [
    await terminal.type("cairn keys generate me.key"),
    await terminal.type("cairn keys generate bob.key"),
  ].map((printed) => /[0-9a-f]{64}/.exec(printed)?.[0]);
  const organisations = JSON.stringify({ north: { title: "North", admins: { ann, bob } } });
  edit("import { z }", 'import { accounts, allow } from "cairn-ledger/accounts/v2";\n$&');
  edit("import { application,", "import { anybody, application,");
  edit('  .operation("open"', `  .use(accounts({ organisations: ${organisations} }))\n$&`);
  edit("({ id, title }, state,", "anybody, $&");
  edit("({ id }, { tickets }, { author })", "anybody, $&");
  edit(
    "  .query(",
    '  .operation("title", z.string(), allow(), (id, { tickets }, { caller }) => caller.name + tickets.get(id)!.title)\n$&',
  );
  await terminal.type("cairn pack");
  await terminal.type("cairn devnet --application tickets-1.cairn --producers 1 --followers 0");
  await terminal.type(`cairn call open '{"id": "a", "title": "It leaks"}' --key me`);
  const failed = await terminal.type(`cairn call title '"b"' --key me 2>&1 || true`);
  guide.values.set("ID", /[0-9a-f]{64}/.exec(failed)?.[0] ?? failed);
});

step("A copy runs the edited code for any account, and the real chain stays as it is", async () => {
  edit("caller.name +", 'caller.name + ": " +');
  await guide.follow("Rehearse on a copy");
  const asAnn = "--key .cairn/copy/keys/north/ann.key";
  expect(await terminal.type(`cairn call title '"a"' ${asAnn} ${COPY}`)).toContain("north/ann: It leaks");
  expect(await terminal.type(`cairn call title '"a"' ${asAnn} 2>&1 || true`)).toContain("NO_ACCOUNT");
  await terminal.type(`cairn call open '{"id": "copied", "title": "Only here"}' ${asAnn} ${COPY}`);
  expect(await terminal.type("cairn clock 2060-01-31")).toContain("2060-01-31");
  expect([await list(COPY), await list()]).toMatchObject([{ length: 2 }, { length: 1 }]);

  edit('": "', '" has "');
  const ask = () => terminal.type(`cairn call title '"a"' ${asAnn} ${COPY} 2>&1 || true`);
  await expect.poll(ask, { timeout: 200_000, interval: 2_000 }).toContain("north/ann has It leaks");
  expect(await list(COPY)).toHaveLength(1);
  await terminal.stop("cairn dev --from");
  expect(existsSync(join(terminal.dir, "tickets/.cairn/copy"))).toBe(false);
});

step("The trial runs on a backup, a snapshot and a directory, and fails with its report", async () => {
  expect(await guide.follow("Check an upgrade in CI")).not.toContain("--genesis");
  await terminal.type("cairn snapshot create devnet/node0 --out state.snapshot");
  edit("title: z.string(),\n", "title: z.string().max(3),\n");
  for (const source of ["state.snapshot", "devnet/node0"]) {
    await terminal.type(`cairn code try --from ${source} --json > report.json; test $? = 1`);
    expect(JSON.parse(read("report.json"))).toMatchObject({
      ok: false,
      trial: { entryCheck: { misfits: { count: 1 } } },
    });
  }
  edit(".max(3)", "");
});

step(
  "An entry is repaired, an earlier failure is explained, and the chain goes back unless that loses a field",
  async () => {
    const original = read("src/application.ts");
    const repair = guide.text("Repair one entry", "text");
    edit("  .query(", `${repair}$&`);
    edit("tickets.get(id)!.title", "tickets.get(id)?.title");
    await guide.follow("Repair one entry");
    await guide.follow("Explain a failed transaction");
    await guide.follow("Go back");
    expect(await list()).toMatchObject([["a", { title: "The roof leaks" }]]);

    write("src/application.ts", original.replace("owner: z.string(),", "$& note: z.string().optional(),"));
    edit(
      "  .query(",
      `${repair.replace("It leaks", "The roof leaks").replace("...ticket,", '$& note: "repaired",')}$&`,
    );
    await deploy();
    await terminal.type("cairn call repair '{}' --key me");
    const goBack = "cairn producers propose devnet/node0 --application tickets-1.cairn";
    expect(await terminal.type(`${goBack} 2>&1; test $? = 1`)).toContain("would lose the field");
  },
);

step("A third version undoes the second", async () => {
  await terminal.type("cairn freeze");
  edit("owner: z.string(),", "$& priority: z.int(),");
  edit("owner: author", "$&, priority: 1");
  write("src/upgrade.ts", sampleOf("applications", "Upgrade an application"));
  expect(await deploy()).toContain("+ priority: 0 is new");
  await guide.follow("Undo a version");
  write("src/upgrade.ts", guide.text("Undo a version", "text"));
  expect(await deploy()).toContain("version 3 of the application is in force");
  expect(JSON.stringify(await list())).toMatch(/^(?!.*priority).*The roof leaks/);
});
