/**
 * The checker of answers. Callers use a real chain while a seed draws what happens to it, and `checkHistory` judges what
 * they were told. Runs mostly wait, so several go on at once.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { KvEntry } from "../../../src/client/index.ts";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { withCustomNetwork } from "../../../tools/network/processes.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import type { SoakOptions, SoakReport } from "../underLoad.ts";
import { type ActionName, getAction, type Scene } from "./actions.ts";
import { Callers } from "./callers.ts";
import { Chain, STEP_MS } from "./chain.ts";
import { checkHistory, listStandstills, overlaps } from "./checkHistory.ts";
import { stopGateway } from "./gateway.ts";
import type { Execution, History } from "./history.ts";
import { watchMachine } from "./machine.ts";
import { describePlan, drawPlan, listEntries, listPossiblePairs, type Plan } from "./plan.ts";

/** Pauses between two calls, soon after an action has begun or ended and otherwise, ms. */
const CALL_EVERY_MS = { busy: 250, quiet: 1_500 };
const BUSY_MS = 2_500;
/** Chance of a burst after an action. A call of isolated code costs much more than a `put`. */
const BURST_CHANCE = { kv: 1, orders: 0.25 };
/** Chance of a mass repetition after an action. One follows the last action in any case. */
const MASS_REPETITION_CHANCE = 0.3;
const FAILED_RUNS = join(PACKAGE, ".cache", "answers");

export async function checkAnswers({ seed, times, parallel, checkout, dir, note }: SoakOptions): Promise<SoakReport> {
  const seeds = Array.from({ length: times }, (_, index) => seed + index);
  const figures = { runs: 0, calls: 0, done: 0, reads: 0, expired: 0, void: 0, "calls during a starved standstill": 0 };
  const [faults, pairs] = [[] as string[], new Set<string>()];
  const work = async (): Promise<void> => {
    const port = await reservePorts();
    for (let next = seeds.shift(); next !== undefined; next = seeds.shift()) {
      const plan = drawPlan(next);
      const { hasShortExpiry } = plan;
      const history: History = {
        hasShortExpiry,
        calls: [],
        reads: [],
        actions: [],
        stalls: [],
        shortages: [],
        executions: [],
      };
      const create = (dir: string) => new Chain(plan, dir, resolve(checkout || PACKAGE), port);
      const found = await withCustomNetwork(create, async (chain) => {
        const wrong = await play(chain, plan, next, history).then(
          () => describeViolations(history),
          (error: Error) => [`the run has not ended: ${error.stack}`],
        );
        if (wrong.length === 0) return wrong;
        return [...wrong, `actions: ${JSON.stringify(history.actions)}`, ...(await chain.describeHealth())];
      });
      note(`  seed ${next} ${found.length === 0 ? "passed" : "FAILED"}: ${describePlan(plan)}`);
      // A sweep takes many minutes, so its faults are shown before its report.
      if (times > 1) for (const each of found) if (each.startsWith("A call")) note(`    ${each}`);
      const repeat = `npm run soak answers -- --seed ${next} --times 1${checkout && ` --checkout ${checkout}`}`;
      // A seed does not repeat the machine's timing, so only the history explains some faults.
      const file = join(dir || FAILED_RUNS, `${next}.json`);
      if (found.length > 0) faults.push([repeat, `history: ${file}`, ...found].join("\n    "));
      if (dir !== "" || found.length > 0) {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, JSON.stringify({ plan, found, ...history }));
      }
      for (const pair of listPairs(history)) pairs.add(pair);
      figures.runs++;
      figures.calls += history.calls.length;
      figures.done += history.calls.filter(({ told }) => told === "done").length;
      figures.reads += history.reads.length;
      figures.expired += history.calls.filter(({ why, deadline }) => deadline && why === "REQUEST_EXPIRED").length;
      figures.void += history.calls.filter(({ why }) => why === "REQUEST_VOID").length;
      const standstills = listStandstills(history);
      for (const call of history.calls)
        if (standstills.some((each) => overlaps(each, call))) figures["calls during a starved standstill"]++;
    }
  };
  await Promise.all(Array.from({ length: Math.min(parallel, times) }, work));
  const undrawn = listPossiblePairs().filter((pair) => !pairs.has(pair));
  return { figures: { ...figures, ...(times > 1 && { "pairs never drawn": undrawn.join(", ") || "none" }) }, faults };
}

