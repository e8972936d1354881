/**
 * Lists the local sources of old blocks for the backfill: the folders of the node's archive, and the files in
 * DIR/history.
 */
import { statSync } from "node:fs";
import { rm } from "node:fs/promises";
import { setImmediate as eventLoop } from "node:timers/promises";
import { findRangeContaining } from "../../../chain/history/heightRanges.ts";
import type { Archive, LocalHistorySource } from "../archive.ts";
import { listPageFiles, listPages, type PageLocation, readPage } from "./pageFile.ts";

export class LocalHistorySources {
  readonly #dir: string;
  readonly #archive: Archive;
  readonly #onDamaged: (error: unknown) => void;
  /** The page files, keyed by name, inode, size and modification time, so that a replaced file is read again. */
  #files = new Map<string, LocalHistorySource>();

  constructor(dir: string, archive: Archive, onDamaged: (error: unknown) => void) {
    this.#dir = dir;
    this.#archive = archive;
    this.#onDamaged = onDamaged;
  }

  get sources(): LocalHistorySource[] {
    return [...this.#files.values(), ...this.#archive.sources];
  }

  /** Rescans the folder for page files. Rejects with a system error. */
  async refresh(): Promise<void> {
    const files = new Map<string, LocalHistorySource>();
    for (const path of listPageFiles(this.#dir)) {
      const stats = statSync(path, { throwIfNoEntry: false });
      if (stats?.isFile() !== true) continue;
      const key = [path, stats.ino, stats.size, stats.mtimeMs].join(" ");
      files.set(key, this.#files.get(key) ?? (await this.#open(path, key)));
    }
    this.#files = files;
  }

  /** Deletes the page files whose last block is at or below a height. */
  async removeFiles(height: number): Promise<void> {
    for (const file of this.#files.values()) if (file.to <= height) await file.remove();
  }

  async #open(path: string, key: string): Promise<LocalHistorySource> {
    const places: PageLocation[] = [];
    try {
      for (const place of listPages(path)) if (places.push(place) % PAGES_LISTED_PER_TURN === 1) await eventLoop();
    } catch (error) {
      this.#onDamaged(error);
    }
    return {
      path,
      from: places[0]?.from ?? 1,
      to: places.at(-1)?.to ?? 0,
      readPage: async (height) => {
        const place = findRangeContaining(places, height);
        return place && readPage(path, place);
      },
      remove: async () => {
        this.#files.delete(key);
        await rm(path, { force: true });
      },
    };
  }
}

/** Number of page headers read before yielding to the event loop. */
const PAGES_LISTED_PER_TURN = 64;
