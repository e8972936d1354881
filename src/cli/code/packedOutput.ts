/** Writes a packed application, and describes it to the user. */
import { existsSync } from "node:fs";
import { isPackedFile, type Packed } from "../../runtime/loading/packedFile.ts";
import { describeWriteError } from "../../system/systemError.ts";
import { writeAtomically } from "../../system/atomicFile.ts";
import { Failure } from "../../system/failure.ts";
import { shareNewFiles } from "../../system/ownership.ts";

export function writePackedFile(file: string, { bytes }: Packed): string {
  if (existsSync(file) && !isPackedFile(file))
    throw new Failure("invalid", `${file} exists and is not a packed application; name another file with --out`);
  using _shared = shareNewFiles();
  try {
    writeAtomically(file, bytes);
    return file;
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(file, error));
  }
}

export function toPackedJson(file: string, { name, version, isIsolated, code, bytes }: Packed) {
  return { file, name, version, isolated: isIsolated, code, bytes: bytes.length };
}

export function listPackedFileSummary(file: string, packed: Packed): [string, string][] {
  return [
    ["file", `${file}, ${Math.ceil(packed.bytes.length / 1000)} kB`],
    ["application", `${packed.name}, version ${packed.version}`],
    ["runs", describeIsolation(packed)],
    ["code", packed.code],
  ];
}

export function describeIsolation({ isIsolated, changesProducers }: Packed): string {
  if (!isIsolated) return "as trusted code, with all rights of the node";
  return `isolated${changesProducers ? ", and may change the producers" : ""}`;
}
