/** Makes copies of a stored value that differ in one place, with which the trial probes a migration. */
import { utf8 } from "../../../base/bytes.ts";
import { decodeJson } from "../../application/json.ts";

export type Scalar = string | number | boolean;
export type Path = readonly (string | number)[];

/** Number of the digits of a fraction that count. Further ones come from the rounding of binary numbers. */
const FRACTION_DIGITS = 12;

/** Yields the texts, numbers and booleans within a value that another value does not have in the same place. */
export function* listValuesOnlyIn(value: unknown, other: unknown, path: Path = []): Generator<[Path, Scalar], void> {
  if (value === other || value === null || value === undefined) return;
  if (typeof value !== "object") return yield [path, value as Scalar];
  const fields = typeof other === "object" ? (other as Record<string | number, unknown> | null) : null;
  for (const [name, inner] of Array.isArray(value) ? value.entries() : Object.entries(value))
    if (inner !== fields?.[name]) yield* listValuesOnlyIn(inner, fields?.[name], [...path, name]);
}

/** Returns the stored value with something else in one place. */
export function replaceAt(stored: Uint8Array, path: Path, replace: (old: never) => unknown): Uint8Array {
  const root: Record<string | number, unknown> = { entry: decodeJson(stored) };
  const names = ["entry", ...path];
  const parent = names.slice(0, -1).reduce((each, name) => each[name] as typeof root, root);
  const name = names.at(-1) as string;
  parent[name] = replace(parent[name] as never);
  return utf8(JSON.stringify(root["entry"] ?? null));
}

/** Changes the first digit of a number, or the first character of a text. */
export function changeStart(value: Scalar): Scalar {
  return typeof value === "string" ? changeCharacter(value, 0) : changeDigit(value, /[1-9]|^0$/);
}

/**
 * Changes the last digit that is not zero, or else the last character. A conversion that ignores it cuts the value short,
 * while one that drops only zeros or a unit loses nothing.
 */
export function changeEnd(value: Scalar): Scalar {
  const lastDigit = /[1-9](?=[^1-9]*$)|^0$/;
  if (typeof value !== "string") return changeDigit(value, lastDigit);
  return changeCharacter(value, lastDigit.exec(value)?.index ?? Math.max(0, value.length - 1));
}

function changeDigit(value: number | boolean, digit: RegExp): Scalar {
  if (typeof value === "boolean") return !value;
  const text = String(Number.isInteger(value) ? value : Number(value.toPrecision(FRACTION_DIGITS)));
  return Number(changeCharacter(text, text.search(digit)));
}

function changeCharacter(text: string, at: number): string {
  return (text.slice(0, at) + (text[at] === "1" ? "2" : "1") + text.slice(at + 1)).toWellFormed();
}
