/** Reads the syntax of JavaScript modules. */
import { type AnyNode, type Options, parse, type Program } from "acorn";

export function parseModule(text: string, options?: Partial<Options>): Program {
  return parse(text, { ecmaVersion: "latest", sourceType: "module", ...options });
}

/** Lists nodes with all their descendants, in the order of the text. */
export function listNodes(roots: readonly unknown[], found: AnyNode[] = []): AnyNode[] {
  for (const root of roots) {
    if (typeof root !== "object" || root === null || !("type" in root)) continue;
    found.push(root as AnyNode);
    listNodes(Object.values(root).flat(), found);
  }
  return found;
}

/** Returns a test of whether a module may use a variable outside its imports. The test ignores scopes. */
export function createUseTest({ body }: Program): (name: string) => boolean {
  const nodes = listNodes(body.filter(({ type }) => type !== "ImportDeclaration"));
  const keys = new Set<AnyNode>();
  for (const node of nodes)
    if ("computed" in node && !node.computed && !("shorthand" in node && node.shorthand))
      keys.add("key" in node ? node.key : node.property);
  const names = new Set(nodes.flatMap((node) => (node.type === "Identifier" && !keys.has(node) ? node.name : [])));
  return (name) => names.has(name) || names.has("eval");
}
