/** Draws the calls and reads of a run, and records their answers. */
import { setTimeout as sleep } from "node:timers/promises";
import type { CairnClient, ClientError, PreparedTransaction, Signer } from "../../../src/client/index.ts";
import type { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import { type Chain, type SignerName, SIGNERS } from "./chain.ts";
import { computeLongestMs, PATIENCE_MS } from "./checkHistory.ts";
import { ENTRIES, type EntryName, readError } from "./entries.ts";
import type { Answer, Call, History, Read } from "./history.ts";
import { type Code, VARIANTS } from "./orders.ts";

export const READS = ["read", "proven read"] as const;

/** One limit ends within most faults, and the other outlasts them. */
const [SHORT_LIMIT_MS, LONG_LIMIT_MS] = [3_000, 2.5 * PATIENCE_MS];
/** Number of calls that a back end makes while their signer hangs. They are more than a client has in flight at first. */
const BACKLOG = 70;
const RETRY_MS = 1_000;
const BURST = { callers: 3, rounds: 40 };

interface Order {
  readonly name: string;
  readonly operation: string;
  readonly input: Readonly<Record<string, unknown>>;
  readonly size: number;
  readonly signer: SignerName;
  readonly key: Call["key"];
  readonly variant: Code["variant"];
  stored?: { readonly prepared: PreparedTransaction; readonly informedAt: number };
}

interface Connection {
  readonly client: CairnClient;
  readonly urls: readonly string[];
  informedAt: number;
}

export class Callers {
  readonly #chain: Chain;
  readonly #random: SeededRandom;
  readonly #history: History;
  readonly #now: () => number;
  readonly #orders: Order[] = [];
  /** Clients that live as long as the run, by their URLs. */
  readonly #connections = new Map<string, Connection>();
  #idleConnection: Connection | undefined;
  readonly #signingDelays = new Map<SignerName, number>();
  readonly #underWay = new Set<Promise<unknown>>();

  constructor(chain: Chain, random: SeededRandom, history: History, now: () => number) {
    this.#chain = chain;
    this.#random = random;
    this.#history = history;
    this.#now = now;
  }

  get entries(): EntryName[] {
    const all = Object.keys(ENTRIES) as EntryName[];
    return all.filter((entry) => !/^(?:approval|gateway)$/.test(entry) || this.#chain.plan.application !== "kv");
  }

  /** Begins a call. A command is made only on request, because it costs as much as a hundred other calls. */
  begin(entry = this.#random.pick(this.entries.filter((each) => each !== "command"))): void {
    this.#track(entry === "approval" ? this.#requestAndApprove() : this.#callAndRead(entry, this.#drawOrder(entry)));
  }

  /** Makes a call of a back end that keeps its client, and is idle during all actions. */
  makeRareCall(): Promise<unknown> {
    const urls = this.#chain.nodes.map(({ url }) => url);
    this.#idleConnection ??= this.#connect(urls, true);
    return this.#call("submit", this.#createOrder({}, "place"), this.#idleConnection, LONG_LIMIT_MS);
  }

  /** Lets callers write and read at each node in turn, without a pause. Only `put` is cheap enough. */
  async makeBurst(): Promise<void> {
    if (this.#chain.plan.application !== "kv") return;
    const work = async (connection: Connection): Promise<void> => {
      for (let round = 0; round < BURST.rounds; round++) {
        const order = this.#createOrder({}, "put");
        await this.#call("submit", order, connection, LONG_LIMIT_MS);
        await this.#read("proven read", order.name, connection);
      }
    };
    for (const { url } of this.#chain.producers)
      await Promise.all(Array.from({ length: BURST.callers }, () => work(this.#connect([url]))));
  }

  async awaitAnswers(): Promise<void> {
    while (this.#underWay.size > 0) await Promise.all(this.#underWay);
  }

  /** Lets a signer answer late for a while, during which a back end needs it for many calls. Returns when the last of them may end. */
  async delaySignatures(signer: SignerName, delayMs: number, until: Promise<void>): Promise<number> {
    const [limitMs, begunAt] = [LONG_LIMIT_MS + PATIENCE_MS, this.#now()];
    this.#signingDelays.set(signer, delayMs);
    const connection = this.#connect(this.#chain.nodes.map(({ url }) => url));
    const call = (by: SignerName, ms: number) =>
      this.#track(this.#call("outcome", this.#createOrder({ signer: by, key: "none" }, "place"), connection, ms));
    for (let i = 0; i < (delayMs === Infinity ? BACKLOG : 1); i++) call(signer, limitMs);
    for (const each of [...SIGNERS, ...SIGNERS]) call(each, LONG_LIMIT_MS);
    await until;
    this.#signingDelays.delete(signer);
    return Math.max(begunAt + limitMs, this.#now() + LONG_LIMIT_MS);
  }

  #track(work: Promise<unknown>): void {
    this.#underWay.add(work);
    void work.then(() => this.#underWay.delete(work));
  }

  #connect(urls: readonly string[], isNew = false): Connection {
    const kept = isNew ? undefined : this.#connections.get(urls.join());
    if (kept !== undefined) return kept;
    const client = new this.#chain.library.CairnClient(urls, { onStale: () => undefined });
    const connection = { client, urls, informedAt: this.#now() };
    if (!isNew) this.#connections.set(urls.join(), connection);
    return connection;
  }

  /** Draws a new or an old client, of one node or of all, with or without their relays. */
  #drawConnection(): Connection {
    const { nodes, relays } = this.#chain;
    const chosen = this.#random.chance(0.3) ? nodes : [this.#random.pick(nodes)];
    const isRelayed = this.#random.chance(0.75);
    const urls = chosen.map((node) => (isRelayed ? relays.get(node)! : node).url);
    return this.#connect(urls, this.#random.chance(0.25));
  }

  #createOrder(given: Partial<Order>, operation: string): Order {
    const random = this.#random;
    const name = `order ${this.#orders.length}`;
    const { variant } = this.#chain.codes.at(-1)!;
    const size = random.pick([0, 0, 0, 400, 20_000]);
    const input = { order: name, size, amount: random.pick([1, 1, 99]), ...VARIANTS[variant].extra };
    const common = { name, signer: random.pick(SIGNERS), variant };
    const order: Order =
      this.#chain.plan.application === "kv"
        ? { ...common, ...given, operation: "put", input: { key: name, value: "" }, size: 0, key: "none" }
        : { ...common, operation, input, size, key: random.chance(0.7) ? "signed" : "none", ...given };
    this.#orders.push(order);
    return order;
  }

  /** Draws a new order, or one that the entry can repeat safely. A few repetitions have another input by mistake. */
  #drawOrder(entry: EntryName): Order {
    const random = this.#random;
    const canResend = entry === "prepare" || entry === "submitMany";
    // A gateway has other routes and answers for approvals.
    const isForeign = (operation: string): boolean =>
      entry === "gateway" ? /^(?:grant|approve)$/.test(operation) : entry === "http" && operation === "grant";
    const repeatable = this.#orders.filter(
      ({ key, stored, operation }) =>
        (key === "signed" && !isForeign(operation)) || (canResend && stored !== undefined),
    );
    if (repeatable.length === 0 || random.chance(0.5)) {
      const misplaced = entry === "http" && random.chance(0.2) && ({ key: "header" } as const);
      const required = entry === "gateway" && ({ key: "signed" } as const);
      return this.#createOrder({ ...misplaced, ...required }, random.pick(["place", "place", "place", "rush"]));
    }
    const order = random.pick(random.chance(0.4) ? repeatable.slice(-8) : repeatable);
    if (canResend || order.operation !== "place" || !random.chance(0.05)) return order;
    return { ...order, size: order.size + 1, input: { ...order.input, size: order.size + 1 } };
  }

  /** Ann opens a request, and Bob approves it. The approval is the call that executes the order. */
  async #requestAndApprove(): Promise<void> {
    const approval = this.#createOrder({ signer: "bob", key: "none" }, "grant");
    const opening = { ...approval, name: `request for ${approval.name}`, signer: "ann", key: "signed" } as const;
    this.#orders.push(opening);
    const { told, result } = await this.#call("approval", opening);
    if (told !== "waiting" || result === undefined) return;
    const input = { request: (result as { readonly request: string }).request };
    this.#orders.push({ ...approval, operation: "approve", input, key: "signed" });
    await this.#callAndRead("approval", this.#orders.at(-1)!);
  }

  async #callAndRead(entry: EntryName, order: Order): Promise<void> {
    const { told } = await this.#call(entry, order);
    if (order.operation === "grant") return;
    if (this.#chain.plan.application === "kv") {
      const proven = this.#chain.nodes.map(({ url }) => this.#read("proven read", order.name, this.#connect([url])));
      await Promise.all([...proven, this.#read("read", order.name)]);
    } else if (this.#random.chance(told === "done" ? 0.4 : 0.1)) await this.#read("read", order.name);
  }

  #createSigner(name: SignerName): Signer {
    const key = this.#chain.keys[name];
    const sign = async (digest: Uint8Array): Promise<Uint8Array> => {
      const delayMs = this.#signingDelays.get(name);
      if (delayMs !== undefined) await (delayMs === Infinity ? new Promise(() => undefined) : sleep(delayMs));
      return key.sign(digest);
    };
    return { publicKey: key.publicKey, sign };
  }

  async #call(
    entry: EntryName,
    order: Order,
    connection = this.#drawConnection(),
    limitMs = this.#random.pick([SHORT_LIMIT_MS, LONG_LIMIT_MS, LONG_LIMIT_MS]),
  ): Promise<Answer> {
    const { name, operation, input, size, signer, key, variant } = order;
    const chain = this.#chain;
    const canResend = (entry === "prepare" || entry === "submitMany") && order.stored !== undefined;
    const resent = canResend && (key !== "signed" || this.#random.chance(0.3)) ? order.stored : undefined;
    const choosesExpiry =
      !/^(?:command|http|gateway)$/.test(entry) && resent === undefined && this.#random.chance(0.25);
    const call = { entry, order: name, size, signer, key, limitMs, ...(choosesExpiry && { expiresInMs: 5_000 }) };
    const { informedAt } = resent ?? connection;
    const codes = [...chain.codes];
    const calledAt = this.#now();
    let start = calledAt;
    const store = async (prepare: () => Promise<PreparedTransaction>): Promise<PreparedTransaction> => {
      if (resent !== undefined) return resent.prepared;
      const prepared = await prepare();
      order.stored = { prepared: JSON.parse(JSON.stringify(prepared)), informedAt };
      // Preparing and submitting are two calls, each with its own time limit.
      start = this.#now();
      return prepared;
    };
    const isSignerSilent = this.#signingDelays.get(signer) === Infinity;
    const request = { ...connection, chain, operation, input, call, store, isSignerSilent };
    const answer = await limitWait(
      ENTRIES[entry]({ ...request, signer: this.#createSigner(signer) }).catch(readError),
      2 * computeLongestMs(call),
    );
    codes.push(...chain.codes);
    const isOwnCode = chain.plan.application !== "kv";
    this.#history.calls.push({
      ...call,
      ...answer,
      // A program knows that its operation needs approvals, so a success without a result means an opened request.
      ...(operation === "grant" && answer.lacksResult && { told: "waiting" }),
      start,
      end: this.#now(),
      informedAt,
      isResent: resent !== undefined,
      isRefusable: isOwnCode && (operation === "rush" || codes.some((code) => code.variant !== variant)),
      meetsKeylessCode: key === "signed" && codes.some((code) => code.variant === "keyless"),
    });
    if (answer.told === "done" && !/^(?:command|http|gateway)$/.test(entry) && resent === undefined)
      connection.informedAt = Math.max(connection.informedAt, calledAt);
    return answer;
  }

  async #read(entry: (typeof READS)[number], order: string, { client } = this.#drawConnection()): Promise<void> {
    const read = { entry, order, limitMs: LONG_LIMIT_MS, start: this.#now() };
    const findLeftMs = (): number => read.start + read.limitMs - this.#now();
    const askOnce = async (): Promise<unknown> => {
      const how = { linearizable: true, timeoutMs: findLeftMs() };
      if (this.#chain.plan.application !== "kv") return client.for("orders").query.has({ order }, how);
      if (entry === "read") return client.kvGet(order, how);
      return client.get(`/v1/kv/${encodeURIComponent(order)}?linearizable=true&proof=true`, how);
    };
    // A program asks again if the node tells it to.
    const ask = (): Promise<unknown> =>
      askOnce().catch((error: ClientError) => {
        if (!/(?:try|ask) again/.test(error.message) || findLeftMs() < 2 * RETRY_MS) throw error;
        return sleep(RETRY_MS).then(ask);
      });
    const asking = ask().then(
      (found): Pick<Read, "told"> => ({ told: found ? "found" : "absent" }),
      ({ details, message }: ClientError): Pick<Read, "told" | "message"> =>
        details?.nodeCode === "KEY_NOT_FOUND" ? { told: "absent" } : { told: "unknown", message },
    );
    const answer = await limitWait(asking, 2 * computeLongestMs(read));
    this.#history.reads.push({ ...read, ...answer, end: this.#now() });
  }
}

async function limitWait<T>(answer: Promise<T>, limitMs: number): Promise<T | { readonly told: "nothing" }> {
  const timer = new AbortController();
  const silence = sleep(limitMs, { told: "nothing" } as const, { signal: timer.signal });
  return Promise.race([answer, silence]).finally(() => timer.abort());
}
