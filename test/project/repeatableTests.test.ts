/** A test has to give the same verdict in each run, also on a busy machine. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseAst } from "rolldown/parseAst";
import { expect, test } from "vitest";

const TESTS = join(import.meta.dirname, "..");
/** These files check that applications cannot call `Math.random`. */
const ABOUT_RANDOMNESS = ["application/jobs/repeating.test.ts", "runtime/sandbox/asOnNode.test.ts"];
const WAIT_MIN_MS = 60_000;

interface SyntaxNode {
  readonly start: number;
  readonly end: number;
  readonly callee?: SyntaxNode;
  readonly arguments?: readonly SyntaxNode[];
}

function* findCalls(node: SyntaxNode): Generator<SyntaxNode> {
  if (node.callee !== undefined) yield node;
  for (const child of Object.values(node)) if (typeof child === "object" && child !== null) yield* findCalls(child);
}

function listFaults(code: string, mayDraw = false): string[] {
  if (!/vi\.wait|\.poll\(|Math\.random|randomInt/.test(code)) return [];
  const quote = (node?: SyntaxNode): string => (node === undefined ? "" : code.slice(node.start, node.end));
  return [...findCalls(parseAst(code, { lang: "ts" }))].flatMap((call) => {
    const name = quote(call.callee).replace(/\s/g, "");
    const report = (advice: string) => [`${code.slice(0, call.start).split("\n").length}: ${name} ${advice}`];
    if (["Math.random", "randomInt"].includes(name) && !mayDraw) return report("has no seed; see fixtures/seed.ts");
    const options = quote(call.arguments?.[1]);
    // Without a limit, `expect.poll` has the one of vitest.config.ts.
    const hasOwnLimit = name === "expect.poll" ? options.includes("timeout:") : name.startsWith("vi.wait");
    if (!hasOwnLimit || name.includes("(")) return [];
    const limit = options.startsWith("{") ? (/timeout: (\w+)/.exec(options)?.[1] ?? "") : options;
    // A missing limit counts as zero, and a named constant passes.
    return Number(limit.replaceAll("_", "")) < WAIT_MIN_MS
      ? report("waits less than a minute; use expect.poll without a limit")
      : [];
  });
}

test("No test draws numbers without a seed, or gives a wait a short limit", () => {
  const files = globSync("**/*.ts", { cwd: TESTS, exclude: (name) => name.endsWith("node_modules") });
  expect(files).toEqual(expect.arrayContaining(ABOUT_RANDOMNESS.map((file) => join(file))));
  expect(files.length).toBeGreaterThan(400);
  const faults = files.flatMap((file) => {
    const mayDraw = ABOUT_RANDOMNESS.includes(file.replaceAll("\\", "/"));
    return listFaults(readFileSync(join(TESTS, file), "utf8"), mayDraw).map((fault) => `${file}:${fault}`);
  });
  expect(faults).toEqual([]);
});

test.each([
  "Math.random()",
  "vi.waitFor(check)",
  "vi.waitUntil(check, 5_000)",
  "vi.waitFor(check, { interval: 1 })",
  "vi.waitFor(check, { timeout: 5_000 })",
  "expect.poll(read, { timeout: 20_000 }).toBe(1)",
  "expect\n.poll(read, { timeout: 20_000 })\n.toBe(1)",
])("The check finds %s", (code) => {
  expect(listFaults(code)).toHaveLength(1);
});
