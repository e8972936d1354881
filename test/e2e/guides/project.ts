/** A reader who writes programs. Links stand in for `npm install`, which test/installed runs. */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { locatePackage } from "../../fixtures/samplePackages.ts";
import { REPOSITORY } from "../../installed/user.ts";
import type { Reader } from "./guide.ts";
import { blocksOf, readGuide } from "./page.ts";
import { INSTALLED, type Terminal } from "./terminal.ts";

export class Programmer implements Reader {
  readonly #terminal: Terminal;
  /** The reader's Node.js is new enough, so a project brings none. */
  readonly #nodeFolder = scratchDirectory();

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
    symlinkSync(process.execPath, join(this.#nodeFolder, "node"));
    const packages = join(terminal.dir, "node_modules");
    for (const folder of ["@types", ".bin"]) mkdirSync(join(packages, folder), { recursive: true });
    symlinkSync(INSTALLED.root, join(packages, "cairn-ledger"));
    symlinkSync(join(INSTALLED.root, "node_modules", "zod"), join(packages, "zod"));
    for (const name of ["moment-timezone", "react", "vite", "@types/react", "@types/node", ".bin/tsc", ".bin/vite"])
      symlinkSync(join(REPOSITORY, "node_modules", name), join(packages, name));
  }

  /** Links a package that only some guides tell the reader to install. */
  install(name: string): void {
    symlinkSync(locatePackage(name), join(this.#terminal.dir, "node_modules", name));
  }

  type(line: string): Promise<string> {
    return this.#terminal.type(
      line
        .replace(/^npx (?:--no )?/, "")
        .replace(/^cairn new /, `PATH="${this.#nodeFolder}:$PATH" $&--no-install --package unused `),
    );
  }

  /** Writes a file below the terminal's first folder, with the terminal's ports. */
  write(file: string, text: string): void {
    writeFileSync(join(this.#terminal.dir, file), this.#terminal.withOwnPorts(text));
  }
}

/** Returns the JavaScript and TypeScript blocks under a heading of a guide, as one program. */
export function sampleOf(guide: string, heading: string): string {
  const blocks = blocksOf(readGuide(guide)).filter((each) => each.heading === heading && /^[jt]s$/.test(each.language));
  if (blocks.length === 0) throw new Error(`${guide}.md has no sample under "${heading}"`);
  return blocks.map(({ text }) => text).join("");
}
