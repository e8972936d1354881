/**
 * Reads the types of collections and events from the syntax of an application's own files. No compiler takes part, because the
 * hash of a packed file must not depend on an installed one. Whatever cannot be read in this way is {@link UNKNOWN}.
 */
import type { ESTree } from "rolldown/utils";
import type { TypedSource } from "./typedSources.ts";

/**
 * A string is a primitive type or the JSON of a literal, and an array is a union. The members `[]`, `[0]` and `[key]`
 * are the elements of arrays, tuples and records. An optional member has `undefined` in its union.
 */
export type StoredType = string | StoredType[] | Members;
export type Members = { [name: string]: StoredType };
export const UNKNOWN = "unknown";

/** Number of syntax nodes that are read for one collection. Types that name each other can expand exponentially. */
const NODES_MAX = 20_000;

type Node = ESTree.Node;
type PartKind = "collection" | "event";
interface Scope {
  readonly source: TypedSource;
  readonly sources: readonly TypedSource[];
  readonly parameters: ReadonlyMap<string, StoredType>;
  /** The declarations and exports that are being read, at which a recursion ends. */
  readonly open: readonly Node[];
  /** `hasGap` tells that some members were left out, because a part of an intersection is unknown. */
  readonly budget: { nodes: number; hasGap?: true };
  /** Whether a type is unknown unless all its members are certain. Otherwise it has the members that can be read. */
  readonly isExact: boolean;
}

/** Returns the key and value of each collection that `files` declare. Several declarations of a name give a union. */
export function readStoredTypes(files: readonly TypedSource[], sources: readonly TypedSource[]): Members {
  return toMembers(
    [...readParts("collection", files, sources, false)].map(([name, types]) => {
      // An unknown value, as in a generic function, would let every change of the other declarations pass.
      const known = types.filter(({ value }) => value !== UNKNOWN);
      return [name, unite(known.length > 0 ? known : types)];
    }),
  );
}

/**
 * Lists by collection the declared fields that an entry may lack: optional ones, and those of a part of a union. It leaves
 * out a collection unless all fields of all its declarations are certain.
 */
export function readOmissibleFields(files: readonly TypedSource[], sources: readonly TypedSource[]): Members {
  return toMembers(
    [...readParts("collection", files, sources, true)].flatMap(([name, declarations]): [string, StoredType][] => {
      const values = declarations.map(({ value = UNKNOWN }) => [value].flat());
      const isOpen = values.flat().some((each) => each === UNKNOWN || (isMembers(each) && "[key]" in each));
      return isOpen
        ? []
        : [[name, [...new Set(values.flatMap((each) => listOmissibleMembers(each.filter(isMembers))))]]];
    }),
  );
}

function listOmissibleMembers(variants: readonly Members[]): string[] {
  const mayLack = (name: string): boolean =>
    variants.some((each) => [each[name] ?? UNKNOWN].flat().some((type) => type === "undefined" || type === UNKNOWN));
  return variants.flatMap(Object.keys).filter(mayLack);
}

/**
 * Returns, for each event that `files` declare, its distinct declarations. Their member `value` is the type of the data,
 * and `rest` is present if that type may have further members.
 */
export function readEventTypes(files: readonly TypedSource[], sources: readonly TypedSource[]): Members {
  return toMembers([...readParts("event", files, sources, false)].map(([name, types]) => [name, unite(types)]));
}

/** The functions whose first object has an application's collections and events. */
const PART_TAKERS = ["application", "parts", "nextVersion"];

/** Finds the declarations by name. A declaration is a property such as `name: collection<Value, Key>()`. */
function readParts(kind: PartKind, files: readonly TypedSource[], sources: readonly TypedSource[], isExact: boolean) {
  const found = new Map<string, Members[]>();
  for (const source of files) {
    const nodes: unknown[] = [source.program];
    /** The properties that surely declare a part, even if a package makes it. */
    const certain = new Set<Node>();
    for (const node of nodes as (Node | undefined)[]) {
      for (const child of Object.values(node ?? {})) if (typeof child === "object") nodes.push(child);
      if (isExact && node?.type === "CallExpression" && PART_TAKERS.includes(toNames(node.callee).at(-1) ?? ""))
        for (const each of node.arguments.slice(0, toNames(node.callee).at(-1) === "application" ? 2 : 1))
          if (each.type === "ObjectExpression") for (const property of each.properties) certain.add(property);
      if (node?.type !== "Property" || node.computed) continue;
      const scope: Scope = { source, sources, parameters: new Map(), open: [], budget: { nodes: NODES_MAX }, isExact };
      const type = readPart(kind, node.value, scope) ?? (certain.has(node) ? { value: UNKNOWN } : undefined);
      if (type !== undefined) found.getOrInsert(toNames(node.key).join(), []).push(type);
    }
  }
  return found;
}

