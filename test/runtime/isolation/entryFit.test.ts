/** The fast check of a write in the runtime gives the verdict that the trial gives for the stored entry. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { z } from "zod";
import { findEntryProblem } from "../../../src/application/entryFit.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { encodeKey } from "../../../src/application/key.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { packIsolated } from "../../../src/runtime/packing/packIsolated.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { BLOCK, newState } from "./guests.ts";

const SCHEMAS = [
  "z.int()",
  "z.string().trim()",
  "z.object({ a: z.int().optional() })",
  "z.object({ a: z.int().default(1), b: z.int().optional() })",
  "z.object({ a: z.unknown().optional() })",
  "z.looseObject({ a: z.array(z.int()).optional() })",
  "z.array(z.object({ a: z.int().optional() }))",
  "z.array(z.int().optional())",
  "z.record(z.string(), z.union([z.int(), z.object({})]))",
  "z.object({ a: z.int().optional() }).refine(({ a }) => a !== 0)",
  "z.union([z.string().refine((text) => BigInt(text) > 0n), z.string()])",
  "z.int().superRefine((number, context) => void (number === 0 && context.addIssue({ code: 'custom' })))",
  "z.union([z.int(), z.string().refine(() => Promise.resolve(true))])",
  "z.coerce.number()",
];

/** Stands for undefined, which the stored JSON leaves out of an object, and turns into null in a list. */
const UNDEFINED = "undefined";

const SOURCE = `import { application, collection } from "cairn-ledger/application";
import { z } from "zod";
function revive(value) {
  if (typeof value === "object" && value) for (const name in value) value[name] = revive(value[name]);
  return value === "${UNDEFINED}" ? undefined : value;
}
export default application("fit", { ${SCHEMAS.map((each, index) => `c${index}: collection(${each})`).join()} })
  .operation("put", z.tuple([z.string(), z.any(), z.string()]), ([name, key, json], state) =>
    state[name].set(key, revive(JSON.parse(json))));`;

const { json } = fc.letrec<{ json: unknown }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom<unknown>("a", " a", "1", 0, 1, 1.5, null),
    fc.array(fc.oneof(tie("json"), fc.constant(undefined)), { maxLength: 2 }),
    fc.dictionary(fc.constantFrom("a", "b"), fc.oneof(tie("json"), fc.constant(undefined)), { noNullPrototype: true }),
  ),
}));

it("A write fails exactly if the stored entry would not fit", { tags: ["slow"] }, async () => {
  const made = packIsolated({ file: writeProject(scratchDirectory(), SOURCE) });
  if (!made.ok) throw new Error(made.error.message);
  const application = loadIsolatedApplication(made.value.packed);
  const values = [...(await fc.sample(json, { numRuns: 300, seed: 1 })), { a: 1 }, { a: 1, b: undefined }];
  for (const [index, source] of SCHEMAS.entries()) {
    // oxlint-disable-next-line typescript/no-implied-eval -- The runtime and Node.js get the same schema.
    const schemas = { value: new Function("z", `return ${source}`)(z), key: undefined };
    const verdicts = new Set<boolean>();
    for (const [at, value] of values.entries()) {
      const key = at % 20 === 0 ? 1 : "a";
      const marked = JSON.stringify(value, (_, each) => (each === undefined ? UNDEFINED : each));
      const put = () => application.execute(encodePayload({ put: [`c${index}`, key, marked] }), newState(), BLOCK);
      const fits = findEntryProblem(schemas, encodeKey(key), Buffer.from(JSON.stringify(value))) === undefined;
      if (fits) expect(put, `${source}: ${marked}`).not.toThrow();
      else expect(put, `${source}: ${marked}`).toThrow(expect.objectContaining({ code: "INVALID_ENTRY" }));
      verdicts.add(fits);
    }
    expect(verdicts.size, source).toBe(2);
  }
});
