/** Writes the reference of the TypeScript API: a page for each entry point, and one that lists them. */
import { format } from "prettier";
import type { Declaration, Declarations, Signature } from "./declarations.ts";
import { page, table } from "./reference.ts";

export interface EntryPoint {
  /** The name by which users import it. */
  readonly name: string;
  readonly file: string;
}

/** A declaration as a page shows it. */
export interface Item extends Declaration {
  readonly section: (typeof SECTIONS)[number];
}

const SECTIONS = ["Classes", "Functions", "Constants", "Types", "Not exported"] as const;
const SECTION_OF = {
  class: "Classes",
  function: "Functions",
  const: "Constants",
  interface: "Types",
  type: "Types",
} as const;
/** Steps from an export to the furthest type that its page explains. Further steps lead to the internals of a node. */
const stepsOf = ({ name }: EntryPoint): number => (name === "cairn-ledger" ? 1 : 2);
/** A type that is computed from a schema does not show its fields, so it would explain nothing. */
const FROM_SCHEMA = /\bz\.|= (?:AnswerOf|Decoded)<|^const [^]{1000}/;
const WIDTH = 100;

const fileOf = ({ name }: EntryPoint): string =>
  `${name
    .replace(/^cairn-ledger$/, "node")
    .replace("cairn-ledger/", "")
    .replace("/", "-")}.md`;
const isSame = (a: Declaration, b: Declaration): boolean => a.file === b.file && a.name === b.name;
export const signaturesOf = ({ signatures, members }: Declaration): Signature[] =>
  [signatures, ...members.values()].flat();

/** Splits a documentation comment into its text and its tags. An `@example` is code up to the next tag. */
export function partsOf(comment: string): { text: string; tags: { tag: string; text: string }[] } {
  const [text = "", ...rest] = comment.split(/(?:^|\s)@(?=(?:param|returns|throws|template|example|deprecated)\b)/);
  const tags = rest.map((each) => ({ tag: each.split(/\s/)[0] ?? "", text: each.replace(/^\w+/, "").trim() }));
  return { text: text.trim(), tags };
}

export function exportsOf(entry: EntryPoint, declarations: Declarations): Item[] {
  return [...declarations.module(entry.file).exported].map(([name, isType]) => {
    const found = declarations.find(entry.file, name);
    if (found?.name !== name) throw new Error(`${entry.name} exports ${name}, which has no declaration of that name`);
    // Users cannot construct a class that is exported as a type.
    const members = new Map([...found.members].filter(([key]) => !isType || key !== "constructor"));
    return { ...found, members, section: SECTION_OF[found.kind] };
  });
}

/** Returns the lines of each page, by its path in docs/reference. */
export async function typescriptPages(
  entries: readonly EntryPoint[],
  declarations: Declarations,
): Promise<Map<string, string[]>> {
  const exported = new Map(entries.map((entry) => [entry, exportsOf(entry, declarations)]));
  const pages = new Map([["typescript.md", listPage(entries, declarations)]]);
  for (const entry of entries)
    pages.set(`typescript/${fileOf(entry)}`, await new EntryPage(entry, exported, declarations).lines());
  return pages;
}

function listPage(entries: readonly EntryPoint[], declarations: Declarations): string[] {
  const rows = entries.map((entry) => [
    `[\`${entry.name}\`](typescript/${fileOf(entry)})`,
    declarations
      .module(entry.file)
      .comment.replaceAll("\n", " ")
      .split(/(?<=\.) /)[0] ?? "",
  ]);
  return page(
    "TypeScript API",
    "Each entry point of the package has a page with all that it exports. Your editor shows the same comments.",
    table(["import from", "what it is for"], rows),
    [
      "Every example compiles. One that begins with a file name, such as `// tickets.ts`, is imported by others under that name.",
      "A type of the form `AnswerOf<...>` is the JSON of an answer of the [HTTP API](http.md); a node's `/openapi.json` lists its fields.",
    ],
  );
}

class EntryPage {
  readonly #entry: EntryPoint;
  readonly #exported: ReadonlyMap<EntryPoint, readonly Item[]>;
  readonly #declarations: Declarations;
  readonly #items: Item[];

