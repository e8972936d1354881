/**
 * A small model of accounts and requests. Unlike the real part, it ends every request at once, deletes every approval that
 * stops counting, and seats approvals by trying all orders.
 */
export interface Seat {
  readonly organisations: string[];
  readonly role: string;
}

export interface ModelRequest {
  status: "waiting" | "executed" | "declined" | "withdrawn" | "expired" | "void";
  readonly seats: Seat[];
  /** The seats as they were before any organisation left them. */
  readonly named: readonly Seat[];
  readonly needed: number;
  readonly expiresAt: number;
  /** True if every change of organisations makes the request void. */
  readonly isVote: boolean;
  /** Tells whether the policy still names the parties of the request. */
  readonly hasSameParties?: () => boolean;
  readonly run: (requester: string) => boolean;
  /** The accounts that have approved, with the roles that they had. The first is the requester. */
  approvals: { readonly name: string; readonly roles: readonly string[] }[];
}

type Approval = ModelRequest["approvals"][number];

export const organisationOf = (account: string): string => account.split("/")[0]!;

const fits = ({ organisations, role }: Seat, { name, roles }: Approval): boolean =>
  organisations.includes(organisationOf(name)) && roles.includes(role);

const usable = (seats: readonly Seat[]): number => seats.filter(({ organisations }) => organisations.length > 0).length;

function seated([first, ...others]: readonly Approval[], seats: readonly Seat[]): number {
  if (first === undefined) return 0;
  const taking = seats.map((seat, at) => (fits(seat, first) ? 1 + seated(others, seats.toSpliced(at, 1)) : 0));
  return Math.max(seated(others, seats), ...taking);
}

export class Model {
  readonly organisations = new Set<string>();
  /** Roles of the accounts that can sign. */
  readonly accounts = new Map<string, readonly string[]>();
  readonly requests: ModelRequest[] = [];

  get #waiting(): ModelRequest[] {
    return this.requests.filter(({ status }) => status === "waiting");
  }

  missing({ needed, seats, approvals }: ModelRequest, ...more: Approval[]): number {
    return needed - 1 - seated([...approvals.slice(1), ...more], seats.slice(1));
  }

  waitsFor(request: ModelRequest, name: string): boolean {
    const roles = this.accounts.get(name);
    if (request.status !== "waiting" || roles === undefined) return false;
    if (request.approvals.some((approval) => approval.name === name)) return false;
    return this.missing(request, { name, roles }) < this.missing(request);
  }

  /** Each of these methods returns whether the transaction succeeds. */
  request(name: string, terms: Omit<ModelRequest, "status" | "approvals" | "named">): boolean {
    const approval = { name, roles: this.accounts.get(name) ?? [] };
    const seats = terms.seats.map(({ organisations, role }) => ({
      organisations: organisations.filter((each) => this.organisations.has(each)),
      role,
    }));
    if (!fits(seats[0]!, approval) || usable(seats) < terms.needed) return false;
    if (terms.needed === 1) return terms.run(name);
    this.requests.push({ ...terms, seats, named: terms.seats, status: "waiting", approvals: [approval] });
    return true;
  }

  approve(request: ModelRequest, name: string): boolean {
    if (!this.waitsFor(request, name)) return false;
    if (request.hasSameParties?.() === false) {
      request.status = "void";
      return false;
    }
    const approval = { name, roles: this.accounts.get(name)! };
    if (this.missing(request, approval) > 0) return request.approvals.push(approval) > 0;
    request.status = "executed";
    if (request.run(request.approvals[0]!.name)) return true;
    request.status = "waiting";
    return false;
  }

  decline(request: ModelRequest, name: string): boolean {
    const seats = request.seats.filter((seat) => fits(seat, { name, roles: this.accounts.get(name) ?? [] }));
    if (request.status !== "waiting" || seats.length === 0) return false;
    this.#leave(request, seats, organisationOf(name), "declined");
    return true;
  }

  withdraw(request: ModelRequest, name: string): boolean {
    if (request.status !== "waiting" || !request.approvals.some((approval) => approval.name === name)) return false;
    this.#dropApproval(request, name, "withdrawn");
    return true;
  }

  /** Ends the approvals of an account that has lost its key, or those that it has given in one of the `lost` roles. */
  lapse(name: string, lost?: readonly string[]): void {
    for (const request of this.#waiting) {
      const given = request.approvals.find((approval) => approval.name === name);
      if (given && request.named.some((seat) => fits(seat, given) && (lost?.includes(seat.role) ?? true)))
        this.#dropApproval(request, name, "void");
    }
  }

  setOrganisation(name: string, exists: boolean): void {
    for (const request of this.#waiting) if (request.isVote) request.status = "void";
    if (exists) return void this.organisations.add(name);
    this.organisations.delete(name);
    for (const account of this.accounts.keys()) if (organisationOf(account) === name) this.accounts.delete(account);
    for (const request of this.#waiting) this.#leave(request, request.seats, name, "void");
  }

  expire(now: number): void {
    for (const request of this.#waiting) if (request.expiresAt <= now) request.status = "expired";
  }

  #dropApproval(request: ModelRequest, name: string, ending: ModelRequest["status"]): void {
    if (request.approvals[0]!.name === name) request.status = ending;
    else request.approvals = request.approvals.filter((approval) => approval.name !== name);
  }

  #leave(request: ModelRequest, seats: readonly Seat[], organisation: string, ending: ModelRequest["status"]): void {
    for (const { organisations } of seats)
      if (organisations.includes(organisation)) organisations.splice(organisations.indexOf(organisation), 1);
    if (!fits(request.seats[0]!, request.approvals[0]!) || usable(request.seats) < request.needed)
      request.status = ending;
  }
}
