/** Describes a request for a person, with a preview of what it would change. */
import { isObject } from "../../../base/jsonGuards.ts";
import type { RequestView, WaitingRequest } from "../../accounts/v2/index.ts";
import { formatRequestState } from "../../application/approvalRequestSteps.ts";
import { REQUEST_KEY_PREFIX } from "../../application/requestCallText.ts";
import type { DryRun } from "../../client/index.ts";
import { escapeForSingleLine, formatUtcTime } from "../../system/displayText.ts";
import { formatEffects } from "../transactions/dryRun.ts";
import type { AccountReader, Call, NamedAccount } from "./accountReader.ts";

/** Characters that a terminal does not show, so that two different inputs would look the same. */
const INVISIBLE = /[\p{Default_Ignorable_Code_Point}\p{Cf}]|(?! )\p{Zs}/gu;

/** Returns text of the chain as one line, in which every character is visible. JSON keeps its meaning. */
export function toVisibleLine(text: string): string {
  const escape = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return escapeForSingleLine(text).replace(INVISIBLE, (found) => found.split("").map(escape).join(""));
}

export function formatCall({ operation, input }: Call): string {
  return input === undefined ? operation : `${operation} ${JSON.stringify(input)}`;
}

export function formatDeadline({ expiresAt }: WaitingRequest): string {
  return formatUtcTime(expiresAt).replace(/\.\d+Z$/, "Z");
}

export function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

export function describeStatus(view: RequestView): string {
  if (view.status !== "waiting") return formatRequestState(view);
  const { blockedBy } = view;
  const blocked = blockedBy === undefined ? "" : `; it cannot run at present (${blockedBy})`;
  return `waiting for ${formatCount(view.missing, "more approval")}${blocked}`;
}

/** The effects that a request's operation would have in the present state, or the error with which it would fail. */
export type Preview =
  | ({ readonly ok: true; readonly result?: unknown } & Pick<DryRun, "events" | "changes" | "scheduled">)
  | Pick<DryRun & { ok: false }, "ok" | "error">;

/** The collections and events in which the accounts keep track of requests. Every approval changes them. */
const BOOKKEEPING = new Set([
  "operationRequests",
  "requestInputs",
  "requestDigests",
  "requestCounts",
  "approvalGiven",
  "requestEnded",
]);

/**
 * Runs a request as if it had all approvals. Without the option `inbox`, only the last approval can be tried.
 * @param approvers the accounts that can approve it
 * @param key the user's key, which is preferred as the author
 * @returns undefined if there is no way to try it
 */
export async function previewRequest(
  reader: AccountReader,
  { request, missing }: WaitingRequest,
  approvers: readonly NamedAccount[],
  key: string | undefined,
): Promise<Preview | undefined> {
  const keys = approvers.flatMap((each) => [...each.keys, ...(each.logins ?? []).map((login) => login.key)]);
  const author = key !== undefined && (reader.hasInbox || keys.includes(key)) ? key : keys[0];
  if (author === undefined || (!reader.hasInbox && missing > 1)) return undefined;
  const tried = await reader.dryRun(
    { operation: reader.hasInbox ? "previewRequest" : "approve", input: { request } },
    author,
  );
  if (!tried.ok) return { ok: false, error: tried.error };
  const { status, reason, result } = isObject(tried.result) ? tried.result : {};
  if (status === "void")
    return { ok: false, error: { code: String(reason), message: "the request would become void" } };
  return {
    ok: true,
    result,
    events: tried.events.filter((event) => !Object.keys(event).some((name) => BOOKKEEPING.has(name))),
    changes: tried.changes.filter(({ collection }) => !BOOKKEEPING.has(collection)),
    scheduled: tried.scheduled.filter((call) => !call.key.startsWith(REQUEST_KEY_PREFIX)),
  };
}

export function formatPreview(preview: Preview): string[] {
  if (!preview.ok) return [`with all approvals, it would fail now: ${preview.error.message}`];
  const effects = [
    ...(preview.result === undefined ? [] : [`returns ${JSON.stringify(preview.result)}`]),
    ...formatEffects(preview),
  ];
  if (effects.length === 0) return ["with all approvals, it would succeed now, and change nothing"];
  return ["with all approvals, it would do this now:", ...effects.map((line) => `  ${line}`)];
}