  constructor(entry: EntryPoint, exported: ReadonlyMap<EntryPoint, readonly Item[]>, declarations: Declarations) {
    this.#entry = entry;
    this.#exported = exported;
    this.#declarations = declarations;
    this.#items = [...(exported.get(entry) ?? [])];
    for (let step = 0; step < stepsOf(entry); step++) {
      for (const used of this.#items.flatMap((item) => this.#usedBy(item, signaturesOf(item)))) {
        const explains = used.kind !== "class" && !used.signatures.some(({ code }) => FROM_SCHEMA.test(code));
        if (explains && this.#linkTo(used) === undefined) this.#items.push({ ...used, section: "Not exported" });
      }
    }
    const order = (item: Item): number => SECTIONS.indexOf(item.section);
    this.#items.sort((a, b) => order(a) - order(b) || a.name.localeCompare(b.name, "en"));
  }

  async lines(): Promise<string[]> {
    const contents: string[] = [];
    const parts: string[][] = [];
    for (const [section, items] of Map.groupBy(this.#items, (item) => item.section)) {
      parts.push([`## ${section}`]);
      if (section === "Not exported")
        parts.push([
          "These declarations explain the signatures above. You cannot import them, and their names may change.",
        ]);
      else contents.push(`- **${section}:** ${items.map((item) => this.#linkTo(item)).join(", ")}`);
      for (const item of items) parts.push(...(await this.#itemParts(item)));
    }
    const { name, file } = this.#entry;
    const about = this.#commentParts(this.#declarations.module(file).comment, file).map((part) => part.join("\n"));
    const introduction = [...about, "[All entry points](../typescript.md)"].join("\n\n");
    return page(name, introduction, contents, ...parts);
  }

  async #itemParts(whole: Item): Promise<string[][]> {
    const item = inOneBlock(whole);
    const parts = [[`### ${item.kind} ${item.name}`], ...(await this.#signatureParts(item, item.signatures, false))];
    const links = [...item.members.keys()].map((key) => `[\`${key}\`](#${(item.name + key).toLowerCase()})`);
    if (links.length > 0) parts.push([`Members: ${links.join(", ")}`]);
    for (const [key, signatures] of item.members)
      parts.push([`#### ${item.name}.${key}`], ...(await this.#signatureParts(item, signatures, true)));
    return parts;
  }

  async #signatureParts(item: Item, signatures: readonly Signature[], isMember: boolean): Promise<string[][]> {
    const parts: string[][] = [];
    for (const { code, comment } of signatures) {
      const shown = await (isMember ? formatMember(code) : formatDeclaration(code));
      parts.push(codeBlock(shown.replaceAll(/\{@link ([\w.]+)\}/g, "`$1`")), ...this.#commentParts(comment, item.file));
    }
    const links = new Set(this.#usedBy(item, signatures).flatMap((used) => this.#linkTo(used) ?? []));
    return links.size === 0 ? parts : [...parts, [`Types: ${[...links].join(", ")}`]];
  }

  #commentParts(comment: string, file: string): string[][] {
    const prose = (text: string): string =>
      text
        .replaceAll(/\{@link ([\w.]+)\}/g, (_, name: string) => {
          const target = this.#declarations.find(file, name);
          return (target && this.#linkTo(target)) ?? `\`${name}\``;
        })
        .replaceAll(/docs\/((?:\w+\/)?([\w-]+\.md))/g, "[$2](../../$1)");
    const { text, tags } = partsOf(comment);
    const notes = tags.flatMap(({ tag, text: note }) => {
      const line = prose(note.replaceAll(/\s+/g, " "));
      if (tag === "example") return [];
      return tag === "param" || tag === "template" ? line.replace(/^(\w+)/, "- `$1`:") : `- ${tag} ${line}`;
    });
    const examples = tags
      .filter(({ tag }) => tag === "example")
      .flatMap((each) => [["Example:"], codeBlock(each.text)]);
    return [text === "" ? [] : [prose(text)], notes, ...examples].filter((part) => part.length > 0);
  }

  #usedBy(item: Declaration, signatures: readonly Signature[]): Declaration[] {
    const names = signatures.flatMap(({ uses }) => uses).filter((name) => name !== item.name);
    return names.flatMap((name) => this.#declarations.find(item.file, name) ?? []);
  }

  /** Returns a link to this page, or else to that of an entry point which exports the declaration. */
  #linkTo(target: Declaration): string | undefined {
    const link = (file: string, end = ""): string =>
      `[\`${target.name}\`](${file}#${target.kind}-${target.name.toLowerCase()}${end})`;
    const namesakes = this.#items.filter(({ kind, name }) => kind === target.kind && name === target.name);
    const at = namesakes.findIndex((each) => isSame(each, target));
    if (at >= 0) return link("", at === 0 ? "" : `-${at}`);
    const other = [...this.#exported].findLast(([, items]) => items.some((each) => isSame(each, target)));
    return other && link(fileOf(other[0]));
  }
}

/** Moves the members of a class into its own code block if none of them has a comment, as in classes of errors. */
function inOneBlock(item: Item): Item {
  const [head, ...members] = signaturesOf(item);
  if (head === undefined || item.members.size === 0 || members.some(({ comment }) => comment !== "")) return item;
  const code = `${head.code} { ${members.map((each) => each.code).join("\n")} }`;
  const uses = [head, ...members].flatMap((each) => each.uses);
  return { ...item, signatures: [{ code, uses, comment: head.comment }], members: new Map() };
}

const codeBlock = (code: string): string[] => ["```ts", code, "```"];

async function formatCode(code: string, printWidth = WIDTH): Promise<string> {
  return (await format(code, { parser: "typescript", printWidth, objectWrap: "collapse" })).trim();
}

/** The members of a class follow in sections of their own, so its code may have no body. */
async function formatDeclaration(code: string): Promise<string> {
  if (!code.startsWith("class ") || code.endsWith("}")) return formatCode(code);
  return (await formatCode(`${code} {}`)).replace(/\s*\{\}$/, "");
}

async function formatMember(code: string): Promise<string> {
  const lines = (await formatCode(`declare class C { ${code} }`, WIDTH + 2)).split("\n");
  return lines
    .slice(1, -1)
    .map((line) => line.slice(2))
    .join("\n");
}
