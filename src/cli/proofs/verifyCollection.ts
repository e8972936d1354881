/** `cairn collections verify` checks the proof of a collection offline, and writes its entries. */
import { statSync } from "node:fs";
import type { ApplicationDescription } from "../../../chain/execution/application.ts";
import { getCodeHash, resolveApplication } from "../../../chain/execution/codeSelection.ts";
import { InvalidProof } from "../../../consensus/proofs/proofReader.ts";
import { findMomentMismatch, findRemoval, type ProofHead } from "../../audit/collections/checkProof.ts";
import { type ProvenCollection, type ReadPages, withCollectionFile } from "../../audit/collections/proofFile.ts";
import {
  computeBounds,
  describeSelection,
  explainEmptySelection,
  findUnknownName,
  SELECTION_FILTERS,
} from "../../audit/collections/selection.ts";
import { ColumnSample, createCsvFormat, type Entry } from "../../client/columns.ts";
import { findApplicationFromArgument } from "../../directory/findApplication.ts";
import { type GenesisFile, readGenesisFile, toGenesis } from "../../directory/genesisFile.ts";
import { disableImageCache } from "../../runtime/isolation/loadMachine.ts";
import { toPrintable } from "../../system/displayText.ts";
import { type Sink, streamToNewFile } from "../../system/streamedFile.ts";
import { withProgress } from "../backup/progressLine.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { type ExitStatus, throwWriteError } from "../error.ts";
import { colourize, printError } from "../terminal.ts";
import {
  parseMomentFlags,
  parseSelectionFlags,
  printProvenCollection,
  printWarnings,
  requireNewFile,
} from "./collectionFlags.ts";
import type { Flags } from "./commands.ts";
import { readProof, reportNotProven } from "./verifyProof.ts";

type VerifyFlags = Flags["collectionsVerify"];

/** The error for a proof of something else than the flags demand. */
class OtherQuestion extends InvalidProof {}

/** The result of reading the whole proof, and what its reader should know about the written file. */
interface Output {
  readonly proven: ProvenCollection;
  readonly notes: readonly string[];
}

export async function verifyCommand(file: string, flags: VerifyFlags): Promise<ExitStatus> {
  const { out } = flags;
  const checkQuestion = parseQuestion(flags);
  const isCsv = /\.csv$/i.test(out ?? "");
  if (flags.decimalComma && !isCsv) throw new Failure("invalid", "--decimal-comma needs --out FILE.csv");
  if (out !== undefined) requireNewFile(out);
  const genesis = unwrapOrFail(readGenesisFile(flags.genesis));
  const known = flags.producers === undefined ? [] : await readProof(flags.producers);
  const readAgain: ReadPages = (onPage) =>
    withCollectionFile(file, genesis, known, (_, readPages) => addProgress(readPages)(onPage));
  const verify = async (head: ProofHead, readPages: ReadPages): Promise<ExitStatus> => {
    checkQuestion(head);
    const described = flags.application === undefined ? undefined : checkNames(head, genesis, flags.application);
    const read = addProgress(readPages);
    const write = async (sink: Sink): Promise<Output> => {
      if (isCsv) return writeCsv(file, [read, readAgain], sink, getKeyNames(head, described), flags);
      const formatLine = (entry: Entry): string => `${JSON.stringify(entry)}\n`;
      return { proven: await read((entries) => sink(Buffer.from(entries.map(formatLine).join("")))), notes: [] };
    };
    const { proven, notes } =
      out === undefined ? { proven: await read(() => undefined), notes: [] } : await streamToNewFile(out, write);
    if (out !== undefined) printError([`wrote ${out}`, ...notes].join("\n"));
    if (proven.entries === 0) printWarnings(explainEmptySelection(head, proven.neighbours, described !== undefined));
    return printProvenCollection(`${colourize("green", "proven")}:`, proven, genesis, flags);
  };
  try {
    return await withCollectionFile(file, genesis, known, verify);
  } catch (error) {
    if (!(error instanceof InvalidProof)) return throwWriteError(out ?? file, error);
    const { code, field, message } = error;
    if (error instanceof OtherQuestion) return reportNotProven({ code: "OTHER_QUESTION", field, why: message }, flags);
    return reportNotProven({ code, field, why: toPrintable(`${field} ${message}`.trim()) }, flags);
  }
}

