/**
 * Stores a snapshot downloaded from peers in DIR/joining, chunk by chunk, and builds this node's databases from it. A
 * new attempt reuses the previous attempt's chunks whose hashes match.
 */
import { existsSync } from "node:fs";
import { type FileHandle, mkdir, open, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as turn, setTimeout as sleep } from "node:timers/promises";
import { matchesPartHash, SNAPSHOT_PART_BYTES } from "../../chain/snapshot.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import type { Effect, Input } from "../../consensus/replica/types.ts";
import type { Logger } from "../system/logging.ts";
import type { StoredBlock } from "../../chain/storedRecords.ts";
import { describeWriteFault, isRetryable, toStorageError } from "../storage/errors.ts";
import { encodeBlocks, type DownloadedSnapshot } from "./buildDatabases.ts";
import { logLongTask, SnapshotThread } from "./snapshotThread.ts";

const PARTS_FILE = "parts";
const BLOCKS_FILE = "blocks";
/** Time between two tries to write to a full disk, ms. */
const RETRY_MS = 2_000;

export interface SnapshotDownloadHost {
  /** Passes an input to the replica. */
  step(input: Input): void;
  /** Called with the directory in which the new databases are ready. */
  onDatabasesBuilt(from: string): void;
  /** Called when snapshot sync has failed permanently. */
  onFatalError(error: Error): void;
}

export type JoinEffect = Extract<Effect, { kind: "join" | "keepPart" | "keepBlocks" | "install" }>;

interface JoinAttempt {
  readonly proof: Uint8Array;
  readonly hashes: Uint8Array;
  readonly parts: FileHandle;
  readonly blocks: FileHandle;
  blockBytes: number;
}

export class SnapshotDownloadStore {
  readonly #chain: Pick<DownloadedSnapshot, "chainId" | "genesis">;
  readonly #log: Logger;
  readonly #host: SnapshotDownloadHost;
  readonly #dir: string;
  #attempt: JoinAttempt | undefined;
  /** Resolves when all effects queued so far have been applied, in order. */
  #effectQueue: Promise<void> = Promise.resolve();
  #thread: SnapshotThread | undefined;
  #isStopped = false;
  /** True once the new databases are ready to replace the node's own. */
  #isBuilt = false;
  /** Why the last write failed; set while a retry is pending. */
  #fault: string | undefined;

  constructor(
    { dir, chainId, genesis }: Pick<DownloadedSnapshot, "dir" | "chainId" | "genesis">,
    log: Logger,
    host: SnapshotDownloadHost,
  ) {
    this.#chain = { chainId, genesis };
    this.#log = log;
    this.#host = host;
    this.#dir = join(dir, "joining");
  }

  /** Why the snapshot cannot be written; undefined if it can. */
  get fault(): string | undefined {
    return this.#fault;
  }

  onEffect(effect: JoinEffect): void {
    this.#effectQueue = this.#effectQueue.then(async () => {
      if (this.#isStopped) return;
      try {
        await this.#withRetry(() => this.#applyEffect(effect));
      } catch (error) {
        if (!this.#isStopped) this.#host.onFatalError(toStorageError(error, this.#dir, "derived"));
      }
    });
  }

  /** Deletes the files of an abandoned download, once the node has caught up without the snapshot. */
  deleteAbandonedDownload(): void {
    if (this.#attempt !== undefined || this.#isBuilt || !existsSync(this.#dir)) return;
    this.#effectQueue = this.#effectQueue
      .then(() => rm(this.#dir, { recursive: true, force: true }))
      .catch(() => undefined);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#thread?.stop();
    await this.#effectQueue;
    await this.#close();
  }

  async #applyEffect(effect: JoinEffect): Promise<void> {
    switch (effect.kind) {
      case "join":
        return this.#beginDownload(effect.proof, effect.hashes);
      case "keepPart":
        return this.#writePart(this.#attempt as JoinAttempt, effect.index, effect.part);
      case "keepBlocks":
        return this.#writeBlocks(this.#attempt as JoinAttempt, effect.blocks);
      case "install":
        return this.#install(this.#attempt as JoinAttempt);
    }
  }

  async #writePart({ parts, hashes }: JoinAttempt, index: number, part: Uint8Array): Promise<void> {
    const start = index * SNAPSHOT_PART_BYTES;
    await writeAll(parts, part, start);
    // Truncates the file after the last chunk, because an earlier attempt may have left a longer file.
    if ((index + 1) * HASH_BYTES === hashes.length) await parts.truncate(start + part.length);
    this.#host.step({ kind: "partKept", index });
  }

  async #writeBlocks(attempt: JoinAttempt, stored: readonly StoredBlock[]): Promise<void> {
    const bytes = encodeBlocks(stored);
    await writeAll(attempt.blocks, bytes, attempt.blockBytes);
    attempt.blockBytes += bytes.length;
    this.#host.step({ kind: "blocksKept" });
  }

