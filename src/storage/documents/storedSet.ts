/** A bounded set of texts in a file, one on each line. The oldest ones make room for new ones. */
import { writeAtomically } from "../../system/atomicFile.ts";
import { readText } from "../../system/textFile.ts";

/** Maximum number of texts. They are hashes or ids of documents, so the file stays below 6 MB. */
export const STORED_SET_MAX = 50_000;

export class StoredSet {
  readonly file: string;
  #texts: ReadonlySet<string>;

  /** A file that is missing or unreadable counts as empty. */
  constructor(file: string) {
    this.file = file;
    try {
      this.#texts = new Set(readText(file).split("\n").filter(Boolean));
    } catch {
      this.#texts = new Set();
    }
  }

  get texts(): ReadonlySet<string> {
    return this.#texts;
  }

  /** Throws a system error. */
  add(texts: readonly string[]): void {
    if (texts.some((text) => !this.#texts.has(text))) this.#replace([...this.#texts, ...texts]);
  }

  /** Throws a system error. */
  delete(texts: readonly string[]): void {
    if (!texts.some((text) => this.#texts.has(text))) return;
    const deleted = new Set(texts);
    this.#replace([...this.#texts].filter((text) => !deleted.has(text)));
  }

  #replace(texts: readonly string[]): void {
    this.#texts = new Set(texts.slice(-STORED_SET_MAX));
    writeAtomically(this.file, [...this.#texts].map((text) => `${text}\n`).join(""));
  }
}