function addProgress(readPages: ReadPages): ReadPages {
  return (onPage) =>
    withProgress((show) =>
      readPages((entries, total) => {
        show(() => `verifying: ${total} entries`);
        return onPage(entries, total);
      }),
    );
}

/**
 * Checks the names of a selection against the code that has executed its block. The state has no names of its own.
 * @returns the application's description; undefined if it does not list its collections
 */
function checkNames(head: ProofHead, genesis: GenesisFile, module: string): ApplicationDescription | undefined {
  const { sets, selection, applicationVersion } = head;
  const { height } = head.verdict.proven;
  disableImageCache();
  const given = unwrapOrFail(findApplicationFromArgument(genesis, module), "invalid");
  const application = unwrapOrFail(resolveApplication(given, sets, toGenesis(genesis)), "invalid");
  const hash = getCodeHash(sets, genesis);
  if (hash !== undefined && application.code !== hash)
    throw new Failure(
      "invalid",
      `${module} is not the code of block ${height}: get that with cairn code fetch ${hash}`,
    );
  if (application.version < applicationVersion)
    throw new Failure(
      "invalid",
      `${module} lacks version ${applicationVersion}, which block ${height} has: give later code`,
    );
  const described = application.describe?.(applicationVersion);
  if (described?.collections === undefined) return undefined;
  const why = findUnknownName(selection, described, height) ?? findRemoval(head, described);
  if (why !== undefined) throw new OtherQuestion("selection", why);
  return described;
}

function getKeyNames(
  { selection: { collection } }: ProofHead,
  { keyNames = {} }: Partial<ApplicationDescription> = {},
): readonly string[] | undefined {
  return Object.hasOwn(keyNames, collection) ? keyNames[collection] : undefined;
}

/** Returns the function that compares a proof with the flags. */
function parseQuestion(flags: VerifyFlags): (head: ProofHead) => void {
  const moment = parseMomentFlags(flags);
  const asked = flags.collection === undefined ? undefined : parseSelectionFlags(flags.collection, flags);
  const filter = SELECTION_FILTERS.find((name) => flags[name] !== undefined);
  if (asked === undefined && filter !== undefined) throw new Failure("invalid", `--${filter} needs --collection`);
  return (head) => {
    const wanted = asked ?? head.selection;
    const { start, end } = unwrapOrFail(computeBounds(wanted));
    if (start !== head.start || end !== head.end)
      throw new OtherQuestion(
        "selection",
        `the proof is of ${describeSelection(head.selection)}, not of ${describeSelection(wanted)}`,
      );
    const mismatch = findMomentMismatch(head, moment);
    if (mismatch !== undefined) throw new OtherQuestion("block", mismatch);
  };
}

/** Reads the proof twice, because the last entry can add a column. */
async function writeCsv(
  file: string,
  [read, readAgain]: readonly [ReadPages, ReadPages],
  sink: Sink,
  keyNames: readonly string[] | undefined,
  { decimalComma, application }: VerifyFlags,
): Promise<Output> {
  const sample = new ColumnSample();
  const first = await read((entries) => sample.add(entries));
  if (!statSync(file).isFile()) throw new Failure("invalid", `CSV needs ${file} twice: save it as a file first`);
  const csv = createCsvFormat(sample.entries, keyNames, decimalComma ? "," : ".");
  await sink(Buffer.from(csv.heading));
  const proven = await readAgain((entries) => sink(Buffer.from(csv.formatRows(entries))));
  if (first.verdict.proven.id !== proven.verdict.proven.id || first.start !== proven.start || first.end !== proven.end)
    throw new Failure("unavailable", `${file} has changed while it was read; try again`);
  const changed = csv.describeProtectedCells();
  const hasNumberedKeys = application === undefined && sample.entries.some(({ key }) => Array.isArray(key));
  const notes = [
    ...(changed === undefined ? [] : [`${changed}. For the exact form, write JSON lines: --out FILE.jsonl`]),
    ...(hasNumberedKeys
      ? ["The key's columns are numbered. For the names that the code declares, give --application"]
      : []),
  ];
  return { proven, notes };
}
