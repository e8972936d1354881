/**
 * Turns ordinary TypeScript into a module that runs once its types are stripped, which is all that a node does with a
 * packed file. Everything keeps its line, and a module that needs no change keeps its text.
 */
import type { ImportDeclaration, Program } from "acorn";
import { stripTypes } from "../../system/typeScript.ts";
import { compileTypeScript } from "./compileTypeScript.ts";
import { memoizeResult } from "./packCache.ts";
import { createUseTest, parseModule } from "./syntax.ts";

/** Returns the JavaScript of a simplified module. */
export function toScript(path: string, text: string): string {
  return path.endsWith("ts") ? memoizeResult(["script", text], () => stripTypes(text)) : text;
}

/**
 * Throws a SyntaxError.
 * @param isKept says whether a module from which only types are imported is loaded all the same
 */
export function simplifySource(path: string, written: string, isKept?: (specifier: string) => boolean): string {
  const isTyped = /\.m?ts$/.test(path);
  if (!isTyped && !(/\.m?js$/.test(path) && written.includes(".json"))) return written;
  const { source, script, program } = stripOrCompile(path, written);
  const isUsed = isTyped ? createUseTest(program) : () => true;
  const countWord = (text: string, word: string): number => text.split(NO_NAME).filter((each) => each === word).length;
  const rewrite = (node: ImportDeclaration): string | undefined => {
    const [specifier, { specifiers, start, end }] = [String(node.source.value), node];
    const used = specifiers.filter(({ local }) => isUsed(local.name));
    // An import that not even a type uses may be there for its side effects.
    const isForTypes =
      used.length === 0 &&
      (specifiers.length > 0 || source.slice(start, end) !== script.slice(start, end)) &&
      specifiers.every(({ local }) => countWord(source, local.name) > countWord(script, local.name));
    if (isForTypes && isKept?.(specifier) !== true) return ";";
    const from = `from ${script.slice(node.source.start, end).replaceAll("\n", " ").replace(/;?$/, ";")}`;
    if (specifier.endsWith(".json") && used.some((each) => isJsonMember(each, node, script)))
      return formatJsonImport(used, from);
    return used.length < specifiers.length ? formatImport(used, from) : undefined;
  };
  return program.body.reduceRight((text, node) => {
    const statement = node.type === "ImportDeclaration" && rewrite(node);
    if (!statement) return text;
    const lineBreaks = text.slice(node.start, node.end).replaceAll(/[^\n]/g, "");
    return text.slice(0, node.start) + statement + lineBreaks + text.slice(node.end);
  }, source);
}

const NO_NAME = /[^\p{ID_Continue}$]/u;

/** The offsets in `program` hold for both texts. */
function stripOrCompile(path: string, source: string): { source: string; script: string; program: Program } {
  try {
    const script = toScript(path, source);
    // Stripping can change the length of characters beyond ASCII, and with it the offsets.
    return { source: script.length === source.length ? source : script, script, program: parseModule(script) };
  } catch (error) {
    if (!path.endsWith("ts") || (error as { code?: string }).code === "ERR_INVALID_TYPESCRIPT_SYNTAX") throw error;
    const script = compileTypeScript(source);
    return { source: script, script, program: parseModule(script) };
  }
}

type Binding = ImportDeclaration["specifiers"][number];

/** Returns the name of an export as it is written, or `*` for all of them. */
function getImportedName(binding: Binding): string {
  if (binding.type !== "ImportSpecifier") return binding.type === "ImportDefaultSpecifier" ? "default" : "*";
  return binding.imported.type === "Identifier" ? binding.imported.name : JSON.stringify(binding.imported.value);
}

function formatImport(bindings: readonly Binding[], from: string): string {
  const format = (binding: Binding): string => {
    const [imported, { name }] = [getImportedName(binding), binding.local];
    return imported === name || binding.type === "ImportDefaultSpecifier" ? name : `${imported} as ${name}`;
  };
  const named = bindings.filter(({ type }) => type === "ImportSpecifier").map(format);
  const clauses = bindings.filter(({ type }) => type !== "ImportSpecifier").map(format);
  if (named.length > 0 || clauses.length === 0) clauses.push(`{ ${named.join(", ")} }`);
  return `import ${clauses.join(", ")} ${from}`;
}

/** A JSON module has only a default export, but bundlers also export its members. */
function isJsonMember(binding: Binding, { attributes }: ImportDeclaration, script: string): boolean {
  const name = getImportedName(binding);
  if (name !== "*") return name !== "default";
  return (
    attributes.length === 0 &&
    !script.split(/[^\w$.]/).some((each) => `${each}.`.startsWith(`${binding.local.name}.default.`))
  );
}

function formatJsonImport(bindings: readonly Binding[], from: string): string {
  const json = `${bindings[0]?.local.name}$json`;
  const declarations = bindings.map((each) => {
    const name = getImportedName(each);
    const target = name === "*" ? each.local.name : `{ ${name}: ${each.local.name} }`;
    return `${target} = { ...${json}, default: ${json} }`;
  });
  return `import ${json} ${from} const ${declarations.join(", ")};`;
}
