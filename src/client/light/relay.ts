/** Carries proven facts to another chain. That chain counts each fact once, so a relay stores nothing. */
import { isListOf, isNonNegativeInteger, isObject } from "../../../base/jsonGuards.ts";
import { encodeEntriesPrefix, type EntriesOptions } from "./verifiedStateReads.ts";
import { encodeKey, type Key } from "../../application/key.ts";
import type { ApplicationClient } from "../application.ts";
import { ClientError, createArgumentError } from "../errors.ts";
import type { Refusal } from "../submit/outcome.ts";
import type { TypedApplication } from "../typedApplication.ts";
import { AcceptedFacts, type FactHeights, hashFact, summarizeValue, type ValueSummary } from "./acceptedFacts.ts";
import { type LightClient, readPredecessor } from "./light.ts";

export interface RelayOptions<A extends TypedApplication> {
  /** The client of the chain that has the facts. */
  readonly from: LightClient;
  /** The client of the chain that relies on them, with the signer of an account of a member. */
  readonly to: ApplicationClient<A>;
  /** The name under which that chain has registered the first. */
  readonly chain: string;
  /** The operation that takes `{ chain, proof }`. */
  readonly operation: keyof A["types"]["operations"] & string;
}

/** The part of a client of `chains/v1` that a relay uses. */
type Target = Pick<ApplicationClient<TypedApplication>, "dryRun" | "outcome" | "readJson"> & {
  readonly query: { findChain(input: { chain: string }): Promise<Registered | null> };
  readonly submit: {
    followChain(input: { chain: string; changes: readonly unknown[] }): Promise<unknown>;
    registerChain(input: object): Promise<{ readonly result: { readonly request: string } }>;
  };
};

interface Registered {
  readonly chainId: string;
  readonly members: readonly string[];
  readonly changedAt: number;
}

/** An entry as the relay's own chain has it. It lacks the value if it is absent there. */
interface PresentEntry {
  readonly key: Key;
  readonly value?: ValueSummary;
}

/** An error names at most so many facts. */
const NAMED_MAX = 10;

/**
 * Carries facts to a chain that uses `chains/v1`, together with the changes of producers that their proofs need. Repeat
 * a call after any error or crash, or make it from several machines at once: each fact counts once. A refused fact
 * rejects with ClientError NOT_DONE, which has the `applicationCode`. So does an entry that the other chain has accepted
 * with another value, without such a code. Keep one relay for all calls, because it remembers those values.
 */
export class Relay<A extends TypedApplication> {
  readonly #from: LightClient;
  readonly #to: Target;
  readonly #chain: string;
  readonly #operation: string;
  readonly #accepted: AcceptedFacts;
  /** The facts that a recovery may have dropped. Those that are accepted after the first call are of the new chain. */
  #doubtful: readonly string[] | undefined;

  constructor({ from, to, chain, operation }: RelayOptions<A>) {
    this.#from = from;
    this.#to = to as unknown as Target;
    this.#chain = chain;
    this.#operation = operation;
    this.#accepted = new AcceptedFacts((path) => this.#to.readJson(path), chain, operation);
  }

