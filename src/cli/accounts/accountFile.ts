/** Reads the CSV file of `cairn accounts import`. */
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { CsvError, parse } from "csv-parse/sync";
import { isLiteralKey, resolvePublicKey } from "../../directory/signing/publicKey.ts";
import { Failure } from "../../system/failure.ts";
import { describeReadError } from "../../system/systemError.ts";
import { decodeText, FILE_MAX_BYTES } from "../../system/textFile.ts";
import { getInputName, readInput } from "../input.ts";
import { ACCOUNT_STATUSES, type Wish } from "./accountPlan.ts";
import { toVisibleLine } from "./requestText.ts";

type Column = "name" | "roles" | "key" | "status";

const COLUMNS_BY_TITLE: ReadonlyMap<string, Column> = new Map([
  ["name", "name"],
  ["account", "name"],
  ["roles", "roles"],
  ["role", "roles"],
  ["key", "key"],
  ["keys", "key"],
  ["publickey", "key"],
  ["status", "status"],
]);

/** Spreadsheets choose the delimiter by their language. */
const DELIMITERS = [",", ";", "\t", "|"];

interface Row {
  readonly line: number;
  readonly cells: readonly string[];
}

/** Returns the wishes of the valid rows, and the faults of the others. Throws a Failure if the file has no table. */
export async function readAccountFile(file: string): Promise<{ wishes: Wish[]; faults: string[] }> {
  const name = getInputName(file);
  const [head, ...rows] = findTable(name, decodeInput(name, await readInput(file, FILE_MAX_BYTES)));
  const columns = head.cells.map(toColumn);
  const repeated = columns.find((column, index) => column !== undefined && columns.indexOf(column) < index);
  if (repeated) throw new Failure("invalid", `${name}, line ${head.line}: two columns give the ${repeated}`);
  if (rows.length === 0) throw new Failure("invalid", `${name} lists no account`);
  const unknown = head.cells.filter((title, index) => title !== "" && columns[index] === undefined);
  // A misspelt title would leave a leaver's account active, so further columns pass only beside all known ones.
  if (unknown.length > 0 && COLUMNS_BY_TITLE.values().some((column) => !columns.includes(column)))
    throw new Failure(
      "invalid",
      `${name}, line ${head.line}: correct or remove these columns: ${toVisibleLine(unknown.join(", "))}. ` +
        "The known ones are name, roles, key and status",
    );
  const [wishes, faults]: [Wish[], string[]] = [[], []];
  for (const { line, cells } of rows) {
    const place = `${name}, line ${line}`;
    const cell = (column: Column) => (columns.includes(column) ? cells[columns.indexOf(column)] : undefined);
    try {
      if (cells.some((text, index) => text !== "" && !head.cells[index]))
        throw new Failure("invalid", "the row has more cells than the header; put quotes around a list of roles");
      // An empty cell takes all roles, which a row that was cut off must not do.
      if (columns.indexOf("roles") >= cells.length) throw new Failure("invalid", "the row ends before its roles");
      wishes.push({ ...readWish(cell, dirname(file)), place });
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      faults.push(`${place}: ${error.message}`);
    }
  }
  return { wishes, faults };
}

function decodeInput(name: string, bytes: Uint8Array): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new Failure("unavailable", `${describeReadError(name, error)}; a spreadsheet calls that format CSV UTF-8`);
  }
}

function toColumn(title: string): Column | undefined {
  return COLUMNS_BY_TITLE.get(title.toLowerCase().replaceAll(/[\s_-]/g, ""));
}

/** Returns the rows from the header on, without empty ones. The delimiter is the one that reveals a header. */
function findTable(name: string, text: string): [Row, ...Row[]] {
  const isHead = ({ cells }: Row) =>
    cells.some((each) => toColumn(each) === "name") && cells.filter(toColumn).length > 1;
  for (const delimiter of DELIMITERS) {
    const { rows, error } = parseRows(text, delimiter);
    const at = rows.findIndex(isHead);
    if (at < 0) continue;
    if (error) throw new Failure("invalid", `${name} is not CSV: ${toVisibleLine(error.message)}`);
    return [rows[at]!, ...rows.slice(at + 1)];
  }
  throw new Failure("invalid", `${name} needs a header with the column name, and any of roles, key and status`);
}

/** Returns the rows up to the first error. */
function parseRows(text: string, delimiter: string): { rows: Row[]; error?: CsvError } {
  const rows: Row[] = [];
  try {
    parse(text.replaceAll(/\r\n?/g, "\n"), {
      delimiter,
      trim: true,
      relax_column_count: true,
      relax_quotes: true,
      on_record(record, { lines }) {
        const cells = record.map((cell) => cell.trim());
        if (cells.some((cell) => cell !== "")) rows.push({ line: lines, cells });
        return null;
      },
    });
    return { rows };
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    return { rows, error };
  }
}

/** @param folder the folder of the CSV file, in which the names of key files begin */
function readWish(cell: (column: Column) => string | undefined, folder: string): Wish {
  const [name, roles, key, given] = [cell("name"), cell("roles"), cell("key"), cell("status")];
  if (!name) throw new Failure("invalid", "the row has no name");
  const status = ACCOUNT_STATUSES.find((each) => each === given?.toLowerCase());
  if (given && !status)
    throw new Failure("invalid", `the status is ${given}, and must be active, suspended or removed`);
  return {
    name,
    roles: roles === undefined ? undefined : [...new Set(roles.split(/[\s,;|]+/).filter((role) => role !== ""))],
    key: key ? readKey(key, folder) : undefined,
    status,
  };
}

function readKey(text: string, folder: string): string {
  if (isLiteralKey(text)) return resolvePublicKey(text);
  if (existsSync(resolve(folder, text))) return resolvePublicKey(resolve(folder, text));
  // The cell may hold a secret, so the message has only its beginning.
  throw new Failure(
    "invalid",
    `the key ${text.slice(0, 12)}${text.length > 12 ? "..." : ""} is neither 64 hex digits nor a file`,
  );
}
