/**
 * Compares accounts with what an administrator wants them to be, and finds the calls that are still missing. So a command
 * can be repeated, and a second administrator who gives the same command approves and confirms what the first has begun.
 */
import { isDeepStrictEqual } from "node:util";
import { toFields } from "../../../base/jsonGuards.ts";
import type { WaitingRequest } from "../../accounts/v2/index.ts";
import { ADMIN } from "../../accounts/v2/state.ts";
import { shortenId } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import { type AccountReader, type Call, mapConcurrently, type NamedAccount, type User } from "./accountReader.ts";
import { toDecisionStep } from "./decideRequests.ts";
import { canConfirm } from "./missingApprovals.ts";
import { formatCall, toVisibleLine } from "./requestText.ts";
import type { Step, StepOutcome } from "./sendSteps.ts";
import type { Plan } from "./signPlan.ts";

export const ACCOUNT_STATUSES = ["active", "suspended", "removed"] as const;
export type AccountStatus = (typeof ACCOUNT_STATUSES)[number];

/** The wanted state of an account. An absent field stays as it is. */
export interface Wish {
  /** NAME or ORGANISATION/NAME. */
  readonly name: string;
  readonly roles?: readonly string[] | undefined;
  /** A key that the account must have. If it lacks that key, all its keys are replaced. */
  readonly key?: string | undefined;
  readonly status?: AccountStatus | undefined;
  /** The place in a file, for messages. */
  readonly place?: string;
}

/** The calls that a wish needs, or the reason why it cannot be met. */
export type FindSteps = (wish: Wish, name: string, account: NamedAccount | undefined, user: User) => Step[] | string;

/** The operations on accounts that can wait for approvals. */
const REQUESTED_CHANGES = ["addAccount", "setRoles", "replaceKeys", "removeAccount", "liftSuspension"];
/** Number of faults that an error lists. */
const FAULTS_MAX = 50;

/** Lists the requests by which the administrators among these accounts want to change accounts. */
export async function listWaitingChanges(
  reader: AccountReader,
  accounts: readonly NamedAccount[],
): Promise<WaitingRequest[]> {
  const admins = accounts.filter(({ roles }) => roles.includes(ADMIN));
  return (await mapConcurrently(admins, ({ name }) => reader.listOpenedBy(name, REQUESTED_CHANGES))).flat();
}

/**
 * Plans the calls for all wishes, and tries each in a dry run. Throws a Failure that lists the faults.
 * @param known faults that the caller has found in other wishes
 */
export async function planChanges(
  reader: AccountReader,
  user: User,
  wishes: readonly Wish[],
  findSteps: FindSteps,
  known: readonly string[] = [],
): Promise<Plan> {
  if (!user.roles.includes(ADMIN))
    throw new Failure("refused", `${user.name} lacks the role ${ADMIN}; nothing was signed`);
  const colleagues = await reader.listAccounts(user.organisation);
  const accounts = new Map(colleagues.map((each) => [each.name, each]));
  const waiting = await listWaitingChanges(reader, colleagues);
  const [names, keys] = [new Map<string, Wish>(), new Map<string | undefined, Wish>()];
  const planWish = async (wish: Wish): Promise<(Step | StepOutcome)[] | string> => {
    const name = wish.name.includes("/") ? wish.name : `${user.organisation}/${wish.name}`;
    if (!name.startsWith(`${user.organisation}/`)) return `you manage only the accounts of ${user.organisation}`;
    if (!/^[^/]+\/[a-z0-9][a-z0-9-]{0,39}$/.test(name)) return "a name has 1 to 40 lower-case letters, digits and -";
    const [sameName, sameKey] = [names.getOrInsert(name, wish), keys.getOrInsert(wish.key, wish)];
    if (sameName !== wish) return `the account is listed twice${sameName.place ? `, also in ${sameName.place}` : ""}`;
    if (sameKey !== wish && wish.key !== undefined) return `${sameKey.name} has the same key`;
    const steps = findSteps(wish, name, accounts.get(name), user);
    if (typeof steps === "string") return steps;
    const items = steps.map((step) => joinWaitingRequest({ ...step, account: name }, waiting, user));
    for (const step of items.filter(isStep)) {
      const tried = await reader.dryRun(step, user.key);
      if (!tried.ok) return `${step.operation} would fail: ${tried.error.message}`;
    }
    return items.length > 0 ? items : [{ account: name, status: "unchanged" }];
  };
  const planned = await mapConcurrently(wishes, planWish);
  const faults = wishes.flatMap(({ name, place }, index) => {
    const fault = planned[index];
    return typeof fault === "string" ? `${place === undefined ? "" : `${place}: `}${name}: ${fault}` : [];
  });
  requireNoFaults([...known, ...faults]);
  const items = planned.flatMap((each) => (typeof each === "string" ? [] : each));
  return { steps: items.filter(isStep), settled: items.filter((each) => "status" in each) };
}

