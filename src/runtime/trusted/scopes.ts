/** Finds the identifiers of a program that refer to global names. */
import type { AnyNode, Function as FunctionNode, Identifier } from "acorn";
import { isNode } from "./legacy/instrument.ts";

export function childrenOf(node: AnyNode): AnyNode[] {
  return (Object.values(node) as unknown[]).flat().filter(isNode);
}

export function isFunction(node: AnyNode): node is AnyNode & FunctionNode {
  return (
    node.type === "FunctionDeclaration" || node.type === "FunctionExpression" || node.type === "ArrowFunctionExpression"
  );
}

/** Names that a pattern, such as `{ a, b: [c = d] }`, declares. */
export function boundBy(node: AnyNode | null | undefined): string[] {
  if (node?.type === "Identifier") return [node.name];
  if (node?.type === "Property") return boundBy(node.value);
  if (node?.type === "AssignmentPattern") return boundBy(node.left);
  return node ? childrenOf(node).flatMap(boundBy) : [];
}

/**
 * Lists the names that `var` declares in a function body.
 * @param withFunctions include functions declared in blocks, which non-strict mode hoists to the whole body
 */
export function varNames(node: AnyNode, withFunctions = false): string[] {
  if (node.type === "VariableDeclaration")
    return node.kind === "var" ? node.declarations.flatMap(({ id }) => boundBy(id)) : [];
  if (node.type === "FunctionDeclaration") return withFunctions ? boundBy(node.id) : [];
  if (/Expression|^Class/.test(node.type)) return [];
  return childrenOf(node).flatMap((child) => varNames(child, withFunctions));
}

/** Names that a statement declares in its block. */
export function declaredBy(node: AnyNode | null | undefined): string[] {
  if (node?.type === "VariableDeclaration") return node.declarations.flatMap(({ id }) => boundBy(id));
  if (node?.type === "FunctionDeclaration" || node?.type === "ClassDeclaration") return boundBy(node.id);
  if (node?.type === "ImportDeclaration") return node.specifiers.map(({ local }) => local.name);
  if (node?.type === "ExportNamedDeclaration" || node?.type === "ExportDefaultDeclaration")
    return declaredBy(node.declaration);
  return node?.type === "SwitchCase" ? node.consequent.flatMap(declaredBy) : [];
}

/** Returns the AST children that may contain variable references, so not labels, property names or export names. */
function referringChildren(node: AnyNode): AnyNode[] {
  if (/^(?:Import(?!Expression)|ExportAll|ExportSpecifier|MetaProperty|Break|Continue)/.test(node.type)) return [];
  if (node.type === "LabeledStatement") return [node.body];
  if (node.type === "MemberExpression" && !node.computed) return [node.object];
  if ("key" in node && "computed" in node && !node.computed) return node.value ? [node.value] : [];
  return childrenOf(node);
}

interface Scope {
  readonly names: ReadonlySet<string>;
  readonly outer: Scope | undefined;
}

/** Identifiers of a program that none of its declarations binds. */
export function globalReferences(program: AnyNode, isModule: boolean): Set<Identifier> {
  const found = new Set<Identifier>();
  const within = (outer: Scope | undefined, names: readonly string[]): Scope | undefined =>
    names.length === 0 ? outer : { names: new Set(names), outer };
  const visit = (node: AnyNode, outer: Scope | undefined, isStrict: boolean): void => {
    if (node.type === "Identifier") {
      for (let scope = outer; scope !== undefined; scope = scope.outer) if (scope.names.has(node.name)) return;
      return void found.add(node);
    }
    const children = referringChildren(node);
    const body = isFunction(node) ? childrenOf(node.body) : children;
    const strict =
      isStrict ||
      node.type === "ClassBody" ||
      body.some((each) => "directive" in each && each.directive === "use strict");
    if (isFunction(node)) {
      const implicit = node.type === "ArrowFunctionExpression" ? [] : ["arguments"];
      const scope = within(outer, [...implicit, ...boundBy(node.id), ...node.params.flatMap(boundBy)]);
      for (const param of node.params) visit(param, scope, strict);
      return visit(node.body, within(scope, varNames(node.body, !strict)), strict);
    }
    if (node.type === "SwitchStatement") {
      visit(node.discriminant, outer, strict);
      const scope = within(outer, node.cases.flatMap(declaredBy));
      return node.cases.forEach((each) => visit(each, scope, strict));
    }
    const names = children.flatMap(declaredBy);
    if (node.type === "Program" || node.type === "StaticBlock") names.push(...varNames(node, !strict));
    if (node.type === "CatchClause") names.push(...boundBy(node.param));
    if (node.type === "ClassExpression") names.push(...boundBy(node.id));
    const scope = within(outer, names);
    for (const child of children) visit(child, scope, strict);
  };
  visit(program, within(undefined, isModule ? [] : ["require", "module", "exports"]), isModule);
  return found;
}
