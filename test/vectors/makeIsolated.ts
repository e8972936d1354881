/**
 * This script wrote isolated.cairn.gz, a file of packed format 2, and isolated.txt with its results under rules 6. Both are final since
 * 0.4.0, because chains depend on these results. Do not write them again: a new format or new rules get files of their own.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { packSource } from "../runtime/isolation/guests.ts";

const OPERATIONS = {
  write: "for (let i = 0; i < 40; i++) rows.set(['käse', i], { i, by: context.author }); happened(context.time)",
  read: "return [[...rows.keys({ reverse: true, limit: 20 })].length, rows.by('by', context.author).count(), rows.get('ä')]",
  remove: "rows.delete('a')",
  refuse: "fail('NO', 'because')",
  throw: "null.x",
  hash: "return [sha256('ä'), saltedHash('00'.repeat(16), Uint8Array.of(1))]",
  propose: "return [context.producers.hash, context.proposeProducers(context.producers.producers).ok]",
  log: "console.log('a', { b: 1 })",
  numbers:
    "let sum = 0; for (let i = 1; i < 2000; i++) sum += Math.pow(1 + i / 977, i / 313) * Math.sin(i) + Math.exp(i / 999); return sum",
  nan: "const zero = Number('0.0'); return [...new Uint8Array(Float32Array.of(zero / zero, Math.sqrt(-1 - zero)).buffer)]",
  bigint: "return (3n ** 2000n).toString().length",
  text: "return ['ǅİß'.toUpperCase().normalize('NFD'), /\\p{L}+/u.exec('1äß')[0], new Date(context.time).toISOString()]",
  garbage: "for (let i = 0; i < 1e5; i++) { const cycle = {}; cycle.self = cycle; }",
  depth: "const down = () => down() + 1; down()",
  memory: "for (const all = []; ; ) all.push(new ArrayBuffer(1e5))",
  clock: "Date.now()",
  backtrack: "return /^(a+)+$/.test('a'.repeat(64) + '!')",
};
const SOURCE = `export default application("odd", { rows: collection(), happened: event() })
  .genesis(any, (entries, { rows }) => Object.entries(entries).forEach((each) => rows.set(...each)))
  .nextVersion({ rows: collection().index("by", (row) => row.by).counted() }, { rows: (n) => ({ n }) })
${Object.entries(OPERATIONS)
  .map(([name, body]) => `  .operation("${name}", any, (_, { rows, happened }, context) => { ${body} })`)
  .join("\n")};`;

const fileOf = (name: string): string => join(import.meta.dirname, name);
writeFileSync(fileOf("isolated.cairn.gz"), gzipSync((await packSource(SOURCE, 2)).bytes));
writeFileSync(fileOf("isolated.txt"), execFileSync(process.execPath, [fileOf("isolatedSteps.mjs")]));
