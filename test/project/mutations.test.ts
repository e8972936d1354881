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

/** Rules of docs/design/protocol.md, and areas of the code. */
const TAGS = [
  "S1",
  "S2",
  "S3",
  "S4",
  "S5",
  "S6",
  "S7",
  "S8",
  "S9",
  "S10",
  "S11",
  "S12",
  "S13",
  "S14",
  "S15",
  "S16",
  "S17",
  "S18",
  "M1",
  "M2",
  "M3",
  "N1",
  "P1",
  "P2",
  "P3",
  "Q1",
  "Q2",
  "Q3",
  "Q4",
  "Q5",
  "Q6",
  "Q7",
  "Q8",
  "Q9",
  "B1",
  "B2",
  "B3",
  "B4",
  "B5",
  "B6",
  "B7",
  "B8",
  "B9",
  "B10",
  "J1",
  "J2",
  "J3",
  "J4",
  "J5",
  "R1",
  "R2",
  "V1",
  "V2",
  "D1",
  "E1",
  "E2",
  "E3",
  "H1",
  "H2",
  "H3",
  "H4",
  "H5",
  "L1",
  "T1",
  "T2",
  "T3",
  "T4",
  "T5",
  "T6",
  "T7",
  "U1",
  "U2",
  "U3",
  "U4",
  "U5",
  "U6",
  "isolation",
  "backup",
  "recover",
  "snapshot",
  "steps",
  "storage",
  "link",
  "long",
  "mempool",
  "one call",
  "sync",
  "record",
  "range",
  "B11",
  "B12",
  "B13",
  "B14",
  "B15",
  "K1",
  "K2",
  "proof",
  "pruning",
  "routing",
  "tree",
  "discovery",
  "early",
  "bft",
  "evidence",
  "change",
  "light",
  "signature",
  "time",
  "fairness",
  "inputs",
  "history",
  "jobs",
  "accounts",
  "sandbox",
  "gossip",
  "documents",
  "report",
  "proof",
  "disk",
  "private",
  "web",
];

function rootFile(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

describe("mutations", () => {
  it("Each rule has a mutation, and each mutation has its own name", () => {
    expect(new Set(MUTATIONS.map(({ tag }) => tag))).toEqual(new Set(TAGS));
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
