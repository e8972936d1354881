/**
 * Draws values at the bounds of a message's fields. The bounds come from the message's codec, so a new field is covered
 * without a change here.
 */
import { EMPTY_BYTES, utf8 } from "../../../base/bytes.ts";
import type { Field, FieldType, Message } from "../../../base/codec.ts";
import { TIME_MAX_MS, VIEW_MAX } from "../../../chain/constants.ts";
import { VERSION_MAX } from "../../../chain/versions.ts";
import type { Shape } from "../../../consensus/replica/gossip/jsonShape.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import { drawExtremeBytes, drawExtremeText } from "./payloads.ts";

/** Supplies plausible field values. An extreme message needs them, or its receiver drops it at the first check. */
export interface FieldSource {
  readonly dice: SeededRandom;
  /** Size of the longest bytes and texts that are drawn. */
  readonly maxBytes: number;
  /** Offsets from a plausible number at which a validation rule changes its verdict, such as the current limits. */
  readonly distances: readonly number[];
  /** Keys and block ids that the receiver knows. */
  readonly hashes: readonly string[];
  /** Returns a plausible value for a field, by its name; undefined if none is known. */
  suggest(message: string, field: string): unknown;
  /** Returns `value`, a message of the type named `message`, with valid signatures filled in. */
  sign<T extends object>(message: string, value: T): T;
}

type Members = Readonly<Record<string, unknown>>;

/** The greatest time of a `Date`, ms. */
const DATE_MAX_MS = 8.64e15;
const INTEGER_BOUNDS = [0, VERSION_MAX, 2 ** 31, 2 ** 32, TIME_MAX_MS, VIEW_MAX, DATE_MAX_MS];

/** Draws a non-negative safe integer near an integer boundary, or offset from `plausible` by one of `distances`. */
export function drawInteger({ dice, distances }: FieldSource, plausible: number): number {
  const center = dice.pick([
    Number.MAX_SAFE_INTEGER - dice.pick([0, 8]),
    dice.pick(INTEGER_BOUNDS),
    plausible + dice.pick([1, 1, -1]) * dice.pick([0, ...distances]),
  ]);
  return Math.max(0, Math.min(Number.MAX_SAFE_INTEGER, center + dice.integer(-1, 1)));
}

/** Makes a signed value whose fields are all plausible. */
export function makePlausible<T>(source: FieldSource, message: Message<T>): T {
  const members = Object.entries(message.fields).map(([name, field]) => {
    const suggested = source.suggest(message.name, name);
    const isTooLong =
      field.type.kind === "bytes" && suggested instanceof Uint8Array && suggested.length > field.type.maxBytes;
    if (suggested !== undefined && !isTooLong) return [name, suggested];
    if (isOptional(field) && source.dice.chance(0.6)) return [name, undefined];
    const element = makeElement(source, field.type);
    return [name, field.repeated ? [element] : element];
  });
  return source.sign(message.name, Object.fromEntries(members) as Members) as T;
}

/** Sets one or a few fields of a message to boundary values, and signs the result. */
export function drawExtreme<T>(source: FieldSource, message: Message<T>, value = makePlausible(source, message)): T {
  const { dice } = source;
  const members = { ...(value as Members) };
  for (const [name, field] of dice.shuffled(Object.entries(message.fields)).slice(0, dice.pick([1, 1, 1, 2, 4])))
    members[name] = drawField(source, field, members[name]);
  return source.sign(message.name, members) as T;
}

function isOptional({ required, repeated, absent }: Field<unknown>): boolean {
  return !required && !repeated && absent === undefined;
}

function makeElement(source: FieldSource, type: FieldType): unknown {
  switch (type.kind) {
    case "uint64":
      return source.dice.below(4);
    case "bool":
      return source.dice.chance(0.5);
    case "string":
      return "";
    case "bytes":
      return type.hex ? source.dice.pick(source.hashes) : new Uint8Array(type.minBytes);
    case "message":
      return makePlausible(source, type.message);
  }
}

function drawField(source: FieldSource, field: Field<unknown>, value: unknown): unknown {
  const { dice } = source;
  if (isOptional(field) && value !== undefined && dice.chance(0.2)) return undefined;
  if (!field.repeated) return drawElement(source, field.type, value);
  const elements = value as readonly unknown[];
  const count = Math.min(field.maxCount, dice.pick([0, 1, 2, elements.length, field.maxCount]));
  const shared = { ...source, maxBytes: Math.floor(source.maxBytes / Math.max(1, count)) };
  return drawList(dice, count, (index) => drawElement(shared, field.type, elements[index] ?? elements[0]));
}

/** Draws a list whose elements all differ, or are all the same. */
function drawList(dice: SeededRandom, count: number, draw: (index: number) => unknown): unknown[] {
  const repeated = count > 0 && dice.chance(0.5) ? draw(0) : undefined;
  return Array.from({ length: count }, (_, index) => repeated ?? draw(index));
}

function drawElement(source: FieldSource, type: FieldType, value = makeElement(source, type)): unknown {
  const { dice } = source;
  switch (type.kind) {
    case "uint64":
      return drawInteger(source, value as number);
    case "bool":
      return !value;
    case "string": {
      const maxBytes = Math.min(type.maxBytes, source.maxBytes);
      const text = drawExtremeText(dice, maxBytes).toWellFormed();
      return utf8(text).length <= maxBytes ? text : "";
    }
    case "bytes":
      if (type.hex) return drawHash(source);
      if (type.minBytes > 0) return new Uint8Array(type.minBytes).fill(dice.pick([0, 0x7f, 0x80, 0xff]));
      return dice.chance(0.3) ? EMPTY_BYTES : drawExtremeBytes(dice, Math.min(type.maxBytes, source.maxBytes));
    case "message":
      return drawExtreme(source, type.message, value);
  }
}

function drawHash({ dice, hashes }: FieldSource): string {
  return dice.pick(["0".repeat(64), "f".repeat(64), dice.pick(hashes), dice.nextSeed().toString(16).padStart(64, "0")]);
}

/**
 * Draws extreme JSON that matches a shape. Objects retain some members of `value`, and a string falls back to `value`
 * if the shape rejects the drawn one.
 */
export function drawJsonForShape<T>(source: FieldSource, shape: Shape<T>, value?: T): T {
  const { dice } = source;
  const { bounds } = shape;
  switch (bounds.kind) {
    case "integer":
      return (dice.chance(0.2) ? bounds.min : drawInteger(source, Number(value ?? 0))) as T;
    case "text": {
      const texts = [drawExtremeText(dice, bounds.maxLength), value, "a".repeat(bounds.maxLength)];
      return texts.find((text) => shape.read(text) !== undefined) as T;
    }
    case "list":
      return drawList(dice, dice.pick([0, 1, bounds.maxCount]), () => drawJsonForShape(source, bounds.element)) as T;
    case "object": {
      const members = Object.entries(shape.members ?? {}).map(([name, member]) => {
        const given = (value as Members | undefined)?.[name];
        const isKept = (given !== undefined || member.isOptional === true) && dice.chance(0.6);
        return [name, isKept ? given : drawJsonForShape(source, member, given)];
      });
      return Object.fromEntries(members) as T;
    }
  }
}
