/**
 * Finds what only the declaration of a schema tells about an input, and not its output: the optional fields that nobody has
 * sent, and the fields that a loose object passes on unread. A path names a field in all elements of a list: `.lines.fee`.
 */

export interface JsonSchema {
  readonly type?: unknown;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | boolean;
  readonly patternProperties?: Readonly<Record<string, JsonSchema>>;
  readonly items?: JsonSchema;
  readonly prefixItems?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, JsonSchema>>;
  readonly const?: unknown;
  readonly default?: unknown;
  readonly readOnly?: boolean;
}

export interface DeclaredFields {
  readonly optional: ReadonlySet<string>;
  /** Undefined if the schema has no loose object, no record and no recursion. */
  readonly top: Level | undefined;
  /** Whether the schema gives every value a type, so that it passes none on unread. */
  readonly isClosed: boolean;
  /** Whether the schema may freeze a part of its argument. */
  readonly mayFreeze: boolean;
}

/** The fields at one path, in all variants of a union. */
export interface Level {
  readonly path: string;
  readonly fields: Record<string, Level>;
  /** The values of a record. */
  rest?: Level;
  /** The values of the keys that an object takes beside its fields, if it gives them a schema. */
  further?: Level;
  /** The outer level whose schema a recursive one has here again. */
  repeats?: Level;
  isLoose?: boolean;
}

/** Number of references that are followed, because recursive schemas can have any number of paths. */
const REFERENCES_MAX = 32;

const makeLevel = (path: string): Level => ({ path, fields: Object.create(null) as Level["fields"] });

export function resolveReference({ $ref }: JsonSchema, root: JsonSchema): JsonSchema | undefined {
  return $ref === "#" ? root : $ref === undefined ? undefined : root.$defs?.[$ref.slice("#/$defs/".length)];
}

/** @param keepsSurplus whether an object is loose unless it says otherwise, as in ArkType */
export function listDeclaredFields(root: JsonSchema, keepsSurplus: boolean): DeclaredFields {
  const [optional, top, open] = [new Set<string>(), makeLevel(""), new Map<JsonSchema, Level>()];
  open.set(root, top);
  let [references, hasLoose, hasRecord, isClosed, hasReadOnly] = [0, false, false, true, false];
  let isRecursive = false;
  const add = (json: JsonSchema | boolean | undefined, level: Level): void => {
    if (typeof json !== "object" || !json) return;
    const { path } = level;
    const { properties, required = [], additionalProperties: rest = keepsSurplus } = json;
    for (const name in properties) {
      if (!required.includes(name)) optional.add(`${path}.${name}`);
      add(properties[name], (level.fields[name] ??= makeLevel(`${path}.${name}`)));
    }
    if (properties && rest) hasLoose = level.isLoose = true;
    else if (typeof rest === "object") add(rest, (level.rest ??= makeLevel(`${path}.*`)));
    const further = Object.values(json.patternProperties ?? {});
    if (properties && typeof rest === "object" && Object.keys(rest).length > 0) further.push(rest);
    for (const each of further) add(each, (level.further ??= makeLevel(`${path}.*`)));
    if (level.rest ?? level.further) hasRecord = true;
    add(json.items, level);
    const variants = json.anyOf ?? json.oneOf ?? json.allOf;
    for (const each of variants ?? json.prefixItems ?? []) add(each, level);
    if (!json.type && !variants) isClosed = false;
    if (json.readOnly) hasReadOnly = true;
    const target = resolveReference(json, root);
    if (target === undefined) return;
    const outer = open.get(target);
    if (outer) [level.repeats, isRecursive] = [outer, true];
    if (outer || references++ >= REFERENCES_MAX) return;
    open.set(target, level);
    add(target, level);
    open.delete(target);
  };
  add(root, top);
  isClosed &&= !hasLoose;
  return {
    optional,
    top: hasLoose || hasRecord || isRecursive ? top : undefined,
    isClosed,
    mayFreeze: hasReadOnly && !isClosed,
  };
}

/** Lists the paths of the fields that a loose object does not declare. */
export function listUndeclaredFields(input: unknown, level: Level, path = "", found = new Set<string>()): Set<string> {
  if (Array.isArray(input)) for (let at = input.length; at--;) listUndeclaredFields(input[at], level, path, found);
  else if (typeof input === "object")
    for (const name in input) {
      const value: unknown = input[name as never];
      const inner = level.fields[name] ?? level.rest;
      if (inner && typeof value === "object") listUndeclaredFields(value, inner, `${path}.${name}`, found);
      else if (!inner && level.isLoose && value !== undefined) found.add(`${path}.${name}`);
    }
  return found;
}
