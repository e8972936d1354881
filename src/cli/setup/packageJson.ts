/** Finds the project's `package.json`, and reads its keys. Every signing command does that, so no schema is loaded. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { isHexId, isObject } from "../../../base/jsonGuards.ts";
import { readPackageJson } from "../../system/textFile.ts";
import { Failure } from "../../system/failure.ts";

/** Returns the nearest `package.json` in or above the working directory, or undefined if there is none. */
export function findPackageJson(): string | undefined {
  for (let folder = process.cwd(); ; folder = dirname(folder)) {
    const file = join(folder, "package.json");
    if (existsSync(file)) return file;
    if (folder === dirname(folder)) return undefined;
  }
}

/** Reads `cairn.keys`, public keys by name. Throws a Failure (exit status 2) if the field is invalid. */
export function readKeysFromPackageJson(): Readonly<Record<string, string>> {
  const file = findPackageJson();
  const cairn = file === undefined ? undefined : readPackageJson(file).cairn;
  const { keys = {} } = isObject(cairn) ? cairn : {};
  if (!isObject(keys)) throw new Failure("invalid", `${file}: cairn.keys: must be an object of public keys by name`);
  const wrong = Object.keys(keys).find((name) => !isHexId(keys[name]));
  if (wrong === undefined) return keys as Record<string, string>;
  throw new Failure("invalid", `${file}: cairn.keys.${wrong}: must be a public key, 64 hex digits`);
}
