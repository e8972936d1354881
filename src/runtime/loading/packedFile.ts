/**
 * The file that `cairn pack` writes: an application with its packages, as text.
 *
 *     //// cairn packed 1 {"name":"tickets","version":2,"entry":"src/application.ts"}
 *     //// cairn file "src/application.ts" {"zod":"node_modules/zod.js"}
 *     import { z } from "zod";
 *     ...
 *     //// cairn file "node_modules/zod.js" {}
 *     ...
 *
 * Only the packages below `node_modules/` have gone through a bundler. The line before each file says where its imports lead,
 * unless they are relative paths within the packed file.
 *
 * Format 1 is trusted code. The application's own files are there with their types (simplifySource.ts), so a node rewrites them as it
 * rewrites unpacked files, and counts the same steps. Format 4 is isolated code: the runtime that its first line names runs its
 * modules as they are (guestLibrary.ts). Formats 2 and 3 are isolated code for the first runtime; format 3 implies `loadsDeeply`.
 */
import { isUtf8 } from "node:buffer";
import { statSync } from "node:fs";
import { z } from "zod";
import { sha256Hex } from "../../../base/hash.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { getRuntime, RUNTIMES } from "../../../chain/execution/runtimes.ts";
import {
  DEEP_LOADING_RULES,
  ISOLATION_RULES,
  NAMED_RUNTIME_RULES,
  TERMS_RULES,
  VERSION_MAX,
} from "../../../chain/versions.ts";
import { describeReadError } from "../../system/systemError.ts";
import { decompressFileStart, decompressUpTo } from "../../system/zstd.ts";
import { PACKED_CODE_MAX_BYTES } from "../../../chain/constants.ts";
import { decodeFileText } from "../../../base/fileText.ts";
// oxlint-disable-next-line no-restricted-imports -- A packed file is hashed as bytes, after `restoreOriginalBytes` has decoded it.
import { readBytes, readFirstLine } from "../../system/textFile.ts";

/** Prefix of the separator lines, which begin the header and each module of a packed file. */
const SEPARATOR_PREFIX = "//// cairn ";
const FIRST_LINE = `${SEPARATOR_PREFIX}packed `;
export const PACKED_SUFFIX = ".cairn";

export interface PackedModule {
  /** Path within the packed file, with `/`. */
  readonly path: string;
  /** Paths of other modules by the specifiers that import them. */
  readonly imports: Readonly<Record<string, string>>;
  readonly text: string;
}

export interface PackedContent {
  readonly name: string;
  readonly version: number;
  /** Whether the application runs in the QuickJS sandbox. Otherwise it runs in Node.js, with all rights of the node. */
  readonly isIsolated: boolean;
  /** Whether sandboxed code may change the producer set, without the producers' approval. Trusted code always may. */
  readonly changesProducers?: true | undefined;
  /** Hash of the runtime of isolated code. Files of formats 2 and 3 name none. */
  readonly runtime?: string | undefined;
  /** Whether isolated code needs a deeper stack while it loads. */
  readonly loadsDeeply?: true | undefined;
  /** Path of the entry module. */
  readonly entry: string;
  readonly modules: readonly PackedModule[];
}

/** A packed file that was read, and not evaluated. */
export interface Packed extends PackedContent {
  /** SHA-256 of the packed file, hex. The chain references an application's code by this hash. */
  readonly code: string;
  readonly bytes: Uint8Array;
}

/** The header of a packed file, which is its first line. */
export type PackedHeader = Omit<PackedContent, "modules">;

/** Number of bytes that are read for the header. For a longer header, the whole file is read. */
const HEADER_READ_BYTES = 1_024;

const pathSchema = z.string().refine((path) => path.split("/").every((part) => !/^\.{0,2}$|[\\\p{Cc}]/u.test(part)));
const headerSchema = z.strictObject({
  name: z.string().regex(/^[\w-]{1,64}$/),
  version: z.int().min(1).max(VERSION_MAX),
  entry: pathSchema,
});
const flagSchema = z.literal(true).optional();
const isolatedHeaderSchema = headerSchema.extend({ changesProducers: flagSchema });

interface Format {
  readonly schema: z.ZodType<Omit<PackedHeader, "isIsolated">>;
  /** The properties of all files of this format, which their first lines leave out. */
  readonly implied: Pick<PackedHeader, "isIsolated" | "loadsDeeply">;
  /** First rules version in which every node reads the format. */
  readonly rules: number;
}

