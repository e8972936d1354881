/**
 * `cairn bench lanes`: measures how much bulk transfer delays consensus messages on the same link, and how much flow
 * control slows the bulk transfer. A lane is one channel within a link. One process sends short messages on the lane
 * `urgent`, which a second process echoes, while the lane `bulk` is loaded.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { connect, createServer, type Socket } from "node:net";
import { monitorEventLoopDelay, PerformanceObserver } from "node:perf_hooks";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { z } from "zod";
import {
  DEFAULT_LIMITS,
  type Init,
  type LinkEvents,
  LinkLayer,
  type LinkLimits,
  type PeerKey,
} from "../../net/link/index.ts";
import { medianBy, quantile, round } from "./statistics.ts";
import { duration, flag, type FlagsOf, integer } from "./flags.ts";
import { defineBenchmark, formatRowsAsMarkdown, repeatInterleaved } from "./runner.ts";

const FIGURES = ["p50Ms", "p90Ms", "p99Ms", "bulkMegabytesPerSecond"] as const;
type Figure = (typeof FIGURES)[number];

interface ModeResult {
  readonly mode: string;
  readonly bulk: Mode["bulk"];
  readonly median: Readonly<Record<Figure, number>>;
  readonly runs: readonly LanesRow[];
}

function makeCommand() {
  return new Command("bench lanes")
    .description(
      "Measures how much bulk transfer delays short messages on the same link, and how fast bulk transfer is.",
    )
    .addOption(flag.seconds(3))
    .option(
      "--repeat <n>",
      "measurements of each mode; the report has the medians and all values",
      integer(1, Number.POSITIVE_INFINITY),
      3,
    )
    .option(
      "--rtt <duration>",
      "round-trip time that a proxy adds to the link; a bare number is ms",
      duration("ms", 0),
      0,
    )
    .option(
      "--only <modes>",
      `modes to measure, separated by semicolons: ${MODES.map(({ name }) => name).join("; ")}`,
      parseModes,
    )
    .option("--json", "print the report as JSON, with garbage collections and event-loop delays of both processes")
    .addHelpText(
      "after",
      "\nExamples:\n  cairn bench lanes --repeat 5\n  cairn bench lanes --rtt 50 --only 'fixed 256 KiB;paced'",
    );
}

type Flags = FlagsOf<typeof makeCommand>;

export const run = defineBenchmark(makeCommand, async (flags) => {
  const modes = MODES.filter(({ name }) => flags.only?.includes(name) ?? true);
  const measure = (mode: Mode): Promise<LanesRow> => measureBulkInterference(mode, flags.seconds, flags.rtt);
  const all = await repeatInterleaved(modes, flags.repeat, ({ name }) => name, measure);
  const rows = [...all].map(([{ name, bulk }, runs]): ModeResult => {
    const medians = FIGURES.map((figure) => [figure, medianBy(runs, (run) => run[figure])]);
    return { mode: name, bulk, median: Object.fromEntries(medians) as ModeResult["median"], runs };
  });
  return { json: { settings: flags, rows }, lines: formatReport(flags, rows) };
});

function parseModes(text: string): string[] {
  const names = text.split(";");
  if (MODES.some(({ name }) => names.includes(name))) return names;
  throw new InvalidArgumentError(`unknown mode. The modes are: ${MODES.map(({ name }) => name).join("; ")}`);
}

function formatReport({ seconds, repeat, rtt }: Flags, rows: readonly ModeResult[]): string[] {
  const formatSpread = ({ median, runs }: ModeResult, figure: Figure): string =>
    `${median[figure]} (${runs.map((each) => each[figure]).join(" ")})`;
  const listPauses = ({ runs }: ModeResult, pause: keyof Pauses): number[] =>
    runs.map(({ sender, receiver }) => Math.max(sender[pause], receiver[pause]));
  return [
    `${repeat} x ${seconds} s for each mode, round trip of the proxy ${rtt} ms; medians, with all values in parentheses`,
    formatRowsAsMarkdown(rows, {
      mode: (row) => row.mode,
      "p50 ms": (row) => formatSpread(row, "p50Ms"),
      "p90 ms": (row) => formatSpread(row, "p90Ms"),
      "p99 ms": (row) => formatSpread(row, "p99Ms"),
      "bulk MB/s": (row) => formatSpread(row, "bulkMegabytesPerSecond"),
      "longest garbage collection ms": (row) => Math.max(...listPauses(row, "longestCollectionMs")),
      "event-loop delay p99 ms": (row) => round(quantile(listPauses(row, "loopDelayP99Ms"), 0.5)),
    }),
    ...describeGoalsMet(rows),
  ];
}

/**
 * Compares the results with the latency and throughput targets: urgent messages should hardly wait for bulk transfer.
 */
