import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CHANGE_REFUSALS } from "../../chain/producers/producerChange.ts";
import { CODES } from "../../src/api/codes.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
/** Files whose codes are plain strings, or unions that `src/api` may not import. */
const SOURCES = [
  "src/{application,accounts,kv,http}/**/*.ts",
  "chain/execution/{execution,executionBudget,failure}.ts",
  "consensus/replica/requests/*.ts",
  "src/client/{errors,light/errors,light/question,sealed/index}.ts",
  "src/node/{nodeApi,pendingSubmissions}.ts",
];
const CODE =
  /(?:\b(?:code:|refused:|refuse\(|fail\(|invalidLine\(|TransactionFailed\()\s*|\| |Code = )"([A-Z][A-Z_]+)"/gm;
/** The producer of a block handles these itself: it leaves the transaction out, or tries again later. */
const INTERNAL = ["DUPLICATE", "DUPLICATE_WINDOW_FULL", "BLOCK_FULL", "CALL_LEFT_OUT", "CALL_NOT_DUE"];

test("The table has every code of refused or failed transactions and queries, and of the clients", () => {
  const sources = globSync(SOURCES, { cwd: REPOSITORY }).map((file) => readFileSync(join(REPOSITORY, file), "utf8"));
  const withoutComments = sources.map((text) => text.replaceAll(/^ +\*.*$/gm, ""));
  const used = withoutComments.flatMap((text) => [...text.matchAll(CODE)].map(([, code]) => code));
  expect(used).toEqual(expect.arrayContaining(["NOT_SIGNED", "TOO_DEEP", "KV_TOO_LARGE", "BATCH_CUT_SHORT", "FORKED"]));
  const known = new Set([...CODES.flatMap(({ codes }) => Object.keys(codes)), ...INTERNAL]);
  expect([...used, ...Object.keys(CHANGE_REFUSALS)].filter((code) => !known.has(code))).toEqual([]);
});
