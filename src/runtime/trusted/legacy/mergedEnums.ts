/**
 * Refuses the one form of TypeScript that release 0.8.0 compiled to other results. There, an `enum` replaced what an earlier
 * block of its namespace had exported under that name, and today the two are merged.
 */
import { createRequire } from "node:module";
import type * as Compiler from "rolldown/utils";

/** The parts of a syntax tree of TypeScript that declare namespaces and enums. */
interface Declaration {
  readonly type: string;
  readonly start: number;
  readonly declare?: boolean;
  readonly declaration?: Declaration | null;
  readonly id?: Name;
  readonly body?: { readonly body?: readonly Declaration[] } | null;
}

interface Name {
  readonly name?: string;
  readonly left?: Name;
  readonly right?: Name;
}

/** Throws a SyntaxError that ends with line and column. */
export function assertNoMergedEnum(file: string, source: string): void {
  if (!file.endsWith("ts") || !/\benum\s/.test(source) || !/\b(?:namespace|module)\s/.test(source)) return;
  const { parseSync } = createRequire(import.meta.url)("rolldown/utils") as typeof Compiler;
  /** The block that has first exported each qualified name. */
  const blocks = new Map<string, readonly Declaration[]>();
  const visit = (block: readonly Declaration[], prefix: string): void => {
    for (const statement of block) {
      const { type, id, body, declare, start } = statement.declaration ?? statement;
      if (id === undefined || declare === true || !/^TS(?:Enum|Module)Declaration$/.test(type)) continue;
      // A name that a namespace does not export is local to one block.
      const isShared = prefix === "" || statement.type === "ExportNamedDeclaration";
      const name = (isShared ? prefix : `${block[0]?.start} `) + formatName(id);
      if (type === "TSEnumDeclaration" && (blocks.get(name) ?? block) !== block) {
        const lines = source.slice(0, start).split("\n");
        throw new SyntaxError(
          `two blocks of a namespace export ${name}, which release 0.8.0 did not merge, so stored blocks could get other ` +
            `results; rename the first one (${lines.length}:${lines.at(-1)?.length})`,
        );
      }
      if (!blocks.has(name)) blocks.set(name, block);
      if (type === "TSModuleDeclaration") visit(body?.body ?? [], `${name}.`);
    }
  };
  visit(parseSync("source.ts", source).program.body as readonly Declaration[], "");
}

function formatName({ name = "", left, right }: Name): string {
  return left && right ? `${formatName(left)}.${formatName(right)}` : name;
}