function describeGoalsMet(rows: readonly ModeResult[]): string[] {
  const named = (mode: string): ModeResult["median"] | undefined => rows.find((row) => row.mode === mode)?.median;
  const [idle, unpaced, paced, limited] = ["idle", "unpaced", "paced", "paced, 100 MB/s"].map(named);
  if (idle === undefined || unpaced === undefined || paced === undefined || limited === undefined) return [];
  return [
    "",
    `paced compared with idle: p90 +${round(paced.p90Ms - idle.p90Ms)} ms (goal 1), p99 +${round(paced.p99Ms - idle.p99Ms)} ms (goal 8), ` +
      `at ${Math.round((100 * paced.bulkMegabytesPerSecond) / unpaced.bulkMegabytesPerSecond)} % of unpaced (goal 70); ` +
      `bulk at 100 MB/s: p99 +${round(limited.p99Ms - idle.p99Ms)} ms (goal 3)`,
  ];
}

// Measurement modes: each combines flow-control limits with a load on the `bulk` channel (lane).

const GiB = 2 ** 30;

interface Mode {
  readonly name: string;
  readonly limits: Partial<LinkLimits>;
  /** Load on the `bulk` channel: as much as possible, none, or this number of MB/s. */
  readonly bulk: "full" | "none" | number;
}

/** Flow-control credit so high that a sender never waits for it; only the yamux window (16 MiB) limits the transfer. */
const UNPACED: Partial<LinkLimits> = {
  credit: { startBytes: 4096 * GiB, floorBytes: 4096 * GiB, maxBytes: 4096 * GiB, refillBytes: GiB },
};

/** Size of a window that does not grow with the round trip, like the default window of yamux. */
const FIXED_BYTES = 256 * 1024;
const FIXED_WINDOW: Partial<LinkLimits> = {
  credit: { ...DEFAULT_LIMITS.credit, floorBytes: FIXED_BYTES, maxBytes: FIXED_BYTES },
};

const MODES: readonly Mode[] = [
  { name: "idle", limits: {}, bulk: "none" },
  { name: "unpaced", limits: UNPACED, bulk: "full" },
  { name: "fixed 256 KiB", limits: FIXED_WINDOW, bulk: "full" },
  { name: "paced", limits: {}, bulk: "full" },
  { name: "paced, 100 MB/s", limits: {}, bulk: 100 },
];

const ECHO_BYTES = 200;
const ECHO_EVERY_MS = 1;
/** Size of a frame on the `bulk` channel, similar to a message with a range of blocks. */
const BULK_FRAME_BYTES = 1024 * 1024;
const BULK_QUEUED_BYTES = 4 * 1024 * 1024;
/** Frame size for a rate-limited load. Small frames keep the rate even from one millisecond to the next. */
const LIMITED_FRAME_BYTES = 64 * 1024;
const WARM_UP_MS = 500;
const START_MS = 20_000;

interface LanesRow {
  readonly echoes: number;
  readonly p50Ms: number;
  readonly p90Ms: number;
  readonly p99Ms: number;
  readonly bulkMegabytesPerSecond: number;
  readonly creditWaits: number;
  readonly sender: Pauses;
  readonly receiver: Pauses;
}

