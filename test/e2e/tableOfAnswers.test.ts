/** Programs get the answers of the previous release, except for the corrected results that the changelog lists. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { runProgram } from "../../tools/network/processes.ts";
import { parseTable, type Table } from "../answers/table.ts";
import { PREVIOUS, readNewChanges } from "../fixtures/previousRelease.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
const read = (path: string): string => readFileSync(join(REPOSITORY, path), "utf8");
const WITHIN_MS = 900_000;

/** Applies the changelog's table of changed answers, whose rows each name several questions. */
function applyCorrections(table: Table, changes: string): void {
  const section = /^### Changed answers$(.*?)(?:^#|$(?!.))/ms.exec(changes)?.[1] ?? "";
  for (const row of section.split("\n").filter((line) => line.endsWith("` |"))) {
    const [questions, limit, situation, before, after] = row.slice(2, -2).split(" | ");
    for (const question of questions.split("; ")) {
      const cell = `${question}${limit === "none" ? "" : `, ${limit}`} | ${situation}`;
      expect(`\`${table.get(cell)}\``, `the changelog's answer of ${PREVIOUS.release} for ${cell}`).toBe(before);
      table.set(cell, after.slice(1, -1));
    }
  }
}

test("Each question gets the previous release's answer in each situation", { timeout: WITHIN_MS }, async () => {
  const expected = parseTable(read(`test/answers/${PREVIOUS.release}.txt`));
  applyCorrections(expected, readNewChanges());
  const script = join(REPOSITORY, "test/answers/make.ts");
  const table = parseTable(await runProgram(process.execPath, [script], { withinMs: WITHIN_MS }));
  const differences = [...new Set([...expected.keys(), ...table.keys()])]
    .filter((cell) => table.get(cell) !== expected.get(cell))
    .map((cell) => `${cell}: ${table.get(cell)}, instead of ${expected.get(cell)}`);
  expect(differences).toEqual([]);
});
