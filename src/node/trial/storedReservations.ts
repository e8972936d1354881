/** Reads the reservations of requests from a state, and ends their requests in dry runs. */
import type { StateView } from "../../../chain/execution/application.ts";
import type { TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import { State } from "../../../chain/state/state.ts";
import { isPartyMember } from "../../accounts/v2/approvalParties.ts";
import { toCaller } from "../../accounts/v2/members.ts";
import {
  type Account,
  ACCOUNT_PARTS,
  type Cancellation,
  type EndedRequest,
  type OpenRequest,
  type Reservation,
  type Signer,
  type UnreleasedRequest,
} from "../../accounts/v2/state.ts";
import { type Sweep, SWEEP_OPERATION } from "../../accounts/v2/sweepCalls.ts";
import { StoredCollection, toCollectionPrefix } from "../../application/collection.ts";
import { decodeKey } from "../../application/key.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import type { BlockPlace, StateChanges, TrialChain } from "./trialChain.ts";

/** Number of the accounts of an organisation among which approvers are sought. */
const ACCOUNTS_MAX = 200;
const NOT_APPROVED: TransactionFailure = { code: "TRANSACTION_FAILED", message: "APPROVALS_MISSING" };
const NOT_WAITING: TransactionFailure = { code: "TRANSACTION_FAILED", message: "NO_REQUEST" };

export interface StoredReservation extends Reservation {
  readonly id: string;
  readonly operation: string;
  /** Absent if the request has ended, and `release` has failed. */
  readonly waiting?: OpenRequest;
  readonly input?: unknown;
}

function openCollections(state: StateView) {
  const { kept } = ACCOUNT_PARTS.operationRequests;
  return {
    requests: new StoredCollection<OpenRequest | EndedRequest, string>("operationRequests", state, kept),
    inputs: new StoredCollection<{ input: unknown; reservation?: Reservation }, string>("requestInputs", state),
    digests: new StoredCollection<string, string>("requestDigests", state),
    unreleased: new StoredCollection<UnreleasedRequest, string>("unreleasedRequests", state),
    accounts: new StoredCollection<Account, string>("namedAccounts", state),
  };
}

export function* listReservations(state: StateView): Generator<StoredReservation> {
  const { requests, inputs, unreleased } = openCollections(state);
  for (const [id, { operation, reserved, reservedIn }] of unreleased.entries())
    yield { id, operation, value: reserved, version: reservedIn };
  for (const [id, { input, reservation }] of inputs.entries()) {
    const waiting = reservation && requests.get(id);
    if (reservation && waiting?.status === "waiting")
      yield { ...reservation, id, operation: waiting.operation, waiting, input };
  }
}

/** Ends one request after the other with the code of a chain. It keeps the changes in memory. */
export class RequestEnder {
  readonly state: State;
  readonly #chain: TrialChain;
  readonly #place: BlockPlace;

  constructor(chain: TrialChain, place: BlockPlace) {
    this.#chain = chain;
    this.#place = place;
    this.state = new State(chain.copy.state, place.height - 1);
    this.state.beginBlock(place.height);
  }

  get changes(): StateChanges {
    return this.state.getBlockChanges();
  }

  /**
   * Releases a reservation, if the state has it. The trial ends a waiting request itself, because the two codes would
   * end it in different ways. @returns the failure, which leaves no changes
   */
  release(id: string, ending: Cancellation): TransactionFailure | undefined {
    return this.#undoIfFailed(() => {
      const { requests, inputs, digests, unreleased } = openCollections(this.state);
      const [request, reservation] = [requests.get(id), inputs.get(id)?.reservation];
      if (request?.status === "waiting" && reservation) {
        const { operation, requester, height } = request;
        const signer = request.approvals[0] as Signer;
        const reserved = { reserved: reservation.value, reservedIn: reservation.version };
        requests.set(id, { ...ending, operation, requester, height, endHeight: this.#place.height });
        inputs.delete(id);
        if (request.digest !== undefined) digests.delete(request.digest);
        unreleased.set(id, { ...ending, operation, caller: toCaller(signer), author: signer.key, ...reserved });
      }
      return this.#retryRelease(id);
    });
  }

  /** Lets the requester make a request once more, after its release. @returns the new id, if that request waits */
  reopen({ operation, input, waiting }: StoredReservation): string | undefined {
    const [known, prefix] = [new Set(this.changes.keys()), toCollectionPrefix("requestInputs")];
    let id: string | undefined;
    this.#undoIfFailed(() => {
      this.#run({ [operation]: input }, (waiting as OpenRequest).approvals[0]?.key);
      const added = this.changes.entries().find(([key, value]) => value && key.startsWith(prefix) && !known.has(key));
      id = added && (decodeKey(added[0].slice(prefix.length)) as string);
      return id === undefined ? NOT_WAITING : undefined;
    });
    return id;
  }

  /** Releases a reservation, and then that of an equal new request. @returns the failure, which leaves no changes */
  releaseTwice(reservation: StoredReservation, ending: Cancellation): TransactionFailure | undefined {
    return this.#undoIfFailed(() => {
      const id = this.release(reservation.id, ending) ? undefined : this.reopen(reservation);
      return id === undefined ? NOT_WAITING : this.release(id, ending);
    });
  }

  /** Returns those of some operations that have `release`, by asking each to release nothing. */
  listReleasing(operations: readonly string[]): string[] {
    // Code that cannot release at all fails in another way, also for an operation that it lacks.
    return this.#hasRelease("") ? [] : operations.filter((name) => this.#hasRelease(name));
  }

  #hasRelease(operation: string): boolean {
    const { requests, unreleased } = openCollections(this.state);
    const [id, ending] = ["0".repeat(64), { status: "void", reason: "UPGRADED", operation } as const];
    const caller = { name: "", organisation: "", roles: [] };
    requests.set(id, { ...ending, requester: "", height: 0, endHeight: 0 });
    unreleased.set(id, { ...ending, caller, author: id, reserved: null, reservedIn: 1 });
    const failure = this.#retryRelease(id);
    this.state.rollbackTransaction();
    return failure?.message.startsWith("NO_RELEASE:") !== true;
  }

  /** Lets the accounts of a request's parties approve it until it runs. @returns the last failure if it does not */
  approve(id: string): TransactionFailure | undefined {
    return this.#undoIfFailed(() => {
      const read = () => openCollections(this.state).requests.get(id);
      const request = read();
      let failure: TransactionFailure | undefined;
      for (const key of request?.status === "waiting" ? this.#listApproverKeys(request) : []) {
        failure = this.#run({ approve: { request: id } }, key);
        if (read()?.status === "executed") return undefined;
      }
      return failure ?? NOT_APPROVED;
    });
  }

  #listApproverKeys({ parties, approvals }: OpenRequest): string[] {
    const { accounts } = openCollections(this.state);
    return parties.flatMap((party) =>
      party.organisations
        .flatMap((organisation) => [...accounts.entries({ prefix: `${organisation}/`, limit: ACCOUNTS_MAX })])
        .filter(([name, account]) => isPartyMember(party, { ...account, name }))
        .flatMap(([name, { keys }]) => (approvals.some((each) => each.name === name) ? [] : keys.slice(0, 1)))
        // An approval may not count, as that of an unconfirmed account.
        .slice(0, party.count + 2),
    );
  }

  #retryRelease(name: string): TransactionFailure | undefined {
    return this.#run({ [SWEEP_OPERATION]: { kind: "release", name } satisfies Sweep });
  }

  #run(json: object, author?: string): TransactionFailure | undefined {
    // The lines of a handler would read as if the request had ended.
    const result = redirectConsole(
      () => undefined,
      () => this.#chain.dryRun(this.state, this.#place, json, author),
    );
    if (!result.ok) return result.error;
    for (const [key, value] of result.value)
      if (value === null) this.state.delete(key);
      else this.state.put(key, value);
    return undefined;
  }

  #undoIfFailed(run: () => TransactionFailure | undefined): TransactionFailure | undefined {
    const writes = this.state.transactionWrites;
    const failure = run();
    if (failure) this.state.rollbackTransaction(writes);
    return failure;
  }
}
