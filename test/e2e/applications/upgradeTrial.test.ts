/** The findings of `cairn producers propose` about a background migration, and about the work that waits in the state. */
// @module-tag release
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { writeProject } from "../../../tools/bench/project.ts";
import { answerOfBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { start } from "./builtNode.ts";

const root = scratchDirectory();
const HEAD = `import { application, collection, fail, onlyScheduled, repeating } from "cairn-ledger/application";
import { z } from "zod";`;
const defineJob = (schema: string): string =>
  `.job("audit", ${schema}, { over: (_, state) => state.loans, each: () => fail("CLOSED", "the books are closed") })`;
writeProject(
  root,
  `${HEAD}
export default application("loans", { loans: collection<number, number>() })
  ${defineJob("z.object({})")}
  .operation("remind", z.object({}), onlyScheduled, () => {})
  .operation("accrue", z.object({}), repeating(3_600_000), () => {})
  .operation("report", z.object({}), repeating(3_600_000), () => {})
  .operation("begin", z.object({}), (_, { loans, audit }, { schedule, time }) => {
    for (let id = 0; id < 510; id++) loans.set(id, id);
    for (const name of ["remind", "accrue", "report"]) schedule("next " + name, time + 3_600_000, name, {});
    audit.start("spring", {});
  });`,
);

async function cairn(line: string): Promise<string> {
  const { out, err, status } = await answerOfBuilt(line.split(" "), root);
  return `${out}${err}status ${status}`;
}

async function pack(name: string, rest: string): Promise<void> {
  writeFileSync(
    join(root, `${name}.ts`),
    `${HEAD}\nimport first from "./application.ts";\nexport default first${rest};`,
  );
  expect(await cairn(`pack ${name}.ts --out ${name}.cairn`)).toMatch(/status 0$/);
}

test(
  "The trial finds a faulty conversion and refused calls, and a proposal repairs the migration",
  { timeout: 300_000 },
  async () => {
    await cairn("pack application.ts");
    await cairn(`testnet net --producers 1 --base-port ${await reservePorts()} --application loans-1.cairn`);
    const { client, url, api } = await start(join(root, "net/node0"));
    const propose = (rest: string) => cairn(`producers propose net/node0 --url ${url} --application ${rest}`);
    await client.for("loans").outcome({ begin: {} });

    await pack(
      "faulty",
      `.nextVersion({}, { loans: (sum) => (sum === 3 ? fail("ODD", "a strange sum") : 100 * sum) })`,
    );
    const forced = await propose("faulty.cairn --force");
    expect(forced).toMatch(/fails its trial: its migration stops: a strange sum.*entry 3 of loans/);
    expect(forced).toContain("version 1 of the application serves until version 2 is built");
    expect(forced).not.toContain("version 2 of the application is in force");
    await vi.waitFor(() => expect(api.status().migration?.phase).toBe("failed"), 60_000);

    const rated = "z.object({ rate: z.int() })";
    const accrue = `.operation("accrue", ${rated}, repeating(3_600_000), () => {})`;
    const report = `.operation("report", z.object({}), repeating(60_000), () => {})`;
    await pack("fixed", `.nextVersion({}, { loans: (sum) => 100 * sum })${defineJob(rated)}${accrue}${report}`);
    const refused = await propose("fixed.cairn");
    expect(refused).toContain("the migration to version 2 has failed; it begins again");
    expect(refused).toMatch(/operations with another input +accrue\n/);
    expect(refused).toMatch(/refuses 1 of 3 waiting calls.*\n.* next accrue: .*rate/);
    expect(refused).toMatch(/refuses 1 of 1 failed calls.*\n.* cairn\/job\/audit\/spring: /);
    expect(refused).toMatch(/loses: { calls: \["accrue", "audit"\] }[^]*status 1$/);

    const repaired = await propose("fixed.cairn --force");
    expect(repaired).toContain('"next report" sooner, but its waiting run stays at');
    expect(repaired).toMatch(/in the background\n.*\nloans +510 +\d+ +node0[^]*status 0$/);
    expect(repaired).toMatch(/loans 1\n +before +1\n +after +100\n/);
    expect(repaired).toContain("Not checked, for lack of a schema: the values of loans.");
    await vi.waitFor(() => expect(api.status().migration).toBeUndefined(), 60_000);

    await pack("again", `.nextVersion({}, { loans: (sum) => 100 * sum }, { version: 3 })`);
    // With --key the command asks before it signs, and the trial has to come before that question.
    expect(await propose("again.cairn --key net/node0/node.key")).toMatch(
      /form of version 2, which this code leaves out[^]*wrong values[^]*status 1$/,
    );
  },
);

test(
  "A running application gets a schema without a migration, if all its entries fit",
  { timeout: 300_000 },
  async () => {
    const packNotes = async (name: string, notes: string) => {
      const fill = "for (let id = 0; id < 600; id++) notes.set(`n${id}`, { size: id, ...(id === 400 && { tag: 1 }) })";
      const source = `application("notes", { notes: ${notes} }).operation("fill", z.object({}), (_, { notes }) => { ${fill} })`;
      writeFileSync(join(root, `${name}.ts`), `${HEAD}\nexport default ${source};`);
      expect(await cairn(`pack ${name}.ts --out ${name}.cairn`)).toMatch(/status 0$/);
    };
    await packNotes("typed", "collection<{ size: number; tag?: number }>()");
    await cairn(`testnet notes --producers 1 --base-port ${await reservePorts()} --application typed.cairn`);
    const { client, url, api } = await start(join(root, "notes/node0"));
    const propose = (file: string) => cairn(`producers propose notes/node0 --url ${url} --application ${file}`);
    await client.for("notes").outcome({ fill: {} });

    await packNotes("narrow", "collection(z.object({ size: z.int() }))");
    expect(await propose("narrow.cairn")).toMatch(
      /entry "n400" of notes .* drop the stored field tag\n.*freeze[^]*status 1$/,
    );
    await packNotes("wide", "collection(z.object({ size: z.int(), tag: z.int().optional() }))");
    expect(await propose("wide.cairn")).toMatch(/Checked all stored entries of notes \(600, schema\)[^]*status 0$/);
    expect(api.describe()?.valueSchemas).toHaveProperty("notes");
  },
);

test("The commands refuse a loss in isolated code until its source declares it", { timeout: 300_000 }, async () => {
  const define = (payee: string) =>
    `application("desk", { payees: collection(z.object({ ${payee} })) })
      .operation("fill", z.object({}), (_, { payees }) => payees.set("a", { euros: 7, iban: "DE02" } as never))`;
  const packDesk = async (name: string, source: string) => {
    writeFileSync(join(root, `${name}.ts`), `${HEAD}\n${source};`);
    expect(await cairn(`pack ${name}.ts --out ${name}.cairn`)).toMatch(/status 0$/);
  };
  await packDesk("desk", `export default ${define("euros: z.int(), iban: z.string()")}`);
  await cairn(`testnet desk --producers 1 --base-port ${await reservePorts()} --application desk.cairn`);
  const { client, url } = await start(join(root, "desk/node0"));
  await client.for("desk").outcome({ fill: {} });
  // The node writes its state to the directory a moment later.
  await expect.poll(() => cairn("code try desk.cairn --from desk/node0"), { timeout: 60_000 }).toContain("payees (1,");
  const tryAndPropose = async (name: string, options: string): Promise<string[]> => {
    const changes = "{ payees: ({ euros }) => ({ cents: 100 * euros }) }";
    const next = `${define("cents: z.int()")}.upgradeFrom(first, ${changes}, ${options})`;
    await packDesk(name, `import first from "./desk.ts";\nexport default ${next}`);
    return [
      await cairn(`code try ${name}.cairn --from desk/node0 --strict`),
      await cairn(`producers propose desk/node0 --url ${url} --application ${name}.cairn --strict`),
    ];
  };
  const declaration = '{ loses: { fields: ["payees.iban"] } }';
  for (const refusal of await tryAndPropose("forgetful", "{}"))
    expect([refusal.includes(declaration), refusal.slice(-8)], refusal).toEqual([true, "status 1"]);
  for (const report of await tryAndPropose("declared", declaration))
    expect(report).toMatch(/As its source declares, .* loses:\n {2}the field iban of payees[^]*status 0$/);
});

test("code try and propose agree on changes of events", { timeout: 300_000 }, async () => {
  const packTill = async (name: string, events: string) => {
    const source = `import { application, event } from "cairn-ledger/application";
      export const makeReceipt = (euros: number) => ({ euros });
      export default application("till", { got: event<ReturnType<typeof makeReceipt>>(), ${events} });`;
    writeFileSync(join(root, `${name}.ts`), source);
    expect(await cairn(`pack ${name}.ts --out ${name}.cairn`)).toMatch(/status 0$/);
  };
  await packTill("till", "paid: event<{ ref?: string }>()");
  await cairn(`testnet till --producers 1 --base-port ${await reservePorts()} --application till.cairn`);
  const { url } = await start(join(root, "till/node0"));
  const widened = "paid: event<{ ref?: string; by?: string }>()";
  for (const [events, flag, expected] of [
    ["paid: event<{ reference?: string }>()", "", /events changes at paid\.ref,[^]*status 1$/],
    ["", "", /no version declares the events paid,[^]*status 1$/],
    [widened, " --strict", /Not checked: the data of the events got,[^]*--strict refuses[^]*status 1$/],
    [widened, "", /Not checked: the data of the events got, whose[^]*status 0$/],
  ] as const) {
    await packTill("next", events);
    expect(await cairn(`code try next.cairn --from till/node0${flag}`)).toMatch(expected);
    expect(await cairn(`producers propose till/node0 --url ${url} --application next.cairn${flag}`)).toMatch(expected);
  }
});
