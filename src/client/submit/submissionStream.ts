/**
 * Submits many transactions over one long-lived HTTP request. Only Node.js supports full-duplex HTTP, so other
 * platforms use ordinary requests.
 *
 * The stream is worth a second way to submit because of lone writes: with a request each, they take about 1.4 times the
 * CPU time, for client and node together. With many writes in flight, batches cost the same.
 */
import type { ClientRequest, IncomingMessage } from "node:http";
import type { HeaderReader } from "../../../base/httpSemantics.ts";
import { RESULT_LINE_BYTES } from "../request/responseLimits.ts";
import { encodeBatch, type PreparedTransaction, WITH_EARLY_REFUSALS } from "./transactionEncoding.ts";

/** Maximum size of a streamed transaction. */
export const STREAMED_TRANSACTION_BYTES = 64 * 1024;
/** Maximum lifetime of a stream, ms. Nodes abort requests whose body takes a minute to arrive. */
const LIFETIME_MAX_MS = 30_000;
/** Time without a transaction after which a stream ends, ms. */
const IDLE_TIMEOUT_MS = 2_000;
const CHECK_INTERVAL_MS = 500;
const ID_OFFSET = '{"id":"'.length;
const ID_DIGITS = 64;

/** The part of Node's module `http` that is used. */
interface HttpModule {
  request(url: string, options: object): ClientRequest;
}

/** One caller's transactions, whose results are delivered together. */
interface WaitingPart {
  readonly lines: (string | undefined)[];
  left: number;
  readonly until: number;
  /** Receives the result lines, or undefined if the connection ended first. */
  readonly resolve: (lines: readonly string[] | undefined) => void;
}

export interface StreamTarget {
  /** URL of the node, without a slash at its end. */
  readonly url: string;
  readonly token: string | undefined;
  readonly wait: string;
  /** Time that the node waits for the status of each transaction, ms. */
  readonly waitMs: number;
  /** Additional time for the node's response after `waitMs`. */
  readonly answerMs: number;
  /** Receives a gateway's refusal, whose pause holds for other requests too. */
  readonly onGatewayRefusal?: (status: number, headers: HeaderReader) => void;
}

export class SubmissionStream {
  readonly #target: StreamTarget;
  readonly #request: ClientRequest;
  readonly #openedAt = performance.now();
  /** Pending submissions by transaction id. Two callers may submit the same transaction. */
  readonly #waiting = new Map<string, { readonly part: WaitingPart; readonly index: number }[]>();
  readonly #timer: ReturnType<typeof setInterval>;
  #usedAt = performance.now();
  #state: "opening" | "open" | "ending" | "closed" = "opening";
  /** Transactions that are written at the end of this turn of the event loop. */
  #unwritten: PreparedTransaction[] = [];
  #rest = "";
  #wasOpen = false;

  /**
   * Opens a stream. Returns undefined if the platform lacks full-duplex HTTP or the target is invalid. The client then
   * uses ordinary requests, which report the error.
   */
  static open(target: StreamTarget): SubmissionStream | undefined {
    const name = target.url.startsWith("https:") ? "node:https" : "node:http";
    const http = globalThis.process?.getBuiltinModule?.(name) as unknown as HttpModule | undefined;
    try {
      // Refuse a URL with credentials, as `fetch` does; Node's `http` module would send them.
      const { username, password } = new URL(target.url);
      return http && username + password === "" ? new SubmissionStream(http, target) : undefined;
    } catch {
      return undefined;
    }
  }

