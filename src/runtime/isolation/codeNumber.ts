/**
 * Gives isolated code a number by which it recognizes the waiting work that it has stored itself. The runtime does not tell
 * code its hash, so the last argument in the main module is a hash of all that runs.
 */
import { sha256Hex } from "../../../base/hash.ts";
import type { IsolatedCode } from "./loadMachine.ts";

type Program = Pick<IsolatedCode, "entry" | "modules">;

export const BLANK_CODE_NUMBER = "0x00000000";
const NUMBER_PATTERN = /(?<=, )0x[\da-f]{8}(?=\);\n?$)/;

/** Returns undefined for a file that release 0.7.0 or an earlier one has packed. */
export function readCodeNumber({ entry, modules }: Program): number | undefined {
  const found = NUMBER_PATTERN.exec(modules.find(({ path }) => path === entry)?.text ?? "");
  return found ? Number(found[0]) : undefined;
}

/** @param unused the name of the modules that nothing imports, which packing adds later */
export function computeCodeNumber(program: Program, unused?: string): number {
  const modules = replaceCodeNumber(program, BLANK_CODE_NUMBER)
    .modules.filter(({ path }) => path.split("/").at(-1) !== unused)
    .map(({ path, imports, text }) => JSON.stringify([path, imports, text]));
  return Number.parseInt(sha256Hex(Buffer.from(modules.sort().join())).slice(0, 8), 16);
}

/** @param program its modules must have the text that they have in the packed file */
export function addCodeNumber<P extends Program>(program: P): P {
  return replaceCodeNumber(program, `0x${computeCodeNumber(program).toString(16).padStart(8, "0")}`);
}

export function replaceCodeNumber<P extends Program>(program: P, number: string): P {
  const modules = program.modules.map((each) =>
    each.path === program.entry ? { ...each, text: each.text.replace(NUMBER_PATTERN, number) } : each,
  );
  return { ...program, modules };
}
