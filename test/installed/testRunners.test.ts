/** `testChain` of the built package isolates an application under each common test runner. */
// @module-tag release
import { symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { RESULT, writeOrdinaryProject } from "../runtime/packages/ordinaryProject.ts";
import { installDirectory, INSTALLS_WITHIN_MS, REPOSITORY, Shell } from "./user.ts";

const BODY = `test("The application runs in the runtime", () => {
  const chain = testChain(odd).as("ann");
  assert.equal(JSON.stringify(chain.it(0).result), '${JSON.stringify(RESULT)}');
  assert.throws(() => chain.it(1), (error) =>
    error instanceof RangeError && /kinds\\.ts:4:[^]*node_modules\\/cairn-ledger\\/shared-/.test(error.stack));
});`;
const HEAD = `import assert from "node:assert"; import { testChain } from "cairn-ledger/testing"; import odd from "./main";`;

/** Jest has no compiler of its own, so the bundler stands in for ts-jest and Babel. */
const JEST_FILES = {
  "app/jest.config.json": '{ "transform": { "\\\\.ts$": "./transform.cjs" } }',
  "app/transform.cjs": `exports.process = (_, file) => ({ code: require("node:child_process").execFileSync(process.execPath,
    [${JSON.stringify(join(REPOSITORY, "node_modules/rolldown/bin/cli.mjs"))}, file, "-f", "cjs", "--exports", "named",
    "-e", "cairn-ledger-client/application", "--logLevel", "silent"], { encoding: "utf8" }) });`,
  "app/src/a.test.js": `const assert = require("node:assert"), { testChain } = require("cairn-ledger/testing");
    const odd = require("./main").default, { application, fail } = require("cairn-ledger/application");
    ${BODY}
    test("An application that the test defines fails with its declared codes", () => {
      const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
      const own = application("own", {}).failures("NO").operation("it", any, (code) => fail(code, "It fails."));
      assert.throws(() => testChain(own).as().it("NO"), { code: "NO" });
      expect(() => testChain(own).as().it("OTHER")).toThrow("does not name this code");
    });`,
};
const VITEST_FILES = {
  "app/vitest.config.mjs": `export default { resolve: { tsconfigPaths: true, alias: { "#two": "/src/two.ts" } },
    test: { globals: true, testTimeout: ${INSTALLS_WITHIN_MS}, server: { deps: { external: [/\\/dist\\//] } } } };`,
  "app/src/a.test.ts": HEAD + BODY,
};
const NODE_FILES = { "app/src/a.test.ts": `${HEAD} import { test } from "node:test"; ${BODY}` };

test.for([
  ["node --test", "node --import cairn-ledger/register --test", NODE_FILES, /pass 1/],
  ["Vitest", `node '${REPOSITORY}/node_modules/vitest/vitest.mjs' run`, VITEST_FILES, /1 passed/],
  ["Jest", `npx --yes jest@30 --runInBand --testTimeout ${INSTALLS_WITHIN_MS}`, JEST_FILES, /2 passed/],
] as const)("testChain works under %s", { timeout: INSTALLS_WITHIN_MS }, async ([, command, files, summary]) => {
  const dir = writeOrdinaryProject(installDirectory(), files);
  symlinkSync(REPOSITORY, join(dir, "node_modules/cairn-ledger"));
  symlinkSync(join(REPOSITORY, "dist/client"), join(dir, "node_modules/cairn-ledger-client"));
  expect(await new Shell(dir, [dirname(process.execPath)]).run(`${command} 2>&1`)).toMatch(summary);
});
