/**
 * Compiles TypeScript that is more than types, such as `enum`, with the bundler's compiler. A packed file has no source
 * maps, so the code and the comments return to the lines on which they were written.
 */
import { createRequire, SourceMap, type SourceMapPayload, type SourceMapping } from "node:module";
import { stripVTControlCharacters } from "node:util";
import { type Position, type Program, type Token, tokTypes } from "acorn";
import type * as Compiler from "rolldown/utils";
import { listNodes, parseModule } from "./syntax.ts";

/** Throws a SyntaxError that ends with line and column. */
export function compileTypeScript(source: string): string {
  const { parseSync, transformSync } = createRequire(import.meta.url)("rolldown/utils") as typeof Compiler;
  const { code, map, errors, warnings } = transformSync("source.mts", source, {
    tsconfig: false,
    sourcemap: true,
    lang: "ts",
  });
  // A warning means wrong code, as for a namespace that exports a `let`.
  const [fault] = [...errors, ...warnings] as LocatedError[];
  if (fault !== undefined) throw toSyntaxError(fault.message, fault.loc);
  const sourceMap = new SourceMap(map as SourceMapPayload);
  const findOrigin = ({ line, column }: Position): Position => {
    // Text that the compiler has added may have no origin.
    const { originalLine = 0, originalColumn = 0 }: Partial<SourceMapping> = sourceMap.findEntry(line - 1, column);
    return { line: originalLine + 1, column: originalColumn };
  };
  const tokens: Token[] = [];
  try {
    const program = parseModule(code, { locations: true, onToken: tokens });
    const layout = readLayout(source, parseSync("source.ts", source).comments);
    return restoreLines({ code, program, tokens, findOrigin }, layout);
  } catch (error) {
    const { message, loc } = error as LocatedError;
    throw toSyntaxError(message, loc && findOrigin(loc));
  }
}

interface LocatedError {
  readonly message: string;
  readonly loc?: Position;
}

function toSyntaxError(message: string, place: Position | undefined): SyntaxError {
  const [first = ""] = stripVTControlCharacters(message).split("\n");
  const words = first.replaceAll(/^\[\w+\] | \(\d+:\d+\)$/g, "");
  return new SyntaxError(place ? `${words} (${place.line}:${place.column})` : words);
}

const LINE_BREAK = /\r\n|[\n\r\u2028\u2029]/;

/** Returns, for each line of the source, the text that leads to the next: its comments, a line break and indentation. */
function readLayout(source: string, comments: readonly { start: number; value: string }[]): string[] {
  const lines = source.split(LINE_BREAK);
  const remarks = lines.map(() => "");
  let [line, offset] = [0, 0];
  for (const { start, value } of comments) {
    line += source.slice(offset, start).split(LINE_BREAK).length - 1;
    offset = start;
    for (const [index, part] of value.split(LINE_BREAK).entries())
      remarks[line + index] += ` // ${part.replace(/^[\s*]+/, "")}`.trimEnd();
  }
  return remarks.map((remark, index) => `${remark}\n${/^[ \t]*/.exec(lines[index + 1] ?? "")?.[0]}`);
}

interface Compiled {
  readonly code: string;
  readonly program: Program;
  readonly tokens: readonly Token[];
  readonly findOrigin: (place: Position) => Position;
}

/** The compiler writes every semicolon, so lines can be joined anywhere. They are broken only where that is harmless. */
function restoreLines({ code, program, tokens, findOrigin }: Compiled, layout: readonly string[]): string {
  const nodes = listNodes([program]);
  // The compiler moves the field of a parameter property to the top of its class, where it must not begin a later line.
  const fields = new Set(
    nodes.flatMap((each) => (each.type === "PropertyDefinition" && !each.value ? each.start : [])),
  );
  const operandEnds = new Map<number, number>();
  for (const node of nodes)
    if (/^(?:Return|Throw|Yield)/.test(node.type) && "argument" in node && node.argument)
      operandEnds.set(node.start, node.type === "YieldExpression" ? node.end : node.end - 1);
  const closings: number[] = [];
  let [text, line] = ["", 1];
  for (const [index, token] of tokens.entries()) {
    const previous = tokens[index - 1] ?? { start: -1, end: -1 };
    const [word, before] = [code.slice(token.start, token.end), code.slice(previous.start, previous.end)];
    const isDot = token.type === tokTypes.dot || token.type === tokTypes.questionDot;
    const gap = previous.end < token.start ? " " : "";
    const isAfterBracket = /^(?:[([]|\$\{)$/.test(before) && !/^(?:`|\$\{)$/.test(word);
    const isBound = word === "=>" || /^(?:break|continue|async|using)$/.test(before) || fields.has(token.start);
    const place = (isDot ? tokens[index + 1] : token)?.loc?.start as Position;
    const wanted = (gap || isDot || isAfterBracket) && !isBound ? Math.max(line, findOrigin(place).line) : line;
    const operandEnd = wanted > line ? operandEnds.get(previous.start) : undefined;
    if (operandEnd !== undefined) {
      text += " (";
      closings.push(operandEnd);
    }
    text += (layout.slice(line - 1, wanted - 1).join("") || gap) + word;
    for (; closings.at(-1) === token.end; closings.pop()) text += ")";
    line = wanted + word.split(LINE_BREAK).length - 1;
  }
  return `${(text + layout.slice(line - 1).join("")).trimEnd()}\n`;
}
