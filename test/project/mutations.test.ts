/** The mutations of test/mutations fit the code. Whoever changes a text that one replaces changes it there, too. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { MUTATIONS } from "../mutations/mutations.ts";
import { occurrences } from "../mutations/runner.ts";
import { shareOf } from "../mutations/share.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

function rootFile(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

describe("mutations", () => {
  it("Each mutation has the tag of a rule in protocol.md, and each rule has a mutation", () => {
    const rules = readFileSync(rootFile("docs/design/protocol.md"), "utf8").match(/(?<=\[)[A-Z]\d+(?=\])/g);
    expect(new Set(MUTATIONS.map(({ tag }) => tag))).toEqual(new Set(rules));
  });

  it("Each mutation has its own name", () => {
    expect(new Set(MUTATIONS.map(({ check, name }) => `${check} ${name}`)).size).toBe(MUTATIONS.length);
  });

  it("The tests that must find a mutation exist", () => {
    const files = new Set(MUTATIONS.flatMap(({ tests }) => tests));
    expect([...files].filter((file) => !existsSync(rootFile(file)))).toEqual([]);
  });

  it("A mutation uses no name that is not defined, because anything would find that", () => {
    const directory = scratchDirectory();
    try {
      for (const [index, { file, find, replace }] of MUTATIONS.flatMap(({ edits }) => edits).entries()) {
        const changed = readFileSync(rootFile(file), "utf8").replace(find, () => replace);
        writeFileSync(join(directory, `${index} ${basename(file)}`), changed);
      }
      const config = join(directory, ".oxlintrc.json");
      const env = { builtin: true, browser: true, node: true };
      writeFileSync(
        config,
        JSON.stringify({ env, categories: { correctness: "off" }, rules: { "no-undef": "error" } }),
      );
      const oxlint = [rootFile("node_modules/oxlint/bin/oxlint"), "--config", config, "--format", "unix", directory];
      const { status, stdout } = spawnSync(process.execPath, oxlint, { encoding: "utf8" });
      expect([status, stdout]).toEqual([0, ""]);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  it("Each text to be replaced occurs once", () => {
    const unfit = MUTATIONS.flatMap(({ tag, name, edits }) =>
      edits
        .filter((edit) => occurrences(edit) !== 1)
        .map((edit) => `[${tag}] ${name}: ${occurrences(edit)} times in ${edit.file}: ${edit.find}`),
    );
    expect(unfit).toEqual([]);
  });

  it("A seed chooses the same share of the mutations each time, and another seed another share", () => {
    const share = (seed: string): string[] => shareOf(MUTATIONS, seed, 12).map(({ name }) => name);
    expect(share("a")).toHaveLength(12);
    expect(share("a")).toEqual(share("a"));
    expect(share("a")).not.toEqual(share("b"));
  });
});
