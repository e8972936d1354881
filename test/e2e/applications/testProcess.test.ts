/** A test of isolated code leaves its process as it is, and its results do not depend on that process's time zone. */
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CAIRN, runProgram } from "../../../tools/network/processes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { write } from "../../runtime/sandbox/written.ts";

const cwd = write(scratchDirectory(), {
  "node_modules/calendar/package.json": '{ "name": "calendar" }',
  "node_modules/calendar/index.js": `exports.epoch = require("./epoch.js");
    exports.hourOf = (time) => new Date(time).getHours();`,
  "node_modules/calendar/epoch.js": "module.exports = new Date(1970, 0, 1).getTime();",
  "main.js": `import { application, collection } from "cairn-ledger/application"; import { epoch, hourOf } from "calendar";
    const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
    export default application("odd", { times: collection().index("hour", (time) => hourOf(time) + epoch) })
      .operation("it", any, (_, { times }) => [epoch, hourOf(0), times.by("hour", 0).count()]);`,
  // Node.js loads some globals at their first use, so the first description reads each of them.
  "describe.js": `import module from "node:module";
    const hidden = [function* () {}, async () => {}, async function* () {}, [].values(), Uint8Array, "".matchAll(/a/g)];
    export function describeProcess() {
      const roots = { globalThis, module, process: { ...process, moduleLoadList: 0 }, env: { ...process.env } };
      const paths = new Map([...Object.entries(roots), ...hidden.entries()].map(([name, value]) => [value, name]));
      const found = new Map([["behaviour", describeBehaviour()]]);
      for (const [object, path] of paths) {
        if ([process, process.stderr, module._cache, module._pathCache, console].includes(object)) continue;
        const note = (name, value) => {
          if (Object(value) === value && !paths.has(value)) paths.set(value, path + "." + name);
          found.set(path + "." + name, value);
        };
        note("prototype of", Object.getPrototypeOf(object));
        note("is extensible", Object.isExtensible(object));
        for (const key of Reflect.ownKeys(object)) {
          if (object === globalThis && key !== "localStorage") void object[key];
          for (const [part, value] of Object.entries(Object.getOwnPropertyDescriptor(object, key)))
            note(String(key) + (part === "value" ? "" : " " + part), value);
        }
      }
      for (const name of process.eventNames()) found.set("listeners of " + String(name), process.listenerCount(name));
      for (const [name, value] of Object.entries(console)) found.set("console." + name, value);
      found.set("compile cache", module.getCompileCacheDir());
      found.set("source maps", process.sourceMapsEnabled);
      // A hook of the loader would be on this stack.
      try { import.meta.resolve("missing"); } catch ({ stack }) { found.set("hooks", /Hook|cairn-ledger|dist/.test(stack)); }
      return found;
    }
    export function describeBehaviour() {
      const { locale, timeZone } = new Intl.DateTimeFormat().resolvedOptions();
      return [process.env.TZ, locale, timeZone, new Date(0), (1.5).toLocaleString(), "\\ua7ce".toLowerCase()].join();
    }`,
  "run.js": `import { describeBehaviour, describeProcess } from "./describe.js"; import odd from "./main.js"; import { z } from "zod";
    z.object({}); // Zod completes its global settings with its first schema.
    process.on("warning", ({ message }) => console.log(message));
    describeProcess();
    const before = describeProcess();
    const { simulate, testChain } = await import("cairn-ledger/testing");
    const trusted = process.argv[2] === "trusted";
    const chain = testChain(odd, { trusted });
    chain.state.times.set("a", 0);
    const { result } = chain.as("ann").it();
    if (process.argv[2] === "simulate") simulate(odd, { seeds: 1, durationMs: 500, diagram: null, next: () => ({ it: 0 }) });
    const after = describeProcess();
    const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
      (path) => before.has(path) !== after.has(path) || !Object.is(before.get(path), after.get(path)));
    console.log(JSON.stringify({ result, changed, count: before.size, behaviour: describeBehaviour() }));`,
});
for (const [name, path] of Object.entries({ "cairn-ledger": "../..", zod: "../../node_modules/zod" }))
  symlinkSync(join(CAIRN, path), join(cwd, "node_modules", name));

const IN_UTC = [0, 0, 1];
const IN_TOKYO = expect.stringMatching(/^Asia\/Tokyo,de-DE,Asia\/Tokyo,.* 09:00:00 GMT\+0900 \(Japan.*\),1,5,\ua7cf$/);

async function run(kind: string, variables = {}) {
  const env = {
    TZ: "Asia/Tokyo",
    LC_ALL: "de_DE.UTF-8",
    NODE_COMPILE_CACHE: undefined,
    XDG_CACHE_HOME: cwd,
    ...variables,
  };
  const said = await runProgram(process.execPath, ["run.js", kind], { cwd, env, withinMs: 200_000 });
  return JSON.parse(said) as { result: unknown; changed: string[]; count: number; behaviour: string };
}

test("Tests and simulations of isolated code change no global, built-in, variable, listener or hook", async () => {
  const found = await run("simulate");
  expect(found).toMatchObject({ result: IN_UTC, changed: [], behaviour: IN_TOKYO });
  expect(found.count).toBeGreaterThan(10_000);
});

test("With coverage, only the repeated calls have the sandbox's time zone, language and Unicode data", async () => {
  const found = await run("isolated", { NODE_V8_COVERAGE: join(cwd, "coverage") });
  expect(found).toMatchObject({ result: IN_UTC, behaviour: IN_TOKYO });
});

test("Trusted code has the results of a node, also if the test has imported its packages in another time zone", async () => {
  const { result, changed } = await run("trusted");
  expect(result).toEqual(IN_UTC);
  expect(changed).toEqual(expect.arrayContaining(["behaviour", "hooks", "env.TZ", "globalThis.$cairn"]));
});
