/** Reads and checks `--initial-state` of `cairn found`. */
import { statSync } from "node:fs";
import { toBinaryString, utf8 } from "../../../base/bytes.ts";
import { RepeatedName } from "../../../base/jsonText.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { NOT_JSON, parseJsonFile, parseStrictJson } from "../../application/parseJson.ts";
import { SMALL_STATE_MAX_BYTES } from "../../directory/genesisStateFile.ts";
import { type InitialState, type StateChunk, type StateObserver, USE_JSONL_HINT } from "../../directory/newChain.ts";
import { type JsonPiece, readJsonLines, readJsonMembers } from "../../system/streamingJsonReader.ts";
import { describeReadError } from "../../system/systemError.ts";
import { describeJsonSyntaxError, readText, TooLarge } from "../../system/textFile.ts";
import { Failure, type FailureKind } from "../../system/failure.ts";
import { formatStateProgress, openProgressLine } from "../backup/progressLine.ts";

/** Size limit of an initial state that is passed to the application as one JSON value. */
const SINGLE_VALUE_MAX_BYTES = 256 * 1024 * 1024;
/** Maximum characters in one line or key-value pair; enough for the longest `kv` value with any JSON escaping. */
const CHUNK_MAX_LENGTH = 8 * 1024 * 1024;

/**
 * Reads `--initial-state`, which is inline JSON or a file. Throws a Failure.
 * @param isSplit whether a large object is read member by member, which is valid only for `kv`
 */
export function readInitialState(given: string, isSplit: boolean): InitialState {
  if (/^\s*(?:[[{"]|null$)/.test(given))
    return { kind: "whole", name: "--initial-state", value: parseStateJson("--initial-state", given) };
  const inPieces = (cut: typeof readJsonLines): InitialState => ({
    kind: "pieces",
    name: given,
    readChunks: () => parseChunks(given, cut(given, CHUNK_MAX_LENGTH)),
  });
  if (/\.(?:jsonl|ndjson)$/i.test(given)) return inPieces(readJsonLines);
  let text: string;
  try {
    if (isSplit && statSync(given).size > SMALL_STATE_MAX_BYTES) return inPieces(readJsonMembers);
    text = readText(given, SINGLE_VALUE_MAX_BYTES);
  } catch (error) {
    throw new Failure(
      "unavailable",
      describeReadError(given, error) + (error instanceof TooLarge ? `; ${USE_JSONL_HINT}` : ""),
    );
  }
  return { kind: "whole", name: given, value: parseStateJson(given, text, "unavailable") };
}

function* parseChunks(file: string, pieces: Iterable<JsonPiece>): Generator<StateChunk, void, undefined> {
  try {
    for (const { text, line } of pieces) yield { value: parseStateJson(file, text, "unavailable", line), line };
  } catch (error) {
    throw error instanceof Failure ? error : new Failure("unavailable", describeReadError(file, error));
  }
}

/** Parses JSON. Throws a Failure for duplicate keys, and for numbers that would lose digits. */
function parseStateJson(name: string, text: string, kind: FailureKind = "invalid", line?: number): unknown {
  const json = parseStrictJson(text, line);
  if (!json.ok)
    throw new Failure(
      kind,
      `${formatLocation(name, line)} ${json.error === NOT_JSON ? describeJsonError(text) : json.error}`,
    );
  return json.value;
}

function describeJsonError(text: string): string {
  try {
    parseJsonFile(text);
    return NOT_JSON;
  } catch (error) {
    return describeJsonSyntaxError(error);
  }
}

function formatLocation(name: string, line: number | undefined): string {
  return line === undefined ? name : `${name}, line ${line},`;
}

/** Applies `change` to the initial state, or only to its first value if it has several. */
export function mapFirstStateValue(state: InitialState, change: (value: unknown) => unknown): InitialState {
  if (state.kind === "whole") return { ...state, value: change(state.value) };
  function* mapFirstChunk(pieces: Iterable<StateChunk>): Generator<StateChunk, void, undefined> {
    let isFirst = true;
    for (const piece of pieces) {
      yield isFirst ? { ...piece, value: change(piece.value) } : piece;
      isFirst = false;
    }
  }
  return { ...state, readChunks: () => mapFirstChunk(state.readChunks()) };
}

/** Shows the progress of making the initial state. */
export function observeInitialState(given: InitialState, isKv: boolean): StateObserver & Disposable {
  const progress = openProgressLine();
  return {
    onChunk({ value, line }, state) {
      progress.show(() => `reading ${given.name}${line === undefined ? "" : `, line ${line}`}`);
      if (given.kind === "pieces" && isKv) assertNoDuplicateKeys(given, state, { value, line: line ?? 1 });
    },
    onChecked: (collection, done) => progress.show(() => `checking ${collection}: ${done} entries`),
    onWritten: (bytes) => progress.show(() => formatStateProgress("writing", bytes)),
    [Symbol.dispose]: () => progress[Symbol.dispose](),
  };
}

/** Throws a Failure if a key of `kv` occurs twice in the initial state. */
function assertNoDuplicateKeys(
  { name, readChunks }: Extract<InitialState, { kind: "pieces" }>,
  state: StateView,
  { value, line }: Required<StateChunk>,
): void {
  if (typeof value !== "object" || value === null) return;
  const known = Object.keys(value).find((key) => state.get(toBinaryString(utf8(key))) !== undefined);
  if (known === undefined) return;
  let first = line;
  for (const piece of readChunks()) {
    if (!Object.hasOwn(Object(piece.value) as object, known)) continue;
    first = piece.line ?? line;
    break;
  }
  throw new Failure("unavailable", `${name} ${new RepeatedName(known, line, first).message}`);
}