/** Follows names, methods such as `index`, and own functions to a call of the function `kind`. */
function readPart(
  kind: PartKind,
  node: Node | null,
  scope: Scope,
  given: readonly StoredType[] = [],
): Members | undefined {
  if (node?.type === "VariableDeclarator") return readPart(kind, node.init, scope, given);
  if (node?.type === "ArrowFunctionExpression" || node?.type === "FunctionDeclaration")
    return readPart(kind, node.body, bindParameters(node.typeParameters, given, scope));
  if (node?.type === "BlockStatement")
    return readPart(kind, [...node.body].find((each) => each.type === "ReturnStatement")?.argument ?? null, scope);
  const call = node?.type === "CallExpression" ? node : undefined;
  const names = toNames(call?.callee ?? node);
  const types = call?.typeArguments?.params.map((each) => readType(each, scope)) ?? [];
  if (names.at(-1) === kind) {
    if (kind === "event") {
      const value = types[0] ?? (call?.arguments[0] ? readType(call.arguments[0], scope) : {});
      return call && { value, ...(scope.budget.hasGap && { rest: UNKNOWN }) };
    }
    if (types[0]) return { key: types[1] ?? "string", value: types[0] };
    // A collection with a schema is only named, because the trial checks its entries.
    return call?.arguments.length ? { key: UNKNOWN, value: UNKNOWN } : undefined;
  }
  const declared = findDeclaration(names, false, scope);
  if (declared !== undefined) return readPart(kind, ...declared, types);
  return call?.callee.type === "MemberExpression" ? readPart(kind, call.callee.object, scope) : undefined;
}

function bindParameters(
  declared: ESTree.TSTypeParameterDeclaration | null | undefined,
  given: readonly StoredType[],
  scope: Scope,
): Scope {
  const bound = declared?.params.map(
    (each, at) => [each.name.name, given[at] ?? readType(each.default, scope)] as const,
  );
  return { ...scope, parameters: new Map(bound) };
}

/** Splits a name such as `contract.Claim`. Any other expression gives an empty name. */
function toNames(node: Node | null): string[] {
  if (node?.type === "TSQualifiedName") return [...toNames(node.left), node.right.name];
  if (node?.type === "MemberExpression") return [...toNames(node.object), ...toNames(node.property)];
  return [node?.type === "Identifier" ? node.name : node?.type === "Literal" ? String(node.value) : ""];
}

/** Follows a name through imports and exports to a top-level declaration. It searches each file once for a name. */
function findDeclaration(
  names: readonly string[],
  isType: boolean,
  scope: Scope,
  searched = new Set<string>(),
): [Node, Scope] | undefined {
  const [name, ...rest] = names;
  for (const statement of scope.source.program?.body ?? []) {
    const inner = ("declaration" in statement && statement.declaration) || statement;
    const from = "source" in statement ? statement.source?.value : undefined;
    const nodes = "specifiers" in inner ? inner.specifiers : "declarations" in inner ? inner.declarations : [inner];
    for (const node of nodes) {
      const id = "exported" in node ? node.exported : "local" in node ? node.local : "id" in node ? node.id : null;
      if ((id ? toNames(id)[0] !== name : from === undefined) || scope.open.includes(node)) continue;
      const entered: Scope = { ...scope, parameters: new Map(), open: [...scope.open, node] };
      if ("id" in node) {
        if (rest.length === 0 && node.type.startsWith("TS") === isType) return [node, entered];
        continue;
      }
      const original = "imported" in node ? node.imported : node.type === "ExportSpecifier" && node.local;
      const wanted = original ? [...toNames(original), ...rest] : id ? rest : names;
      const found = findImported(from, wanted, isType, entered, searched);
      if (found !== undefined) return [found[0], { ...found[1], open: [...scope.open, found[0]] }];
    }
  }
  return undefined;
}

function findImported(
  from: string | undefined,
  names: readonly string[],
  isType: boolean,
  scope: Scope,
  searched = new Set<string>(),
) {
  const { file } = from === undefined ? scope.source : (scope.source.imports.find((it) => it.specifier === from) ?? {});
  const source = scope.sources.find((each) => each.file === file);
  const search = [file, ...names].join();
  if (source === undefined || searched.has(search)) return undefined;
  return findDeclaration(names, isType, { ...scope, source }, searched.add(search));
}

