/** Watches the producers during an upgrade, and sums up waits and memory by phase. */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeProcess } from "../../../tools/network/processes.ts";
import { readCpuSeconds, readResidentMegabytes } from "../../../tools/network/resourceUsage.ts";
import type { SoakOptions, SoakReport } from "../underLoad.ts";
import type { Write } from "./issuers.ts";
import { listMemoryFaults } from "../memoryCheck.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const SAMPLE_EVERY_MS = 500;
const PRINT_EVERY_MS = 10_000;
const WAIT_MAX_MS = 2_000;
/** A migration whose progress stays the same for this long is stuck. */
const STUCK_MS = 300_000;

interface Phase {
  readonly name: string;
  readonly beganAt: number;
  /** CPU time that the first producer has used before. */
  readonly usedSeconds: number;
  /** The most that each producer has held. */
  megabytes: number[];
}

export class Timeline {
  readonly #nodes: readonly NodeProcess[];
  readonly #writes: readonly Write[];
  readonly #note: (text: string) => void;
  /** A light run shares its machine, so a write may be slow. */
  readonly #isLight: boolean;
  /** The first and the last irreversible block at which the migration was seen. */
  readonly #migrating = { from: Infinity, to: 0 };
  readonly #phases: Phase[] = [];
  readonly #watching: Promise<void>;
  #progress = { text: "", since: performance.now() };
  #endedAt: number | undefined;

  constructor(nodes: readonly NodeProcess[], writes: readonly Write[], { isLight, note }: SoakOptions) {
    this.#nodes = nodes;
    this.#writes = writes;
    this.#note = note;
    this.#isLight = isLight;
    this.#enter("before");
    this.#watching = this.#watch();
  }

  /** The phase at the first producer: `before`, `proposal`, one of a migration, or `after`. */
  get phase(): string {
    return this.#phases.at(-1).name;
  }

  beginProposal(): void {
    this.#enter("proposal");
  }

