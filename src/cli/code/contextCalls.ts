/** Finds the calls of `fail`, `schedule`, `call` and `keepRequests` in a file, but no other functions of these names. */
import type { AnyNode, CallExpression } from "acorn";
import { boundBy, childrenOf, declaredBy, isFunction } from "../../runtime/trusted/scopes.ts";

export interface ContextCall {
  /** `failures` is the application's own declaration of its codes, as opposed to that of an extension. */
  readonly kind: "fail" | "schedule" | "call" | "keepRequests" | "failures";
  readonly node: CallExpression;
}

/** The meaning of a variable. The types of contexts count as `context`, too. */
type Role = "library" | "context" | Exclude<ContextCall["kind"], "failures"> | "parameter" | undefined;
type Scope = (name: string) => Role;

const MEMBERS: Readonly<Record<string, Role>> = {
  "library.fail": "fail",
  "library.keepRequests": "keepRequests",
  "library.CallContext": "context",
  "library.OperationContext": "context",
  "context.schedule": "schedule",
  "context.call": "call",
};

const LIBRARY = /^cairn-ledger(?:-client)?\/(?:application|accounts\/v2)$/;
/** The methods whose functions run outside operations, and so need not declare their codes. */
const OTHER_HANDLERS: readonly unknown[] = [
  "query",
  "admit",
  "genesis",
  "setUp",
  "nextVersion",
  "after",
  "upgradeFrom",
];

export function listContextCalls(program: AnyNode): ContextCall[] {
  const calls: ContextCall[] = [];
  const handlers = new Set<AnyNode>();
  const queue: [AnyNode, Scope][] = [[program, () => undefined]];
  for (const [node, outer] of queue) {
    const scope = enterScope(node, outer, handlers.has(node));
    const isOther = node.type === "CallExpression" && OTHER_HANDLERS.includes(findFieldName(node.callee));
    for (const child of isOther ? [node.callee] : childrenOf(node)) queue.push([child, scope]);
    if (node.type !== "CallExpression") continue;
    const kind = findRole(node.callee, scope);
    if (kind === "fail" || kind === "schedule" || kind === "call" || kind === "keepRequests")
      calls.push({ kind, node });
    const [method, last] = [findFieldName(node.callee), node.arguments.at(-1)];
    if (method === "failures" && findRole(node, scope) !== "parameter") calls.push({ kind: method, node });
    if (method === "operation" && last) handlers.add(last);
    if (method === "job" && last?.type === "ObjectExpression")
      for (const each of last.properties) if (each.type === "Property") handlers.add(each.value);
  }
  return calls.sort((a, b) => a.node.start - b.node.start);
}

/** Returns the name in `a.name` or `{ name: a }`; undefined for a computed name, and for other nodes. */
export function findFieldName(node: AnyNode): string | undefined {
  if (node.type !== "MemberExpression" && node.type !== "Property") return undefined;
  const key = node.type === "Property" ? node.key : node.property;
  if (key.type === "Literal") return String(key.value);
  return key.type === "Identifier" && !node.computed ? key.name : undefined;
}

function findChainStart(node: AnyNode): AnyNode {
  let start = node;
  while (start.type === "CallExpression" && start.callee.type === "MemberExpression") start = start.callee.object;
  return start;
}

function findRole(node: AnyNode | null | undefined, scope: Scope): Role {
  if (node?.type === "Identifier") return scope(node.name);
  if (node?.type === "CallExpression") {
    const start = findChainStart(node);
    return start.type === "Identifier" && scope(start.name) === "parameter" ? "parameter" : undefined;
  }
  return node?.type === "MemberExpression"
    ? MEMBERS[`${findRole(node.object, scope)}.${findFieldName(node)}`]
    : undefined;
}

/** Finds a context's type in an annotation, also in `CallContext & Approved`, a `Pick`, or `CallContext["call"]`. */
function findAnnotatedRole(node: AnyNode, scope: Scope): Role {
  const [first, second] = childrenOf(node);
  const type: string = node.type;
  if (type === "TSIndexedAccessType" && first && second) {
    const [index] = childrenOf(second);
    return index?.type === "Literal" ? MEMBERS[`${findAnnotatedRole(first, scope)}.${String(index.value)}`] : undefined;
  }
  if (type === "TSTypeReference" && second === undefined) return findRole(first, scope);
  const types = childrenOf(node).filter((each) => /^TS(?:Type(?!Literal)|Intersection|IndexedAccess)/.test(each.type));
  return types.map((each) => findAnnotatedRole(each, scope)).find(Boolean);
}

/** Adds the variables that a node declares. The third parameter of a handler is its context. */
function enterScope(node: AnyNode, outer: Scope, isHandler: boolean): Scope {
  const roles = new Map<string, Role>();
  const scope: Scope = (name) => (roles.has(name) ? roles.get(name) : outer(name));
  const bind = (pattern: AnyNode, role: Role): void => {
    if (pattern.type === "Identifier") roles.set(pattern.name, role);
    else if (pattern.type !== "ObjectPattern") for (const name of boundBy(pattern)) roles.set(name, undefined);
    else
      for (const each of pattern.properties)
        bind(each.type === "Property" ? each.value : each, MEMBERS[`${role}.${findFieldName(each)}`]);
  };
  for (const [index, each] of (isFunction(node) ? node.params : []).entries())
    bind(each, isHandler && index === 2 ? "context" : (findAnnotatedRole(each, outer) ?? "parameter"));
  for (const child of childrenOf(node)) {
    for (const name of declaredBy(child)) roles.set(name, undefined);
    if (child.type === "VariableDeclaration" && child.kind === "const")
      for (const { id, init } of child.declarations) bind(id, findRole(init, scope));
    if (child.type === "ImportDeclaration" && LIBRARY.test(String(child.source.value)))
      for (const each of child.specifiers)
        bind(each.local, each.type === "ImportSpecifier" ? MEMBERS[`library.${boundBy(each.imported)[0]}`] : "library");
  }
  return roles.size === 0 ? outer : scope;
}
