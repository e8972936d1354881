/** Posts a chain's events to one receiver: singly, in order, at least once, and signed as in Standard Webhooks. */
import { createHmac } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { computeBackoffMs } from "../../base/backoff.ts";
import { ClientError, formatShortMessage } from "../client/errors.ts";
import { formatCursor, parseCursor } from "../client/stream/cursor.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { Failure } from "../system/failure.ts";
import type { Logger } from "../system/logging.ts";
import { describeWriteError } from "../system/systemError.ts";
import { readText } from "../system/textFile.ts";
import { type GatewayChain, TIME_LIMIT_MS } from "./chain.ts";
import type { WebhookSettings } from "./settings.ts";

const FIRST_PAUSE_MS = 200;
const PAUSE_MAX_MS = 30_000;
/** The cursor reaches the disk at most this long after a delivery, ms. After a crash, the deliveries since then are repeated. */
const SAVE_DELAY_MS = 250;

export interface WebhookHost {
  readonly chain: GatewayChain;
  readonly application: string;
  readonly cursors: string;
  /** Height of the newest irreversible block, after which a new webhook begins. */
  readonly height: number;
  readonly log: Logger;
}

interface ChainEvent {
  readonly name: string;
  readonly cursor: string;
  readonly chainId?: string | undefined;
  readonly transactionId: string;
  readonly eventIndex: number;
  readonly time: number;
}

export class Webhook {
  readonly name: string;
  /** The reason why events do not arrive at present. */
  trouble: string | undefined;
  deliveries = 0;
  failures = 0;
  readonly #settings: WebhookSettings;
  readonly #host: WebhookHost;
  readonly #file: string;
  #cursor: string;
  #saveTimer: NodeJS.Timeout | undefined;
  #saveTrouble: string | undefined;

  /** Reads the cursor, or stores the first one. Throws a Failure. */
  constructor(name: string, settings: WebhookSettings, host: WebhookHost) {
    this.name = name;
    this.#settings = settings;
    this.#host = host;
    this.#file = join(host.cursors, `${name}.txt`);
    const height = settings.from === undefined ? host.height : settings.from - 1;
    this.#cursor = existsSync(this.#file) ? readCursor(this.#file) : formatCursor({ chainId: host.chain.id, height });
    this.#save();
    if (this.#saveTrouble !== undefined) throw new Failure("unavailable", this.#saveTrouble);
  }

  get isHealthy(): boolean {
    return (this.trouble ?? this.#saveTrouble) === undefined;
  }

  /** Delivers events until `signal` aborts. It never skips one, so a gap or another chain stops it until a person acts. */
  async run(signal: AbortSignal): Promise<void> {
    await this.#repeat(signal, () => this.#follow(signal));
    this.#save();
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { chain, application } = this.#host;
    const { events } = this.#settings;
    const onCursor = (cursor: string): void => {
      if (chain.id.startsWith(parseCursor(cursor).chainId ?? "")) this.#advance(cursor);
    };
    const name = events.length === 1 ? events[0] : undefined;
    const how = { name, after: this.#cursor, onCursor, signal, giveUpMs: TIME_LIMIT_MS };
    chain.requireOwnChain((await chain.client.status({ signal })).chainId);
    const stream = chain.client.for(application).events(how as never) as AsyncIterable<ChainEvent>;
    // A stream that has failed before reports nothing when it works again, unless an event or a block comes.
    const recovery = setTimeout(() => this.#report(undefined), FIRST_PAUSE_MS + TIME_LIMIT_MS);
    try {
      for await (const event of stream) {
        clearTimeout(recovery);
        chain.requireOwnChain(event.chainId);
        if (events.includes(event.name)) await this.#repeat(signal, () => this.#post(event, signal));
        if (signal.aborted) return;
        this.#advance(event.cursor);
      }
    } finally {
      clearTimeout(recovery);
    }
  }

  /** Runs `work` until it succeeds, or `signal` aborts. */
  async #repeat(signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    for (let attempt = 0; !signal.aborted; attempt++) {
      try {
        return await work();
      } catch (error) {
        if (signal.aborted) return;
        if (this.trouble === undefined) attempt = 0;
        this.failures++;
        this.#report(this.#describeError(error));
        await sleep(computeBackoffMs(FIRST_PAUSE_MS, PAUSE_MAX_MS, attempt), undefined, { signal }).catch(
          () => undefined,
        );
      }
    }
  }

  /** A stream's advice is for a client, which can read two chains at once and has the option `after`. */
  #describeError(error: unknown): string {
    if (!(error instanceof ClientError && error.code === "STREAM_OTHER_CHAIN")) return formatShortMessage(error);
    const deliver = "To deliver events of the cursor's chain, set chain to its id, and list only its nodes";
    return `${error.message.split(". ")[0]}. ${deliver}. To go on without them, delete ${this.#file}, and set from = 1`;
  }

  async #post({ name, cursor: _, time, ...event }: ChainEvent, signal: AbortSignal): Promise<void> {
    const { url, secret } = this.#settings;
    const id = `${event.transactionId}_${event.eventIndex}`;
    const body = JSON.stringify({ type: name, timestamp: new Date(time).toISOString(), ...event });
    const timestamp = String(Math.floor(Date.now() / 1_000));
    const signature = createHmac("sha256", secret).update(`${id}.${timestamp}.${body}`).digest("base64");
    const headers = {
      "content-type": "application/json",
      "webhook-id": id,
      "webhook-timestamp": timestamp,
      "webhook-signature": `v1,${signature}`,
    };
    const limit = AbortSignal.any([signal, AbortSignal.timeout(TIME_LIMIT_MS)]);
    const answer = await fetch(url, { method: "POST", headers, body, redirect: "manual", signal: limit });
    await answer.body?.cancel();
    if (!answer.ok) throw new Error(`the receiver answers ${answer.status}`);
    this.deliveries++;
  }

  #report(trouble: string | undefined): void {
    const { log } = this.#host;
    if (trouble === this.trouble) return;
    this.trouble = trouble;
    if (trouble === undefined) log.write("info", "gateway", "a webhook works again", { webhook: this.name });
    else log.write("warn", "gateway", `a webhook is held up: ${trouble}`, { webhook: this.name, after: this.#cursor });
  }

  #advance(cursor: string): void {
    this.#cursor = cursor;
    this.#report(undefined);
    this.#saveTimer ??= setTimeout(() => this.#save(), SAVE_DELAY_MS);
  }

  #save(): void {
    clearTimeout(this.#saveTimer);
    this.#saveTimer = undefined;
    try {
      writeAtomically(this.#file, `${this.#cursor}\n`);
      this.#saveTrouble = undefined;
    } catch (error) {
      if (this.#saveTrouble === undefined)
        this.#host.log.write("error", "gateway", describeWriteError(this.#file, error));
      this.#saveTrouble = describeWriteError(this.#file, error);
    }
  }
}

function readCursor(file: string): string {
  try {
    return formatCursor(parseCursor(readText(file).trim()));
  } catch (error) {
    const remedy = "to begin anew, delete the file, and give the webhook the setting from";
    throw new Failure("unavailable", `${file} has no cursor (${formatShortMessage(error)}); ${remedy}`);
  }
}
