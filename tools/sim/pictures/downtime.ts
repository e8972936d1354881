/**
 * Measures how long a network has no leader after its leader crashed, and draws the results for docs/design/failover.md.
 * `npm run generate figure16` repeats figure 16 of the Raft paper (Ongaro and Ousterhout, "In Search of an
 * Understandable Consensus Algorithm", extended version, 2014). `npm run generate bft-downtime` does the same with BFT.
 */
import { writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { runAsScript } from "../../script.ts";
import { explainNotConverged } from "../oracles/convergence.ts";
import { type FaultProfile, NO_FAULTS, NO_WORKLOAD } from "../faultProfiles.ts";
import { Simulation } from "../simulation.ts";

/** Parameters of one series of leader crash trials. */
export interface TrialPlan {
  readonly engine: "raft" | "bft";
  /** Range of the election timeout, ms. Under BFT both values are the view timeout. */
  readonly timeoutMs: readonly [low: number, high: number];
  /**
   * True if the crash closes the leader's links, which the other nodes treat as a hint that it failed. The Raft paper
   * has no such hint.
   */
  readonly hint: boolean;
  readonly count: number;
}

export interface Trials extends TrialPlan {
  /** Times until another producer leads, ms, ascending. A trial that timed out counts as TRIAL_TIMEOUT_MS. */
  readonly downMs: readonly number[];
  /** Times until a transaction is committed again, ms, ascending; only under BFT. */
  readonly uncommittedMs: readonly number[];
  /** Number of trials, keyed by the number of view changes that the crash caused; only under BFT. */
  readonly views: Readonly<Record<number, number>>;
}

/** Timeout of a failover trial, ms. The plot in the Raft paper ends at the same value. */
const TRIAL_TIMEOUT_MS = 10_000;
/** Number of trials per simulated network. Further trials run in a new network with another seed. */
const TRIALS_PER_NETWORK = { raft: 50, bft: 25 };

/**
 * A message takes 5 to 6 ms, and a write 3 ms or a little more. So request, write and answer take about the 15 ms of
 * the Raft paper.
 */
const ASSUMED_LATENCIES: FaultProfile = {
  ...NO_FAULTS,
  latency: { lowMs: 5, highMs: 5.5, jitter: 0.1, tailChance: 0, tailMs: 0 },
  disk: { typicalMs: 4, capMs: 5 },
  redialMs: 5,
};

export function runFailoverTrials(plan: TrialPlan): Trials {
  const downMs: number[] = [];
  const uncommittedMs: number[] = [];
  const views: Record<number, number> = {};
  for (let seed = 1; downMs.length < plan.count; seed++) {
    const network = startNetwork(plan, seed);
    for (let i = 0; i < TRIALS_PER_NETWORK[plan.engine] && downMs.length < plan.count; i++) {
      const trial =
        plan.engine === "bft" ? measureBftLeaderCrash(network, plan.hint) : measureLeaderCrash(network, plan.hint);
      downMs.push(trial.downMs);
      if (trial.uncommittedMs !== undefined) uncommittedMs.push(trial.uncommittedMs);
      if (trial.views !== undefined) views[trial.views] = (views[trial.views] ?? 0) + 1;
    }
  }
  const ascending = (a: number, b: number): number => a - b;
  return { ...plan, downMs: downMs.sort(ascending), uncommittedMs: uncommittedMs.sort(ascending), views };
}

function startNetwork({ engine, timeoutMs: [lowMs, highMs] }: TrialPlan, seed: number): Simulation {
  const settings =
    engine === "bft"
      ? { viewTimeoutMs: lowMs }
      : {
          electionTimeoutMs: lowMs,
          electionSpread: (highMs - lowMs) / lowMs,
          // This is half of the smallest timeout, as in the paper.
          heartbeatMs: lowMs / 2,
          brokenLinkJitterMs: Math.min(50, lowMs),
        };
  const producers = engine === "bft" ? 4 : 5;
  const network = new Simulation({
    seed,
    engine,
    producers,
    faults: ASSUMED_LATENCIES,
    workload: NO_WORKLOAD,
    settings,
  });
  network.startAll();
  return network;
}

interface Trial {
  readonly downMs: number;
  readonly uncommittedMs?: number;
  readonly views?: number;
}

/**
 * Runs until all nodes are up and linked, and nothing is pending. Then waits for a random part of a heartbeat interval.
 */
function runUntilStable(network: Simulation): void {
  while (explainNotConverged(network) !== undefined) network.advance(50);
  network.advance(200);
  network.advance(network.random.between(0, network.settings.heartbeatMs));
}

/** Returns the time until a condition holds, ms. */
function measureMsUntil(network: Simulation, sinceMs: number, holds: () => boolean): number {
  while (!holds() && network.nowMs < sinceMs + TRIAL_TIMEOUT_MS) network.advance(0.5);
  return network.nowMs - sinceMs;
}

function measureLeaderCrash(network: Simulation, hint: boolean): Trial {
  // Submit a transaction first, because a leader sends heartbeats at the Raft paper's rate only after a recent block.
  network.workload.submitNewTransactions(network.node(0), 1);
  runUntilStable(network);
  const old = network.findLeader();
  if (old === undefined) return measureLeaderCrash(network, hint);
  // If `hint` is false, crash silently: the links stay up, so followers detect the crash only by their election timers.
  network.crash(old, !hint);
  const downMs = measureMsUntil(network, network.nowMs, () => network.findLeader() !== undefined);
  network.start(old);
  return { downMs };
}

/**
 * Crashes the BFT leader and measures the downtime. Each other node receives a transaction at the crash, because an
 * idle BFT network elects no leader.
 */
function measureBftLeaderCrash(network: Simulation, hint: boolean): Trial {
  while (network.findLeader() === undefined) {
    network.workload.submitNewTransactions(network.node(0), 1);
    network.advance(1_000);
  }
  runUntilStable(network);
  const old = network.findLeader() as number;
  const { view } = network.node(old).replica.engineStatus;
  network.crash(old, !hint);
  const others = network.nodes.filter((node) => node.isUp);
  for (const node of others) network.workload.submitNewTransactions(node, 1);
  const began = network.nowMs;
  const { height } = network.oracles.finality;
  const downMs = measureMsUntil(network, began, () => network.findLeader() !== undefined);
  const uncommittedMs = measureMsUntil(network, began, () => network.oracles.finality.height > height);
  const views = Math.max(...others.map(({ replica }) => replica.engineStatus.view)) - view;
  network.start(old);
  return { downMs, uncommittedMs, views };
}

/**
 * Computes summary statistics of the trials' downtimes.
 * @param downMs times without a leader, ascending, at least one
 */
function computeStatistics(downMs: readonly number[]) {
  const at = (share: number): number =>
    Math.round(downMs[Math.min(downMs.length - 1, Math.floor(share * downMs.length))] as number);
  return {
    trials: downMs.length,
    minMs: at(0),
    medianMs: at(0.5),
    meanMs: Math.round(downMs.reduce((sum, each) => sum + each, 0) / downMs.length),
    p99Ms: at(0.99),
    worstMs: at(1),
    givenUp: downMs.filter((each) => each >= TRIAL_TIMEOUT_MS).length,
  };
}

/** Formats a cell of a table: median, mean, p99 and worst. */
function formatCell(downMs: readonly number[]): string {
  const { medianMs, meanMs, p99Ms, worstMs, givenUp, trials } = computeStatistics(downMs);
  const up = givenUp > 0 ? ` (${givenUp} of ${trials} given up)` : "";
  return `${medianMs}, ${meanMs}, ${p99Ms}, ${worstMs}${up}`;
}

/** A plot and its table, which are generated together. */
interface Figure {
  readonly file: string;
  readonly title: string;
  readonly plans: readonly Omit<TrialPlan, "count">[];
  readonly panels: readonly { readonly title: string; readonly includesTrials: (trials: Trials) => boolean }[];
  readonly formatLabel: (trials: Trials) => string;
  readonly summarize: (trials: Trials) => Readonly<Record<string, unknown>>;
  readonly formatTable: (all: readonly Trials[]) => readonly string[];
}

const TIMEOUT_RANGES = [
  [150, 150],
  [150, 151],
  [150, 155],
  [150, 175],
  [150, 200],
  [150, 300],
  [12, 24],
  [25, 50],
  [50, 100],
  [100, 200],
] as const;
/** The only results that the Raft paper's text states for its figure 16, ms, by election timeout range. */
const RAFT_PAPER_TIMES: Readonly<Record<string, string>> = {
  "150-150": "consistently above 10,000",
  "150-155": "median 287",
  "150-200": "worst 513",
  "12-24": "mean 35, worst 152",
};
const VIEW_TIMEOUTS_MS = [100, 250, 500, 1_000];

const hasMinTimeoutOf150Ms = ({ timeoutMs: [low] }: Trials): boolean => low === 150;
const hasMaxTimeoutTwiceMin = ({ timeoutMs: [low, high] }: Trials): boolean => high === 2 * low;
const formatTimeoutRange = ({ timeoutMs }: Trials): string => timeoutMs.join("-");

const FIGURES: Readonly<Record<string, Figure>> = {
  figure16: {
    file: "figure16",
    title: "Time without a leader after a crash, five servers",
    plans: [false, true].flatMap((hint) =>
      TIMEOUT_RANGES.map((timeoutMs) => ({ engine: "raft", timeoutMs, hint }) as const),
    ),
    panels: [
      {
        title: "More randomness, without the hint",
        includesTrials: (each) => !each.hint && hasMinTimeoutOf150Ms(each),
      },
      {
        title: "Longer timeouts, without the hint",
        includesTrials: (each) => !each.hint && hasMaxTimeoutTwiceMin(each),
      },
      {
        title: "More randomness, with the broken link as a hint",
        includesTrials: (each) => each.hint && hasMinTimeoutOf150Ms(each),
      },
      {
        title: "Longer timeouts, with the broken link as a hint",
        includesTrials: (each) => each.hint && hasMaxTimeoutTwiceMin(each),
      },
    ],
    formatLabel: (trials) => `${formatTimeoutRange(trials)} ms`,
    summarize: (trials) => ({
      range: formatTimeoutRange(trials),
      hint: trials.hint,
      ...computeStatistics(trials.downMs),
    }),
    formatTable: (all) => [
      "| timeout ms | paper's text | median, mean, p99, worst without the hint | with it |",
      "|--:|---|---|---|",
      ...all.slice(0, TIMEOUT_RANGES.length).map((without, i) => {
        const range = formatTimeoutRange(without);
        const withHint = all[i + TIMEOUT_RANGES.length] as Trials;
        return `| ${range} | ${RAFT_PAPER_TIMES[range] ?? ""} | ${formatCell(without.downMs)} | ${formatCell(withHint.downMs)} |`;
      }),
    ],
  },
  "bft-downtime": {
    file: "bftDowntime",
    title: "Time without a leader after a crash, four producers under BFT",
    plans: [false, true].flatMap((hint) =>
      VIEW_TIMEOUTS_MS.map((timeout) => ({ engine: "bft", timeoutMs: [timeout, timeout], hint }) as const),
    ),
    panels: [
      { title: "Without the hint", includesTrials: ({ hint }) => !hint },
      { title: "With the broken link as a hint", includesTrials: ({ hint }) => hint },
    ],
    formatLabel: ({ timeoutMs: [timeout] }) => `view timeout ${timeout} ms`,
    summarize: ({ timeoutMs: [viewTimeoutMs], hint, downMs, uncommittedMs, views }) => ({
      viewTimeoutMs,
      hint,
      ...computeStatistics(downMs),
      undecidedMs: computeStatistics(uncommittedMs),
      views,
    }),
    formatTable: (all) => [
      "| view timeout ms | hint | until another leads: median, mean, p99, worst ms | until something is committed | views a crash costs: trials |",
      "|--:|---|---|---|---|",
      ...all.map(({ timeoutMs: [timeout], hint, downMs, uncommittedMs, views }) => {
        const costs = Object.entries(views).map(([many, times]) => `${many}: ${times}`);
        const cells = [
          timeout,
          hint ? "with" : "without",
          formatCell(downMs),
          formatCell(uncommittedMs),
          costs.join(", "),
        ];
        return `| ${cells.join(" | ")} |`;
      }),
    ],
  },
};

/** Runs each set of trials on a thread of its own, as many at once as there are cores. */
async function runTrialsInParallel(plans: readonly TrialPlan[]): Promise<Trials[]> {
  const waiting = [...plans.entries()];
  const answers: Trials[] = [];
  const work = async (): Promise<void> => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [index, plan] = next;
      answers[index] = await new Promise<Trials>((resolve, reject) => {
        const worker = new Worker(new URL(import.meta.url), { workerData: plan });
        worker.once("message", resolve).once("error", reject);
      });
      process.stderr.write(`${plan.timeoutMs.join("-")} ms ${plan.hint ? "with" : "without"} the hint: done\n`);
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
  return answers;
}

/**
 * Runs a figure's trials, writes its SVG plot and JSON statistics to docs/design, and prints the table for
 * docs/design/failover.md.
 */
async function makeFigure(name: string, count: number): Promise<void> {
  const figure = FIGURES[name];
  if (figure === undefined) throw new RangeError(`${name}: choose one of ${Object.keys(FIGURES).join(", ")}`);
  if (!Number.isSafeInteger(count) || count < 1) throw new RangeError(`${count}: not a number of trials`);
  const all = await runTrialsInParallel(figure.plans.map((plan) => ({ ...plan, count })));
  const panels = figure.panels.map(({ title, includesTrials }) => ({
    title,
    curves: all.filter(includesTrials).map((each) => ({ label: figure.formatLabel(each), downMs: each.downMs })),
  }));
  const file = join(import.meta.dirname, "../../../docs/design", figure.file);
  writeFileSync(`${file}.json`, `${JSON.stringify(all.map(figure.summarize), null, 2)}\n`);
  writeFileSync(`${file}.svg`, drawCurves(figure.title, panels));
  process.stdout.write(`${figure.formatTable(all).join("\n")}\n`);
}

// Draws cumulative distributions of the time without a leader, on a logarithmic time axis, as in the Raft paper.

const WIDTH = 620;
const HEIGHT = 300;
const LEFT = 64;
const TOP = 50;
const GAP = 84;
const FROM_MS = 10;
const TO_MS = 10_000;
const COLOURS = ["#222d38", "#9a7412", "#b4502a", "#a83263", "#2f7d4f", "#2563a8"];

const STYLE = `
  text { font-family: "Helvetica Neue", Helvetica, Arial, sans-serif; font-size: 12px; fill: #26323c }
  .title { font-size: 14px; font-weight: bold }
  .axis { fill: #7d8890; font-size: 11px }
  .grid { stroke: #e3e7ea }
`;

/** One plotted curve: the downtimes of one series of trials. */
interface Curve {
  readonly label: string;
  /** Times without a leader, ascending. */
  readonly downMs: readonly number[];
}

interface Panel {
  readonly title: string;
  readonly curves: readonly Curve[];
}

/**
 * Draws the panels, two per row.
 * @returns an SVG
 */
function drawCurves(title: string, panels: readonly Panel[]): string {
  const width = 2 * (LEFT + WIDTH) + 40;
  const height = Math.ceil(panels.length / 2) * (HEIGHT + GAP) + 20;
  const drawn = panels.map((panel, index) => {
    const [x, y] = [LEFT + (index % 2) * (WIDTH + LEFT), TOP + Math.floor(index / 2) * (HEIGHT + GAP)];
    return `<g transform="translate(${x},${y})">${drawPanel(panel)}</g>`;
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img">`,
    `<title>${title}</title>`,
    `<style>${STYLE}</style><rect width="100%" height="100%" fill="#fff"/>`,
    ...drawn,
    "</svg>",
    "",
  ].join("\n");
}

function drawPanel({ title, curves }: Panel): string {
  const parts = [`<text class="title" x="0" y="-16">${title}</text>`];
  for (const share of [0, 20, 40, 60, 80, 100]) {
    const y = HEIGHT * (1 - share / 100);
    parts.push(
      `<line class="grid" x1="0" y1="${y}" x2="${WIDTH}" y2="${y}"/><text class="axis" x="-8" y="${y + 4}" text-anchor="end">${share} %</text>`,
    );
  }
  for (const ms of [10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000]) {
    parts.push(
      `<line class="grid" x1="${scaleX(ms)}" y1="0" x2="${scaleX(ms)}" y2="${HEIGHT}"/><text class="axis" x="${scaleX(ms)}" y="${HEIGHT + 16}" text-anchor="middle">${ms}</text>`,
    );
  }
  parts.push(
    `<text class="axis" x="${WIDTH / 2}" y="${HEIGHT + 34}" text-anchor="middle">time without a leader, ms</text>`,
  );
  curves.forEach((each, index) => parts.push(drawCurve(each, index)));
  return parts.join("\n");
}

function drawCurve({ label, downMs }: Curve, index: number): string {
  const colour = COLOURS[index % COLOURS.length];
  const points = downMs.map(
    (ms, at) => `${scaleX(ms).toFixed(1)},${(HEIGHT * (1 - (at + 1) / downMs.length)).toFixed(1)}`,
  );
  // Place the legend at the left edge, which the curves leave free because every election takes at least a few round
  // trips.
  const y = 16 + 18 * index;
  return [
    `<polyline points="${scaleX(downMs[0] as number).toFixed(1)},${HEIGHT} ${points.join(" ")}" fill="none" stroke="${colour}" stroke-width="1.8"/>`,
    `<line x1="8" y1="${y}" x2="32" y2="${y}" stroke="${colour}" stroke-width="2.5"/>`,
    `<text x="38" y="${y + 4}">${label}</text>`,
  ].join("");
}

function scaleX(ms: number): number {
  const share = Math.log(Math.min(TO_MS, Math.max(FROM_MS, ms)) / FROM_MS) / Math.log(TO_MS / FROM_MS);
  return WIDTH * share;
}

if (isMainThread) {
  void runAsScript(import.meta.url, () => makeFigure(process.argv[2] ?? "", Number(process.argv[3] ?? 1_000)));
} else {
  parentPort?.postMessage(runFailoverTrials(workerData as TrialPlan));
}
