/** Draws the calls and reads of a run, and records their answers. */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { CALL_RECORD_RULES } from "../../../chain/versions.ts";
import type { CairnClient, ClientError, PreparedTransaction, Signer } from "../../../src/client/index.ts";
import type { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import { Batch } from "./batch.ts";
import { type Chain, type SignerName, SIGNERS } from "./chain.ts";
import { computeLongestMs, PATIENCE_MS } from "./checkHistory.ts";
import { ENTRIES, type EntryName, type OwnFields, readError, type ReadName, READS, type Request } from "./entries.ts";
import type { Answer, Call, History, Read } from "./history.ts";
import { type Code, VARIANTS } from "./orders.ts";
import { listEntries } from "./plan.ts";
import { Relay } from "./relay.ts";

/** One limit ends within most faults, and the other outlasts them. */
const [SHORT_LIMIT_MS, LONG_LIMIT_MS] = [3_000, 2.5 * PATIENCE_MS];
/** Number of calls that a back end makes while their signer hangs. They are more than a client has in flight at first. */
const BACKLOG = 70;
const RETRY_MS = 1_000;
const BREAK_MS = 100;
/** An idle client waits a second for the chain's id, and then uses the one that it knows. A quicker one has not given up. */
const PROMPT_MS = 500;
/** The default time limit on a chain whose transactions live for at most a minute, ms. No run waits for a longer one. */
const DEFAULT_LIMIT_MS = 60_000;
const BATCH_SIZES = [1, 2, 4, 8];
/** A burst ends after these rounds of each caller, or after this time. */
const BURST = { callers: 3, rounds: { kv: 60, orders: 4 }, ms: 5_000 };
/** Number of calls in a mass repetition, and the share of them that goes through the gateway. */
const MASS_REPETITION = { calls: 150, gatewayShare: 0.1 };
const TWINS_EVERY_MS = 100;
/** The ways in which a request that waits goes on. An entry that is listed twice is drawn twice as often. */
const FATES = [
  ...(["approve", "approve", "approve", "approve", "decline", "decline", "withdrawApproval", "wait"] as const),
  ...(["expire", "expire", "suspendAccount", "suspendAccount"] as const),
];
/** Time from the opening of a request to its own deadline, and the times from there to an approval, ms. */
const [DEADLINE_MS, APPROVAL_DELAYS_MS] = [3_000, [-500, -20, 0, 2_500]];

interface Order {
  readonly name: string;
  readonly operation: string;
  readonly input: Readonly<Record<string, unknown>>;
  readonly size: number;
  readonly signer: SignerName;
  readonly key: Call["key"];
  readonly variant: Code["variant"];
  /** The order for which this one opens a request. */
  readonly opens?: string;
  readonly deadline?: Call["deadline"];
  /** True if a deadline or a suspension can make nodes refuse the call. */
  readonly mayLapse?: boolean;
  readonly own?: OwnFields & { readonly informedAt: number };
  stored?: { readonly prepared: PreparedTransaction; readonly informedAt: number };
}

interface Connection {
  readonly client: CairnClient;
  readonly urls: readonly string[];
  informedAt: number;
}

/** The terms on which a program makes one call, or the calls of a batch. */
interface Terms extends Pick<Call, "limitMs" | "limitedBy"> {
  readonly connection: Connection;
  readonly batch?: Request["batch"];
  /** True if the program sends even a new transaction from its journal, so that the client cannot tell that it is new. */
  readonly isFromJournal?: boolean;
}

const isRead = (entry: string): entry is ReadName => READS.includes(entry as ReadName);
const isOfLibrary = (entry: EntryName): boolean => !/^(?:command|http|gateway)$/.test(entry);
/** A gateway has another route for approvals, and lacks the keys of clerks. */
const canCall = (entry: EntryName, { operation, signer }: Order): boolean =>
  entry !== "gateway" || (operation !== "approve" && !signer.startsWith("clerk"));

export class Callers {
  readonly #chain: Chain;
  readonly #random: SeededRandom;
  readonly #history: History;
  readonly #now: () => number;
  /** The orders that any caller may repeat. */
  readonly #orders: Order[] = [];
  #orderCount = 0;
  /** Clients that live as long as the run, by their URLs. */
  readonly #connections = new Map<string, Connection>();
  #idleConnection: Connection | undefined;
  #idleRepeater: Connection | undefined;
  #idlePreparer: Connection | undefined;
  #idleRelay: Relay | undefined;
  readonly #signingDelays = new Map<SignerName, number>();
  readonly #underWay = new Set<Promise<unknown>>();

  constructor(chain: Chain, random: SeededRandom, history: History, now: () => number) {
    this.#chain = chain;
    this.#random = random;
    this.#history = history;
    this.#now = now;
  }

  /** Begins a call. A command is made only on request, because it costs as much as a hundred other calls. */
  begin(
    entry = this.#random.pick(listEntries(this.#chain.plan).filter((each) => each !== "command" && !isRead(each))),
  ): void {
    const random = this.#random;
    if (isRead(entry))
      return this.#track(this.#read(entry, random.pick(this.#history.calls.filter(({ opens }) => !opens)).order));
    if (entry === "approval") return this.#track(this.#requestAndApprove());
    const terms = { ...this.#drawTerms(entry), batch: new Batch<never>() };
    for (let left = entry === "submitMany" ? random.pick(BATCH_SIZES) : 1; left > 0; left--)
      this.#track(this.#callAndRead(entry, this.#drawOrder(entry), terms));
  }

  /** Repeats some of the calls that a program has written down, as it does after a crash, and sends the new ones with them. */
  repeatJournal(): void {
    const draw = (isKept: (order: Order) => boolean, count: number) =>
      this.#random.shuffled(this.#orders.filter(isKept)).slice(0, count);
    for (const order of draw(({ own }) => own !== undefined, 3)) this.#track(this.#callAndRead("nonce", order));
    const terms = { ...this.#drawTerms("submitMany"), batch: new Batch<never>(), isFromJournal: true };
    const old = draw(({ key, stored }) => key === "signed" || stored !== undefined, 6);
    for (const order of [...old, this.#createOrder({}, "place"), this.#createOrder({}, "rush")])
      this.#track(this.#callAndRead("submitMany", order, terms));
  }

  /** Makes a call of a back end that keeps its client, and is idle during all actions. */
  async makeRareCall(): Promise<unknown> {
    await Promise.all([this.#repeatOverBrokenConnection(), this.#repeatByPreparing()]);
    const urls = this.#chain.nodes.map(({ url }) => url);
    this.#idleConnection ??= this.#connect(urls, true);
    return this.#call("submit", this.#createOrder({}, "place"), {
      connection: this.#idleConnection,
      limitMs: LONG_LIMIT_MS,
    });
  }

  /** Another idle back end repeats a call with its own nonce that a new client has made, and its first attempt breaks. */
  async #repeatOverBrokenConnection(): Promise<void> {
    const { url } = this.#chain.nodes[0];
    const relay = (this.#idleRelay ??= await Relay.open(url));
    this.#idleRepeater ??= this.#connect([relay.url], true);
    const order = this.#createOrder(this.#chooseNonce(), "place");
    await this.#call("nonce", order, { connection: this.#connect([url], true), limitMs: LONG_LIMIT_MS });
    // The record must show that the first answer came before the repetition.
    await sleep(BREAK_MS);
    relay.fault = "breaks at requests";
    await Promise.all([
      this.#call("nonce", order, { connection: this.#idleRepeater, limitMs: LONG_LIMIT_MS }),
      sleep(BREAK_MS).then(() => relay.mend()),
    ]);
  }

  /**
   * A third idle back end prepares such a call again, which expires within its time limit. Nobody else repeats the order,
   * because stored bytes and a nonce that is signed again are two transactions after a recovery.
   */
  async #repeatByPreparing(): Promise<void> {
    const { url } = this.#chain.nodes[0];
    const connection = (this.#idlePreparer ??= this.#connect([url], true));
    const order = this.#buildOrder(this.#chooseNonce(SHORT_LIMIT_MS), "place");
    const { told } = await this.#call("nonce", order, {
      connection: this.#connect([url], true),
      limitMs: LONG_LIMIT_MS,
    });
    if (told !== "done") return;
    await sleep(BREAK_MS);
    await this.#call("prepare", order, { connection, limitMs: LONG_LIMIT_MS });
    const { calls } = this.#history;
    const index = calls.findLastIndex((call) => call.order === order.name);
    if (calls[index].start - calls[index].preparedAt! > PROMPT_MS) calls.splice(index, 1);
  }

  #chooseNonce(lifetimeMs = 0.8 * this.#chain.expiryAheadMs): Partial<Order> {
    const [nonce, expiresAt] = [randomBytes(16).toString("hex"), Date.now() + lifetimeMs];
    return { key: "none", own: { nonce, expiresAt, informedAt: this.#now() } };
  }

  /** Lets callers work at each producer in turn, without a pause. Each reads at once what it has written, and goes on meanwhile. */
  async makeBurst(): Promise<void> {
    const { plan, producers } = this.#chain;
    const reads = listEntries(plan).filter(isRead);
    const work = async (connection: Connection): Promise<void> => {
      const endsAt = this.#now() + BURST.ms;
      for (let round = 0; round < BURST.rounds[plan.application] && this.#now() < endsAt; round++) {
        const order = this.#createOrder({}, "place");
        await this.#call("submit", order, { connection, limitMs: LONG_LIMIT_MS });
        this.#track(this.#read(this.#random.pick(reads), order.name, connection));
      }
    };
    for (const { url } of producers)
      await Promise.all(
        Array.from({ length: this.#random.integer(1, BURST.callers) }, () => work(this.#connect([url], true))),
      );
  }

  /** A back end repeats, all at once and at one node, the calls with a key that have succeeded. */
  async repeatSuccesses(): Promise<void> {
    const random = this.#random;
    const successes = this.#history.calls.filter(({ told }) => told === "done" || told === "waiting");
    const names = new Set(successes.map(({ order }) => order));
    const orders = random.shuffled(this.#orders.filter(({ name, key }) => key === "signed" && names.has(name)));
    const terms = { connection: this.#connect([random.pick(this.#chain.nodes).url]), limitMs: LONG_LIMIT_MS };
    const repeat = (_: unknown, index: number) => {
      const order = orders[index % orders.length];
      const isOfGateway = canCall("gateway", order) && random.chance(MASS_REPETITION.gatewayShare);
      return this.#call(isOfGateway ? "gateway" : random.pick(["submit", "outcome"] as const), order, terms);
    };
    if (orders.length > 0) await Promise.all(Array.from({ length: MASS_REPETITION.calls }, repeat));
  }

  /** Until an action ends, two back ends at a time make the same call, and a third opens a request now and then. */
  async makeTwinCallsDuring(action: Promise<void>): Promise<void> {
    const ended = action.then(() => true);
    for (let hasEnded = false; !hasEnded;) {
      const order = this.#createOrder({ key: "signed" }, "place");
      const twins = Promise.all([this.#call("submit", order), this.#call("outcome", order), sleep(TWINS_EVERY_MS)]);
      this.#track(twins);
      if (this.#random.chance(0.1)) this.begin("approval");
      hasEnded = await Promise.race([ended, twins.then(() => false)]);
    }
  }

  async awaitAnswers(): Promise<void> {
    while (this.#underWay.size > 0) await Promise.all(this.#underWay);
    this.#idleRelay?.close();
    this.#idleRelay = undefined;
  }

  /** Lets a signer answer late for a while, during which a back end needs it for many calls. Returns when the last of them may end. */
  async delaySignatures(signer: SignerName, delayMs: number, until: Promise<void>): Promise<number> {
    const [limitMs, begunAt] = [LONG_LIMIT_MS + PATIENCE_MS, this.#now()];
    this.#signingDelays.set(signer, delayMs);
    const connection = this.#connect(this.#chain.nodes.map(({ url }) => url));
    const call = (by: SignerName, limit: Omit<Terms, "connection">) =>
      this.#call("outcome", this.#createOrder({ signer: by, key: "none" }, "place"), { connection, ...limit });
    this.#track(call(signer, this.#withoutTimeout));
    for (let i = 0; i < (delayMs === Infinity ? BACKLOG : 1); i++) this.#track(call(signer, { limitMs }));
    for (const each of [...SIGNERS, ...SIGNERS]) this.#track(call(each, { limitMs: LONG_LIMIT_MS }));
    // The back end goes on working while its calls wait.
    const other = SIGNERS.find((each) => each !== signer)!;
    this.#track(sleep(LONG_LIMIT_MS).then(() => call(other, { limitMs: LONG_LIMIT_MS })));
    await until;
    this.#signingDelays.delete(signer);
    return Math.max(begunAt + limitMs, this.#now() + LONG_LIMIT_MS);
  }

  /** The limit of a call without `timeoutMs`. Where the default is minutes long, its caller gives up before. */
  get #withoutTimeout(): Omit<Terms, "connection"> {
    return this.#chain.firstExpiryAheadMs > DEFAULT_LIMIT_MS
      ? { limitMs: LONG_LIMIT_MS, limitedBy: "signal" }
      : { limitMs: DEFAULT_LIMIT_MS, limitedBy: "default" };
  }

  #drawTerms(entry: EntryName): Terms {
    const connection = this.#drawConnection();
    if (isOfLibrary(entry) && this.#random.chance(0.15)) return { connection, ...this.#withoutTimeout };
    return { connection, limitMs: this.#random.pick([SHORT_LIMIT_MS, LONG_LIMIT_MS, LONG_LIMIT_MS]) };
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
    const order = this.#buildOrder(given, operation);
    this.#orders.push(order);
    return order;
  }

  #buildOrder(given: Partial<Order>, operation: string): Order {
    const random = this.#random;
    const name = `order ${this.#orderCount++}`;
    const { variant } = this.#chain.codes.at(-1)!;
    const size = random.pick([0, 0, 0, 400, 20_000]);
    const input = { order: name, size, amount: random.pick([1, 1, 99]), ...VARIANTS[variant].extra };
    const common = { name, signer: random.pick(SIGNERS), variant };
    return this.#chain.plan.application === "kv"
      ? { ...common, ...given, operation: "put", input: { key: name, value: "" }, size: 0, key: "none" }
      : { ...common, operation, input, size, key: random.chance(0.7) ? "signed" : "none", ...given };
  }

  /** Draws a new order, or one that the entry can repeat safely. A few repetitions have another input by mistake. */
  #drawOrder(entry: EntryName): Order {
    const random = this.#random;
    const canResend = entry === "prepare" || entry === "submitMany";
    const repeatable = this.#orders.filter((order) =>
      entry === "nonce"
        ? order.own !== undefined
        : (order.key === "signed" && canCall(entry, order)) || (canResend && order.stored !== undefined),
    );
    if (repeatable.length === 0 || random.chance(0.5)) {
      const misplaced = entry === "http" && random.chance(0.2) && ({ key: "header" } as const);
      const required = entry === "gateway" && ({ key: "signed" } as const);
      const chosen = entry === "nonce" && this.#chooseNonce();
      return this.#createOrder(
        { ...misplaced, ...required, ...chosen },
        random.pick(["place", "place", "place", "rush"]),
      );
    }
    const order = random.pick(random.chance(0.4) ? repeatable.slice(-8) : repeatable);
    if (canResend || entry === "nonce" || order.operation !== "place" || !random.chance(0.05)) return order;
    return { ...order, size: order.size + 1, input: { ...order.input, size: order.size + 1 } };
  }

  /**
   * Ann or a new clerk opens a request, with a key or from stored bytes. Bob approves it, which is the call that executes
   * the order, or else it ends or keeps waiting. He also tries around its deadline, and after the clerk's suspension. Then
   * the requester makes its call again.
   */
  async #requestAndApprove(): Promise<void> {
    const random = this.#random;
    const fate = random.pick(FATES);
    const signer = fate === "suspendAccount" ? await this.#chain.hireClerk(LONG_LIMIT_MS) : "ann";
    if (signer === undefined) return;
    const mayLapse = fate === "expire" || fate === "suspendAccount";
    const approval = this.#buildOrder({ signer: "bob", key: "none", mayLapse }, "grant");
    const deadline = fate === "expire" ? { at: this.#now() + DEADLINE_MS, until: Date.now() + DEADLINE_MS } : undefined;
    const [opens, key] = [approval.name, random.chance(0.7) ? "signed" : "none"] as const;
    const grant = { ...approval.input, ...(deadline && { until: deadline.until }) };
    const opening = { ...approval, name: `request for ${opens}`, input: grant, opens, deadline, signer, key };
    this.#orders.push(opening);
    const entry = key === "signed" ? "approval" : "prepare";
    const { told, result } = await this.#call(entry, opening);
    if (told !== "waiting" || result === undefined) return;
    const input = { request: (result as { readonly request: string }).request };
    if (fate === "decline") await this.#callAndRead("approval", { ...approval, operation: fate, input });
    if (fate === "withdrawApproval")
      await this.#callAndRead("approval", { ...approval, operation: fate, input, signer });
    if (fate === "suspendAccount")
      await this.#callAndRead("approval", { ...approval, operation: fate, input: { account: `north/${signer}` } });
    if (deadline) await sleep(Math.max(0, deadline.at + random.pick(APPROVAL_DELAYS_MS) - this.#now()));
    if (fate === "approve" || mayLapse) {
      this.#orders.push({ ...approval, operation: "approve", input, key: "signed" });
      await this.#callAndRead("approval", this.#orders.at(-1)!);
    }
    await this.#call(entry, opening);
  }

  async #callAndRead(entry: EntryName, order: Order, terms = this.#drawTerms(entry)): Promise<void> {
    const { told } = await this.#call(entry, order, terms);
    if (order.operation === "grant") return;
    if (this.#chain.plan.application === "kv") {
      const proven = this.#chain.nodes.map(({ url }) => this.#read("proven read", order.name, this.#connect([url])));
      await Promise.all([...proven, this.#read("read", order.name)]);
    } else if (this.#random.chance(told === "done" ? 0.4 : 0.1))
      await this.#read("read", order.name, this.#random.chance(0.5) ? terms.connection : undefined);
  }

  #createSigner(name: SignerName, onSilence: () => void): Signer {
    const key = this.#chain.keys[name];
    const sign = async (digest: Uint8Array): Promise<Uint8Array> => {
      const delayMs = this.#signingDelays.get(name);
      if (delayMs === Infinity) onSilence();
      if (delayMs !== undefined) await (delayMs === Infinity ? new Promise(() => undefined) : sleep(delayMs));
      return key.sign(digest);
    };
    return { publicKey: key.publicKey, sign };
  }

  async #call(
    entry: EntryName,
    order: Order,
    { connection, batch = new Batch(), isFromJournal = false, ...limit } = this.#drawTerms(entry),
  ): Promise<Answer> {
    const { name, operation, input, size, signer, key, variant, opens, deadline, mayLapse = false } = order;
    const chain = this.#chain;
    const canResend = (entry === "prepare" || entry === "submitMany") && order.stored !== undefined;
    const resent = canResend && (key !== "signed" || this.#random.chance(0.3)) ? order.stored : undefined;
    const isResent = isFromJournal || (resent ?? order.own) !== undefined;
    const choosesExpiry = isOfLibrary(entry) && !isResent && this.#random.chance(0.25);
    const call = {
      entry,
      order: name,
      size,
      signer,
      key,
      opens,
      deadline,
      operation,
      ...limit,
      ...(choosesExpiry && { expiresInMs: 5_000 }),
    };
    const { informedAt } = resent ?? connection;
    const [codes, needsKeysOfCode] = [[...chain.codes], chain.rules < CALL_RECORD_RULES];
    const calledAt = this.#now();
    let [start, lacksSignature] = [calledAt, false];
    const store = async (prepare: () => Promise<PreparedTransaction>): Promise<PreparedTransaction> => {
      if (resent !== undefined) return resent.prepared;
      const prepared = await prepare();
      order.stored = { prepared: JSON.parse(JSON.stringify(prepared)), informedAt };
      return isFromJournal ? order.stored.prepared : prepared;
    };
    const isSignerSilent = this.#signingDelays.get(signer) === Infinity;
    const own = order.own && { nonce: order.own.nonce, expiresAt: order.own.expiresAt };
    const onSubmit = (): void => void (start = this.#now());
    const request = { ...connection, chain, operation, input, call, own, batch, store, onSubmit, isSignerSilent };
    const answer = await limitWait(
      ENTRIES[entry]({ ...request, signer: this.#createSigner(signer, () => (lacksSignature = true)) }).catch(
        readError,
      ),
      2 * computeLongestMs(call),
    );
    codes.push(...chain.codes);
    const isOwnCode = chain.plan.application !== "kv";
    this.#history.calls.push({
      ...call,
      ...answer,
      preparedAt: calledAt,
      start,
      end: this.#now(),
      informedAt: Math.min(informedAt, order.own?.informedAt ?? Infinity),
      isResent,
      isInBatch: batch.size > 1,
      isDirect: entry !== "gateway" && chain.nodes.some(({ url }) => url === connection.urls[0]),
      lacksSignature,
      isRefusable: isOwnCode && (operation === "rush" || mayLapse || codes.some((code) => code.variant !== variant)),
      meetsKeylessCode: key === "signed" && needsKeysOfCode && codes.some((code) => code.variant === "keyless"),
    });
    if (answer.told === "done" && isOfLibrary(entry) && !isResent)
      connection.informedAt = Math.max(connection.informedAt, calledAt);
    return answer;
  }

  async #read(entry: ReadName, order: string, { client } = this.#drawConnection()): Promise<void> {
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
