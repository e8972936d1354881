/**
 * The measurements of `cairn bench years`. They use only the CLI and the HTTP API, so they also work on other releases.
 */
import { cpSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "../../../src/client/index.ts";
import { CODE_FOLDER } from "../../../src/directory/codeFiles.ts";
import { type Consortium, readAdminKey } from "../../consortium/consortium.ts";
import { NodeProcess, runProgram } from "../../network/processes.ts";
import { readCpuSeconds, readResidentMegabytes } from "../../network/resourceUsage.ts";
import { round, sumBy } from "../statistics.ts";
import { signOperations } from "../project.ts";
import { fetchAsOwner } from "../../network/fetchAsOwner.ts";

export const ROWS = ["start", "backup", "nightly", "restore", "join", "replay"] as const;

/** The measurements of one row. All are absent if the measured event never happened. */
export interface Figures {
  readonly seconds?: number;
  readonly processorSeconds?: number;
  readonly mebibytes?: number;
}

interface Options {
  /** Path of the `cairn` executable under test. */
  readonly command: string;
  /** Duration of the write load before the node is killed, and of the idle measurement, s. */
  readonly seconds: number;
  readonly report: (what: string, figures: Figures) => void;
}

/** Returns the elapsed time, and the CPU time of the commands that ran meanwhile plus the CPU time of `node`. */
type Stopwatch = (node?: NodeProcess) => Figures;

/** Blocks written before the nightly backup: about one day's worth on the large chain. */
const NIGHTLY_BLOCKS = 55;
const COMMAND_TIMEOUT_MS = 86_400_000;
/** Time without progress after which a node counts as stalled, ms. */
const STALL_MS = 120_000;
/** Shortest interval between status requests, ms. Each request costs the measured node CPU time. */
const POLL_MS = 100;

export class AgedChainBenchmark {
  readonly #options: Options;
  readonly #producers: readonly NodeProcess[];
  /** The producer that receives the writes, and is backed up. */
  readonly #source: NodeProcess;
  readonly #follower: NodeProcess;
  readonly #backup: string;
  #firstBackup: Figures | undefined;
  #articles = 0;
  #writtenHeight = 0;

  constructor({ nodes }: Consortium, options: Options) {
    this.#options = options;
    this.#producers = nodes.slice(0, -1);
    this.#source = nodes[0] as NodeProcess;
    this.#follower = nodes.at(-1) as NodeProcess;
    this.#backup = `${this.#source.node.dir}.backup`;
  }

  /** Starts the producers, and resolves once they have committed new blocks and each has a signed snapshot. */
  async startProducers(): Promise<void> {
    await Promise.all(this.#producers.map((node) => node.start([], this.#options.command)));
    await this.#writeWhile((written) => written < 2);
    for (const node of this.#producers)
      if (!(await awaitProgress(async () => (await node.fetchStatus()).snapshot !== undefined)))
        throw new Error(`${node.node.name} has no signed snapshot:\n${node.stderr}`);
  }

  measure(row: (typeof ROWS)[number]): Promise<void> {
    const rows = {
      start: () => this.#measureRestart(),
      backup: () => this.#measureBackup(),
      nightly: () => this.#measureNightlyBackup(),
      restore: () => this.#measureRestore(),
      join: () => this.#measureJoin(row, []),
      replay: () => this.#measureJoin(row, ["--set", "storage.snapshotSeconds=0"]),
    };
    return rows[row]();
  }

  async #measureRestart(): Promise<void> {
    const { command, seconds, report } = this.#options;
    const node = this.#producers[1] as NodeProcess;
    await Promise.all([this.#writeWhile(() => node.running), sleep(seconds * 1_000).then(() => node.stop("SIGKILL"))]);
    const stopwatch = startStopwatch();
    await node.start([], command);
    await this.#awaitServing(node);
    report("start after kill -9", stopwatch(node));
    await sleep(seconds * 1_000);
    const before = readCpuSeconds(node.pid);
    await sleep(seconds * 1_000);
    const processorSeconds = round(readCpuSeconds(node.pid) - before);
    report("idle node", { seconds, processorSeconds, mebibytes: readResidentMegabytes(node.pid) });
  }

  async #measureBackup(): Promise<void> {
    const { report } = this.#options;
    report("first backup", await this.#ensureBackup());
    const weigh = (isCounted: (name: string) => boolean): Figures => {
      const names = readdirSync(this.#backup, { recursive: true, encoding: "utf8" }).filter(isCounted);
      return { mebibytes: round(sumBy(names, (name) => statSync(join(this.#backup, name)).size) / 2 ** 20) };
    };
    report(
      "backup without its snapshot",
      weigh((name) => !name.includes("snapshot")),
    );
    report(
      "code in the backup",
      weigh((name) => name.startsWith(CODE_FOLDER)),
    );
  }

  async #measureNightlyBackup(): Promise<void> {
    await this.#ensureBackup();
    const canAudit = (await this.#runCli("backup", "verify", "--help")).includes("--audit");
    const flags = canAudit ? ["--audit", await this.#createInitialAudit()] : [];
    await this.#writeWhile((written) => written < NIGHTLY_BLOCKS);
    const stopwatch = startStopwatch();
    const genesis = join(this.#source.node.dir, "genesis.json");
    await this.#runCli("backup", "create", this.#source.url, this.#backup, "--genesis", genesis);
    await this.#runCli("backup", "verify", this.#backup, ...flags);
    this.#options.report("nightly backup with its check", stopwatch());
  }

  /**
   * Creates the audit folder that the previous night's backup verification would have left. The audit starts from a
   * snapshot, which saves minutes of re-executing five years of blocks.
   * @returns the audit folder
   */
  async #createInitialAudit(): Promise<string> {
    const { dir } = this.#source.node;
    const [snapshot, restored, audit] = [`${dir}.snapshot`, `${dir}.restored`, `${dir}.audit`];
    await this.#runCli("snapshot", "create", dir, "--out", snapshot, "--signed");
    await this.#runCli(
      "snapshot",
      "restore",
      snapshot,
      restored,
      "--trust-source",
      "--genesis",
      join(dir, "genesis.json"),
    );
    await this.#runCli("inspect", restored, "verify", "--audit", audit);
    await this.#runCli("backup", "verify", this.#backup, "--audit", audit);
    return audit;
  }

  /** Measures a restore. No producer admits the restored node, so all data that it serves comes from the backup. */
  async #measureRestore(): Promise<void> {
    await this.#ensureBackup();
    const { address, url } = this.#follower.node;
    const dir = `${this.#follower.node.dir}.restore`;
    const stopwatch = startStopwatch();
    await this.#runCli("backup", "restore", this.#backup, dir, "--listen", address, "--http", new URL(url).host);
    await this.#measureNewNode("restore", dir, [], stopwatch);
  }

  async #measureJoin(row: string, flags: readonly string[]): Promise<void> {
    const dir = `${this.#follower.node.dir}.${row}`;
    cpSync(this.#follower.node.dir, dir, { recursive: true });
    await this.#measureNewNode(row, dir, flags, startStopwatch());
  }

  async #measureNewNode(row: string, dir: string, flags: readonly string[], stopwatch: Stopwatch): Promise<void> {
    const { command, report } = this.#options;
    const node = new NodeProcess({ ...this.#follower.node, dir });
    try {
      await node.start(flags, command);
      await this.#awaitServing(node);
      report(`${row}, until the node serves`, stopwatch(node));
      const isWhole = await awaitProgress(async () => {
        const { firstReceiptHeight } = await node.fetchStatus();
        return firstReceiptHeight > 1 ? firstReceiptHeight : hasReceiptsOfFirstBlock(node);
      });
      report(`${row}, until it has all history`, isWhole ? stopwatch(node) : {});
    } finally {
      await node.stop("SIGKILL");
    }
  }

  /** Waits until a node answers a query from a state that includes the last write. */
  async #awaitServing(node: NodeProcess): Promise<void> {
    const serves = await awaitProgress(async () => {
      const { height } = (await node.fetchStatus()).irreversible;
      return height < this.#writtenHeight ? height : (await fetchText(node, "/v1/query/sums")).includes("node0/buyer");
    });
    if (!serves) throw new Error(`${node.node.dir} does not serve block ${this.#writtenHeight}:\n${node.stderr}`);
  }

  /**
   * Creates the first backup, unless an earlier measurement has created it.
   * @returns the elapsed and CPU time of that backup
   */
  async #ensureBackup(): Promise<Figures> {
    if (this.#firstBackup !== undefined) return this.#firstBackup;
    const stopwatch = startStopwatch();
    const genesis = join(this.#source.node.dir, "genesis.json");
    await this.#runCli("backup", "create", this.#source.url, this.#backup, "--genesis", genesis);
    return (this.#firstBackup = stopwatch());
  }

  /** Commits transactions that each register a new article, one per block, as long as `goesOn` returns true. */
  async #writeWhile(goesOn: (written: number) => boolean): Promise<void> {
    const { chainId } = await this.#source.fetchStatus();
    const [client, admin] = [new CairnClient(this.#source.url), readAdminKey(this.#source.node.dir)];
    for (let written = 0; goesOn(written); written++) {
      const transaction = signOperations(chainId, admin, { register: { id: `new ${this.#articles++}` } });
      const outcome = await client.submit(transaction, { timeoutMs: STALL_MS });
      if (outcome.status !== "irreversible") throw new Error(`a write has failed: ${JSON.stringify(outcome)}`);
      this.#writtenHeight = outcome.height;
    }
  }

  #runCli(...words: string[]): Promise<string> {
    return runProgram(process.execPath, [this.#options.command, ...words], { withinMs: COMMAND_TIMEOUT_MS });
  }
}

function startStopwatch(): Stopwatch {
  const [began, used] = [performance.now(), readCpuSeconds(process.pid, "endedChildren")];
  return (node) => ({
    seconds: round((performance.now() - began) / 1_000),
    processorSeconds: round(readCpuSeconds(process.pid, "endedChildren") - used + readCpuSeconds(node?.pid)),
  });
}

/**
 * Polls until `ask` returns true. An error counts as no progress, since a node does not respond while it installs a
 * snapshot.
 * @returns false if the result has not changed for `STALL_MS`
 */
async function awaitProgress(ask: () => Promise<boolean | number>): Promise<boolean> {
  let last: boolean | number = false;
  const began = performance.now();
  for (let movedAt = began; performance.now() < movedAt + STALL_MS;) {
    const answer = await ask().catch(() => undefined);
    if (answer === true) return true;
    if (answer !== undefined && answer !== last) [last, movedAt] = [answer, performance.now()];
    await sleep(Math.max(POLL_MS, Math.min((performance.now() - began) / 100, STALL_MS / 10)));
  }
  return false;
}

async function hasReceiptsOfFirstBlock(node: NodeProcess): Promise<boolean> {
  const { transactions } = JSON.parse(await fetchText(node, "/v1/blocks/1")) as { transactions?: { id: string }[] };
  return (await fetchText(node, `/v1/transactions/${transactions?.[0]?.id}`)).includes('"receipt":{"ok":true');
}

async function fetchText({ url }: NodeProcess, path: string): Promise<string> {
  return (await fetchAsOwner(url + path, { signal: AbortSignal.timeout(STALL_MS) })).text();
}
