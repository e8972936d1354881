/**
 * Stores the operator's lists of rejected blocks and banned peers. Each list is a file in the node's directory that can
 * be edited while the node is stopped. Peers are listed by key, since addresses may change. Each write replaces the
 * whole file, so a crash leaves either the old or the new list.
 */
import { join } from "node:path";
import { z } from "zod";
import { REJECTED_BLOCKS_MAX } from "../../chain/constants.ts";
import { BANNED_PEERS_MAX } from "../../net/link/limits.ts";
import { StorageError } from "../storage/types.ts";
import { getErrorMessage, getSystemErrorCode, describeWriteError } from "../system/systemError.ts";
import { readJsonValue } from "../system/textFile.ts";
import { writeAtomically } from "../system/atomicFile.ts";

/** Describes one type of list: its file, the file's only field (an array of ids or keys), and its maximum length. */
export interface ListKind {
  readonly file: string;
  readonly field: string;
  readonly max: number;
  /** Words for error messages: `what` describes the entries, and `none` the effect of deleting the file. */
  readonly what: string;
  readonly none: string;
}

export const REJECTED_BLOCKS: ListKind = {
  file: "rejected-blocks.json",
  field: "rejected",
  max: REJECTED_BLOCKS_MAX,
  what: "rejected blocks",
  none: "to reject none",
};
export const BANNED_PEERS: ListKind = {
  file: "off-peers.json",
  field: "off",
  max: BANNED_PEERS_MAX,
  what: "peers switched off",
  none: "to switch none off",
};

/** Thrown if a change to an operator's list cannot be written to disk. The change does not take effect. */
export class NotKeptError extends Error {
  override readonly name = "NotKeptError";
}

export class OperatorBlocklist {
  readonly #kind: ListKind;
  readonly #dir: string;
  #ids: ReadonlySet<string>;

  private constructor(kind: ListKind, dir: string, ids: ReadonlySet<string>) {
    this.#kind = kind;
    this.#dir = dir;
    this.#ids = ids;
  }

  /** Loads a list. Throws StorageError if the file is damaged, rather than silently dropping the operator's entries. */
  static open(kind: ListKind, dir: string): OperatorBlocklist {
    const file = join(dir, kind.file);
    const list = z.array(z.string().regex(/^[0-9a-f]{64}$/)).max(kind.max);
    try {
      const value = z.strictObject({ [kind.field]: list }).parse(readJsonValue(file));
      return new OperatorBlocklist(kind, dir, new Set(value[kind.field]));
    } catch (error) {
      if (getSystemErrorCode(error) === "ENOENT") return new OperatorBlocklist(kind, dir, new Set());
      const why = `${file} is not a list of ${kind.what} (${getErrorMessage(error)}); fix it, or delete it ${kind.none}`;
      throw new StorageError("DAMAGED", file, why);
    }
  }

  get ids(): readonly string[] {
    return [...this.#ids];
  }
  has(id: string): boolean {
    return this.#ids.has(id);
  }
  get isFull(): boolean {
    return this.#ids.size >= this.#kind.max;
  }

  /** Adds an entry durably. Throws NotKeptError if the write fails. */
  add(id: string): void {
    this.#write(new Set([...this.#ids, id]));
  }
  /** Removes an entry durably. Throws NotKeptError if the write fails. */
  remove(id: string): void {
    this.#write(new Set([...this.#ids].filter((each) => each !== id)));
  }

  #write(ids: ReadonlySet<string>): void {
    const file = join(this.#dir, this.#kind.file);
    try {
      writeAtomically(file, `${JSON.stringify({ [this.#kind.field]: [...ids] }, null, 2)}\n`);
    } catch (error) {
      throw new NotKeptError(`${describeWriteError(file, error)}; nothing has changed`, { cause: error });
    }
    this.#ids = ids;
  }
}
