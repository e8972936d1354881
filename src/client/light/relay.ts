/** Carries proven facts to another chain. That chain counts each fact once, so a relay stores nothing. */
import type { Key } from "../../application/key.ts";
import type { ApplicationClient } from "../application.ts";
import { ClientError } from "../errors.ts";
import type { Refusal } from "../submit/outcome.ts";
import type { TypedApplication } from "../typedApplication.ts";
import type { LightClient } from "./light.ts";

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
type Target = Pick<ApplicationClient<TypedApplication>, "dryRun" | "outcome"> & {
  readonly query: { findChain(input: { chain: string }): Promise<{ chainId: string; changedAt: number } | null> };
  readonly submit: { followChain(input: { chain: string; changes: readonly unknown[] }): Promise<unknown> };
};

/**
 * Carries facts to a chain that uses `chains/v1`, together with the changes of producers that their proofs need. Repeat
 * a call after any error or crash, or make it from several machines at once: each fact counts once. A refused fact
 * rejects with ClientError NOT_DONE, which has the `applicationCode`.
 */
export class Relay<A extends TypedApplication> {
  readonly #from: LightClient;
  readonly #to: Target;
  readonly #chain: string;
  readonly #operation: string;

  constructor({ from, to, chain, operation }: RelayOptions<A>) {
    this.#from = from;
    this.#to = to as unknown as Target;
    this.#chain = chain;
    this.#operation = operation;
  }

  /**
   * Carries the entries of a collection, or those with a key prefix. A refused entry does not hold up the others: the
   * call rejects at its end, and names the first ten.
   * @returns the keys that the other chain has accepted from this call
   */
  async carryEntries(collection: string, { prefix = "" }: { readonly prefix?: string } = {}): Promise<Key[]> {
    await this.#followProducers();
    const carried: Key[] = [];
    const refusals: ClientError[] = [];
    let refused = 0;
    for (let after: Key | undefined, more = true; more;) {
      const page = await this.#from.entries(collection, { prefix, ...(after !== undefined && { after }) });
      for (const { key } of page.entries) {
        try {
          if (await this.#carryEntry(collection, key)) carried.push(key);
        } catch (error) {
          if (!(error instanceof ClientError) || error.code !== "NOT_DONE") throw error;
          if (refused++ < 10) refusals.push(error);
        }
        after = key;
      }
      more = page.more;
    }
    if (refused === 0) return carried;
    const lines = [
      `entries carried: ${carried.length}, refused: ${refused}`,
      ...refusals.map(({ message }) => message),
    ];
    throw new ClientError("NOT_DONE", lines.join("\n"), refusals[0]?.details);
  }

  /** Carries one entry. @returns false if the other chain had it already */
  async carryEntry(collection: string, key: Key): Promise<boolean> {
    await this.#followProducers();
    return this.#carryEntry(collection, key);
  }

  /** Carries a transaction. Its proof also shows other receipts of its block. @returns false if the other chain had it already */
  async carryTransaction(id: string): Promise<boolean> {
    await this.#followProducers();
    return this.#carry(`transaction ${id}`, async () => (await this.#from.transaction(id)).proof);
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
      throw new ClientError("INVALID_ARGUMENT", `${this.#operation} needs approvals, which a relay cannot give`);
    const outcome = await this.#to.outcome(operation);
    if (outcome.status === "irreversible") return undefined;
    if ("code" in outcome) return outcome;
    throw new ClientError("TIMEOUT", "the proof expired before it was in a block; carry it again", { id: outcome.id });
  }

  /** Submits each change in a transaction of its own, since many together would be too large. */
  async #followProducers(): Promise<void> {
    const chain = this.#chain;
    const known = await this.#to.query.findChain({ chain });
    await this.#from.sync();
    const { chainId, changes = [] } = this.#from.genesis;
    if (known?.chainId !== chainId)
      throw new ClientError(
        "INVALID_ARGUMENT",
        `chain ${chainId} is not registered as ${chain}; check the name, or call registerChain`,
      );
    const proofs = this.#from.state?.producers?.flatMap((page) => page.changes) ?? [];
    for (const [index, { height }] of changes.entries())
      if (height > known.changedAt) await this.#to.submit.followChain({ chain, changes: [proofs[index]] });
  }
}
