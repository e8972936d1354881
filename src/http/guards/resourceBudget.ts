/**
 * A budget limits a resource that clients share, such as requests, streams or memory: in total, and for each client.
 */
import type { ServerResponse } from "node:http";
import { addCount } from "../../../base/counts.ts";
import { parseIp6 } from "../../../net/transport/addressScope.ts";
import type { FailureArguments } from "../../api/errorCodes.ts";
import { LOOPBACK } from "../../directory/settings.ts";
import { createHttpError } from "../errors.ts";

/**
 * Whether a socket's address is a loopback address. Accepts IPv4-mapped IPv6 addresses, which a server listening on
 * `::` reports.
 */
export function isLoopback(address: string): boolean {
  return LOOPBACK.test(stripIpv6Mapping(address));
}

/**
 * Returns the key that identifies a client for per-client limits: its IPv4 address or IPv6 /64 network. Returns
 * undefined for loopback, which has no per-client limit because the operator and proxies use it.
 */
export function toClientKey(address: string | undefined): string | undefined {
  if (address === undefined || isLoopback(address)) return undefined;
  return parseIp6(address)?.slice(0, 4).join(":") ?? stripIpv6Mapping(address);
}

function stripIpv6Mapping(address: string): string {
  return address.replace(/^::ffff:/i, "");
}

export interface BudgetOptions {
  /** Limit for all clients together. */
  readonly total: number;
  /** Share of the total that one client may hold, in percent. */
  readonly clientPercent: number;
  /** Name of the counted resource, such as "streams", for error messages. */
  readonly unit: string;
  /** Error for requests that exceed the total. */
  readonly full: FailureArguments;
  /** Requests up to this amount are not counted, so that large requests cannot starve small requests. Default: 0. */
  readonly free?: number;
  /** Requests up to this amount may exceed the total by {@link RESERVE_SHARE}; larger requests may not. Default: 0. */
  readonly modest?: number;
}

/** Size of the headroom for small requests, as a fraction of a budget's total. */
const RESERVE_SHARE = 1 / 8;

/** The amount of a limited resource that one request has reserved. */
interface Reservation {
  readonly client: string | undefined;
  amount: number;
}

/** Unfinished work of requests, which continues after a client disconnects. */
const pendingWork = new WeakMap<ServerResponse, Promise<unknown>>();

/**
 * Keeps a request's reservations in all budgets until `work` is done. Otherwise a client could start unlimited work by
 * disconnecting at once.
 */
export function holdReservationsUntilDone<T>(response: ServerResponse, work: Promise<T>): Promise<T> {
  pendingWork.set(response, work);
  return work.finally(() => pendingWork.delete(response));
}

/** Whether the response is sent or its connection is closed, and the request has no pending work. */
function isRequestFinished(response: ServerResponse): boolean {
  return response.destroyed && !pendingWork.has(response);
}

/**
 * Callbacks that release a request's reservations when it ends. They share one listener, because Node.js warns about
 * more than ten.
 */
const releaseCallbacks = new WeakMap<ServerResponse, (() => void)[]>();

export function runAfterRequest(response: ServerResponse, end: () => void): void {
  const others = releaseCallbacks.get(response);
  if (others !== undefined) return void others.push(end);
  const ends = [end];
  releaseCallbacks.set(response, ends);
  const endAll = (): void => {
    releaseCallbacks.delete(response);
    for (const each of ends) each();
  };
  const afterWork = (): void => void (pendingWork.get(response)?.then(endAll, endAll) ?? endAll());
  if (response.destroyed) afterWork();
  else response.once("close", afterWork);
}

export class ResourceBudget {
  readonly #options: BudgetOptions;
  readonly #usedByClient = new Map<string, number>();
  readonly #holdings = new WeakMap<ServerResponse, Reservation>();
  #used = 0;

  constructor(options: BudgetOptions) {
    this.#options = options;
  }

  get used(): number {
    return this.#used;
  }

  /**
   * Sets a request's reservation, which lasts until the response is sent or the connection closes. Throws HttpError if
   * the total or the client's share is exceeded, unless this is the only reservation under that limit.
   */
  reserve(response: ServerResponse, amount = 1): void {
    const { clientPercent, unit, full, free = 0, modest = 0 } = this.#options;
    const total = this.#options.total * (amount <= modest ? 1 + RESERVE_SHARE : 1);
    const own = this.#holdings.get(response)?.amount ?? 0;
    if (amount > Math.max(own, free)) {
      const ofOthers = this.#used - this.#zeroIfBelowThreshold(own);
      if (ofOthers > 0 && ofOthers + amount > total) throw createHttpError(...full);
      const client = this.#getClientKey(response);
      const held = this.#getClientUsage(client) - this.#zeroIfBelowThreshold(own);
      if (held > 0 && held + amount > (total * clientPercent) / 100) {
        throw createHttpError("CLIENT_LIMIT", `${client} has as many ${unit} as one client may; try again`);
      }
    }
    this.forceReserve(response, amount);
  }

  /** Sets a request's reservation without checking the limits. */
  forceReserve(response: ServerResponse, amount: number): void {
    let holding = this.#holdings.get(response);
    if (holding === undefined) {
      if (isRequestFinished(response) || this.#zeroIfBelowThreshold(amount) === 0) return;
      holding = { client: this.#getClientKey(response), amount: 0 };
      this.#holdings.set(response, holding);
      runAfterRequest(response, () => {
        this.forceReserve(response, 0);
        this.#holdings.delete(response);
      });
    }
    this.#addUsage(holding.client, this.#zeroIfBelowThreshold(amount) - this.#zeroIfBelowThreshold(holding.amount));
    holding.amount = amount;
  }

  getReserved(response: ServerResponse): number {
    return this.#zeroIfBelowThreshold(this.#holdings.get(response)?.amount ?? 0);
  }

  /** Whether the reservations exceed the total limit, or the share of this request's client. */
  isOverdrawn(response: ServerResponse): boolean {
    return this.#exceedsLimit(response, this.#options.total);
  }

  /** Whether less than {@link RESERVE_SHARE} remains of the total limit, or of the limit for this request's client. */
  isNearlyExhausted(response: ServerResponse): boolean {
    return this.#exceedsLimit(response, this.#options.total * (1 - RESERVE_SHARE));
  }

  #exceedsLimit(response: ServerResponse, total: number): boolean {
    const { clientPercent } = this.#options;
    return this.#used > total || this.#getClientUsage(this.#getClientKey(response)) > (total * clientPercent) / 100;
  }

  #zeroIfBelowThreshold(amount: number): number {
    return amount > (this.#options.free ?? 0) ? amount : 0;
  }

  /** Prefers the client key stored in the reservation, because a closed socket has no remote address. */
  #getClientKey(response: ServerResponse): string | undefined {
    return this.#holdings.get(response)?.client ?? toClientKey(response.req.socket.remoteAddress);
  }

  #getClientUsage(client: string | undefined): number {
    return client === undefined ? 0 : (this.#usedByClient.get(client) ?? 0);
  }

  #addUsage(client: string | undefined, amount: number): void {
    this.#used += amount;
    if (client !== undefined) addCount(this.#usedByClient, client, amount);
  }
}
