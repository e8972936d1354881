/**
 * Two programs of one account make the same keyed payments at four producers. Programs and nodes are killed at random, and
 * halfway the quorum is away. No call may fail, and each order is paid once.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { CairnClient } from "../../../src/client/index.ts";
import { type Consortium, withConsortium } from "../../../tools/consortium/consortium.ts";
import { killOnExit, poll } from "../../../tools/network/processes.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import type { SoakOptions, SoakReport } from "../underLoad.ts";

const SOURCE = `
import { accounts, allow } from "cairn-ledger/accounts/v2";
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

export default application("payments", { paid: collection<number, number>(), totals: collection<number>() })
  .idempotencyKeys()
  .use(accounts())
  .operation("pay", z.object({ order: z.int() }), allow(), ({ order }, { paid, totals }) => {
    paid.set(order, (paid.get(order) ?? 0) + 1);
    totals.set("payments", (totals.get("payments") ?? 0) + 1);
    if (paid.get(order) === 1) totals.set("orders", (totals.get("orders") ?? 0) + 1);
    return order;
  })
  .query("totals", z.object({}), (_, { totals }) => Object.fromEntries(totals.entries()));
`;

/** Programs that report nothing for this long are stuck, also on a busy machine. */
const STUCK_MS = 300_000;

/** Runs a back end, and starts it again with the orders that it has not reported. */
class Program {
  /** The id of the transaction that has paid each order, as the program reports it. */
  readonly paid = new Map<number, string>();
  readonly errors = new Map<number, string>();
  readonly #words: readonly string[];
  readonly #orders: readonly number[];
  #child: ChildProcess | undefined;

  constructor(words: readonly string[], orders: readonly number[]) {
    this.#words = words;
    this.#orders = orders;
  }

  get reported(): number {
    return this.paid.size + this.errors.size;
  }

  start(): void {
    const file = fileURLToPath(new URL("./payerProgram.ts", import.meta.url));
    const child = spawn(process.execPath, [file, ...this.#words], { stdio: ["pipe", "pipe", "inherit"] });
    killOnExit((this.#child = child), () => child.kill("SIGKILL"));
    child.stdin.on("error", () => undefined);
    child.stdin.end(JSON.stringify(this.#orders.filter((order) => !this.paid.has(order) && !this.errors.has(order))));
    createInterface({ input: child.stdout }).on("line", (line) => {
      // A kill can cut the last line.
      if (!line.endsWith("}")) return;
      const { order, id, result, error = `the result is ${result}` } = JSON.parse(line);
      if (result === order) this.paid.set(order, id);
      else this.errors.set(order, error);
    });
  }

  async kill(): Promise<void> {
    if (this.#child?.kill("SIGKILL") === true) await once(this.#child, "close");
  }
}

export function payOnce(options: SoakOptions): Promise<SoakReport> {
  return withConsortium({ producers: 4, followers: 0, basePort: options.port, source: SOURCE }, async (consortium) => {
    await consortium.startAll();
    const urls = consortium.nodes.map(({ url }) => url);
    const orders = Array.from({ length: options.transactions }, (_, order) => order);
    const programs = [urls, urls.toReversed()].map(
      (own) => new Program([consortium.nodes[0].node.dir, ...own], orders),
    );
    try {
      for (const program of programs) program.start();
      const figures = await harm(consortium, programs, options);
      const totals = await new CairnClient(urls).for("payments").query.totals({}, { linearizable: true });
      const [first, second] = programs;
      const errors = programs.flatMap((program) => [...program.errors.values()]);
      const differing = orders.filter((order) => first.paid.get(order) !== second.paid.get(order));
      const faults = [
        errors.length > 0 && `${errors.length} calls have failed, the first with ${errors[0]}`,
        differing.length > 0 && `the programs report different transactions for ${differing.length} orders`,
        totals.orders !== orders.length && `${totals.orders} of ${orders.length} orders are paid`,
        totals.payments !== totals.orders && `${totals.payments} payments were made for ${totals.orders} orders`,
      ];
      return { figures: { ...figures, ...totals }, faults: faults.filter((fault) => fault !== false) };
    } finally {
      await Promise.all(programs.map((program) => program.kill()));
    }
  });
}

/** Kills a program or a node at random points of the progress, and returns when both programs have reported all orders. */
async function harm({ nodes }: Consortium, programs: readonly Program[], options: SoakOptions) {
  const { transactions, times, seconds, seed, note } = options;
  const random = new SeededRandom(seed);
  const kills = { "kills of programs": 0, "kills of nodes": 0 };
  const awaitReports = (count: number) =>
    poll(`${count} reports`, STUCK_MS, async () => programs[0].reported + programs[1].reported >= count || undefined);
  for (let time = 0; time < times; time++) {
    await awaitReports(Math.floor((2 * transactions * (time + random.next())) / (times + 1)));
    if (time === times >> 1) {
      note(
        `  the quorum is away for ${seconds} s, after ${programs.map(({ reported }) => reported).join(" and ")} reports`,
      );
      const away = random.shuffled(nodes).slice(0, 2);
      await Promise.all(away.map((node) => node.stop("SIGKILL")));
      await sleep(1_000 * seconds);
      await Promise.all(away.map((node) => node.start()));
    } else if (time % 2 === 0) {
      const program = random.pick(programs);
      await program.kill();
      program.start();
      kills["kills of programs"]++;
    } else {
      const node = random.pick(nodes);
      await node.stop("SIGKILL");
      await node.start();
      kills["kills of nodes"]++;
    }
  }
  await awaitReports(2 * transactions);
  return kills;
}
