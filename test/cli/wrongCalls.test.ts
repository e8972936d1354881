/** `cairn pack` reports wrong names, inputs and codes in an application's source. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { z } from "zod";
import { type Application, application } from "../../src/application/index.ts";
import { readTypedSources } from "../../src/runtime/packing/typedSources.ts";
import { checkCalls, listWrongCalls } from "../../src/cli/code/wrongCalls.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const file = join(scratchDirectory(), "application.ts");
const project = scratchDirectory();
const closing = z.object({ id: z.string(), why: z.enum(["late"]).optional(), lots: z.array(z.int()).default([]) });
const shop = application("shop", {})
  .failures("NO")
  .operation("close", closing, () => {})
  .operation("note", z.looseObject({ text: z.string().nullable() }), () => {});
const HEAD = `/* 🙂 €€€€€€€€ */ import { fail, fail as refuse, type CallContext } from "cairn-ledger/application";
import * as cairn from "cairn-ledger/application";\n`;
const inHandler = (code: string): string =>
  `app.failures("NO").operation("a", s, (x, _, { schedule, call }) => { ${code} });`;

async function check(code: string, checked: Application = shop, oldest = 1): Promise<string> {
  writeFileSync(file, `${HEAD}${code}\n\n`);
  const lines = listWrongCalls(await readTypedSources(file), checked, oldest);
  return lines.map((line) => line.split("application.ts:3: ").at(-1)).join("; ");
}

test.each([
  ['schedule("k", 0, "clsoe", x)', "schedule: there is no operation clsoe"],
  ['call(x ? "close" : `toString`, x)', "call: there is no operation toString"],
  ['call("close", { di: x })', "call: close has no field di; call: close needs the field id"],
  ['call("close", { id, whi: x })', "call: close has no field whi"],
  ['call("close", "a")', "call: close takes the type object, not string"],
  ['call("close", { ...x, lots: [1, "2"] })', "call: close.lots.1 takes the type number, not string"],
  ['call("close", { id, why: "lost" })', 'call: close.why takes one of ["late"], not "lost"'],
  ['x ?? fail("ON", "")', "fail: the code ON is not declared; add it to failures()"],
])("The mistake in %s is named with its line", async (code, message) => {
  expect(await check(inHandler(code))).toBe(message);
});

test.each([
  'import { keepRequests } from "cairn-ledger/accounts/v2"; app.use(keepRequests(["close", "wrong"]));',
  inHandler('refuse("wrong", "")'),
  inHandler('cairn.fail("wrong", "")'),
  'app.operation("a", s, guard, (x, _, context) => x.map(() => context.call("wrong", x)));',
  'app.operation("a", s, function (x, _, context) { const { call: run } = context; run("wrong", x); });',
  'app.job("a", s, { done(x, _, { call }) { call("wrong", x); } });',
  'function help(context: CallContext & Approved) { context.call("wrong", 1); }',
  'const help = ({ call }: Pick<CallContext, "call">) => call("wrong", 1);',
  'const help = (run: CallContext["call"]) => run("wrong", 1);',
])("The call in %s is found", async (code) => {
  expect(await check(code)).toContain("wrong");
});

test.each([
  inHandler(
    'call("close", { id }); call("close", x); call("close", { [x]: 1 }); call("note", { text: null, more: 1 })',
  ),
  inHandler('call(x, 1); call(`close${x}`, 1); schedule(...x, "close", "a"); fail(x, ""); fail("NO", "")'),
  inHandler('x.call("a", 1); _.schedule("k", 0, "a"); x.map((call) => call("a")); { fail("a"); function fail() {} }'),
  'const help = (run: (context: CallContext) => void) => run.call("a");',
  'app.use((base) => base.strict().failures("NO")); fail("OTHER", "");',
  'app.use((base) => { const strict = base.strict(); return strict.failures("NO"); }); fail("OTHER", "");',
  'app.failures("NO").query("a", s, () => fail("OTHER", ""));',
  inHandler('call("close", { id, why, lots, surplus }); call("close", { ...x, surplus })'),
  `const id = z.coerce.string(); ${inHandler('call("close", { id: 1 })')}`,
])("Nothing is said of %s", async (code) => {
  expect(await check(code)).toBe("");
});

test("A call may fit an earlier version, unless that is frozen", async () => {
  const next = shop.nextVersion().operation("close", z.string(), () => {});
  const code = inHandler('call("close", { id })');
  expect(await check(code, next, 1)).toBe("");
  expect(await check(code, next, 2)).toBe("call: close takes the type string, not object");
});

test("A code may belong to an earlier version that declares none", async () => {
  expect(await check(inHandler('fail("OLD", "")'), application("shop", {}).nextVersion().failures("NO"))).toBe("");
});

test("A project with frozen versions is refused for a wrong call, except within those", async () => {
  const wrong = inHandler('call("clsoe", x)');
  const entry = join(project, "application.ts");
  mkdirSync(join(project, "frozen/1"), { recursive: true });
  writeFileSync(join(project, "package.json"), "{}");
  writeFileSync(
    join(project, "frozen/1/frozen.json"),
    '{"application":"application.ts","upgrade":"upgrade.ts","files":{}}',
  );
  writeFileSync(join(project, "frozen/1/application.ts"), wrong);
  writeFileSync(entry, 'import "./frozen/1/application.ts";');
  await checkCalls(entry, shop);
  writeFileSync(entry, wrong);
  await expect(checkCalls(entry, shop)).rejects.toThrow("there is no operation clsoe");
});