  /**
   * Carries the entries of a collection, or those with a key prefix, and compares those that were carried before. An
   * entry that is refused or differs does not hold up the others: the call rejects at its end, and names the first ten.
   * The keys in `except` are neither carried nor compared.
   * @returns the keys that the other chain has accepted from this call
   */
  async carryEntries(
    collection: string,
    { prefix = "", except = [] }: Pick<EntriesOptions, "prefix"> & { readonly except?: readonly Key[] } = {},
  ): Promise<Key[]> {
    await this.#followProducers();
    const heights = await this.#accepted.readHeights();
    const excepted = new Set(except.map((key) => hashFact("entry", collection, key)));
    const present = new Map<string, PresentEntry>();
    const carried: Key[] = [];
    const refusals: ClientError[] = [];
    let refused = 0;
    for await (const { hash, key, value } of this.#readEntries(collection, prefix)) {
      if (excepted.has(hash)) continue;
      try {
        if (heights.has(hash)) present.set(hash, { key, value: summarizeValue(value) });
        else if (await this.#carryEntry(collection, key)) carried.push(key);
      } catch (error) {
        if (!(error instanceof ClientError) || error.code !== "NOT_DONE") throw error;
        if (refused++ < NAMED_MAX) refusals.push(error);
      }
    }
    const doubtful = (this.#doubtful ??= this.#listDoubtfulFacts(heights));
    await this.#accepted.findValues(present.keys(), doubtful);
    // A chain may delete what it has settled, so an absent entry differs only if a recovery has dropped it.
    for (const hash of doubtful) {
      const accepted = this.#accepted.getEntry(hash);
      if (accepted?.collection !== collection || accepted.chainId === this.#from.genesis.chainId) continue;
      const hasPrefix = encodeKey(accepted.key).startsWith(encodeEntriesPrefix(prefix));
      if (hasPrefix && !excepted.has(hash) && !present.has(hash)) present.set(hash, { key: accepted.key });
    }
    const differences = [...present].flatMap(([hash, entry]) => this.#describeDifference(collection, hash, entry));
    if (refused === 0 && differences.length === 0) return carried;
    const lines = [
      `entries carried: ${carried.length}, refused: ${refused}`,
      ...refusals.map(({ message }) => message),
      ...(differences.length > 0 ? [describeDifferences(differences)] : []),
    ];
    throw new ClientError("NOT_DONE", lines.join("\n"), refusals[0]?.details);
  }

  /** Carries one entry, or compares it. @returns false if the other chain had it already */
  async carryEntry(collection: string, key: Key): Promise<boolean> {
    await this.#followProducers();
    if (await this.#carryEntry(collection, key)) return true;
    const hash = hashFact("entry", collection, key);
    const { value } = await this.#from.entry(collection, key);
    // The dry run also knows facts that are not irreversible, which no search finds yet.
    const heights = await this.#accepted.readHeights(hash);
    await this.#accepted.findValues(heights.has(hash) ? [hash] : [], this.#listDoubtfulFacts(heights));
    const entry = { key, ...(value !== undefined && { value: summarizeValue(value) }) };
    const differences = this.#describeDifference(collection, hash, entry);
    if (differences.length > 0) throw new ClientError("NOT_DONE", describeDifferences(differences));
    return false;
  }

  /** Carries a transaction. Its proof also shows other receipts of its block. @returns false if the other chain had it already */
  async carryTransaction(id: string): Promise<boolean> {
    await this.#followProducers();
    return this.#carry(`transaction ${id}`, async () => (await this.#from.transaction(id)).proof);
  }

  /** Lists the keys of a collection, or those with a prefix, that the other chain has not accepted. It submits nothing. */
  async listUncarriedEntries(collection: string, { prefix = "" }: { readonly prefix?: string } = {}): Promise<Key[]> {
    await this.#findRegistration();
    await this.#from.sync();
    const heights = await this.#accepted.readHeights();
    const keys: Key[] = [];
    for await (const { hash, key } of this.#readEntries(collection, prefix)) if (!heights.has(hash)) keys.push(key);
    return keys;
  }

  /**
   * Lists the ids of the transactions whose events of this name the other chain has not accepted. It reads every block
   * from the height `from` on, by default from 1, and trusts the node to show all events.
   */
  async listUncarriedTransactions(event: string, { from = 1 }: { readonly from?: number } = {}): Promise<string[]> {
    await this.#findRegistration();
    return this.#listUncarriedTransactions([event], from);
  }

  /**
   * Requests the registration of the chain that was recovered from this relay's chain, with the same name and members.
   * No proof of the old chain counts after it. So the call rejects with NOT_DONE while one of the `events` is uncarried,
   * which only a node of the old chain can tell. Entries need no check, because the new chain proves them again.
   * @param genesis the parsed `genesis.json` of the new chain
   * @returns the id of the request, which the members' administrators then approve
   */
  async registerRecovered(
    genesis: unknown,
    { events, from = 1 }: { readonly events: readonly string[]; readonly from?: number },
  ): Promise<string> {
    const chain = this.#chain;
    const { chainId, members } = await this.#findRegistration();
    const predecessor = readPredecessor(genesis);
    if (predecessor?.chainId !== chainId)
      throw createArgumentError(`this genesis does not continue ${chain}; give the one of cairn recover`);
    const ids = events.length === 0 ? [] : await this.#listUncarriedTransactions(events, from, predecessor.height);
    if (ids.length === 0) return (await this.#to.submit.registerChain({ chain, genesis, members })).result.request;
    const problem = `transactions of ${chain} whose events could never count after the registration: ${ids.length}`;
    const remedy = "Give each to carryTransaction, and then register the new chain";
    throw new ClientError("NOT_DONE", [problem, ...ids.slice(0, NAMED_MAX), remedy].join("\n"));
  }

  /** @param to a height up to which the node must have the blocks, even if it has no certificate of them */
  async #listUncarriedTransactions(events: readonly string[], from: number, to = 0): Promise<string[]> {
    if (!isNonNegativeInteger(from)) throw createArgumentError("from must be the height of a block");
    await this.#from.sync();
    const heights = await this.#accepted.readHeights();
    const unseen = new Set(events);
    const ids = new Set<string>();
    try {
      for await (const { transactions = [], receipts } of this.#from.readUnverifiedBlocks(Math.max(from, 1), to))
        for (const [index, { id }] of transactions.entries())
          for (const name of events.filter((each) => hasEmitted(receipts?.[index], each))) {
            unseen.delete(name);
            if (!heights.has(hashFact("events", name, id))) ids.add(id);
          }
    } catch (error) {
      if (!(error instanceof ClientError) || error.details.nodeCode !== "BLOCKS_GONE") throw error;
      throw new ClientError(error.code, `${error.message}, or skip their events with the option from`, error.details);
    }
    // A mistyped name would hide every uncarried event. A name that the blocks have may be of an earlier version.
    const names = unseen.size === 0 ? undefined : await this.#from.readUnverifiedEventNames();
    const unknown = names && [...unseen].find((name) => !names.includes(name));
    if (unknown === undefined) return [...ids];
    const problem = `${this.#chain} has no event ${unknown}; it has ${names?.join(", ") || "none"}`;
    throw createArgumentError(problem);
  }

  async *#readEntries(
    collection: string,
    prefix: NonNullable<EntriesOptions["prefix"]>,
  ): AsyncGenerator<{ hash: string; key: Key; value: unknown }> {
    for (let after: Key | undefined, more = true; more;) {
      const page = await this.#from.entries(collection, { prefix, ...(after !== undefined && { after }) });
      for (const { key, value } of page.entries) {
        yield { hash: hashFact("entry", collection, key), key, value };
        after = key;
      }
      more = page.more;
    }
  }

  /** The state does not say which chain has proven a fact, so a recovery may have dropped any with a greater height. */
  #listDoubtfulFacts(heights: FactHeights): string[] {
    const { recoveredAt = Number.POSITIVE_INFINITY } = this.#from;
    return [...heights].flatMap(([hash, height]) => (height > recoveredAt ? hash : []));
  }

  /** Returns a line if the other chain is known to have accepted the entry with another value. */
  #describeDifference(collection: string, hash: string, { key, value }: PresentEntry): string[] {
    const accepted = this.#accepted.getEntry(hash)?.value;
    if (accepted === undefined || accepted.hash === value?.hash) return [];
    const fact = `${collection} ${JSON.stringify(key)} of ${this.#chain}`;
    return [`${fact} is ${value?.text ?? "absent"}, but it was accepted as ${accepted.text}`];
  }

  #carryEntry(collection: string, key: Key): Promise<boolean> {
    const fact = `${collection} ${JSON.stringify(key)}`;
    return this.#carry(fact, async () => {
      const { proof } = await this.#from.entry(collection, key);
      // A proof of absence shows the keys of the neighbours, which must stay on their chain.
      if (proof.entries.length === 0) throw new ClientError("NOT_DONE", `${this.#chain} has no ${fact}`);
      return proof;
    });
  }

  async #carry(fact: string, prove: () => Promise<unknown>): Promise<boolean> {
    let refusal = await this.#submit(await prove());
    if (refusal?.applicationCode === "OTHER_PRODUCERS") {
      await this.#followProducers();
      refusal = await this.#submit(await prove());
    }
    if (refusal === undefined) return true;
    const { code, message, applicationCode } = refusal;
    if (applicationCode === "ALREADY_ACCEPTED") return false;
    const details = { nodeCode: applicationCode ?? code, ...(applicationCode && { applicationCode }) };
    throw new ClientError("NOT_DONE", `${fact} of ${this.#chain} is not accepted: ${message}`, details);
  }