async function play(chain: Chain, plan: Plan, seed: number, history: History): Promise<void> {
  const { steps } = plan;
  const began = performance.now();
  const now = (): number => Math.round(performance.now() - began);
  const callers = new Callers(chain, SeededRandom.createNamedStream(seed, "callers"), history, now);
  const traffic = { busyUntil: 0, isOver: false };
  const makeCalls = async (): Promise<void> => {
    while (!traffic.isOver) {
      callers.begin();
      await sleep(now() < traffic.busyUntil ? CALL_EVERY_MS.busy : CALL_EVERY_MS.quiet);
    }
  };
  const act = async (name: ActionName, random: SeededRandom): Promise<void> => {
    const start = now();
    traffic.busyUntil = start + BUSY_MS;
    const running = getAction(name).run({ chain, callers, random, now } satisfies Scene);
    for (const entry of listEntries(plan)) callers.begin(entry);
    const facts = await running;
    if (getAction(name).uses.includes("processes")) await chain.awaitReady();
    history.actions.push({ name, start, end: now(), ...facts });
    traffic.busyUntil = now() + BUSY_MS;
    callers.repeatJournal();
  };
  const stopWatching = watchMachine(history, now);
  try {
    await chain.found();
    traffic.busyUntil = now() + BUSY_MS;
    void makeCalls();
    callers.begin("nonce");
    await Promise.all([callers.makeRareCall(), sleep(BUSY_MS)]);
    const random = SeededRandom.createNamedStream(seed, "operators");
    for (let index = 0; index < steps.length; index++) {
      const first = act(steps[index].action, random.split());
      const other = steps[index + 1]?.overlaps ? ([steps[++index].action, random.split()] as const) : undefined;
      const second = other && sleep(random.between(0, 1_500)).then(() => act(...other));
      for (const result of await Promise.allSettled([first, second]))
        if (result.status === "rejected") throw result.reason;
      await sleep(index === steps.length - 1 ? 8_000 : random.pick([1_000, 6_000, 14_000]));
      await callers.makeRareCall();
      if (index === steps.length - 1 || random.chance(MASS_REPETITION_CHANCE)) await callers.repeatSuccesses();
      if (random.chance(BURST_CHANCE[plan.application])) await callers.makeBurst();
    }
    callers.repeatJournal();
    traffic.isOver = true;
    await callers.awaitAnswers();
    history.executions.push(...(await readExecutions(chain)));
  } finally {
    traffic.isOver = true;
    stopWatching();
    await callers.awaitAnswers();
    await stopGateway(chain);
    for (const relay of chain.relays.values()) relay.close();
  }
}

async function readExecutions({ library, producers, plan }: Chain): Promise<Execution[]> {
  const client = new library.CairnClient(producers[0].url, { onStale: () => undefined });
  const how = { linearizable: true, timeoutMs: STEP_MS };
  if (plan.application === "kv") {
    // A key has the height of its last write as its version, so a second execution changes the result.
    await client.kvGet("none", how);
    const entries: KvEntry[] = [];
    for (let more = true; more;) {
      const after = entries.at(-1)?.key;
      const page = await client.kvRange("order ", { limit: 1_000, ...(after !== undefined && { after }) });
      entries.push(...page.entries);
      ({ more } = page);
    }
    return entries.map(({ key, version }) => ({ order: Buffer.from(key).toString(), size: 0, result: version }));
  }
  const log = (await client.for("orders").query.log({}, how)) as (Execution & { readonly serial: number })[];
  return log.map(({ serial, ...execution }) => ({ ...execution, result: { serial, size: execution.size } }));
}

/** Describes each kind of violation by its first example. */
function describeViolations(history: History): string[] {
  const kinds = Map.groupBy(checkHistory(history), ({ rule, by }) => `${rule} (${("why" in by && by.why) || by.told})`);
  return [...kinds].map(([kind, all]) => {
    const entries = [...new Set(all.map(({ by }) => by.entry))].join(", ");
    return `A call ${kind}, ${all.length} times, by ${entries}: ${JSON.stringify(all[0].by).slice(0, 900)}`;
  });
}

/** Lists the pairs of an entry and an action that were under way at the same time. */
function listPairs({ calls, reads, actions }: History): string[] {
  return actions.flatMap(({ name, start, end }) =>
    [...calls, ...reads]
      .filter((call) => call.start <= end && start <= call.end)
      .map(({ entry }) => `${entry}/${name}`),
  );
}
