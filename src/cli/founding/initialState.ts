/** `--initial-state` of `cairn found`. A small state goes into the genesis, and a large one into `genesis.state`. */
import { statSync } from "node:fs";
import { toBinaryString, utf8 } from "../../../base/bytes.ts";
import { parseJsonText, RepeatedName, repeatedName } from "../../../base/jsonText.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { StateFile } from "../../../chain/genesis.ts";
import { Stopped } from "../../application/isolation/stops.ts";
import { NOT_JSON, parseJson } from "../../application/parseJson.ts";
import { IN_GENESIS_MAX_BYTES } from "../../directory/firstStateFile.ts";
import { FoundingState } from "../../snapshot/foundingState.ts";
import { type JsonPiece, jsonLines, jsonMembers } from "../../system/jsonPieces.ts";
import { messageOf, systemCode, whyNotRead } from "../../system/systemError.ts";
import { jsonFault, readText, TooLarge } from "../../system/textFile.ts";
import { CliError, EXIT, isSystemError, throwWriteError } from "../error.ts";

/** Size limit of an initial state that is passed to the application as one JSON value. */
const WHOLE_MAX_BYTES = 256 * 1024 * 1024;
/** Longest line or key-value pair, in characters. The longest value of `kv` fits, however it is spelled. */
const PIECE_MAX_LENGTH = 8 * 1024 * 1024;

const USE_LINES = "cut it into the lines of a .jsonl file, each of which the application takes as an initial state";

/** One JSON value of the initial state, which is passed to the application's `initialize`. */
interface Piece {
  readonly value: unknown;
  /** Number of the line at which the value begins in its file. */
  readonly line?: number;
}

export type InitialState =
  | { readonly kind: "whole"; readonly name: string; readonly value: unknown }
  /** The file is read anew for each iteration. */
  | { readonly kind: "pieces"; readonly name: string; readonly pieces: () => Iterable<Piece> };

/**
 * Reads `--initial-state`, which is inline JSON or a file. Throws CliError.
 * @param isSplit whether a large object is read member by member, which is valid only for `kv`
 */
export function readInitialState(given: string, isSplit: boolean): InitialState {
  if (/^\s*(?:[[{"]|null$)/.test(given))
    return { kind: "whole", name: "--initial-state", value: valueOf("--initial-state", given) };
  const inPieces = (cut: typeof jsonLines): InitialState => ({
    kind: "pieces",
    name: given,
    pieces: () => piecesOf(given, cut(given, PIECE_MAX_LENGTH)),
  });
  if (/\.(?:jsonl|ndjson)$/i.test(given)) return inPieces(jsonLines);
  let text: string;
  try {
    if (isSplit && statSync(given).size > IN_GENESIS_MAX_BYTES) return inPieces(jsonMembers);
    text = readText(given, WHOLE_MAX_BYTES);
  } catch (error) {
    throw new CliError(
      EXIT.unreachable,
      whyNotRead(given, error) + (error instanceof TooLarge ? `; ${USE_LINES}` : ""),
    );
  }
  return { kind: "whole", name: given, value: valueOf(given, text, EXIT.unreachable) };
}

function* piecesOf(file: string, pieces: Iterable<JsonPiece>): Generator<Piece, void, undefined> {
  try {
    for (const { text, line } of pieces) yield { value: valueOf(file, text, EXIT.unreachable, line), line };
  } catch (error) {
    throw error instanceof CliError ? error : new CliError(EXIT.unreachable, whyNotRead(file, error));
  }
}

/** Parses JSON. Throws CliError for duplicate keys, and for numbers that would lose digits. */
function valueOf(name: string, text: string, status: CliError["status"] = EXIT.usage, line?: number): unknown {
  const json = parseJson(text);
  if (!json.ok)
    throw new CliError(status, `${placeOf(name, line)} ${json.error === NOT_JSON ? whyNot(text) : json.error}`);
  const repeated = repeatedName(text, line);
  if (repeated !== undefined) throw new CliError(status, `${name} ${repeated.message}`);
  return json.value;
}

function whyNot(text: string): string {
  try {
    parseJsonText(text);
    return NOT_JSON;
  } catch (error) {
    return jsonFault(error);
  }
}

function placeOf(name: string, line: number | undefined): string {
  return line === undefined ? name : `${name}, line ${line},`;
}

/** Applies `change` to the initial state, or only to its first value if it has several. */
export function withFirstValue(state: InitialState, change: (value: unknown) => unknown): InitialState {
  if (state.kind === "whole") return { ...state, value: change(state.value) };
  function* changed(pieces: Iterable<Piece>): Generator<Piece, void, undefined> {
    let isFirst = true;
    for (const piece of pieces) {
      yield isFirst ? { ...piece, value: change(piece.value) } : piece;
      isFirst = false;
    }
  }
  return { ...state, pieces: () => changed(state.pieces()) };
}

/** Runs the application's `initialize`, and writes the resulting state to a file. Throws CliError. */
export function writeStateFile(
  given: InitialState,
  application: Application,
  { file, mode, rules }: { readonly file: string; readonly mode: number; readonly rules: number },
): StateFile {
  const state = new FoundingState();
  let place = given.name;
  try {
    let isEmpty = true;
    for (const { value, line } of given.kind === "whole" ? [{ value: given.value }] : given.pieces()) {
      place = line === undefined ? given.name : `${given.name}, line ${line}`;
      if (given.kind === "pieces" && application.name === "kv")
        refuseKnownKeys(given, state, { value, line: line ?? 1 });
      application.initialize(value, state, application.version, rules);
      isEmpty = false;
    }
    if (isEmpty) throw new CliError(EXIT.usage, `${given.name} has no entries; leave --initial-state out`);
    return state.write(file, mode);
  } catch (error) {
    if (error instanceof CliError || isSystemError(error)) throwWriteError(file, error);
    if (systemCode(error)?.startsWith("SQLITE_")) {
      const remedy = "name a directory with room for the state in SQLITE_TMPDIR";
      throw new CliError(EXIT.unreachable, `the temporary database cannot be written: ${messageOf(error)}; ${remedy}`);
    }
    const isTooLarge = error instanceof Stopped && error.code === "TOO_MUCH_MEMORY";
    const remedy = given.kind === "whole" ? USE_LINES : "make the line shorter";
    throw new CliError(EXIT.usage, `${place}: ${messageOf(error)}${isTooLarge ? `; ${remedy}` : ""}`);
  } finally {
    state.close();
  }
}

/** Throws CliError if a key of `kv` occurs twice in the initial state. */
function refuseKnownKeys(
  { name, pieces }: Extract<InitialState, { kind: "pieces" }>,
  state: FoundingState,
  { value, line }: Required<Piece>,
): void {
  if (typeof value !== "object" || value === null) return;
  const known = Object.keys(value).find((key) => state.get(toBinaryString(utf8(key))) !== undefined);
  if (known === undefined) return;
  let first = line;
  for (const piece of pieces()) {
    if (!Object.hasOwn(Object(piece.value) as object, known)) continue;
    first = piece.line ?? line;
    break;
  }
  throw new CliError(EXIT.unreachable, `${name} ${new RepeatedName(known, line, first).message}`);
}
