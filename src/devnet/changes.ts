/** Watches the files of an application. It polls, because systems and editors report changes in many ways. */
import { type Stats, statSync } from "node:fs";
import { relative } from "node:path";
import { readPackageJson } from "../system/textFile.ts";

const LOOK_EVERY_MS = 300;
/**
 * Number of polls for which an empty or missing file is ignored, so that a save in progress causes only one restart.
 */
const SAVING_LOOKS = 5;

export class Changes {
  readonly #timer = setInterval(() => this.#look(), LOOK_EVERY_MS);
  /** Modification time and size of each watched file. */
  readonly #seen = new Map<string, string>();
  readonly #findManifest: () => string | undefined;
  #manifest: string;
  #savingLooks = 0;
  #waiter = Promise.withResolvers<"changed">();
  /** The file that changed last. */
  last = "";

  /** @param findManifest returns the project's `package.json`, which is always watched */
  constructor(findManifest: () => string | undefined) {
    this.#findManifest = findManifest;
    this.#manifest = manifestState(findManifest());
  }

  /** Replaces the watched files. One that was modified after `since` (ms) counts as changed. */
  watch(files: readonly string[], since: number): void {
    const isNewer = ({ mtimeMs }: Stats): boolean => Math.floor(mtimeMs) > since && mtimeMs <= Date.now();
    this.#seen.clear();
    for (const file of files) {
      const stats = statsOf(file);
      this.#seen.set(file, stats !== undefined && isNewer(stats) ? "unread" : stateOf(stats));
    }
  }

  add(file: string): void {
    this.#seen.set(file, stateOf(statsOf(file)));
  }

  next(): Promise<"changed"> {
    this.#waiter = Promise.withResolvers();
    return this.#waiter.promise;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const changed = [...this.#seen.keys()]
      .map((file) => ({ file, stats: statsOf(file) }))
      .filter(({ file, stats }) => stateOf(stats) !== this.#seen.get(file));
    if (changed.some(({ stats }) => !stats?.size) && this.#savingLooks++ < SAVING_LOOKS) return;
    this.#savingLooks = 0;
    const manifest = manifestState(this.#findManifest());
    if (changed.length === 0 && manifest === this.#manifest) return;
    for (const { file, stats } of changed) this.#seen.set(file, stateOf(stats));
    this.#manifest = manifest;
    this.last = changed[0] === undefined ? "package.json" : relative("", changed[0].file);
    this.#waiter.resolve("changed");
  }
}

function statsOf(file: string): Stats | undefined {
  return statSync(file, { throwIfNoEntry: false });
}

function stateOf(stats: Stats | undefined): string {
  return stats === undefined ? "missing" : `${stats.mtimeMs} ${stats.size}`;
}

/** Returns the member `cairn` of `package.json` as text. The other members do not matter. */
function manifestState(file: string | undefined): string {
  try {
    return JSON.stringify(readPackageJson(file ?? "")["cairn"]) ?? "";
  } catch {
    return ""; // it is missing, or being written
  }
}