async function measureBulkInterference(mode: Mode, seconds: number, roundTripMs: number): Promise<LanesRow> {
  const children: ChildProcess[] = [];
  const source = await TrafficSource.start(mode);
  try {
    let port = source.port;
    if (roundTripMs > 0) port = Number(await spawnChild(children, ["proxy", `${port}`, `${roundTripMs / 2}`]));
    await spawnChild(children, ["echo", `127.0.0.1:${port}`, JSON.stringify(mode.limits)]);
    return await source.measure(seconds, roundTripMs);
  } finally {
    await source.stop();
    for (const child of children) child.stdin?.end();
    await Promise.all(children.map((child) => waitForExit(child)));
  }
}

const THIS_FILE = fileURLToPath(import.meta.url);

/** Starts this file in another process, and waits for its first line. */
async function spawnChild(children: ChildProcess[], argv: readonly string[]): Promise<string> {
  const child = spawn(process.execPath, [...process.execArgv, THIS_FILE, ...argv], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  children.push(child);
  return new Promise((resolve, reject) => {
    createInterface({ input: child.stdout }).once("line", resolve);
    child.once("exit", (code) =>
      reject(new Error(`the ${argv[0]} process of the benchmark ended with status ${code}`)),
    );
  });
}

function waitForExit(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null) return Promise.resolve();
  return new Promise((resolve) => child.once("exit", () => resolve()));
}

class TrafficSource {
  readonly #mode: Mode;
  readonly #pauses = monitorProcessPauses();
  readonly #payload = new Uint8Array(BULK_FRAME_BYTES).fill(7);
  #links: LinkLayer | undefined;
  #peer: PeerKey | undefined;
  #queuedBytes = 0;
  #sentBytes = 0;
  #echoed: ((atMs: number) => void) | undefined;
  #told: ((text: string) => void) | undefined;
  #up: (() => void) | undefined;

  private constructor(mode: Mode) {
    this.#mode = mode;
  }