function isStep(item: Step | StepOutcome): item is Step {
  return !("status" in item);
}

function requireNoFaults(faults: readonly string[]): void {
  if (faults.length === 0) return;
  const more = faults.length > FAULTS_MAX ? [`and ${faults.length - FAULTS_MAX} more`] : [];
  throw new Failure(
    "refused",
    [...faults.slice(0, FAULTS_MAX).map(toVisibleLine), ...more, "nothing was signed"].join("\n"),
  );
}

/** Turns a call for which a request waits into its approval, or into nothing if the user has given that. */
function joinWaitingRequest(step: Step, waiting: readonly WaitingRequest[], user: User): Step | StepOutcome {
  const { account } = step;
  const related = waiting.filter(({ input }) => {
    const { name, account: named } = toFields(input);
    return (named ?? `${user.organisation}/${String(name)}`) === account;
  });
  const same = related.find(
    (each) => each.blockedBy === undefined && isDeepStrictEqual(normalize(each), normalize(step)),
  );
  if (same?.approvedBy.includes(user.name))
    return { account, request: same.request, status: "waiting", missing: same.missing };
  const next = same === undefined ? step : { ...toDecisionStep("approve", same), account };
  const others = related.filter((each) => each !== same);
  const notes = others.map((each) => `request ${shortenId(each.request)} also waits: ${formatCall(each)}`);
  return { ...next, notes: [...(next.notes ?? []), ...notes] };
}

function normalize({ operation, input }: Call): object {
  const { roles = [], ...rest } = toFields(input);
  return { ...rest, operation, roles: new Set(roles as string[]) };
}

/** Finds the calls for an account that exists. */
export const findChanges: FindSteps = (wish, name, account, user) => {
  if (account === undefined) return "there is no such account";
  if (wish.status === "removed")
    return account.active ? [{ operation: "removeAccount", input: { account: name } }] : [];
  if (!account.active) return "the account was removed, and its name cannot be used again";
  const { roles, key, status } = wish;
  const keys = listKeys(account);
  const steps: Step[] = [];
  const add = (operation: string, more: object = {}, ...notes: string[]) =>
    steps.push({ operation, input: { account: name, ...more }, notes });
  if (roles !== undefined && !isSameSet(roles, account.roles))
    add("setRoles", { roles }, `its roles are ${JSON.stringify(account.roles)} now`);
  if (key !== undefined && !keys.includes(key)) add("replaceKeys", { key }, `its keys are ${JSON.stringify(keys)} now`);
  if (status === "suspended" && account.suspended === undefined) add("suspendAccount");
  if (status === "active" && account.suspended !== undefined) add("liftSuspension");
  if (steps.length > 0 || roles === undefined || account.suspended !== undefined || !canConfirm(user.name, account))
    return steps;
  // Confirming a new account vouches for its keys, and the administrator who has added it may hold any that the wish lacks.
  if (account.unconfirmed?.some(({ role }) => role === undefined) && !isDeepStrictEqual(keys, [key]))
    return key === undefined ? [] : `it has further keys; check them with cairn accounts confirm ${name}`;
  return [toConfirmation(account)];
};

/** Finds the calls for an account that may be new. */
export const findAdditionOrChanges: FindSteps = (wish, name, account, user) => {
  if (account !== undefined || (wish.status ?? "active") !== "active") return findChanges(wish, name, account, user);
  const { key, roles = [] } = wish;
  if (key === undefined) return "there is no such account, and a new one needs a key";
  return [{ operation: "addAccount", input: { name: name.split("/")[1], roles, key } }];
};

/** Finds the calls for a new account. It never changes the roles or keys of one that exists. */
export const findAddition: FindSteps = (wish, name, account, user) =>
  account?.active && !(isSameSet(wish.roles ?? [], account.roles) && account.keys.includes(wish.key ?? ""))
    ? "the account exists with other roles or keys; see cairn accounts change"
    : findAdditionOrChanges(wish, name, account, user);

export const findConfirmation: FindSteps = (_, __, account) => {
  if (!account?.active) return "there is no such account";
  return account.unconfirmed === undefined ? [] : [toConfirmation(account)];
};

function toConfirmation(account: NamedAccount): Step {
  const { name, roles, unconfirmed = [] } = account;
  const grants = unconfirmed.map(
    ({ by, role }) => `${by} has ${role === undefined ? "added it" : `given it the role ${role}`}`,
  );
  const notes = [`${grants.join(", and ")}; its keys are ${JSON.stringify(listKeys(account))}`];
  return { operation: "confirmRoles", input: { account: name, roles }, notes };
}

function listKeys({ keys, suspended }: NamedAccount): readonly string[] {
  return suspended?.keys ?? keys;
}

function isSameSet(a: readonly string[], b: readonly string[]): boolean {
  return new Set(a).symmetricDifference(new Set(b)).size === 0;
}
