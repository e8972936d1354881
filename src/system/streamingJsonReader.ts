/** Splits JSON files of any size into lines or top-level members, so that they can be parsed one at a time. */
import { readTextChunks } from "./textFile.ts";

const [NEWLINE, QUOTE, COMMA, BACKSLASH] = [0x0a, 0x22, 0x2c, 0x5c];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

export interface JsonPiece {
  /** The text of one line or top-level member, not yet validated as JSON. */
  readonly text: string;
  /** Line number in the file at which the text begins. */
  readonly line: number;
}

/**
 * Yields the non-blank lines of a file. Throws a system error, or an error whose message is meant to follow the file's
 * name.
 */
export function* readJsonLines(file: string, maxLength: number): Generator<JsonPiece, void, undefined> {
  let [line, rest] = [1, ""];
  for (const chunk of readTextChunks(file)) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() as string;
    for (const text of lines) {
      if (text.length > maxLength) throw createTooLongError(line, maxLength);
      if (text.trim() !== "") yield { text, line };
      line++;
    }
    if (rest.length > maxLength) throw createTooLongError(line, maxLength);
  }
  if (rest.trim() !== "") yield { text: rest, line };
}

/** Yields each member of a file's top-level JSON object as a one-member object. Throws like {@link readJsonLines}. */
export function* readJsonMembers(file: string, maxLength: number): Generator<JsonPiece, void, undefined> {
  let [line, depth, members] = [1, 0, 0];
  let [isInString, isEscaped, hasEnded] = [false, false, false];
  /** The current member's text from earlier chunks, and the line on which it starts (0 before its first character). */
  let [begun, firstLine] = ["", 0];
  for (const chunk of readTextChunks(file)) {
    let from = 0;
    for (let at = 0; at < chunk.length; at++) {
      const code = chunk.charCodeAt(at);
      if (code === NEWLINE) line++;
      if (isInString) {
        isInString = isEscaped || code !== QUOTE;
        isEscaped = !isEscaped && code === BACKSLASH;
      } else if (isSpace(code)) continue;
      else if (depth === 0) {
        if (hasEnded || code !== OPEN_OBJECT) throw new Error(`it is not one JSON object (line ${line})`);
        depth = 1;
      } else if (depth === 1 && (code === COMMA || code === CLOSE_OBJECT)) {
        if (firstLine !== 0) yield { text: `{${begun}${chunk.slice(from, at)}}`, line: firstLine };
        else if (code === COMMA || members > 0) throw new Error(`it has a comma too many (line ${line})`);
        [begun, firstLine, members] = ["", 0, members + 1];
        if (code === CLOSE_OBJECT) [depth, hasEnded] = [0, true];
      } else {
        if (firstLine === 0) [from, firstLine] = [at, line];
        if (code === QUOTE) isInString = true;
        else if (code === OPEN_OBJECT || code === OPEN_ARRAY) depth++;
        else if (depth > 1 && (code === CLOSE_OBJECT || code === CLOSE_ARRAY)) depth--;
      }
    }
    if (firstLine !== 0) begun += chunk.slice(from);
    if (begun.length > maxLength) throw createTooLongError(firstLine, maxLength);
  }
  if (!hasEnded) throw new Error(`it ends before its object does (line ${line})`);
}

function isSpace(code: number): boolean {
  return code === 0x20 || code === NEWLINE || code === 0x0d || code === 0x09;
}

function createTooLongError(line: number, maxLength: number): Error {
  return new Error(`an entry has more than ${maxLength} characters (line ${line})`);
}
