/** `cairn accounts list`. */
import type { WaitingRequest } from "../../accounts/v2/index.ts";
import { shortenId } from "../../system/displayText.ts";
import type { ExitStatus } from "../error.ts";
import { formatTable, printResult } from "../terminal.ts";
import { listWaitingChanges } from "./accountPlan.ts";
import { AccountReader, mapConcurrently, type NamedAccount } from "./accountReader.ts";
import type { Flags } from "./commands.ts";
import { findApprovers, hintAtApprovals, hintAtConfirmations } from "./missingApprovals.ts";
import { formatCall, toVisibleLine } from "./requestText.ts";

export async function accountsListCommand(flags: Flags["accountsList"]): Promise<ExitStatus> {
  const reader = await AccountReader.open(flags);
  const organisation = flags.organisation ?? (await reader.findUser(flags))?.organisation;
  if (organisation !== undefined) await reader.requireOrganisation(organisation);
  const accounts = (await reader.listAccounts(organisation)).filter(({ active }) => active || flags.removed);
  const changes = await listWaitingChanges(reader, accounts);
  const hints = [
    ...(await hintAtApprovals(
      reader,
      changes.filter(({ blockedBy }) => blockedBy === undefined),
    )),
    ...(await hintAtConfirmations(reader, accounts)),
  ];
  const requests = await mapConcurrently(changes, async (change) => ({
    ...change,
    canApprove: (await findApprovers(reader, change)).canApprove.map(({ name }) => name),
  }));
  return printResult(flags, { accounts, requests, hints }, () => {
    const rows = accounts.map((each) => formatAccount(each).map(toVisibleLine));
    const lines = [...changes.map(formatChange), ...hints].map(toVisibleLine);
    return [formatTable(["account", "roles", "status", "keys"], rows), ...lines].join("\n");
  });
}

function formatAccount(account: NamedAccount): string[] {
  const { name, roles, keys, loginService } = account;
  return [
    name,
    roles.join(",") || "-",
    describeAccountStatus(account),
    loginService ? "logins" : keys.join(" ") || "-",
  ];
}

function describeAccountStatus({ active, suspended, unconfirmed }: NamedAccount): string {
  if (!active) return "removed";
  if (suspended !== undefined) return `suspended by ${suspended.by}`;
  return unconfirmed === undefined ? "active" : "unconfirmed";
}

function formatChange(change: WaitingRequest): string {
  const state = change.blockedBy === undefined ? "waits" : `is blocked by ${change.blockedBy}`;
  return `request ${shortenId(change.request)} of ${change.requester} ${state}: ${formatCall(change)}`;
}