  /** Rejects if the migration fails or is stuck. */
  async awaitPhase(...names: string[]): Promise<void> {
    for (const began = performance.now(); !names.includes(this.phase); await sleep(SAMPLE_EVERY_MS / 5))
      if (this.phase === "failed" || performance.now() > Math.max(began, this.#progress.since) + STUCK_MS)
        throw new Error(`the upgrade does not go on: ${this.phase} ${this.#progress.text}`);
  }

  isMigratingAt(height: number): boolean {
    return height >= this.#migrating.from && height <= this.#migrating.to;
  }

  describeMoment(at = performance.now()): string {
    const { name } = this.#phases.findLast(({ beganAt }) => beganAt <= at);
    return `${formatSeconds(at - this.#phases[0].beganAt)} (${name})`;
  }

  print(text: string): void {
    this.#note(`  ${this.describeMoment()}: ${text}`);
  }

  async stop(): Promise<SoakReport> {
    this.#endedAt = performance.now();
    await this.#watching;
    const figures = { "all phases": this.#describeWrites(this.#writes) };
    for (const [index, { name, beganAt, usedSeconds, megabytes }] of this.#phases.entries()) {
      const endedAt = this.#phases[index + 1]?.beganAt ?? this.#endedAt;
      const writes = this.#writes.filter((each) => each.beganAt >= beganAt && each.beganAt < endedAt);
      const cpu = formatSeconds(1_000 * ((this.#phases[index + 1]?.usedSeconds ?? this.#measureCpu()) - usedSeconds));
      figures[`${index + 1}. ${name}`] =
        `${formatSeconds(endedAt - beganAt)}, CPU of node0 ${cpu}; ${this.#describeWrites(writes)}; at most MB ${megabytes.join(" ")}`;
    }
    return { figures, faults: [...this.#findFaults()] };
  }

  *#findFaults(): Generator<string> {
    const failed = this.#writes.filter(({ failure }) => failure !== undefined);
    if (failed.length > 0)
      yield `${failed.length} writes failed, the first at ${this.describeMoment(failed[0].beganAt)}: ${failed[0].failure}`;
    const slow = this.#writes.filter(({ waitMs }) => waitMs > WAIT_MAX_MS);
    if (slow.length > 0 && !this.#isLight) yield `${slow.length} writes waited more than ${WAIT_MAX_MS} ms`;
    for (const kind of ["issue", "suspend"])
      if (!this.#writes.some((each) => each.kind === kind && each.failure === undefined))
        yield `no ${kind} has succeeded`;
    yield* listMemoryFaults(this.#phases.map(({ megabytes }) => megabytes));
  }

  #enter(name: string): void {
    this.#phases.push({
      name,
      beganAt: performance.now(),
      usedSeconds: this.#measureCpu(),
      megabytes: this.#measureMemory(),
    });
    this.print("the phase begins");
  }

  #measureCpu(): number {
    return readCpuSeconds(this.#nodes[0].pid);
  }

  #measureMemory(): number[] {
    return this.#nodes.map(({ pid }) => readResidentMegabytes(pid));
  }

  async #watch(): Promise<void> {
    let printed = { at: performance.now(), writes: 0 };
    for (; this.#endedAt === undefined; await sleep(SAMPLE_EVERY_MS)) {
      await this.#readPhase().catch(() => undefined);
      const [phase, megabytes] = [this.#phases.at(-1), this.#measureMemory()];
      phase.megabytes = megabytes.map((each, index) => Math.max(each, phase.megabytes[index]));
      if (performance.now() < printed.at + PRINT_EVERY_MS) continue;
      const writes = this.#describeWrites(this.#writes.slice(printed.writes));
      const cpu = `CPU of node0 ${formatSeconds(1_000 * this.#measureCpu())}`;
      this.print([this.#progress.text, writes, cpu, `MB ${megabytes.join(" ")}`].filter(Boolean).join("; "));
      printed = { at: performance.now(), writes: this.#writes.length };
    }
  }

  async #readPhase(): Promise<void> {
    const [node] = this.#nodes;
    // Only version 2 has this query. The status comes second, because it shows no migration before the upgrade, either.
    const answer = await (await fetchAsOwner(`${node.url}/v1/query/expiring?input={"before":0}`)).json();
    const { migration, irreversible } = await node.fetchStatus();
    if (migration?.phase === "building" || migration?.phase === "converting") {
      this.#migrating.from = Math.min(this.#migrating.from, irreversible.height);
      this.#migrating.to = irreversible.height;
    }
    const name = migration?.phase ?? ("result" in answer ? "after" : this.phase);
    const text = migration?.failure
      ? JSON.stringify(migration.failure)
      : migration
        ? `${migration.entries} entries`
        : await this.#describeTrials();
    if (text !== this.#progress.text) this.#progress = { text, since: performance.now() };
    if (name !== this.phase) this.#enter(name);
  }

  async #describeTrials(): Promise<string> {
    if (this.phase !== "proposal") return "";
    const answers = await Promise.all(
      this.#nodes.map(async ({ url }) => (await fetchAsOwner(`${url}/v1/upgrade/progress`)).json()),
    );
    return answers.flatMap(({ trial }) => (trial ? `trial: ${trial.phase} ${trial.done}` : [])).join();
  }

  #describeWrites(writes: readonly Write[]): string {
    if (writes.length === 0) return "no writes";
    const sorted = writes.toSorted((a, b) => a.waitMs - b.waitMs);
    const [median, high] = [0.5, 0.99].map((share) => sorted[Math.floor(share * sorted.length)].waitMs);
    const { waitMs, beganAt, node } = sorted.at(-1);
    const failed = writes.filter(({ failure }) => failure !== undefined).length;
    const waits = `p50 ${median} ms, p99 ${high} ms, longest ${waitMs} ms via node${node} at ${this.describeMoment(beganAt)}`;
    return `${writes.length} writes, ${failed} failed, ${waits}`;
  }
}

function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
