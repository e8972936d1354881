/** Load generator of `cairn devnet --load N`. It sends N puts per second in batches, round-robin to all nodes. */

const TICK_MS = 100;
const VALUE_BYTES = 100;
const KEY_COUNT = 10_000;
const WAIT_MS = 30_000;
/** Maximum number of requests in flight. Further transactions are dropped and counted. */
const REQUESTS_MAX = 64;
/** Number of most recent requests from which the latency percentiles are computed. */
const LATENCY_SAMPLES_MAX = 256;

export interface LoadReport {
  readonly sent: number;
  readonly irreversible: number;
  readonly unsent: number;
  /** Number of transactions that did not become irreversible, by error code. */
  readonly failures: Readonly<Record<string, number>>;
  /** Median and 99th percentile of the request latency. */
  readonly p50Ms: number | undefined;
  readonly p99Ms: number | undefined;
}

export class LoadGenerator {
  readonly #perSecond: number;
  readonly #urls: readonly string[];
  readonly #failures = new Map<string, number>();
  readonly #latenciesMs: number[] = [];
  #timer: NodeJS.Timeout | undefined;
  #due = 0;
  #next = 0;
  #key = 0;
  #requests = 0;
  #sent = 0;
  #irreversible = 0;
  #unsent = 0;

  constructor(perSecond: number, urls: readonly string[]) {
    this.#perSecond = perSecond;
    this.#urls = urls;
  }

  start(): void {
    this.#timer = setInterval(() => this.#tick(), TICK_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  getReport(): LoadReport {
    const sorted = this.#latenciesMs.toSorted((a, b) => a - b);
    return {
      sent: this.#sent,
      irreversible: this.#irreversible,
      unsent: this.#unsent,
      failures: Object.fromEntries(this.#failures),
      p50Ms: sorted[Math.floor(sorted.length * 0.5)],
      p99Ms: sorted[Math.floor(sorted.length * 0.99)],
    };
  }

  #tick(): void {
    this.#due += (this.#perSecond * TICK_MS) / 1000;
    const count = Math.floor(this.#due);
    this.#due -= count;
    if (count === 0) return;
    if (this.#requests >= REQUESTS_MAX) this.#unsent += count;
    else void this.#send(count);
  }

  async #send(count: number): Promise<void> {
    this.#requests++;
    this.#sent += count;
    const url = this.#urls[this.#next++ % this.#urls.length];
    const started = performance.now();
    try {
      const response = await fetch(`${url}/v1/transactions/batch?wait=irreversible&timeout=${WAIT_MS}`, {
        method: "POST",
        headers: { "content-type": "application/x-ndjson" },
        body: this.#buildBatchBody(count),
        signal: AbortSignal.timeout(2 * WAIT_MS),
      });
      const text = await response.text();
      if (response.status === 200) this.#countOutcomes(text);
      else this.#recordFailures(`HTTP_${response.status}`, count);
      this.#latenciesMs.push(performance.now() - started);
      if (this.#latenciesMs.length > LATENCY_SAMPLES_MAX) this.#latenciesMs.shift();
    } catch {
      this.#recordFailures("UNREACHABLE", count); // The status table shows which node is down.
    } finally {
      this.#requests--;
    }
  }

  #buildBatchBody(count: number): string {
    let lines = "";
    for (let i = 0; i < count; i++) {
      const key = `load/${this.#key++ % KEY_COUNT}`;
      lines += `{"put":{"key":"${key}","value":"${String(this.#key).padEnd(VALUE_BYTES, ".")}"}}\n`;
    }
    return lines;
  }

  #countOutcomes(text: string): void {
    for (const line of text.split("\n")) {
      if (line === "") continue;
      const { status, error } = JSON.parse(line) as {
        readonly status: string;
        readonly error?: { readonly code: string };
      };
      if (status === "irreversible") this.#irreversible++;
      else this.#recordFailures(error?.code ?? status.toUpperCase(), 1);
    }
  }

  #recordFailures(code: string, count: number): void {
    this.#failures.set(code, (this.#failures.get(code) ?? 0) + count);
  }
}
