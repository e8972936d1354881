/** The built-in applications, which a genesis selects by name. */
import type { Application, JsonForm } from "../../../chain/execution/application.ts";
import { PLAIN_FORM } from "../../application/json.ts";
import { createKvApplication } from "../../kv/kv.ts";

const APPLICATIONS: Readonly<Record<string, () => Application>> = { kv: createKvApplication };

/** Names of the built-in applications. */
export const APPLICATION_NAMES: readonly string[] = Object.keys(APPLICATIONS);

/** Creates a built-in application; undefined if there is none of that name. */
export function applicationByName(name: string): Application | undefined {
  return Object.hasOwn(APPLICATIONS, name) ? APPLICATIONS[name]?.() : undefined;
}

/** Returns the conversion of an application's transactions to and from JSON, given only the application's name. */
export function getTransactionJsonFormat(name: string): JsonForm {
  return applicationByName(name)?.json ?? PLAIN_FORM;
}
