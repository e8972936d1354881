/** Reads the declaration files that tsc writes: what a module exports, with signatures and documentation comments. */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type ESTree, parseSync } from "rolldown/utils";

/** A declaration, one of its overloads, or a member of a class. */
export interface Signature {
  readonly code: string;
  /** Text of the documentation comment, without its stars; empty if there is none. */
  readonly comment: string;
  /** Names of the types and constants in the code. */
  readonly uses: readonly string[];
}

export interface Declaration {
  readonly kind: (typeof KINDS)[keyof typeof KINDS];
  readonly name: string;
  readonly file: string;
  readonly signatures: Signature[];
  /** Public members of a class, each with its overloads. */
  readonly members: Map<string, Signature[]>;
}

interface Module {
  readonly declared: Map<string, Declaration>;
  /** Names that it imports or exports again, with their origin. */
  readonly foreign: Map<string, { readonly file: string; readonly name: string }>;
  /** Exported names, each with whether it is exported as a type only. */
  readonly exported: Map<string, boolean>;
  /** The comment at the top of the file. */
  readonly comment: string;
}

const KINDS = {
  TSDeclareFunction: "function",
  ClassDeclaration: "class",
  VariableDeclaration: "const",
  TSInterfaceDeclaration: "interface",
  TSTypeAliasDeclaration: "type",
} as const;

const FILE_COMMENT = /^\/\*((?:[^*]|\*(?!\/))*)\*\/\n(?:\n|import |export (?:type )?\{)/;

const textOfComment = (value: string): string => value.replaceAll(/^ *\* ?/gm, "").trim();
const nameOf = (node: ESTree.ModuleExportName): string => ("name" in node ? node.name : node.value);

function signatureOf(code: string, comment: string): Signature {
  const uses = code.replaceAll(/\/\*[^]*?\*\/|"[^"]*"/g, "").match(/\b[A-Z]\w+/g) ?? [];
  return { code: code.replace(/^declare /, ""), comment, uses };
}

export class Declarations {
  readonly #modules = new Map<string, Module>();
  readonly #sources: string;
  readonly #built: string;

  /** Files are named by the path of their source, from the folder `sources`. Their declarations are in `built`. */
  constructor(sources: string, built: string) {
    this.#sources = sources;
    this.#built = built;
  }

  module(file: string): Module {
    const module = this.#modules.get(file) ?? this.#read(file);
    this.#modules.set(file, module);
    return module;
  }

  /** Returns what a name means in a file; undefined for names of the language and of other packages. */
  find(file: string, name: string): Declaration | undefined {
    const { declared, foreign } = this.module(file);
    const origin = foreign.get(name);
    return declared.get(name) ?? (origin && this.find(origin.file, origin.name));
  }

  #read(file: string): Module {
    const path = join(this.#built, file.replace(/ts$/, "d.ts"));
    const text = readFileSync(path, "utf8");
    const { program, comments, errors } = parseSync(path, text);
    if (errors.length > 0) throw new Error(`${path}: ${errors[0]?.message}`);
    // tsc drops the comment of a file, or puts it directly before the first declaration.
    const source = readFileSync(join(this.#sources, file), "utf8");
    const comment = textOfComment(FILE_COMMENT.exec(source)?.[1] ?? "");
    const commentOf = ({ start }: ESTree.Span): string => {
      const before = comments.findLast(({ end }) => end <= start);
      const own = before && text.slice(before.end, start).trim() === "" ? textOfComment(before.value) : "";
      return own === comment ? "" : own;
    };
    const module: Module = { declared: new Map(), foreign: new Map(), exported: new Map(), comment };

    for (const statement of program.body) {
      readNames(statement, file, module);
      const node = statement.type === "ExportNamedDeclaration" ? statement.declaration : statement;
      if (node === null || !(node.type in KINDS)) continue;
      const named = node.type === "VariableDeclaration" ? node.declarations[0] : node;
      const { name } = (named as { id: ESTree.BindingIdentifier }).id;
      const kind = KINDS[node.type as keyof typeof KINDS];
      const empty: Declaration = { kind, name, file, signatures: [], members: new Map() };
      const declaration = module.declared.get(name) ?? empty;
      module.declared.set(name, declaration);
      if (node !== statement) module.exported.set(name, false);

      const end = node.type === "ClassDeclaration" ? node.body.start : node.end;
      declaration.signatures.push(signatureOf(text.slice(node.start, end), commentOf(statement)));
      if (node.type !== "ClassDeclaration") continue;
      for (const member of node.body.body) {
        if (!("key" in member) || member.key.type !== "Identifier" || member.accessibility) continue;
        const signature = signatureOf(text.slice(member.start, member.end), commentOf(member));
        // Such a member is described by the interface.
        if (signature.comment === "" && (node.implements ?? []).length > 0) continue;
        declaration.members.set(member.key.name, [...(declaration.members.get(member.key.name) ?? []), signature]);
      }
    }
    return module;
  }
}

/** Notes the names in a list of imports or exports. */
function readNames(statement: ESTree.Statement | ESTree.Directive, file: string, module: Module): void {
  if (statement.type === "ExportAllDeclaration") throw new Error(`${file}: list the names in place of export *`);
  if (statement.type !== "ImportDeclaration" && statement.type !== "ExportNamedDeclaration") return;
  const from = statement.source?.value;
  const note = (own: string, name: string): void => {
    if (from?.startsWith(".")) module.foreign.set(own, { file: join(dirname(file), from), name });
  };
  for (const each of statement.specifiers) {
    if (each.type === "ImportSpecifier") note(each.local.name, nameOf(each.imported));
    if (each.type !== "ExportSpecifier" || statement.type !== "ExportNamedDeclaration") continue;
    note(nameOf(each.exported), nameOf(each.local));
    module.exported.set(nameOf(each.exported), [statement.exportKind, each.exportKind].includes("type"));
  }
}
