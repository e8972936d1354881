/** Signed transfers between accounts, in the application of `templates/payments`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { generateNodeKey, type NodeKey } from "../../../src/directory/keys.ts";
import { LoadClient, type LoadTransaction } from "../../network/loadClient.ts";
import { PACKAGE, signOperations } from "../project.ts";

const TIMEOUT_MS = 20_000;
/** Number of spare accounts. Rounding up the transfers per connection can put this many extra transfers in flight. */
const EXTRA_IN_FLIGHT_MAX = 4;
/** Typical size of a signed transfer in bytes. */
export const TRANSFER_BYTES = 350;

const ISSUER = generateNodeKey();
export const BANK_INITIAL_STATE = { issuer: ISSUER.publicKey };

export function readAccountsTemplateSource(): string {
  return readFileSync(join(PACKAGE, "templates", "payments", "src", "application.ts"), "utf8");
}

interface Owner {
  readonly key: NodeKey;
  sequence: number;
}

/** A set of funded accounts that sign the benchmark's transfers. */
export class TransferWorkload {
  readonly #chainId: string;
  readonly #owners: readonly Owner[];

  /** @param inFlight maximum number of transfers in flight; each uses a different sender account */
  constructor(chainId: string, inFlight: number) {
    this.#chainId = chainId;
    this.#owners = Array.from({ length: inFlight + EXTRA_IN_FLIGHT_MAX }, () => ({
      key: generateNodeKey(),
      sequence: 0,
    }));
  }

  /** Funds all accounts: the issuer issues the money and sends it to each account. */
  async fundAccounts(url: string): Promise<void> {
    const amount = 1_000_000_000;
    const gifts = this.#owners.map(({ key }, sequence) => ({ send: { to: key.publicKey, amount, sequence } }));
    const operations = [{ issue: { amount: amount * gifts.length } }, ...gifts];
    const client = new LoadClient(url);
    const results = await client.submitBatch(
      operations.map((operation) => this.#sign(ISSUER, [operation])),
      "irreversible",
      TIMEOUT_MS,
    );
    client.close();
    const missing = results.find(({ status }) => status !== "irreversible");
    if (missing) throw new Error(`an account got no money: ${JSON.stringify(missing)}`);
  }

  /** Signs a new transfer from the account with this index to the account with the next index. */
  signNextTransfer(account: number): LoadTransaction {
    const from = this.#getOwner(account);
    const to = this.#getOwner((account + 1) % this.#owners.length).key.publicKey;
    return this.#sign(from.key, [{ send: { to, amount: 1, sequence: from.sequence++ } }]);
  }

  #getOwner(account: number): Owner {
    const owner = this.#owners[account];
    if (owner === undefined) throw new RangeError(`there is no account ${account}`);
    return owner;
  }

  #sign(key: NodeKey, operations: unknown): LoadTransaction {
    return signOperations(this.#chainId, key, operations);
  }
}
