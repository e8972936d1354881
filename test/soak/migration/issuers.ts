/** The load of the registry. Writes begin at a fixed rate, so a pause of the chain shows in all that fall into it. */
import { CairnClient } from "../../../src/client/index.ts";
import { generateNodeKey, type NodeKey } from "../../../src/directory/keys.ts";
import { getErrorMessage } from "../../../src/system/systemError.ts";
import { signOperations } from "../../../tools/bench/project.ts";
import { type Consortium, fetchDefaultLifetimeMs } from "../../../tools/consortium/consortium.ts";
import type { SoakOptions } from "../underLoad.ts";
import { describeCertificate, PRODUCERS } from "./registry.ts";

/** A certificate with this title becomes a diploma, whichever version issues it. */
export const NEW_TITLE = "Bachelor of Arts";
/** After the switch, one write of so many suspends an old certificate. */
const SUSPEND_EVERY = 5;
const timeoutMs = 300_000;

export interface Write {
  readonly kind: "issue" | "suspend";
  /** Number of the certificate. */
  readonly number: number;
  /** Index of the producer that the client asks first. */
  readonly node: number;
  /** Time of `performance.now()`. */
  readonly beganAt: number;
  readonly waitMs: number;
  readonly failure: string | undefined;
}

export class Issuers {
  /** The writes that have ended. */
  readonly writes: Write[] = [];
  readonly #consortium: Consortium;
  readonly #organisations: { admin: NodeKey; office: NodeKey; client: CairnClient }[];
  readonly #pending = new Set<Promise<unknown>>();
  #chainId = "";
  #lifetimeMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(consortium: Consortium) {
    this.#consortium = consortium;
    const urls = consortium.nodes.map(({ url }) => url);
    this.#organisations = consortium.readOrganisations().map(({ admin }, index) => ({
      admin,
      office: generateNodeKey(),
      client: new CairnClient([...urls.slice(index), ...urls.slice(0, index)]),
    }));
  }

  /** Gives each organisation an issuer. */
  async register(): Promise<void> {
    this.#chainId = (await (await this.#consortium.awaitLeader(timeoutMs)).fetchStatus()).chainId;
    this.#lifetimeMs = await fetchDefaultLifetimeMs(this.#consortium.nodes[0]);
    for (const { admin, office, client } of this.#organisations)
      await this.#submit(client, admin, { addAccount: { name: "office", roles: ["issuer"], key: office.publicKey } });
    await this.#consortium.awaitConvergence(timeoutMs);
  }

  /** @param isSwitched whether the first producer serves version 2 */
  start({ entries, transactions, isLight }: SoakOptions, isSwitched: () => boolean): void {
    const first = new CairnClient(this.#consortium.nodes[0].url);
    let [turn, issued, suspended] = [0, 0, 0];
    this.#timer = setInterval(() => {
      // A light load follows the pace of a busy machine.
      if (isLight && this.#pending.size >= PRODUCERS) return;
      const kind = ++turn % SUSPEND_EVERY === 0 && isSwitched() ? "suspend" : "issue";
      const number = kind === "issue" ? entries + issued++ : suspended++ % entries;
      const { admin, office, client } = this.#organisations[number % PRODUCERS];
      const { id, input } = describeCertificate(number);
      const node = kind === "issue" ? number % PRODUCERS : 0;
      const beganAt = performance.now();
      const submitted =
        kind === "issue"
          ? this.#submit(client, office, { issue: { ...input, title: NEW_TITLE } })
          : this.#submit(first, admin, { suspend: { id, suspended: true } });
      const ended = submitted.catch(getErrorMessage).then((failure) => {
        this.writes.push({ kind, number, node, beganAt, waitMs: Math.round(performance.now() - beganAt), failure });
        this.#pending.delete(ended);
      });
      this.#pending.add(ended);
    }, 1_000 / transactions);
  }

  /** Resolves when all writes have ended. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#pending);
  }

  async #submit(client: CairnClient, key: NodeKey, operation: object): Promise<undefined> {
    const outcome = await client.submit(signOperations(this.#chainId, key, operation, this.#lifetimeMs));
    if (outcome.status !== "irreversible" || outcome.receipt?.ok !== true) throw new Error(JSON.stringify(outcome));
  }
}
