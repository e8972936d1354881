/**
 * Writes log lines to standard error without ever blocking the node, even if the disk is full, the reader is gone or
 * slow, or Ctrl-S has paused the terminal. Lines that cannot be written are dropped, and their number is logged once
 * writing works again.
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";

/** Maximum bytes that wait for a slow reader. Further lines are dropped. */
const WAITING_MAX_BYTES = 256 * 1024;

/** Standard output or standard error of this process. */
export type StandardStream = NodeJS.WriteStream & { readonly fd: 1 | 2 };

export class LogOutput {
  readonly #stream: StandardStream;
  /** Formats the log line that reports how many lines were dropped. */
  readonly #formatDroppedLine: (missing: number) => string;
  /** Number of dropped lines that the log has not mentioned yet. */
  #unreportedDrops = 0;
  #dropped = 0;
  /** Whether only a part of the last line is in the file. */
  #hasPartialLine = false;

  constructor(stream: StandardStream, gapLine: (missing: number) => string) {
    this.#stream = stream;
    this.#formatDroppedLine = gapLine;
    ignoreStreamErrors(stream);
  }

  /** Number of lines that were dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  write(line: string): void {
    const missing = this.#unreportedDrops;
    if (missing > 0) {
      this.#unreportedDrops = 0;
      this.#writeLine(this.#formatDroppedLine(missing), () => (this.#unreportedDrops += missing));
    }
    this.#writeLine(line, () => {
      this.#unreportedDrops++;
      this.#dropped++;
    });
  }

  #writeLine(line: string, onDropped: () => void): void {
    if (!(this.#stream instanceof Socket)) return this.#writeToFile(line, onDropped);
    if (this.#stream.writableLength > WAITING_MAX_BYTES) return onDropped();
    this.#stream.write(line, (error) => {
      if (error) onDropped();
    });
  }

  /**
   * Writes directly to the file descriptor, because Node's stream stops after the first error and ignores short writes.
   */
  #writeToFile(line: string, onDropped: () => void): void {
    const bytes = Buffer.from(this.#hasPartialLine ? `\n${line}` : line);
    let done = 0;
    try {
      while (done < bytes.length) done += writeSync(this.#stream.fd, bytes, done);
      this.#hasPartialLine = false;
    } catch {
      this.#hasPartialLine ||= done > 0;
      onDropped();
    }
  }
}

/** Makes a stream's errors harmless to the process, and its writes to a terminal non-blocking. */
export function ignoreStreamErrors(stream: NodeJS.WriteStream): void {
  if (!stream.listeners("error").includes(noop)) stream.on("error", noop);
  // Makes terminal writes non-blocking, so that Ctrl-S cannot freeze the process. Only Node's internal handle offers
  // that setting.
  const { _handle: handle } = stream as { readonly _handle?: { setBlocking?(isBlocking: boolean): number } };
  if (stream.isTTY) handle?.setBlocking?.(false);
}

function noop(): void {}
