/**
 * The host functions that the node exposes to code in the runtime (`../isolation/hostFunctions.ts`). This folder is
 * packed with each isolated application. It runs only in the runtime, where state values are JSON text.
 */
import type { Row, RowPage } from "../../application/shortcuts.ts";

interface Host {
  readonly get: (key: string) => string | undefined;
  readonly put: (key: string, value: string) => void;
  readonly delete: (key: string) => void;
  readonly range: (asked: string) => string;
  readonly fact: (
    name:
      | "height"
      | "time"
      | "now"
      | "producers"
      | "transaction"
      | "scheduler"
      | "call"
      | "admit"
      | "label"
      | "savepoint"
      | "rollBack"
      | "signature"
      | "isJson"
      | "hasUniqueNames"
      | "recovery"
      | "dryRun",
    text?: string,
  ) => string;
  readonly propose: (keys: string) => string;
  readonly hash: (data: string, salt: string) => string;
  /**
   * Schedules, retries or cancels a scheduled call.
   * @param call to schedule: JSON of `at` and the call's options, a line break and the payload; to retry: `retry`; to
   * cancel: empty
   */
  readonly schedule: (key: string, call: string) => string;
  readonly log: (text: string) => void;
  readonly refuse: (what: "Math.random()") => never;
}

export const host = Reflect.get(globalThis, "cairnHost") as Host;

/** The work that the node can do for the running call. */
export const offers: {
  /** The node's state while a query reads it. The node decodes pages of it. */
  pagedState: object | undefined;
  /** The call's payload, if the node examines it on request. */
  examinedPayload: string | undefined;
} = { pagedState: undefined, examinedPayload: undefined };

const { parse, stringify } = JSON;

/**
 * Reads a range of the state.
 * @param form the further elements of the request; without them, the answer is never a page
 */
export function readRange(
  start: string,
  end: string | undefined,
  limit: number,
  reverse: boolean | undefined,
  form: string,
): RowPage | Row[] {
  const found = parse(
    host.range(`[${stringify(start)},${stringify(end ?? null)},${Math.ceil(limit)},${!!reverse}${form}]`),
  ) as RowPage | string[];
  if ("items" in found) return found;
  const rows = [];
  for (let i = 0; i < found.length; i += 2) rows.push({ key: found[i] as string, value: found[i + 1] as never });
  return rows;
}

/** Adds global names that cannot be enumerated, like those of Node.js. */
export function defineGlobals(values: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(values))
    Object.defineProperty(globalThis, name, { value, writable: true, configurable: true });
}
