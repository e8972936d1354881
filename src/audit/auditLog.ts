/**
 * The directory in which an audit stores the proof of the newest verified block, a log of verified chain heads, and
 * fork evidence.
 */
import { appendFileSync, fstatSync, readSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { ForkEvidence, LightHead, LightState } from "../client/light/index.ts";
import { describeWriteError } from "../system/systemError.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { readBytes } from "../system/textFile.ts";
import { makeDirectory } from "../system/ownership.ts";
import { openDescriptor } from "../system/descriptor.ts";

/** Size of `heads.jsonl` at which its older half is deleted. */
const LOG_MAX_BYTES = 4 * 1024 * 1024;

export class AuditLog {
  /** Path of the file with the proof of the newest verified block. */
  readonly headFile: string;
  /** The reason why the last write failed, such as a full disk. Every audit round retries the write. */
  notKept: string | undefined;
  readonly #heads: string;
  readonly #dir: string;
  /** Id of the block whose proof is saved in {@link headFile}. */
  #savedHeadId: string | undefined;

  /** Creates the audit directory. Throws a system error. */
  constructor(dir: string) {
    this.#dir = dir;
    this.headFile = join(dir, "head.json");
    this.#heads = join(dir, "heads.jsonl");
    makeDirectory(dir);
  }

  /** Records the block whose proof is already in {@link headFile}, so that the file is not rewritten. */
  markHeadSaved(head: LightHead | undefined): void {
    this.#savedHeadId = head?.id;
  }

  /** Renames a {@link headFile} that belongs to another chain. Throws a system error. @returns the new path */
  archiveHeadFile(chainId: string): string {
    const file = join(this.#dir, `head-${chainId}.json`);
    renameSync(this.headFile, file);
    return file;
  }

  saveHead({ height, id, time }: LightHead, state: LightState | undefined): void {
    if (id === this.#savedHeadId) return;
    this.#tryWrite(() => {
      this.#writeJsonFile("head.json", state);
      this.#appendLogLine(`${JSON.stringify({ height, id, time, seen: Date.now() })}\n`);
      this.#savedHeadId = id;
    });
  }

  /**
   * Writes fork evidence, overwriting the file to bound disk use: former producers can sign any number of forks.
   * @returns the file's path; undefined if the write failed
   */
  saveEvidence(name: string, evidence: ForkEvidence | undefined): string | undefined {
    return this.#tryWrite(() => this.#writeJsonFile(name, evidence));
  }

  #tryWrite<T>(write: () => T): T | undefined {
    try {
      const written = write();
      this.notKept = undefined;
      return written;
    } catch (error) {
      this.notKept = describeWriteError(this.#dir, error);
      return undefined;
    }
  }

  #writeJsonFile(name: string, value: unknown): string {
    const file = join(this.#dir, name);
    writeAtomically(file, `${JSON.stringify(value, null, 1)}\n`);
    return file;
  }

  /** Appends a line to `heads.jsonl`, first terminating any partial line left by a crash or a full disk. */
  #appendLogLine(line: string): void {
    const { size, isCut } = checkForPartialLastLine(this.#heads);
    appendFileSync(this.#heads, isCut ? `\n${line}` : line);
    if (size + line.length <= LOG_MAX_BYTES) return;
    const lines = readBytes(this.#heads).toString().split("\n");
    writeAtomically(this.#heads, lines.slice(Math.floor(lines.length / 2)).join("\n"));
  }
}

function checkForPartialLastLine(file: string): { readonly size: number; readonly isCut: boolean } {
  using opened = openDescriptor(file, "a+");
  const { size } = fstatSync(opened.fd);
  const last = Buffer.alloc(1);
  return { size, isCut: size > 0 && readSync(opened.fd, last, 0, 1, size - 1) === 1 && last[0] !== 10 };
}
