/** The commands of `cairn accounts` that sign. */
import { resolvePublicKey } from "../../directory/signing/publicKey.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { resolveKeyFile } from "../setup/keyNames.ts";
import { readAccountFile } from "./accountFile.ts";
import {
  type AccountStatus,
  findAddition,
  findAdditionOrChanges,
  findChanges,
  findConfirmation,
  type FindSteps,
  planChanges,
  type Wish,
} from "./accountPlan.ts";
import { AccountReader } from "./accountReader.ts";
import type { Flags } from "./commands.ts";
import { canConfirm } from "./missingApprovals.ts";
import { type SigningFlags, signPlan } from "./signPlan.ts";

export function addCommand(name: string, key: string, flags: Flags["add"]): Promise<ExitStatus> {
  return applyWishes([{ name, roles: flags.roles ?? [], key: readKeyArgument(key) }], findAddition, flags);
}

export function changeCommand(name: string, flags: Flags["change"]): Promise<ExitStatus> {
  const { roles, newKey } = flags;
  if ((roles ?? newKey) === undefined) throw new Failure("invalid", "say what to change, with --roles or --new-key");
  const key = newKey === undefined ? undefined : readKeyArgument(newKey);
  // The user may want to be rid of the other keys, and must not take "unchanged" for that.
  const findSteps: FindSteps = (wish, fullName, account, user) =>
    key !== undefined && account !== undefined && account.keys.length > 1 && account.keys.includes(key)
      ? "this is one of its keys already; to replace them all, make a new key"
      : findChanges(wish, fullName, account, user);
  return applyWishes([{ name, roles, key }], findSteps, flags);
}

export function setStatusCommand(names: string[], flags: SigningFlags, status: AccountStatus): Promise<ExitStatus> {
  return applyWishes(
    names.map((name) => ({ name, status })),
    findChanges,
    flags,
  );
}

export async function importCommand(file: string, flags: SigningFlags): Promise<ExitStatus> {
  const { wishes, faults } = await readAccountFile(file);
  return applyWishes(wishes, findAdditionOrChanges, flags, faults);
}

export async function confirmCommand(names: string[], flags: Flags["confirm"]): Promise<ExitStatus> {
  const { all = false } = flags;
  if (all === names.length > 0) throw new Failure("invalid", "give either the names of accounts, or --all");
  const reader = await AccountReader.open(flags);
  const user = await reader.requireUser(flags);
  const wishes = all
    ? (await reader.listAccounts(user.organisation))
        .filter((each) => each.active && each.suspended === undefined && canConfirm(user.name, each))
        .map(({ name }) => ({ name }))
    : names.map((name) => ({ name }));
  return signPlan(reader, user, await planChanges(reader, user, wishes, findConfirmation), flags);
}

export async function changeOwnKeysCommand(
  given: string,
  flags: SigningFlags,
  operation: "addKey" | "removeKey",
): Promise<ExitStatus> {
  const key = readKeyArgument(given);
  const reader = await AccountReader.open(flags);
  const user = await reader.requireUser(flags);
  return signPlan(reader, user, { steps: [{ operation, input: { key }, account: user.name }], settled: [] }, flags);
}

async function applyWishes(
  wishes: readonly Wish[],
  findSteps: FindSteps,
  flags: SigningFlags,
  faults?: readonly string[],
): Promise<ExitStatus> {
  const reader = await AccountReader.open(flags);
  const user = await reader.requireUser(flags);
  return signPlan(reader, user, await planChanges(reader, user, wishes, findSteps, faults), flags);
}

/** Reads the public key that an argument names. `@NAME` is accepted too, as in the input of `cairn call`. */
function readKeyArgument(given: string): string {
  return resolvePublicKey(resolveKeyFile(given.replace(/^@/, ""), "the key"));
}