  async #beginDownload(proof: Uint8Array, hashes: Uint8Array): Promise<void> {
    await this.#close();
    await mkdir(this.#dir, { recursive: true });
    for (const name of await readdir(this.#dir))
      if (name !== PARTS_FILE) await rm(join(this.#dir, name), { recursive: true });
    const file = join(this.#dir, PARTS_FILE);
    const parts = await open(file, existsSync(file) ? "r+" : "w+");
    const blocks = await open(join(this.#dir, BLOCKS_FILE), "w");
    this.#attempt = { proof, hashes, parts, blocks, blockBytes: 0 };
    const held = await this.#findStoredParts(parts, hashes);
    if (!this.#isStopped) this.#host.step({ kind: "joinReady", held });
  }

  async #findStoredParts(parts: FileHandle, hashes: Uint8Array): Promise<Uint8Array> {
    const held = new Uint8Array(hashes.length / HASH_BYTES);
    await parts.truncate(Math.min((await parts.stat()).size, held.length * SNAPSHOT_PART_BYTES));
    const part = Buffer.alloc(SNAPSHOT_PART_BYTES);
    for (let index = 0; index < held.length && !this.#isStopped; index++) {
      const { bytesRead } = await parts.read(part, 0, part.length, index * SNAPSHOT_PART_BYTES);
      if (bytesRead === 0) break;
      held[index] = matchesPartHash(hashes, index, part.subarray(0, bytesRead)) ? 1 : 0;
      await turn();
    }
    return held;
  }

  async #install({ proof, hashes }: JoinAttempt): Promise<void> {
    const began = performance.now();
    const files = { dir: this.#dir, parts: join(this.#dir, PARTS_FILE), blocks: join(this.#dir, BLOCKS_FILE) };
    this.#thread = new SnapshotThread(
      { kind: "build", joined: { ...files, ...this.#chain, proof, hashes } },
      logLongTask(this.#log, "writes the databases of the snapshot", hashes.length / HASH_BYTES),
    );
    this.#thread.begin();
    const { isWhole, falseBecause } = await this.#thread.outcome;
    this.#thread = undefined;
    if (falseBecause !== undefined) {
      await this.#close();
      return this.#host.step({ kind: "snapshotFalse", why: falseBecause });
    }
    if (!isWhole) return;
    this.#isBuilt = true;
    await this.#close();
    const seconds = Math.round((performance.now() - began) / 100) / 10;
    this.#log.write("info", "storage", "wrote the databases of the snapshot", {
      parts: hashes.length / HASH_BYTES,
      seconds,
    });
    this.#host.onDatabasesBuilt(this.#dir);
  }

  async #close(): Promise<void> {
    const attempt = this.#attempt;
    this.#attempt = undefined;
    await attempt?.parts.close();
    await attempt?.blocks.close();
  }

  /** Runs a write, and retries it while the disk is full. */
  async #withRetry(work: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        await work();
        this.#fault = undefined;
        return;
      } catch (error) {
        const failure = toStorageError(error, this.#dir, "derived");
        if (!isRetryable(failure) || this.#isStopped) throw failure;
        if (this.#fault === undefined)
          this.#log.write("error", "storage", `${failure.message}; the node keeps retrying`);
        this.#fault = describeWriteFault(failure);
        await sleep(RETRY_MS);
      }
    }
  }
}

async function writeAll(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  // Write in a loop, because a nearly full disk causes a short write without an error.
  for (let done = 0; done < bytes.length;)
    done += (await file.write(bytes, done, bytes.length - done, position + done)).bytesWritten;
}