const FORMATS = {
  1: { schema: headerSchema, implied: { isIsolated: false }, rules: TERMS_RULES },
  2: { schema: isolatedHeaderSchema, implied: { isIsolated: true }, rules: ISOLATION_RULES },
  3: { schema: isolatedHeaderSchema, implied: { isIsolated: true, loadsDeeply: true }, rules: DEEP_LOADING_RULES },
  4: {
    schema: isolatedHeaderSchema.extend({ runtime: z.string().regex(/^[\da-f]{64}$/), loadsDeeply: flagSchema }),
    implied: { isIsolated: true },
    rules: NAMED_RUNTIME_RULES,
  },
} as const satisfies Record<number, Format>;

const moduleSchema = z.tuple([pathSchema, z.record(z.string(), pathSchema)]);

/** Removes a byte order mark, and ends every line with LF. */
export function normalizeText(text: string): string {
  const plain = text.replace(/^\ufeff/, "").replaceAll(/\r\n?/g, "\n");
  return plain.endsWith("\n") ? plain : `${plain}\n`;
}

function chooseFormat({ isIsolated, runtime, loadsDeeply }: PackedHeader): keyof typeof FORMATS {
  if (!isIsolated) return 1;
  if (runtime !== undefined) return 4;
  return loadsDeeply ? 3 : 2;
}

/** Returns the first rules version in which every node can run a file, so that a chain may name it. */
export function getRulesNeeded(header: PackedHeader): number {
  const { rules } = FORMATS[chooseFormat(header)];
  return header.isIsolated ? Math.max(rules, getRuntime(header.runtime).rules) : rules;
}

export function encodePackedFile(content: PackedContent): Result<Packed, string> {
  const { name, version, changesProducers, runtime, entry, modules } = content;
  const marked = modules.find(({ text }) => `\n${text}`.includes(`\n${SEPARATOR_PREFIX}`));
  if (marked !== undefined)
    return err(`${marked.path} has a line that begins with "${SEPARATOR_PREFIX}"; change that line`);
  const sections = modules.map(
    ({ path, imports, text }) =>
      `${SEPARATOR_PREFIX}file ${JSON.stringify(path)} ${JSON.stringify(imports)}\n${normalizeText(text)}`,
  );
  const format = chooseFormat(content);
  const loadsDeeply = format === 4 ? content.loadsDeeply : undefined;
  const head = `${FIRST_LINE}${format} ${JSON.stringify({ name, version, changesProducers, runtime, loadsDeeply, entry })}\n`;
  return decodePackedFile(Buffer.from(head + sections.join("")));
}

export function decodePackedFile(bytes: Uint8Array): Result<Packed, string> {
  if (bytes.length > PACKED_CODE_MAX_BYTES) return err(describeFileTooLarge(bytes.length));
  const whole = Buffer.from(bytes).toString();
  if (!whole.startsWith(FIRST_LINE)) return err("it is not a packed application; cairn pack makes such a file");
  if (!isUtf8(bytes)) return err("it is damaged: it has bytes that are not UTF-8");
  if (whole.includes("\r")) return err("its line endings were changed; copy it as a binary file");
  const [head = "", ...sections] = whole.slice(FIRST_LINE.length).split(`\n${SEPARATOR_PREFIX}file `);
  try {
    const header = parsePackedHeader(head);
    if (header === undefined) return err("a later release has packed it; install that release");
    const modules = sections.map((section) => {
      const end = section.indexOf("\n") < 0 ? section.length : section.indexOf("\n");
      const [, path, imports] = /^("(?:[^"\\]|\\.)*") (.*)$/s.exec(section.slice(0, end)) ?? [];
      const line = moduleSchema.parse(JSON.parse(`[${path},${imports}]`));
      return { path: line[0], imports: line[1], text: normalizeText(section.slice(end + 1)) };
    });
    // Duplicate paths are refused, or a reviewer might read another file than the one that runs.
    if (new Set(modules.map(({ path }) => path)).size < modules.length) return err("it has two files with one path");
    return ok({ ...header, modules, code: sha256Hex(bytes), bytes });
  } catch {
    return err(`it is damaged: a line that begins with "${SEPARATOR_PREFIX}" cannot be read`);
  }
}

