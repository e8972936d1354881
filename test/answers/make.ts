/**
 * Prints the table of answers of a built checkout: what each question is told in each situation, and when.
 *
 *     node test/answers/make.ts [CHECKOUT] > FILE
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Checkout } from "./checkout.ts";
import { listQuestions, type Question } from "./questions.ts";
import { makeSituations, type Situation } from "./situations.ts";
import { formatTable } from "./table.ts";

/** An answer within this time counts as `at once`. No wait of the product ends between 10 and 30 s, so load changes no cell. */
const AT_ONCE_MS = 20_000;
/** The table waits a little longer than the longest default deadline of release 0.6.0. */
const PATIENCE_MS = 70_000;

const root = resolve(process.argv[2] ?? join(import.meta.dirname, "..", ".."));
if (!existsSync(join(root, "dist"))) {
  console.error(`${root} is not a built checkout\nUsage: node test/answers/make.ts [CHECKOUT] > FILE`);
  process.exit(2);
}
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));

async function observe(question: Question, situation: Situation): Promise<string> {
  const began = performance.now();
  const answer = await Promise.race([question.ask(situation), sleep(PATIENCE_MS)]);
  if (answer === undefined) return `nothing within ${PATIENCE_MS / 1_000} s`;
  return `${answer}, ${performance.now() - began < AT_ONCE_MS ? "at once" : "late"}`;
}

const checkout = new Checkout(root);
await checkout.prepare();
const [situations, questions] = [Object.entries(await makeSituations(checkout)), await listQuestions(checkout)];
const cells = new Map<string, Promise<string>>();
const toName = ({ name }: Question, column: string): string => `${name} | ${column}`;

const calls = questions.filter(({ isCall }) => isCall);
for (const [column, situation] of situations)
  await situation.beginCalls?.(calls.length, () => {
    for (const call of calls) cells.set(toName(call, column), observe(call, situation));
  });
for (const question of questions.toSorted((a, b) => Number(a.isCommand) - Number(b.isCommand)))
  for (const [column, situation] of situations) {
    if (cells.has(toName(question, column))) continue;
    const cell = observe(question, situation);
    cells.set(toName(question, column), cell);
    // Commands start one after the other, so that they do not slow each other down.
    if (question.isCommand) await Promise.race([cell, sleep(500)]);
  }

const table = new Map<string, string>();
for (const question of questions)
  for (const [column] of situations) table.set(toName(question, column), await cells.get(toName(question, column)));
await checkout.stop();
// Calls without an answer are still waiting.
process.stdout.write(formatTable(table), () => process.exit(0));
