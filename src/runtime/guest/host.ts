/**
 * The host functions that the node exposes to code in the runtime (`../isolation/hostFunctions.ts`). This folder is
 * packed with each isolated application. It runs only in the runtime, where state values are JSON text.
 */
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

/** Adds global names that cannot be enumerated, like those of Node.js. */
export function defineGlobals(values: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(values))
    Object.defineProperty(globalThis, name, { value, writable: true, configurable: true });
}
