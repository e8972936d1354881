/** `npm run mutations`: puts deliberate faults into copies of the sources, and checks that each is found. */
import { availableParallelism } from "node:os";
import { Command } from "commander";
import { integer } from "../../tools/bench/flags.ts";
import { CONTROL, MODEL_CONTROL, MUTATIONS, testsControl } from "./mutations.ts";
import { copySources, type Mutation, runMutation } from "./runner.ts";
import { shareOf } from "./share.ts";

/** Time after which the check of a mutation or control is taken to hang, ms. */
const CHECK_MS = 60 * 60_000;

const command = new Command("npm run mutations --")
  .description("Puts deliberate faults into copies of the sources. The exit status is 1 when one is not found.")
  .argument("[text]", "only mutations whose tag starts with this text, or whose name contains it", "")
  .option(
    "--share <seed>",
    "only the mutations that this seed chooses among those of tests and models, as in the release check",
  )
  .option("--count <n>", "number of mutations in the share", integer(1, 1_000), 10)
  .addHelpText("after", "\nExamples:\n  npm run mutations -- S5\n  npm run mutations -- --share 418")
  .parse();
const [text] = command.processedArgs as [string];
const { share, count } = command.opts<{ share?: string; count: number }>();

const named = MUTATIONS.filter(({ name, tag }) => tag.startsWith(text) || name.includes(text));
const waiting = share === undefined ? named : shareOf(named, share, count);
const outcomes = { found: 0, "NOT FOUND": 0 };

const CAUGHT: Record<Mutation["check"], (at: number) => string> = {
  sweep: (seed) => `seed ${seed}`,
  model: (states) => `${states} states`,
  tests: (failed) => `${failed} tests`,
};

async function judge(mutation: Mutation, copy: string): Promise<[outcome: keyof typeof outcomes, detail: string]> {
  const signal = AbortSignal.timeout(CHECK_MS);
  try {
    const { caughtAt, how, seconds } = await runMutation(mutation, copy, signal);
    const took = `after ${seconds.toFixed(1)} s`;
    if (caughtAt !== undefined) return ["found", `${CAUGHT[mutation.check](caughtAt)} ${took}: ${how.slice(0, 240)}`];
    return ["NOT FOUND", took];
  } catch (error) {
    return ["NOT FOUND", signal.aborted ? "the check hangs" : String(error)];
  }
}

async function work(copy: string): Promise<void> {
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const [outcome, detail] = await judge(next, copy);
    outcomes[outcome]++;
    console.log(`${outcome.padEnd(9)} [${next.tag}] ${next.name}\n          ${detail}`);
  }
}

const copies = Array.from({ length: availableParallelism() }, copySources);
// The release check runs the models on the unchanged sources itself. A test could fail only in the copy, though.
const controls = [...(share === undefined ? [CONTROL, MODEL_CONTROL] : []), testsControl(waiting)];
for (const unchanged of controls.filter(({ check }) => waiting.some((each) => each.check === check))) {
  const { caughtAt, how } = await runMutation(unchanged, copies[0] as string, AbortSignal.timeout(CHECK_MS));
  if (caughtAt === undefined) continue;
  console.error(`without any mutation the ${unchanged.check} already finds a broken rule, at ${caughtAt}: ${how}`);
  process.exit(1);
}
await Promise.all(copies.map(work));
const { found, "NOT FOUND": missed } = outcomes;
console.log(`${found + missed} of ${MUTATIONS.length} mutations: ${found} found, ${missed} not found`);
if (found === 0 || missed > 0) process.exitCode = 1;
