/** With accounts, every operation says who may call it. Frozen versions stay as they were in force. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { z } from "zod";
import * as v1 from "../../src/accounts/v1/index.ts";
import { accounts, allow, approvedBy } from "../../src/accounts/v2/index.ts";
import { anybody, application, onlyScheduled } from "../../src/application/index.ts";
import { writeProject } from "../../tools/bench/project.ts";
import { keyOf, testChain } from "../../tools/sim/testChain.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const organisations = { north: { title: "North", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } };
const NAMED = "even without a signature: before, forgotten. Give each a guard";

it.each([
  ["1", v1.accounts],
  ["2", accounts],
])("testChain names all operations without a guard under version %s of accounts", (_, addAccounts) => {
  const desk = application("desk", {})
    .operation("before", z.object({}), () => 1)
    .use(addAccounts({ organisations }))
    .operation("timed", z.object({}), onlyScheduled, () => 1)
    .operation("forgotten", z.object({}), () => 1);
  expect(() => testChain(desk, { trusted: true })).toThrow(NAMED);
});

it("testChain names the options that a guard would ignore", () => {
  const desk = application("desk", {})
    .use(accounts({ organisations }))
    .operation("edit", z.object({}), allow("admin", { organization: () => "north" }), () => 1)
    .operation("pay", z.object({}), approvedBy({ role: "admin" }, { count: 2, withinMs: 5 }), () => 1);
  expect(() => testChain(desk, { trusted: true })).toThrow(
    "in edit, allow has no option organization, only organisation. Also, in pay, approvedBy has no option count, only atLeast, withinMs",
  );
});

it("A public operation runs without a signature, and passes its caller on to the operations that it calls", () => {
  const desk = application("desk", {})
    .use(accounts({ organisations }))
    .operation("who", z.object({}), allow(), (_, __, { caller }) => caller.name)
    .operation("ring", z.boolean(), anybody, (asks, _, { call }) => asks && call("who", {}));
  const chain = testChain(desk, { trusted: true });
  expect([chain.as().ring(false).result, chain.as("ann").ring(true).result]).toEqual([false, "north/ann"]);
  expect(() => chain.as().ring(true)).toThrow(expect.objectContaining({ code: "NOT_SIGNED" }));
});

it("Commands refuse such operations, except in a version that is frozen", { tags: ["slow"] }, async () => {
  const dir = scratchDirectory();
  const cairn = (line: string) => answerOf(line.split(" "), dir);
  const module = writeProject(
    dir,
    `import { accounts } from "cairn-ledger/accounts/v2";
import { anybody, application } from "cairn-ledger/application";
import { z } from "zod";
export default application("desk", {})
  .operation("before", z.object({}), () => 1)
  .use(accounts({ organisations: ${JSON.stringify(organisations)} }))
  .operation("forgotten", z.object({}), () => 1);`,
  );
  writeFileSync(join(dir, "package.json"), '{"type":"module","cairn":{"application":"./application.ts"}}');
  for (const line of ["pack", "pack --trusted", "init node"])
    expect(await cairn(line), line).toMatchObject({ status: 2, err: expect.stringContaining(NAMED) });
  expect(existsSync(join(dir, "desk-1.cairn"))).toBe(false);

  expect(await cairn("freeze")).toMatchObject({ status: 0 });
  writeFileSync(module, readFileSync(module, "utf8").replaceAll("() => 1", "anybody, () => 1"));
  expect(await cairn("pack")).toMatchObject({ status: 0, out: expect.stringContaining("desk, version 2") });
  expect(await cairn("pack ./frozen/1/application.ts")).toMatchObject({ status: 0 });
});