/** Reads a type, or the type that a schema or a constant describes. */
function readType(node: Node | null | undefined, scope: Scope, given: readonly StoredType[] = []): StoredType {
  if (!node || scope.budget.nodes-- <= 0 || (scope.isExact && mayHideMembers(node, scope))) return UNKNOWN;
  const { isExact } = scope;
  const read = (child: Node | null | undefined): StoredType => readType(child, scope);
  const typeArguments = ("typeArguments" in node && node.typeArguments?.params.map(read)) || [];
  const intersect = (types: readonly StoredType[]): StoredType => {
    if (types.includes(UNKNOWN)) scope.budget.hasGap = true;
    return merge(types, isExact);
  };
  const follow = (found: [Node, Scope] | undefined) => found && readType(...found, typeArguments);
  const readValue = (name: Node) => follow(findDeclaration(toNames(name), false, scope));
  // oxlint-disable-next-line switch-exhaustiveness-check -- All other syntax is unknown.
  switch (node.type) {
    case "TSTypeAliasDeclaration":
    case "TSInterfaceDeclaration": {
      const bound = bindParameters(node.typeParameters, given, scope);
      const parts = "body" in node ? [...node.extends, ...node.body.body] : [node.typeAnnotation];
      return intersect(parts.map((each) => readType(each, bound)));
    }
    case "TSTypeReference":
    case "TSInterfaceHeritage": {
      const names = toNames("typeName" in node ? node.typeName : node.expression);
      const parameter = scope.parameters.get(names.join());
      // Each use of a parameter repeats the members of its argument.
      if (parameter !== undefined) scope.budget.nodes -= JSON.stringify(parameter).split(/[:,]/).length;
      const own = parameter ?? follow(findDeclaration(names, true, scope));
      return own ?? applyOperator(names.at(-1), typeArguments, isExact) ?? UNKNOWN;
    }
    case "TSEnumDeclaration":
      return readEnum(node.body.members.map(({ initializer }) => initializer && read(initializer)));
    case "TSImportType":
      return follow(findImported(node.source.value, toNames(node.qualifier), true, scope)) ?? UNKNOWN;
    case "TSTypeLiteral":
      return intersect(node.members.map(read));
    case "ObjectExpression":
      return intersect(node.properties.map((each) => read("argument" in each ? each.argument : each)));
    case "TSIntersectionType":
      return intersect(node.types.map(read));
    case "TSUnionType":
      return unite(node.types.map(read));
    case "TSPropertySignature":
    case "Property": {
      const type = read("value" in node ? node.value : node.typeAnnotation);
      return node.computed ? UNKNOWN : { [toNames(node.key).join()]: node.optional ? toOptional(type) : type };
    }
    case "TSIndexSignature":
      return { "[key]": read(node.typeAnnotation) };
    case "TSArrayType":
      return { "[]": read(node.elementType) };
    case "TSTupleType":
    case "ArrayExpression": {
      const elements = ("elements" in node ? node.elements : node.elementTypes).flatMap((each) => {
        if (each?.type === "SpreadElement") return listValues(read(each.argument));
        return each?.type === "TSRestType" ? listValues(read(each.typeAnnotation)) : [read(each)];
      });
      return Object.fromEntries(elements.map((each, index) => [`[${index}]`, each]));
    }
    case "TSNamedTupleMember":
      return node.optional ? toOptional(read(node.elementType)) : read(node.elementType);
    case "TSIndexedAccessType": {
      const [type, index] = [read(node.objectType), read(node.indexType)];
      const values = listValues(index === "number" ? type : (applyOperator("pick", [type, index], isExact) ?? UNKNOWN));
      return values.length > 0 ? unite(values) : UNKNOWN;
    }
    case "TSTypeOperator":
      return node.operator === "readonly" ? read(node.typeAnnotation) : UNKNOWN;
    case "TSTypeAnnotation":
    case "TSParenthesizedType":
      return read(node.typeAnnotation);
    case "TSAsExpression":
    case "TSSatisfiesExpression":
      return read(node.expression);
    case "TSLiteralType":
      return read(node.literal);
    case "Literal":
      return typeof node.value === "string" ? JSON.stringify(node.value) : String(node.value);
    case "TSTypeQuery":
      return readValue(node.exprName) ?? UNKNOWN;
    case "VariableDeclarator":
      return read(node.init?.type === "ArrowFunctionExpression" ? node.init.body : node.init);
    case "Identifier":
      return readValue(node) ?? UNKNOWN;
    case "MemberExpression":
      return readValue(node) ?? (toNames(node).at(-1) === "shape" ? read(node.object) : UNKNOWN);
    case "CallExpression": {
      const [names, { callee }] = [toNames(node.callee), node];
      const receiver = callee.type === "MemberExpression" && names[0] !== "z" ? read(callee.object) : undefined;
      const isMethod = receiver !== undefined && (receiver !== UNKNOWN || names[0] === "");
      const operands = [...(isMethod ? [receiver] : []), ...node.arguments.map(read)];
      if (isMethod && names.at(-1) === "pipe") operands.shift();
      // Any other method of a schema, such as `max`, mostly keeps its type.
      return readValue(callee) ?? applyOperator(names.at(-1), operands, isExact) ?? ((!isExact && receiver) || UNKNOWN);
    }
    default:
      return /^TS(String|Number|Boolean|Null|Undefined)Keyword$/.exec(node.type)?.[1]?.toLowerCase() ?? UNKNOWN;
  }
}

