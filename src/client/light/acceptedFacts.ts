/**
 * Reads what a chain with `chains/v1` has accepted of another chain. Its state has only a hash of each fact's identity,
 * and the height of the proof. So the accepted value of an entry has to be found in the transaction with that proof.
 */
import { fromBase64Url } from "../../../base/base64url.ts";
import { utf8 } from "../../../base/bytes.ts";
import { toCanonicalJson } from "../../../base/canonicalJson.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { isListOf, isObject, isText } from "../../../base/jsonGuards.ts";
import type { Key } from "../../application/key.ts";
import { ClientError } from "../errors.ts";
import { stringifyEscaped, toReadableEntry } from "./readableState.ts";

/** Maps the hash of each accepted fact to the height at which it was proven. */
export type FactHeights = ReadonlyMap<string, number>;

/** A value in the form in which it is compared and shown. */
export interface ValueSummary {
  readonly hash: string;
  readonly text: string;
}

export interface AcceptedEntry {
  readonly collection: string;
  readonly key: Key;
  readonly value: ValueSummary;
  /** Id of the chain that has proven the value. */
  readonly chainId: unknown;
}

/** A call makes so many searches for values that are not urgent. Each scans 2,000 blocks, or finds 100 transactions. */
const SEARCHES_PER_CALL = 5;
const SHOWN_CHARACTERS = 200;

/** Returns the key under which `chains/v1` records a fact. That library is frozen, so the formula never changes. */
export function hashFact(
  ...identity: ["entry", collection: string, key: Key] | ["events", name: string, id: string]
): string {
  return sha256Hex(utf8(JSON.stringify(identity)));
}

export function summarizeValue(value: unknown): ValueSummary {
  const [canonical, text] = [toCanonicalJson(value), stringifyEscaped(value)];
  return {
    hash: sha256Hex(utf8(canonical.ok ? canonical.value : text)),
    text: text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}...` : text,
  };
}

/** Both of its maps have at most one element for each accepted fact. */
export class AcceptedFacts {
  readonly #get: (path: string) => Promise<unknown>;
  readonly #chain: string;
  readonly #operation: string;
  /** The entries by the hashes of their facts; undefined if a search to the node's first block has found none. */
  readonly #entries = new Map<string, AcceptedEntry | undefined>();
  /** The position below which the search for each other fact goes on; empty before its first page. */
  readonly #cursors = new Map<string, string>();
  /** The height of the state from which facts were read last. */
  #height = 0;

  constructor(get: (path: string) => Promise<unknown>, chain: string, operation: string) {
    this.#get = get;
    this.#chain = chain;
    this.#operation = operation;
  }

  /** Reads all accepted facts, a thousand with each request, or only the one with this hash. */
  async readHeights(only?: string): Promise<FactHeights> {
    const chain = this.#chain;
    const selection = only === undefined ? { prefix: chain } : { key: JSON.stringify([chain, only]) };
    const heights = new Map<string, number>();
    for (let cursor: string | null = ""; cursor !== null;) {
      const query = { ...selection, limit: "1000", ...(cursor !== "" && { cursor }) };
      const { items, next, height }: Page = await this.#readPage("/v1/collections/acceptedFacts", query, "entries");
      this.#height = height ?? 0;
      for (const { key, value } of items) {
        const [name, hash] = key as [string, string];
        // The prefix also selects the chains with longer names, which follow this one.
        if (name !== chain) return heights;
        heights.set(hash, value as number);
      }
      cursor = next;
    }
    return heights;
  }

  /** Returns the entry of a fact; undefined unless its value has been found. */
  getEntry(hash: string): AcceptedEntry | undefined {
    return this.#entries.get(hash);
  }

  /** Notes the entry of a proof that the operation has accepted. */
  record(proof: unknown): void {
    const { block, entries } = isObject(proof) ? proof : {};
    const [entry] = isListOf(entries, isObject) ? entries : [];
    const [key, value] = [entry?.["key"], entry?.["value"]].map((text) =>
      isText(text) ? fromBase64Url(text) : undefined,
    );
    if (!isObject(block) || key === undefined || value === undefined) return;
    const read = toReadableEntry({ key, value }, undefined);
    if (read.collection === undefined) return;
    const named = { collection: read.collection, key: read.key as Key };
    const hash = hashFact("entry", named.collection, named.key);
    this.#entries.set(hash, { ...named, value: summarizeValue(read.value), chainId: block["chainId"] });
    this.#cursors.delete(hash);
  }

  /**
   * Searches for the values of accepted facts, from the newest block down. The next call goes on where this one has
   * stopped, after the facts that are new by then.
   * @param urgent the facts for which the search does not stop
   */
  async findValues(hashes: Iterable<string>, urgent: readonly string[]): Promise<void> {
    for (const hash of [...hashes, ...urgent])
      if (!this.#entries.has(hash) && !this.#cursors.has(hash)) this.#cursors.set(hash, "");
    for (let searches = 0; ; searches++) {
      const hash =
        urgent.find((each) => this.#cursors.has(each)) ??
        (searches < SEARCHES_PER_CALL ? [...this.#cursors.keys()].at(-1) : undefined);
      if (hash === undefined) return;
      try {
        if (!(await this.#search(this.#cursors.get(hash) as string))) return;
      } catch (error) {
        // A node that is still copying its older blocks has them at a later call.
        if (error instanceof ClientError && error.details.nodeCode === "BLOCKS_GONE") return;
        throw error;
      }
    }
  }

  /** @returns false if the node is behind the one that has shown the facts or the position, so that it may lack them */
  async #search(before: string): Promise<boolean> {
    const sought = [...this.#cursors].flatMap(([hash, cursor]) => (cursor === before ? hash : []));
    const query = { text: JSON.stringify(this.#chain), limit: "100", ...(before !== "" && { before }) };
    const { items, next, looked } = await this.#readPage("/v1/transactions", query, "transactions");
    if (looked && looked.to < (before === "" ? this.#height : Number.parseInt(before, 10) - 1)) return false;
    for (const { receipt, transaction } of items) {
      const operations: unknown = isObject(transaction) && transaction["operations"];
      // Only the success of this operation shows that a proof is true, since anybody can put one into a transaction.
      if (!isObject(receipt) || receipt["ok"] !== true || !Array.isArray(operations)) continue;
      for (const operation of operations) {
        const input: unknown = isObject(operation) && operation[this.#operation];
        if (isObject(input) && input["chain"] === this.#chain) this.record(input["proof"]);
      }
    }
    for (const hash of sought.filter((each) => this.#cursors.has(each))) {
      if (next !== null) this.#cursors.set(hash, next);
      else {
        this.#cursors.delete(hash);
        this.#entries.set(hash, undefined);
      }
    }
    return true;
  }

  async #readPage(route: string, query: Record<string, string>, field: string): Promise<Page> {
    const answer = await this.#get(`${route}?${new URLSearchParams(query).toString()}`);
    const { [field]: items, next } = isObject(answer) ? answer : {};
    if (isListOf(items, isObject) && (next === null || isText(next))) return { ...(answer as object), items, next };
    throw new ClientError("ANSWER_INVALID", `GET ${route}: the response is not that of a Cairn node`);
  }
}

interface Page {
  readonly items: readonly Readonly<Record<string, unknown>>[];
  readonly next: string | null;
  /** The height of the state, in a page of entries. */
  readonly height?: number;
  /** The searched blocks, in a page of transactions. */
  readonly looked?: { readonly to: number } | null;
}