/** Parses the header line of a packed file; undefined if its format or runtime is unknown. Throws if it is malformed. */
function parsePackedHeader(head: string): PackedHeader | undefined {
  const [, number, json = ""] = /^([1-9]\d*) (.*)$/s.exec(head) ?? [];
  if (number === undefined) throw new SyntaxError("the first line has no format");
  const format = (FORMATS as Readonly<Record<string, Format>>)[number];
  if (format === undefined) return undefined;
  const header = { ...format.schema.parse(JSON.parse(json)), ...format.implied };
  return header.runtime === undefined || RUNTIMES.some(({ hash }) => hash === header.runtime) ? header : undefined;
}

/** Reads only the header line of a packed file; undefined on failure. {@link readPacked} reports the reason. */
export function readPackedHeader(file: string): PackedHeader | undefined {
  try {
    // A compressed file has no first line of text, so its start is decompressed.
    const text =
      readFirstLine(file, HEADER_READ_BYTES).text ??
      decompressFileStart(file, PACKED_CODE_MAX_BYTES)?.toString("utf8", 0, HEADER_READ_BYTES).split("\n")[0] ??
      "";
    return text.startsWith(FIRST_LINE) ? parsePackedHeader(text.slice(FIRST_LINE.length)) : undefined;
  } catch {
    return undefined;
  }
}

/** Reads a packed file, also with a byte order mark, in UTF-16 or with CRLF. The error names the file. */
export function readPacked(file: string): Result<Packed, string> {
  try {
    const { size } = statSync(file);
    // Allow four times the size limit, because converting to UTF-16 with CRLF can turn one byte into four.
    const packed =
      size > 4 * PACKED_CODE_MAX_BYTES
        ? err(describeFileTooLarge(size))
        : decompressAndDecodePacked(readBytes(file, 4 * PACKED_CODE_MAX_BYTES));
    return packed.ok ? packed : err(`${file}: ${packed.error}`);
  } catch (error) {
    return err(describeReadError(file, error));
  }
}

/** Decodes a packed file. Isolated code may be compressed, as it is in backups. */
function decompressAndDecodePacked(bytes: Buffer): Result<Packed, string> {
  const plain = decompressUpTo(bytes, PACKED_CODE_MAX_BYTES);
  const packed = plain && decodePackedFile(plain);
  return packed?.ok === true && packed.value.isIsolated ? packed : decodePackedFile(restoreOriginalBytes(bytes));
}

/** Undoes the changes of encoding and line endings that git, an editor or a shell may have made. */
function restoreOriginalBytes(bytes: Buffer): Uint8Array {
  if (bytes.toString("latin1", 0, SEPARATOR_PREFIX.length) === SEPARATOR_PREFIX && !bytes.includes("\r")) return bytes;
  const text = decodeFileText(bytes);
  return text === undefined ? bytes : Buffer.from(text.replaceAll("\r\n", "\n"));
}

/** Returns the packed file if it has the given hash, if necessary after adding or removing a final newline. */
export function matchPackedHash(packed: Packed, code: string): Packed | undefined {
  const { bytes } = packed;
  if (packed.code === code) return packed;
  const others = [Buffer.concat([bytes, Buffer.from("\n")]), ...(bytes.at(-1) === 0x0a ? [bytes.subarray(0, -1)] : [])];
  const found = others.find((each) => sha256Hex(each) === code);
  const decoded = found && decodePackedFile(found);
  return decoded?.ok === true ? decoded.value : undefined;
}

/** Whether a path leads to a file that is named or begins like a packed file. Such a file is never loaded as a module. */
export function isPackedFile(file: string): boolean {
  try {
    if (!statSync(file).isFile()) return false;
    // Read enough bytes for UTF-16, and decode leniently, because the read may end within a UTF-8 character.
    const { raw, text = new TextDecoder().decode(raw) } = readFirstLine(file, 2 * FIRST_LINE.length + 2);
    return file.endsWith(PACKED_SUFFIX) || text.startsWith(FIRST_LINE);
  } catch {
    return false;
  }
}

function describeFileTooLarge(bytes: number): string {
  return `it has ${bytes} bytes, and a packed application has at most ${PACKED_CODE_MAX_BYTES}; use fewer or smaller packages`;
}