/** Whether a declaration or an expression can have more members than {@link readType} finds in it. */
function mayHideMembers(node: Node, { source }: Scope): boolean {
  if (node.type === "TSAsExpression")
    return toNames("typeName" in node.typeAnnotation ? node.typeAnnotation.typeName : null)[0] !== "const";
  if (node.type === "VariableDeclarator")
    return Boolean(node.id.typeAnnotation ?? (node.init?.type === "ArrowFunctionExpression" && node.init.returnType));
  if (node.type !== "TSInterfaceDeclaration") return false;
  // Interfaces of one name are merged.
  return (source.program?.body ?? [])
    .map((statement) => ("declaration" in statement && statement.declaration) || statement)
    .some((each) => each !== node && each.type === node.type && each.id.name === node.id.name);
}

/** Unites the values of an enum, in which a member without a value counts on from the one before it. */
function readEnum(given: readonly (StoredType | null)[]): StoredType {
  const values: StoredType[] = [];
  for (const value of given) values.push(value ?? String(Number(values.at(-1) ?? -1) + 1));
  return values.includes("NaN") ? UNKNOWN : unite(values);
}

/** Applies a generic type of TypeScript, or a function of Zod or Valibot, which mostly have the same names. */
function applyOperator(
  name: string | undefined,
  operands: readonly StoredType[],
  isExact: boolean,
): StoredType | undefined {
  const [first = UNKNOWN, second = UNKNOWN] = operands;
  const is = (names: string): boolean => names.split(" ").includes(name?.toLowerCase() ?? "");
  if (isExact && (is("looseobject pipe") || (is("pick") && [second].flat().includes(UNKNOWN)))) return UNKNOWN;
  if (is("infer output inferoutput readonly object strictobject looseobject tuple literal pipe")) return first;
  if (is("string email uuid url hex base64 date datetime")) return "string";
  if (is("number int int32 uint32")) return "number";
  if (is("boolean")) return "boolean";
  if (is("array readonlyarray")) return { "[]": first };
  if (is("record")) return { "[key]": second };
  if (is("sealed")) return { "[sealed]": first };
  if (is("optional exactoptional")) return toOptional(first);
  if (is("nullable nullish")) return unite([first, "null", is("nullish") ? "undefined" : []]);
  if (is("or")) return unite(operands);
  if (is("enum picklist union")) return unite(listValues(first));
  if (is("discriminatedunion variant")) return unite(listValues(second));
  if (is("extend safeextend merge and")) return merge(operands, isExact);
  if (is("transform required keyof unwrap")) return UNKNOWN;
  if (!is("partial pick omit")) return undefined;
  if (!isMembers(first) || (second === UNKNOWN) !== is("partial")) return UNKNOWN;
  if (is("partial")) return toMembers(Object.entries(first).map(([key, type]) => [key, toOptional(type)]));
  const isNamed = (key: string): boolean => JSON.stringify(second).replaceAll("\\", "").includes(`"${key}"`);
  return toMembers(Object.entries(first).filter(([key]) => isNamed(key) === is("pick")));
}

export function isMembers(type: StoredType): type is Members {
  return typeof type === "object" && !Array.isArray(type);
}

function listValues(type: StoredType): StoredType[] {
  return isMembers(type) ? Object.values(type) : [UNKNOWN];
}

function toMembers(entries: [string, StoredType][]): Members {
  return Object.fromEntries([...new Map(entries)].sort(([a], [b]) => (a < b ? -1 : 1)));
}

function toOptional(type: StoredType): StoredType {
  return unite([type, "undefined"]);
}

function unite(types: readonly StoredType[]): StoredType {
  const distinct = Object.values(toMembers(types.flat().map((each) => [JSON.stringify(each), each])));
  return distinct.length === 1 ? (distinct[0] as StoredType) : distinct;
}

/** Intersects types. Unless `isExact`, an unknown part adds no members, and a primitive type loses its brand. */
function merge(types: readonly StoredType[], isExact: boolean): StoredType {
  if (isExact && types.includes(UNKNOWN)) return UNKNOWN;
  const known = types.filter((each) => each !== UNKNOWN);
  const [other, ...more] = known.filter((each) => !isMembers(each));
  if (more.length > 0 || known.length === 0) return UNKNOWN;
  if (Array.isArray(other)) return unite(other.map((each) => merge(known.with(known.indexOf(other), each), isExact)));
  return other ?? toMembers(known.filter(isMembers).flatMap((each) => Object.entries(each)));
}
