/** Incremental parser for server-sent events (HTML standard, section 9.2). */
import { parseStaleReason } from "../request/staleResponses.ts";

export interface ServerSentEvent {
  readonly id: string | undefined;
  /** Undefined for an event that has only an id, by which the node reports how far the stream has advanced. */
  readonly data: string | undefined;
  /** Code of the node's health problem; a stale node sends it after its last block. */
  readonly stale?: string;
}

/** An event is larger than the limit of its {@link SseParser}. */
export class EventTooLargeError extends Error {
  override readonly name = "EventTooLargeError";
}

/** Parses chunks of text into events, buffering at most one incomplete event. An event ends with an empty line. */
export class SseParser {
  readonly #maxLength: number;
  /** Chunks of the current line. They are joined only at the line's end, so that many small chunks stay cheap. */
  #lineParts: string[] = [];
  #length = 0;
  #id: string | undefined;
  #data: string[] = [];
  #stale: string | undefined;

  /** @param maxLength maximum length of an event, in UTF-16 code units */
  constructor(maxLength: number) {
    this.#maxLength = maxLength;
  }

  /** Parses a chunk of text, and yields the events that it completes. */
  *push(piece: string): Generator<ServerSentEvent, void, undefined> {
    let start = 0;
    for (let end = piece.indexOf("\n"); end !== -1; end = piece.indexOf("\n", start)) {
      this.#appendToLine(piece.slice(start, end));
      start = end + 1;
      const event = this.#endLine();
      if (event !== undefined) yield event;
    }
    this.#appendToLine(piece.slice(start));
  }

  #appendToLine(part: string): void {
    this.#length += part.length;
    if (this.#length > this.#maxLength)
      throw new EventTooLargeError(`an event of more than ${this.#maxLength} characters`);
    if (part !== "") this.#lineParts.push(part);
  }

  #endLine(): ServerSentEvent | undefined {
    const whole = this.#lineParts.join("");
    const line = whole.endsWith("\r") ? whole.slice(0, -1) : whole;
    this.#lineParts = [];
    if (line === "") return this.#endEvent();
    const [name, value] = splitField(line);
    if (name === "data") this.#data.push(value);
    else if (name === "id" && !value.includes("\0")) this.#id = value;
    else if (name === "stale") this.#stale = parseStaleReason(value);
    return undefined; // other fields and comments are ignored
  }

  #endEvent(): ServerSentEvent | undefined {
    const [id, data] = [this.#id, this.#data.length === 0 ? undefined : this.#data.join("\n")];
    const stale = this.#stale;
    this.#id = this.#stale = undefined;
    this.#data = [];
    this.#length = 0;
    if (stale !== undefined) return { id, data, stale };
    return id === undefined && data === undefined ? undefined : { id, data };
  }
}

function splitField(line: string): [string, string] {
  const colon = line.indexOf(":");
  if (colon === -1) return [line, ""];
  const value = line.slice(colon + 1);
  return [line.slice(0, colon), value.startsWith(" ") ? value.slice(1) : value];
}
