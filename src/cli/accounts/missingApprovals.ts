/** Finds whose approvals and confirmations are missing, and words the commands that give them. */
import { describeParty, isPartyMember } from "../../accounts/v2/approvalParties.ts";
import { hasFreePlace } from "../../accounts/v2/approvalRequests.ts";
import { findSharedAdmin } from "../../accounts/v2/confirmations.ts";
import type { WaitingRequest } from "../../accounts/v2/index.ts";
import { ADMIN } from "../../accounts/v2/state.ts";
import { shortenId } from "../../system/displayText.ts";
import { type AccountReader, mapConcurrently, type NamedAccount } from "./accountReader.ts";

/** Number of names or ids that a hint lists. */
const LISTED_MAX = 10;

export interface Approvers {
  /** The accounts whose approval would count now. */
  readonly canApprove: readonly NamedAccount[];
  /** The accounts that need a confirmation before some further approval counts. */
  readonly unconfirmed: readonly string[];
}

/** Finds the accounts that a request waits for, by the rules with which the chain counts approvals. */
export async function findApprovers(reader: AccountReader, request: WaitingRequest): Promise<Approvers> {
  const organisations = [...new Set(request.parties.flatMap((party) => party.organisations))];
  const accounts = (await mapConcurrently(organisations, (name) => reader.listAccounts(name))).flat();
  const find = (names: readonly string[]) => names.flatMap((name) => accounts.find((each) => each.name === name) ?? []);
  const [approvals, declines] = [find(request.approvedBy), find(request.declinedBy)];
  const parties = request.parties.map((party) => {
    const declined = declines.filter((each) => isPartyMember(party, each)).map((each) => each.organisation);
    return { ...party, organisations: party.organisations.filter((name) => !declined.includes(name)) };
  });
  const wanted = accounts.filter((each) => canSign(each) && hasFreePlace(each, parties, approvals));
  const blockers = wanted.map((each) => findSharedAdmin(each, parties, approvals)?.account);
  return {
    canApprove: wanted.filter((_, index) => blockers[index] === undefined),
    unconfirmed: [...new Set(blockers.filter((name) => name !== undefined))],
  };
}

function canSign({ active, suspended }: NamedAccount): boolean {
  return active && suspended === undefined;
}

export function describeApprovers({ canApprove, unconfirmed }: Approvers): string {
  const blocked = unconfirmed.length === 0 ? "" : `; a confirmation is missing for ${listSome(unconfirmed, "and")}`;
  const names = canApprove.map(({ name }) => name);
  return `${names.length === 0 ? "no account" : listSome(names, "or")} can approve${blocked}`;
}

export function describeParties({ parties }: WaitingRequest): string {
  return parties.map((party) => party.account ?? `${party.count} x ${describeParty(party)}`).join("; ");
}

/** Returns a line for each group of requests that wait for the same accounts, with the command that approves them. */
export async function hintAtApprovals(reader: AccountReader, requests: readonly WaitingRequest[]): Promise<string[]> {
  const texts = await mapConcurrently(requests, async (each) => describeApprovers(await findApprovers(reader, each)));
  return Array.from(
    Map.groupBy(requests, (_, index) => texts[index]!),
    ([who, group]) => {
      const ids = group.map(({ request }) => shortenId(request));
      if (ids.length > LISTED_MAX) return `${who}; to list the ${ids.length} requests: cairn requests --key KEY`;
      return `${who}: cairn requests approve ${ids.join(" ")} --key KEY`;
    },
  );
}

export function hintAtRelease(request: string): string {
  return `the release has failed; to try again: cairn requests release ${shortenId(request)} --key KEY`;
}

/** Whether an administrator's confirmation would settle a grant of the account, which must be another one's. */
export function canConfirm(admin: string, account: NamedAccount): boolean {
  return account.unconfirmed?.some(({ by }) => by !== admin) === true;
}

/** Returns a line for each group of unconfirmed accounts that the same administrators can confirm, with the command. */
export async function hintAtConfirmations(reader: AccountReader, accounts: readonly NamedAccount[]): Promise<string[]> {
  const unconfirmed = accounts.filter((each) => canSign(each) && each.unconfirmed !== undefined);
  const texts = await mapConcurrently(unconfirmed, async (account) => {
    const colleagues = await reader.listAccounts(account.organisation);
    const admins = colleagues.filter(({ roles }) => roles.includes(ADMIN)).map(({ name }) => name);
    // An administrator confirms all grants but their own, so one who has made some needs a colleague.
    const alone = admins.filter((name) => account.unconfirmed?.every(({ by }) => by !== name));
    const together = admins.filter((name) => canConfirm(name, account));
    return listSome(alone, "or") || listSome(together.slice(0, 2), "and") || "another administrator";
  });
  return Array.from(
    Map.groupBy(unconfirmed, (_, index) => texts[index]!),
    ([who, group]) => {
      const names = group.length > LISTED_MAX ? "--all" : group.map(({ name }) => name).join(" ");
      return `${who} can confirm: cairn accounts confirm ${names} --key KEY`;
    },
  );
}

function listSome(names: readonly string[], word: "and" | "or"): string {
  const items =
    names.length > LISTED_MAX ? [...names.slice(0, LISTED_MAX - 1), `${names.length - LISTED_MAX + 1} others`] : names;
  return items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} ${word} ${items.at(-1)}`;
}
