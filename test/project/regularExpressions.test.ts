/**
 * A regular expression that backtracks can hold a node for minutes with one line of text. Any text may come from a user
 * some day, so no expression in the source may need more than linear time.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseAst } from "rolldown/parseAst";
import { analyse } from "scslre";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const FOLDERS = ["base", "bin", "chain", "consensus", "examples", "net", "src", "templates", "tools"];

interface SyntaxNode {
  readonly type?: string;
  readonly start: number;
  readonly regex?: { readonly pattern: string; readonly flags: string };
  readonly callee?: { readonly name?: string };
  readonly arguments?: readonly SyntaxNode[];
  readonly value?: unknown;
  readonly quasis?: readonly { readonly value: { readonly cooked: string } }[];
}

/** Text of a string or a template. A digit stands for each variable part of a template. */
function textOf(node: SyntaxNode | undefined): string | undefined {
  return typeof node?.value === "string" ? node.value : node?.quasis?.map(({ value }) => value.cooked).join("1");
}

function* expressionsIn(node: SyntaxNode): Generator<{ source: string; flags: string; start: number }> {
  const { regex, callee, start } = node;
  if (regex !== undefined) yield { source: regex.pattern, flags: regex.flags, start };
  const source = callee?.name === "RegExp" ? textOf(node.arguments?.[0]) : undefined;
  if (source !== undefined) yield { source, flags: textOf(node.arguments?.[1]) ?? "", start };
  for (const child of Object.values(node)) if (typeof child === "object" && child !== null) yield* expressionsIn(child);
}

/** Lines and texts of the expressions that take more than linear time for some text. */
function superLinear(code: string): string[] {
  return [...expressionsIn(parseAst(code, { lang: "ts" }) as SyntaxNode)].flatMap(({ source, flags, start }) => {
    const [report] = analyse({ source, flags }, { maxReports: 1 }).reports;
    if (report === undefined) return [];
    const line = code.slice(0, start).split("\n").length;
    return [`${line}: /${source}/${flags} is slow for many ${JSON.stringify(report.character.pick)}`];
  });
}

test("No regular expression in the source needs more than linear time", { tags: ["slow"] }, () => {
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((name) => join(folder, name)),
  ).filter((file) => /\.(?:ts|m?js)$/.test(file) && !file.includes("node_modules"));
  expect(files.length).toBeGreaterThan(400);
  const found = files.flatMap((file) =>
    superLinear(readFileSync(join(ROOT, file), "utf8")).map((fault) => `${file}:${fault}`),
  );
  expect(found).toEqual([]);
});

test.each([
  ["is tried again from each character", "text.replace(/0+$/, '')"],
  ["has two parts that take the same characters", String.raw`/^\d+\.?\d*$/.test(text)`],
  ["repeats a repetition", "/^(?:a+)+$/.test(text)"],
  ["is made from a template", "new RegExp(`\\\\s*${name}`, 'g')"],
])("The check finds an expression that %s", (_, code) => {
  expect(superLinear(code)).toHaveLength(1);
});

test("The check takes an expression that begins only where a run of its characters begins", () => {
  expect(superLinear("text.replace(/(?<!0)0+$/, '')")).toEqual([]);
});
