/** Watches the files of an application. It polls, because systems and editors report changes in many ways. */
import { type Stats, statSync } from "node:fs";
import { relative } from "node:path";
import { readPackageJson } from "../system/textFile.ts";

const POLL_INTERVAL_MS = 300;
/**
 * Number of polls for which an empty or missing file is ignored, so that a save in progress causes only one restart.
 */
const SAVE_GRACE_POLLS = 5;

export class FileWatcher {
  readonly #timer = setInterval(() => this.#poll(), POLL_INTERVAL_MS);
  /** Modification time and size of each watched file. */
  readonly #fileStamps = new Map<string, string>();
  readonly #findManifest: () => string | undefined;
  #manifest: string;
  #savingPolls = 0;
  #waiter = Promise.withResolvers<"changed">();
  /** The file that changed last. */
  last = "";

  /** @param findManifest returns the project's `package.json`, which is always watched */
  constructor(findManifest: () => string | undefined) {
    this.#findManifest = findManifest;
    this.#manifest = readPackageJsonFingerprint(findManifest());
  }

  /** Replaces the set of watched files. A file modified after `since` (ms) counts as changed. */
  watch(files: readonly string[], since: number): void {
    const isNewer = ({ mtimeMs }: Stats): boolean => Math.floor(mtimeMs) > since && mtimeMs <= Date.now();
    this.#fileStamps.clear();
    for (const file of files) {
      const stats = readFileStats(file);
      this.#fileStamps.set(file, stats !== undefined && isNewer(stats) ? "unread" : toFileFingerprint(stats));
    }
  }

  add(file: string): void {
    this.#fileStamps.set(file, toFileFingerprint(readFileStats(file)));
  }

  awaitChange(): Promise<"changed"> {
    this.#waiter = Promise.withResolvers();
    return this.#waiter.promise;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #poll(): void {
    const changed = [...this.#fileStamps.keys()]
      .map((file) => ({ file, stats: readFileStats(file) }))
      .filter(({ file, stats }) => toFileFingerprint(stats) !== this.#fileStamps.get(file));
    if (changed.some(({ stats }) => !stats?.size) && this.#savingPolls++ < SAVE_GRACE_POLLS) return;
    this.#savingPolls = 0;
    const manifest = readPackageJsonFingerprint(this.#findManifest());
    if (changed.length === 0 && manifest === this.#manifest) return;
    for (const { file, stats } of changed) this.#fileStamps.set(file, toFileFingerprint(stats));
    this.#manifest = manifest;
    this.last = changed[0] === undefined ? "package.json" : relative("", changed[0].file);
    this.#waiter.resolve("changed");
  }
}

function readFileStats(file: string): Stats | undefined {
  return statSync(file, { throwIfNoEntry: false });
}

function toFileFingerprint(stats: Stats | undefined): string {
  return stats === undefined ? "missing" : `${stats.mtimeMs} ${stats.size}`;
}

/** Returns the `cairn` field of `package.json` as text, so that changes to other fields are ignored. */
function readPackageJsonFingerprint(file: string | undefined): string {
  try {
    return JSON.stringify(readPackageJson(file ?? "")["cairn"]) ?? "";
  } catch {
    return ""; // The file is missing, or is being written.
  }
}