  async #submit(proof: unknown): Promise<Refusal | undefined> {
    const operation = { [this.#operation]: { chain: this.#chain, proof } };
    // The dry run keeps known and refused facts out of the blocks, however often a relay starts again.
    const trial = await this.#to.dryRun(operation).catch((error: unknown) => {
      // A proof that is too large is the fault of one fact, while other errors would repeat for all of them.
      if (!(error instanceof ClientError) || error.details.httpStatus !== 413) throw error;
      return { ok: false, error: { code: error.details.nodeCode ?? error.code, message: error.message } } as const;
    });
    if (!trial.ok) return trial.error;
    if (trial.waiting !== undefined)
      throw createArgumentError(`${this.#operation} needs approvals, which a relay cannot give`);
    const outcome = await this.#to.outcome(operation);
    if (outcome.status === "irreversible") {
      this.#accepted.record(proof);
      return undefined;
    }
    if ("code" in outcome) return outcome;
    throw new ClientError("TIMEOUT", "the proof expired before it was in a block; carry it again", { id: outcome.id });
  }

  /** Submits each change in a transaction of its own, since many together would be too large. */
  async #followProducers(): Promise<void> {
    const chain = this.#chain;
    const { changedAt } = await this.#findRegistration();
    await this.#from.sync();
    if (changedAt > (this.#from.genesis.changes?.at(-1)?.height ?? 0)) await this.#from.syncWithChanges();
    const { changes = [] } = this.#from.genesis;
    const proofs = this.#from.state?.producers?.flatMap((page) => page.changes) ?? [];
    for (const [index, { height }] of changes.entries())
      if (height > changedAt) await this.#to.submit.followChain({ chain, changes: [proofs[index]] });
  }

  async #findRegistration(): Promise<Registered> {
    const [chain, { chainId }] = [this.#chain, this.#from.genesis];
    const known = await this.#to.query.findChain({ chain });
    if (known?.chainId === chainId) return known;
    const remedy =
      known === null
        ? "check the name, or call registerChain"
        : `that is chain ${known.chainId}, so open the light client with its genesis, or call registerChain`;
    throw createArgumentError(`chain ${chainId} is not registered as ${chain}; ${remedy}`);
  }
}

function hasEmitted(receipt: unknown, name: string): boolean {
  const events = isObject(receipt) && receipt["events"];
  return isListOf(events, isObject) && events.some((event) => Object.hasOwn(event, name));
}

function describeDifferences(differences: readonly string[]): string {
  const remedy =
    "An entry counts only once, so settle the difference apart, and give its key to carryEntries in except";
  return [
    `entries on which the chains disagree: ${differences.length}`,
    ...differences.slice(0, NAMED_MAX),
    remedy,
  ].join("\n");
}
