/** The search of the production engines. It runs in a child process, because it loads the sources in its own way. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { PLANTED_FAULTS } from "./plantedFaults.ts";
import type { Outcome } from "./search.ts";
import { SEARCHES, SMALL } from "./searches.ts";

const RUN = fileURLToPath(new URL("run.ts", import.meta.url));
const TIMEOUT_MS = 1_200_000;

async function search(...args: readonly string[]): Promise<Outcome> {
  const output = await new Promise<string>((resolve, reject) =>
    execFile(process.execPath, [RUN, "--json", ...args], { maxBuffer: Number.POSITIVE_INFINITY }, (error, text) =>
      text === "" ? reject(error) : resolve(text),
    ),
  );
  return JSON.parse(output) as Outcome;
}

describe("In every state, commits agree, no evidence names a producer, and a commit is reachable", () => {
  for (const name of Object.keys(SEARCHES))
    it(
      `The world "${name}" is searched completely`,
      { tags: name in SMALL ? [] : ["release"], timeout: TIMEOUT_MS },
      async () => {
        const { counterexample, isWhole } = await search(name);
        expect(counterexample).toBeUndefined();
        expect(isWhole).toBe(true);
      },
    );
});

describe("The search finds a planted fault", () => {
  it("Each text to be replaced occurs once", () => {
    for (const { name, file, find } of PLANTED_FAULTS)
      expect(readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8").split(find), name).toHaveLength(2);
  });

  for (const { name, search: world, rule } of PLANTED_FAULTS)
    it(`It notices that ${name}`, { tags: world in SMALL ? [] : ["release"], timeout: TIMEOUT_MS }, async () => {
      expect((await search(world, "--plant", name)).counterexample?.rule).toContain(rule);
    });
});