  private constructor(http: HttpModule, target: StreamTarget) {
    const { url, token, wait, waitMs } = target;
    this.#target = target;
    this.#request = http.request(`${url}/v1/transactions/stream?wait=${wait}&timeout=${waitMs}`, {
      method: "POST",
      agent: false,
      noDelay: true,
      headers: {
        accept: WITH_EARLY_REFUSALS,
        "content-type": "application/octet-stream",
        ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      },
    });
    const close = (): void => this.#close();
    this.#request.once("response", (response) => this.#onResponse(response)).on("error", close);
    this.#request.once("socket", (socket) => void socket.unref());
    this.#request.flushHeaders();
    this.#timer = setInterval(() => this.#checkTimeouts(), CHECK_INTERVAL_MS);
    (this.#timer as { unref?: () => void }).unref?.();
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }
  /** True once the stream is ending or closed, and accepts no more transactions. */
  get isOver(): boolean {
    return this.#state === "ending" || this.#state === "closed";
  }

  /** True if the stream closed before the node accepted it. */
  get wasRefused(): boolean {
    return this.#state === "closed" && !this.#wasOpen;
  }

  /** Submits transactions. Resolves with one result line for each, or with undefined if the connection ends first. */
  submit(transactions: readonly PreparedTransaction[]): Promise<readonly string[] | undefined> {
    const { waitMs, answerMs } = this.#target;
    this.#usedAt = performance.now();
    return new Promise((resolve) => {
      const until = this.#usedAt + waitMs + answerMs;
      const part = { lines: transactions.map(() => undefined), left: transactions.length, until, resolve };
      if (this.#waiting.size === 0) this.#request.socket?.ref();
      if (this.#unwritten.length === 0) setImmediate(() => this.#flush());
      transactions.forEach((transaction, index) => {
        const others = this.#waiting.get(transaction.id);
        if (others === undefined) this.#waiting.set(transaction.id, [{ part, index }]);
        else others.push({ part, index });
        this.#unwritten.push(transaction);
      });
    });
  }

  /**
   * Writes all transactions of one event loop iteration as a single chunk. With `cork()`, Node.js would still make a
   * system call for each write, and the node would submit each write separately.
   */
  #flush(): void {
    const transactions = this.#unwritten;
    this.#unwritten = [];
    if (transactions.length > 0 && this.#state !== "closed") this.#request.write(encodeBatch(transactions));
  }

  #onResponse(response: IncomingMessage): void {
    response.setEncoding("utf8");
    response.once("close", () => this.#close()).on("error", () => this.#close());
    const { statusCode = 0, headers } = response;
    if (statusCode === 200) return void response.on("data", (text: string) => this.#onData(text));
    if (headers["cairn-chain"] === undefined)
      this.#target.onGatewayRefusal?.(statusCode, { get: (name) => headers[name]?.toString() });
    this.#close();
  }

  #onData(text: string): void {
    if (!this.#wasOpen) {
      // A node starts its response with an empty line, so any other response is not a submission stream.
      if (this.#state !== "opening" || !text.startsWith("\n")) return this.#close();
      this.#state = "open";
      this.#wasOpen = true;
    }
    const lines = text.split("\n");
    lines[0] = this.#rest + lines[0];
    this.#rest = lines.pop() as string;
    if (this.#rest.length > RESULT_LINE_BYTES) return this.#close();
    for (const line of lines) if (line !== "") this.#onResultLine(line);
    if (this.#waiting.size === 0) this.#request.socket?.unref();
  }

  #onResultLine(line: string): void {
    const id = line.slice(ID_OFFSET, ID_OFFSET + ID_DIGITS);
    const waiters = this.#waiting.get(id);
    const first = waiters?.shift();
    if (first === undefined) return;
    if (waiters?.length === 0) this.#waiting.delete(id);
    const { part, index } = first;
    part.lines[index] = line;
    if (--part.left === 0) part.resolve(part.lines as string[]);
  }

  #checkTimeouts(): void {
    const now = performance.now();
    const [oldest] = this.#waiting.values();
    if (oldest !== undefined && now > (oldest[0]?.part.until ?? now)) return void this.#request.destroy();
    const isIdle = this.#waiting.size === 0 && now > this.#usedAt + IDLE_TIMEOUT_MS;
    if (isIdle || now > this.#openedAt + LIFETIME_MAX_MS) this.end();
  }

  /** Ends the request body. Transactions that were sent still get their results. */
  end(): void {
    if (this.isOver) return;
    // Close a stream that never opened. Ending its body would make a buffering proxy forward it, and the stream would
    // look open.
    if (!this.#wasOpen) return this.#close();
    this.#flush();
    this.#state = "ending";
    this.#request.end();
  }

  #close(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    clearInterval(this.#timer);
    this.#request.destroy();
    const parts = new Set([...this.#waiting.values()].flat().map(({ part }) => part));
    this.#waiting.clear();
    for (const { resolve } of parts) resolve(undefined);
  }
}