  static async start(mode: Mode): Promise<TrafficSource> {
    const source = new TrafficSource(mode);
    source.#links = await LinkLayer.start(
      {
        privateKeySeed: makeKeySeed(1),
        listen: "127.0.0.1:0",
        getInit: () => makeHandshakeMessage("source"),
        maxPeers: 4,
        log: () => {},
        limits: mode.limits,
      },
      source.#createLinkEvents(),
    );
    return source;
  }

  get port(): number {
    return Number(/tcp\/(\d+)/.exec(this.#layer.addresses[0] ?? "")?.[1]);
  }

  get #layer(): LinkLayer {
    if (this.#links === undefined) throw new Error("not started");
    return this.#links;
  }

  stop(): Promise<void> {
    return this.#layer.stop();
  }

  async measure(seconds: number, roundTripMs: number): Promise<LanesRow> {
    const peer = this.#peer ?? (await this.#waitForLink());
    const stopBulk = this.#startBulkTransfer(peer);
    // Warms up first, because the flow-control window takes several round trips to grow to its full size.
    await this.#measureRoundTrips(peer, WARM_UP_MS + 40 * roundTripMs);
    await this.#fetchPeerProcessPauses(peer);
    this.#pauses.drain();
    const waitsBefore = this.#layer.getStats().lanes.bulk.creditWaits;
    this.#sentBytes = 0;
    const startedAt = performance.now();
    const samples = await this.#measureRoundTrips(peer, seconds * 1000);
    const megabytes = this.#sentBytes / 1e6;
    const elapsedSeconds = (performance.now() - startedAt) / 1000;
    stopBulk();
    const creditWaits = this.#layer.getStats().lanes.bulk.creditWaits - waitsBefore;
    return {
      echoes: samples.length,
      p50Ms: round(quantile(samples, 0.5), 3),
      p90Ms: round(quantile(samples, 0.9), 3),
      p99Ms: round(quantile(samples, 0.99), 3),
      bulkMegabytesPerSecond: round(megabytes / elapsedSeconds, 1),
      creditWaits,
      sender: this.#pauses.drain(),
      receiver: await this.#fetchPeerProcessPauses(peer),
    };
  }

  #waitForLink(): Promise<PeerKey> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error("the processes of the benchmark did not connect")), START_MS);
      this.#up = () => {
        clearTimeout(timer);
        resolve(this.#peer as PeerKey);
      };
    });
  }

  #createLinkEvents(): LinkEvents {
    return {
      onLinkUp: (peer) => {
        this.#peer = peer;
        this.#up?.();
      },
      onLinkDown: (_peer, reason, detail) => {
        if (reason !== "shutdown") process.stderr.write(`the link of the benchmark broke: ${reason} ${detail}\n`);
      },
      onMessage: (_peer, lane, payload) => {
        if (lane === "urgent") this.#echoed?.(performance.now());
        else this.#told?.(Buffer.from(payload).toString());
      },
      onDrained: (peer, lane, bytes) => {
        if (lane !== "bulk") return;
        this.#queuedBytes -= bytes;
        this.#sentBytes += bytes;
        if (this.#mode.bulk === "full") this.#fillBulkQueue(peer);
      },
      onRefused: (_peer, reason, detail) => process.stderr.write(`refused: ${reason} ${detail}\n`),
    };
  }

  /**
   * Starts the load on the `bulk` channel.
   * @returns a function that stops a rate-limited load
   */
  #startBulkTransfer(peer: PeerKey): () => void {
    const { bulk } = this.#mode;
    if (bulk === "none") return () => {};
    if (bulk === "full") {
      this.#fillBulkQueue(peer);
      return () => {};
    }
    let lastMs = performance.now();
    let owedBytes = 0;
    const timer = setInterval(() => {
      const nowMs = performance.now();
      owedBytes += (nowMs - lastMs) * bulk * 1000;
      lastMs = nowMs;
      while (owedBytes >= LIMITED_FRAME_BYTES && this.#queuedBytes < BULK_QUEUED_BYTES) {
        owedBytes -= LIMITED_FRAME_BYTES;
        this.#send(peer, this.#payload.subarray(0, LIMITED_FRAME_BYTES));
      }
    }, 1);
    return () => clearInterval(timer);
  }

  #fillBulkQueue(peer: PeerKey): void {
    while (this.#queuedBytes < BULK_QUEUED_BYTES) this.#send(peer, this.#payload);
  }

  #send(peer: PeerKey, payload: Uint8Array): void {
    this.#queuedBytes += payload.length;
    this.#layer.send(peer, "bulk", [payload]);
  }

  /**
   * Sends echo messages one at a time for `ms` milliseconds.
   * @returns their round-trip times, ms
   */
  async #measureRoundTrips(peer: PeerKey, ms: number): Promise<number[]> {
    const samples: number[] = [];
    const message = new Uint8Array(ECHO_BYTES);
    for (const untilMs = performance.now() + ms; performance.now() < untilMs;) {
      const sentAtMs = performance.now();
      const atMs = await new Promise<number>((resolve) => {
        this.#echoed = resolve;
        this.#layer.send(peer, "urgent", [message]);
      });
      samples.push(atMs - sentAtMs);
      await new Promise((resolve) => setTimeout(resolve, ECHO_EVERY_MS));
    }
    return samples;
  }

  async #fetchPeerProcessPauses(peer: PeerKey): Promise<Pauses> {
    const text = await new Promise<string>((resolve) => {
      this.#told = resolve;
      this.#layer.send(peer, "urgent", [new Uint8Array(0)]);
    });
    return pausesSchema.parse(JSON.parse(text));
  }
}

// Pauses of a process: garbage collections and delays of the event loop.

const pausesSchema = z.strictObject({
  collections: z.number(),
  longestCollectionMs: z.number(),
  collectionsMs: z.number(),
  loopDelayP99Ms: z.number(),
  loopDelayMaxMs: z.number(),
});
type Pauses = z.infer<typeof pausesSchema>;

interface PauseMonitor {
  /** Returns the pauses since the last call. */
  drain(): Pauses;
}

/** Interval of the timer whose delay is measured, ms. */
const RESOLUTION_MS = 1;

function monitorProcessPauses(): PauseMonitor {
  let collectionsMs: number[] = [];
  new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) collectionsMs.push(duration);
  }).observe({ entryTypes: ["gc"] });
  const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  delay.enable();
  return {
    drain() {
      const pauses: Pauses = {
        collections: collectionsMs.length,
        longestCollectionMs: round(Math.max(0, ...collectionsMs)),
        collectionsMs: round(collectionsMs.reduce((sum, each) => sum + each, 0)),
        loopDelayP99Ms: round(delay.percentile(99) / 1e6 - RESOLUTION_MS),
        loopDelayMaxMs: round(delay.max / 1e6 - RESOLUTION_MS),
      };
      collectionsMs = [];
      delay.reset();
      return pauses;
    },
  };
}

