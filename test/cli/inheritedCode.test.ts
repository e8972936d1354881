/** `cairn pack` refuses the code that `nextVersion` carries across a conversion. */
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { tryInheritedCode } from "../../src/application/inheritance/removedFields.ts";
import { checkInheritedCalls } from "../../src/cli/code/inheritedCode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { write } from "../runtime/sandbox/written.ts";

const HEAD = `import { application, collection } from ${JSON.stringify(join(import.meta.dirname, "../../src/application/index.ts"))};
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };`;

/** Returns the inherited code that is refused after these calls. */
async function listRefused(upgrade: string, valueSchemas = {}): Promise<string> {
  const dir = write(realpathSync(scratchDirectory()), {
    "package.json": '{"type":"module"}',
    "helpers.ts": `const read = (state, id) => state.lots.get(id);
      export function weigh(state, id) { return read(state, id).size; }`,
    "main.ts": `${HEAD} import { weigh as weighLot } from "./helpers.ts";
      const first = application("shop", { lots: collection<{ size: number }>(), ships: collection<number>() })
        .operation("add", any, (id, { lots }) => { if (id === "rare") lots.set(id, { size: 1 }); })
        .operation("sail", any, (id, { ships }) => ships.set(id, 1))
        .query("weight", any, (id, state) => weighLot(state, id))
        .job("count", any, { over: (_, state) => state["lots"], each: () => {} })
        .admit((_, { lots }) => lots.has("a"));
      for (const name of ["drop"]) first.operation(name, any, (id, { lots }) => lots.delete(id));
      export default first${upgrade};`,
  });
  const entry = join(dir, "main.ts");
  const { conversions } = tryInheritedCode((await import(entry)).default, (run) => run());
  return checkInheritedCalls(entry, conversions, valueSchemas).then(
    () => "",
    (error: Error) => /earlier form: (.*)/.exec(error.message)?.[1] ?? error.message,
  );
}

const ALL = "operation add, operation drop, query weight, job count, admit";
const convert = (type: string, converter: string, options = "{}"): string =>
  `.nextVersion({ lots: collection<${type}>() }, { lots: ${converter} }, ${options})`;
const RENAME = ["{ kg: number }", "({ size }) => ({ kg: size })"] as const;

test.each([
  ["renames a field", convert(...RENAME)],
  ["changes a unit", convert("{ size: number }", "(lot) => ({ ...lot, size: 1000 * lot.size })")],
  ["adds a required field", convert("{ size: number; unit: string }", '(lot) => ({ ...lot, unit: "t" })')],
  ["nests the entry", convert("{ lot?: { size: number } }", "(lot) => ({ lot })")],
  ["deletes a field", convert("{}", "(lot) => (delete lot.size, lot)")],
  ["is a generator", ".nextVersion({ lots: collection<number>() }, function* () {})"],
  ["is not the newest", `${convert(...RENAME)}.nextVersion()`],
])("All inherited code that can reach a collection is refused if the migration %s", async (_, upgrade) => {
  expect(await listRefused(upgrade)).toBe(ALL);
});

test("Code that is defined again or named as checked passes, until the next conversion", async () => {
  const second = `${convert(...RENAME, '{ checked: ["drop", "count", "admit"] }')}.query("weight", any, (id, { lots }) => lots.get(id).kg)`;
  expect(await listRefused(second)).toBe("operation add");
  const complete = `${second}.operation("add", any, (id, { lots }) => lots.set(id, { kg: 1 }))`;
  expect(await listRefused(complete)).toBe("");
  expect(await listRefused(complete + convert("number", "({ kg }) => kg"))).toBe(ALL);
});

test("A converter that only adds a field passes if the type or the schema makes that field optional", async () => {
  const upgrade = convert("{ size: number; unit?: string }", '(lot) => ({ ...lot, unit: "t" })');
  expect(await listRefused(upgrade)).toBe("");
  expect(await listRefused(upgrade, { lots: { properties: { unit: {} } } })).toBe("");
  expect(await listRefused(upgrade, { lots: { properties: { unit: {} }, required: ["unit"] } })).toBe(ALL);
});
