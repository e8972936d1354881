/**
 * Reads PostgreSQL's password file, `~/.pgpass` (libpq, "The Password File"). The driver's own reader is not used,
 * because it cannot be given a path.
 */
import { statSync } from "node:fs";
import { describeReadError } from "../system/systemError.ts";
import { readText } from "../system/textFile.ts";

const FIELD_PATTERN = /((?:[^:\\]|\\.)*)(?::|$)/guy;

export class NoPassword extends Error {}

/**
 * Finds the password in the first line that matches. Throws NoPassword if there is none, or if others can read the file.
 * @param hosts names of the host
 * @param wanted port, database and user
 */
export function findPassword(file: string, hosts: readonly string[], wanted: readonly string[]): string {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats !== undefined && process.platform !== "win32" && (stats.mode & 0o077) !== 0)
    throw new NoPassword(`the server asks for a password, but other users can read ${file}; run chmod 600 on it`);
  const lines = stats?.isFile() ? readLines(file) : [];
  const accepted = [hosts, ...wanted.map((each) => [each])];
  for (const line of lines) {
    const fields = Array.from(line.matchAll(FIELD_PATTERN), ([, field = ""]) => field);
    const matches = (names: readonly string[], at: number): boolean =>
      fields[at] === "*" || names.includes(unescapeField(fields[at] ?? ""));
    if (!line.startsWith("#") && fields[4] && accepted.every(matches)) return unescapeField(fields[4]);
  }
  throw new NoPassword(`the server asks for a password; set PGPASSWORD, or add a line for this database to ${file}`);
}

function readLines(file: string): string[] {
  try {
    return readText(file).split(/\r?\n/);
  } catch (error) {
    throw new NoPassword(`the server asks for a password, but ${describeReadError(file, error)}`);
  }
}

function unescapeField(field: string): string {
  return field.replaceAll(/\\(.)/gu, "$1");
}
