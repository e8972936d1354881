/**
 * Keeps the idempotency keys that successful transactions have used under rules before version 9. A key counts in the week
 * of its use and in the next, so a whole week of keys lapses at once, and no index is needed to remove them. State keys:
 *
 * PREFIX WEEK: marks that the removal of this week's keys is scheduled
 * PREFIX WEEK OWNER KEY: the {@link KeyUse}
 */
import type { ExecutionContext, StateAccess, StateView } from "../../../chain/execution/application.ts";
import { toWeek, USED_KEYS_PREFIX, WEEK_MS } from "../../../chain/legacy/libraryKeys.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import { Piece, type PieceCall, trySchedulePiece } from "../jobs/pieces.ts";
import { encodePayload } from "../json.ts";
import { encodeKeyParts } from "../key.ts";
import { failTransaction } from "../running/operations.ts";
import { sha256 } from "../saltedHash.ts";
import { parseValue } from "../shortcuts.ts";
import {
  isValidKey,
  KEY_RULE,
  type KeyedCall,
  type KeyUse,
  toCanonicalText,
  toUsedKeyFailure,
} from "../../../chain/outcomes/keyedCalls.ts";

/** Name of the scheduled call that removes lapsed keys. */
export const REMOVE_KEYS_OPERATION = "cairn.removeKeys";
/** The party whose share of the scheduled calls the removal uses, so that it takes nothing from a caller's. */
export const REMOVAL_PARTY = "cairn/keys";

/** Number of lapsed keys that a call removes if nothing can be scheduled. It is above 1, so that they become fewer. */
const REMOVALS_PER_CALL = 2;

/** How an application with accounts maps the public key of a signer to an account. */
export interface SignerAccounts<State = never> {
  /** Finds the account that has or had this public key. */
  findName(state: State, author: string): string | undefined;
  /** Whether the public key still signs for its account. */
  isInForce(state: State, author: string, now: { readonly time: number }): boolean;
  /** In `accounts/v1`, whether a policy that counts this role would let one administrator approve twice. */
  readonly needsProtection?: (role: string) => boolean;
}

/** The application's accounts, if it has any, and the state as they read it. */
interface Signers {
  readonly accounts: SignerAccounts | undefined;
  readonly state: unknown;
}

/** Records the key of a transaction. Fails the transaction if the key is used. */
export function useKey(
  { key, operations }: KeyedCall,
  access: StateAccess,
  context: ExecutionContext,
  { accounts, state }: Signers,
): void {
  if (!isValidKey(key)) failTransaction("INVALID_INPUT", `an idempotency key is ${KEY_RULE}`);
  const author = context.author ?? failTransaction("NOT_SIGNED", "an idempotency key needs a signed transaction");
  const account = accounts?.findName(state as never, author);
  const week = toWeek(context.time);
  const hash = sha256(toCanonicalText(operations));
  const earlier = readUse(access, week, account, author, key);
  if (earlier !== undefined) failTransaction(...toUsedKeyFailure(earlier, hash));
  // A public key that was replaced must not take idempotency keys from its former account.
  const owner = account !== undefined && accounts?.isInForce(state as never, author, context) ? account : author;
  const use: KeyUse = { id: context.transactionId?.() ?? "", height: context.height, hash };
  access.put(USED_KEYS_PREFIX + encodeKeyParts([week, owner, key]), encodePayload(use));
  arrangeRemoval(access, context, week);
}

/** Answers the query for the use of a signer's key; null if the key is free. */
export function findUse(input: unknown, view: StateView, time: number, { accounts, state }: Signers): KeyUse | null {
  const { author, key } = Object(input) as Readonly<Record<string, unknown>>;
  if (!isValidKey(author) || !isValidKey(key))
    return failTransaction("INVALID_INPUT", `it takes author, a public key, and key, ${KEY_RULE}`);
  return readUse(view, toWeek(time), accounts?.findName(state as never, author), author, key) ?? null;
}

/** Looks under the signer too, who may have used the key before it joined its account, or after it left. */
function readUse(
  view: StateView,
  week: number,
  account: string | undefined,
  author: string,
  key: string,
): KeyUse | undefined {
  for (const owner of account === undefined ? [author] : [account, author]) {
    const rest = encodeKeyParts([owner, key]);
    const stored = view.get(toWeekKey(week) + rest) ?? view.get(toWeekKey(week - 1) + rest);
    if (stored !== undefined) return parseValue<KeyUse>(stored);
  }
  return undefined;
}

export function toWeekKey(week: number): string {
  return USED_KEYS_PREFIX + encodeKeyParts([week]);
}

function toRemovalCall(week: number): PieceCall {
  return { key: `cairn/keys/${week}`, name: REMOVE_KEYS_OPERATION, input: { week }, party: REMOVAL_PARTY };
}

/** Schedules the removal of this week's keys, once. Without scheduled calls, as in trusted code, removes lapsed keys itself. */
function arrangeRemoval(access: StateAccess, { scheduler, rules }: ExecutionContext, week: number): void {
  const mark = toWeekKey(week);
  if (access.get(mark) !== undefined) return;
  const canSchedule = scheduler !== undefined && rules >= PIECE_RULES;
  if (canSchedule && trySchedulePiece(scheduler, toRemovalCall(week), (week + 2) * WEEK_MS) === undefined)
    return access.put(mark, encodePayload(true));
  for (const { key } of access.range(USED_KEYS_PREFIX, toWeekKey(week - 1), REMOVALS_PER_CALL)) access.delete(key);
}

/** Runs one piece of the removal of a week's keys, and of all earlier ones. */
export function removeLapsedKeys(input: unknown, access: StateAccess, context: ExecutionContext): void {
  const { week } = input as { readonly week: number };
  const piece = new Piece(context, toRemovalCall(week));
  for (const { key } of piece.rows(access, USED_KEYS_PREFIX, toWeekKey(week + 1), () => "a key")) access.delete(key);
  if (!piece.isFull) piece.end();
}
