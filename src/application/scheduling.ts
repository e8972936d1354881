/** Checks a call when an operation schedules it, so that a mistake fails that transaction, and not the call much later. */
import { type CallTerms, type ExecutionContext, TransactionFailed } from "../../chain/execution/application.ts";
import { findNonJson } from "./json.ts";
import { type Schema, validate } from "./schema.ts";

interface Call extends CallTerms {
  readonly key: string;
  readonly at: number;
  readonly name: string;
  readonly input: unknown;
}

/** @param schema that of the operation; undefined if the application has none of this name */
export function scheduleCall({ scheduler }: ExecutionContext, schema: Schema | undefined, call: Call): void {
  const { key, at, name, input, steps, party } = call;
  if (scheduler === undefined)
    refuse("scheduled calls need version 6 of the rules; cairn producers propose --upgrade brings it");
  if (typeof key !== "string" || !key.isWellFormed() || !Number.isFinite(at))
    refuse("schedule takes a key as text, and then a time in milliseconds");
  if (steps !== undefined && !Number.isFinite(steps)) refuse("a scheduled call: its steps must be a number");
  if (schema === undefined) refuse(`a scheduled call: there is no operation ${name}`);
  const lost = findNonJson({ [name]: input });
  if (lost !== undefined) refuse(`a scheduled call: the input of ${lost.slice(1)}`);
  const json = JSON.stringify(input) as string | undefined;
  // The message gives no reason: another release of the schema library may word it differently.
  if (json === undefined || "problem" in validate(schema, JSON.parse(json)))
    refuse(`a scheduled call: its input is not what ${name} takes`);
  const refusal = scheduler.schedule(key, at, `{"${name}":${json}}`, { steps, party });
  if (refusal !== undefined) throw new TransactionFailed(refusal.code, refusal.message);
}

function refuse(message: string): never {
  throw new TransactionFailed("INVALID_SCHEDULE", message);
}