// Returns a fixed private key seed for one of the two processes.

function makeKeySeed(number: number): Uint8Array {
  return new Uint8Array(32).fill(number);
}

function makeHandshakeMessage(name: string): Init {
  return {
    versionMajor: 1,
    versionMinor: 0,
    chainId: "bench",
    features: [],
    name,
    role: "follower",
    listenAddresses: [],
    firstHeight: 0,
    irreversibleHeight: 0,
    startNonce: process.pid.toString(16).padStart(16, "0"),
    startedAt: Date.now(),
  };
}

// The child process: either echoes `urgent` messages and discards `bulk` messages, or acts as a proxy that delays all
// bytes to simulate distance. Prints one line when ready, and exits when its standard input closes.

/** Largest number of bytes that the proxy holds back in each direction. It is more than any measured link needs. */
const PROXY_BYTES = 256 * 1024 * 1024;

async function runEchoPeer(target: string, limits: object): Promise<void> {
  const pauses = monitorProcessPauses();
  const links = await LinkLayer.start(
    {
      privateKeySeed: makeKeySeed(2),
      listen: "127.0.0.1:0",
      getInit: () => makeHandshakeMessage("sink"),
      maxPeers: 4,
      log: () => {},
      limits,
    },
    {
      onLinkUp: () => process.stdout.write("up\n"),
      onLinkDown: () => process.exit(0),
      onMessage: (peer, lane, payload) => {
        // An empty `urgent` message requests this process's garbage collection and event loop statistics.
        if (lane === "urgent" && payload.length === 0)
          links.send(peer, "chain", [Buffer.from(JSON.stringify(pauses.drain()))]);
        else if (lane === "urgent") links.send(peer, "urgent", [payload]);
      },
      onDrained: () => {},
      onRefused: (_peer, reason, detail) => process.stderr.write(`refused: ${reason} ${detail}\n`),
    },
  );
  links.setDialTarget(target);
}

/** Listens on a free port, and delays both directions by `oneWayMs`. */
function startDelayProxy(targetPort: number, oneWayMs: number): void {
  const server = createServer((near) => {
    const far = connect(targetPort, "127.0.0.1");
    for (const socket of [near, far]) socket.setNoDelay(true);
    pipeWithDelay(near, far, oneWayMs);
    pipeWithDelay(far, near, oneWayMs);
  });
  server.listen(0, "127.0.0.1", () => {
    const address = server.address();
    process.stdout.write(`${typeof address === "object" ? address?.port : ""}\n`);
  });
}

function pipeWithDelay(from: Socket, to: Socket, ms: number): void {
  const held: { readonly data: Buffer; readonly due: number }[] = [];
  let heldBytes = 0;
  const release = (): void => {
    const now = performance.now();
    while (held[0] !== undefined && held[0].due <= now) {
      const { data } = held.shift()!;
      heldBytes -= data.length;
      to.write(data);
    }
    if (heldBytes < PROXY_BYTES && from.isPaused()) from.resume();
    if (held[0] !== undefined) setTimeout(release, Math.max(1, held[0].due - now));
  };
  from.on("data", (data: Buffer) => {
    held.push({ data, due: performance.now() + ms });
    heldBytes += data.length;
    if (heldBytes >= PROXY_BYTES) from.pause();
    if (held.length === 1) setTimeout(release, ms);
  });
  from.on("close", () => to.destroy());
  from.on("error", () => to.destroy());
}

if (process.argv[1] === THIS_FILE) {
  process.stdin.resume().once("end", () => process.exit(0));
  const [role, ...rest] = process.argv.slice(2);
  if (role === "proxy") startDelayProxy(Number(rest[0]), Number(rest[1]));
  else void runEchoPeer(String(rest[0]), JSON.parse(String(rest[1])));
}
