/**
 * Runs the shell blocks of a page of docs/guides, as the page has them:
 *
 *     const terminal = new Terminal({ basePort: await reservePorts() });
 *     const guide = new Guide("backup", terminal);
 *     const step = story("An operator follows the guide to backups");
 *     step("A backup is made", async () => expect(await guide.follow("Make a backup")).toContain("blocks"));
 *
 * In a `console` block, the lines after `$ command` are its output, and `hasLine` compares each with the real output. Write
 * `...` for words that depend on timing, such as a node's role in an election.
 *
 * The test file fails if it leaves a shell block of the page out. `notRun.ts` lists the commands that no test can type.
 */
import { afterAll, expect } from "vitest";
import { isRun } from "./notRun.ts";
import { type Block, blocksOf, type Command, commandsOf, hasLine, readGuide } from "./page.ts";

/** A `Terminal`, or an object that changes commands or chooses a terminal for them. It gets the comments, too. */
export interface Reader {
  type(line: string): Promise<string>;
}

/** Create a guide at the top level of a test file. */
export class Guide {
  /** Values of the page's words in capitals, such as `ID`. */
  readonly values = new Map<string, string>();
  readonly #name: string;
  readonly #reader: Reader;
  readonly #blocks: readonly Block[];
  readonly #unread: Set<Block>;
  readonly #printed = new Map<string, RegExp>();
  #hasFailed = false;

  /** @param name of the guide's file, without `.md` */
  constructor(name: string, reader: Reader) {
    this.#name = name;
    this.#reader = reader;
    this.#blocks = blocksOf(readGuide(name));
    this.#unread = new Set(this.#blocks.filter((block) => this.#commandsOf(block).length > 0));
    afterAll(() => {
      const headings = [...this.#unread].map(({ heading }) => heading);
      if (!this.#hasFailed) expect(headings, `no test has run these shell blocks of ${name}.md`).toEqual([]);
    });
  }

  /** Gives a word in capitals the value of the pattern's first group, whenever the output of a command matches. */
  learn(word: string, pattern: RegExp): this {
    this.#printed.set(word, pattern);
    return this;
  }

  /**
   * Types the shell blocks under a heading that have not run yet, and returns their output. Each command must succeed, and
   * print the lines that the page shows.
   * @param count limits the number of blocks, so that the test can do what the text between two blocks asks for
   */
  async follow(heading: string, count = Infinity): Promise<string> {
    expect(this.#hasFailed, "an earlier step has failed").toBe(false);
    this.#hasFailed = true;
    const blocks = [...this.#unread].filter((block) => block.heading === heading).slice(0, count);
    expect(blocks, `${this.#name}.md has no further shell block under "${heading}"`).not.toEqual([]);
    let said = "";
    for (const block of blocks) {
      this.#unread.delete(block);
      for (const command of this.#commandsOf(block)) said += await this.#type(command);
    }
    this.#hasFailed = false;
    return said;
  }

  /** Returns the first block of a language under a heading, such as a file that the reader has to write. */
  text(heading: string, language: string): string {
    const block = this.#blocks.find((each) => each.heading === heading && each.language === language);
    return this.#filledIn(block?.text ?? expect.fail(`${this.#name}.md has no ${language} block under "${heading}"`));
  }

  async #type({ line, shown }: Command): Promise<string> {
    const output = await this.#reader.type(this.#filledIn(line));
    const missing = shown.filter((each) => !hasLine(output, each));
    // A line that differs fails the test, but the later commands still run, so one run finds all such lines.
    expect.soft(missing, `${line} has printed:\n${output}`).toEqual([]);
    for (const [word, pattern] of this.#printed) {
      const value = pattern.exec(output)?.[1];
      if (value !== undefined) this.values.set(word, value);
    }
    return output;
  }

  #commandsOf(block: Block): Command[] {
    return commandsOf(block).filter(({ line }) => isRun(this.#name, line));
  }

  #filledIn(text: string): string {
    return text.replaceAll(/(?<!\$)\b[A-Z_]{2,}\b/g, (word) => this.values.get(word) ?? word);
  }
}
