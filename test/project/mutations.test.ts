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

/** The tag of a rule in docs/design/protocol.md. Other tags name an area of the code. */
const RULE_TAG = /^[A-Z]\d+$/;

function rootFile(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

describe("mutations", () => {
  it("Each rule has a mutation, and each mutation has its own name", () => {
    const rules = readFileSync(rootFile("docs/design/protocol.md"), "utf8").match(/(?<=\[)[A-Z]\d+(?=\])/g);
    expect(new Set(MUTATIONS.map(({ tag }) => tag).filter((tag) => RULE_TAG.test(tag)))).toEqual(new Set(rules));
    expect(new Set(MUTATIONS.map(({ check, name }) => `${check} ${name}`)).size).toBe(MUTATIONS.length);
  });

  it("A mutation edits src only for a rule of the protocols", () => {
    const inShell = MUTATIONS.filter(({ edits }) => edits.some(({ file }) => file.startsWith("src/")));
    expect(inShell.filter(({ tag }) => !RULE_TAG.test(tag)).map(({ name }) => name)).toEqual([]);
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
