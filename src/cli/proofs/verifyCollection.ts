/** `cairn collections verify` checks the proof of a collection offline, and writes its entries. */
import { statSync } from "node:fs";
import { InvalidProof } from "../../../consensus/proofs/proofReader.ts";
import { findMomentMismatch, type ProofHead } from "../../audit/collections/checkProof.ts";
import { type ProvenCollection, verifyCollectionFile } from "../../audit/collections/proofFile.ts";
import { computeBounds, describeSelection, SELECTION_FILTERS } from "../../audit/collections/selection.ts";
import { ColumnSample, createCsvFormat, type Entry } from "../../client/columns.ts";
import { isPrivateGenesis, readGenesisFile } from "../../directory/genesisFile.ts";
import { toPrintable } from "../../system/displayText.ts";
import { type Sink, streamToNewFile } from "../../system/streamedFile.ts";
import { withProgress } from "../backup/progressLine.ts";
import { CliError, EXIT, type ExitStatus, orThrow, throwWriteError } from "../error.ts";
import { colourize, printError } from "../terminal.ts";
import { parseMomentFlags, parseSelectionFlags, printProvenCollection, requireNewFile } from "./collectionFlags.ts";
import type { Flags } from "./commands.ts";
import { readProof, reportNotProven } from "./verifyProof.ts";

type VerifyFlags = Flags["collectionsVerify"];

/** Verifies the whole file, and passes on the entries of each page. */
type ReadEntries = (use: (entries: readonly Entry[]) => Promise<void> | void) => Promise<ProvenCollection>;

/** The error for a proof of something else than the flags demand. */
class OtherQuestion extends InvalidProof {}

export async function verifyCommand(file: string, flags: VerifyFlags): Promise<ExitStatus> {
  const { out } = flags;
  const onHead = parseQuestion(flags);
  const isCsv = /\.csv$/i.test(out ?? "");
  if (flags.decimalComma && !isCsv) throw new CliError(EXIT.usage, "--decimal-comma needs --out FILE.csv");
  if (out !== undefined) requireNewFile(out);
  const genesis = orThrow(readGenesisFile(flags.genesis));
  const known = flags.producers === undefined ? [] : await readProof(flags.producers);
  const read: ReadEntries = (use) =>
    withProgress((show) =>
      verifyCollectionFile(file, genesis, known, {
        onHead,
        onPage(entries, total) {
          show(() => `verifying: ${total} entries`);
          return use(entries);
        },
      }),
    );
  const write = (sink: Sink): Promise<ProvenCollection> =>
    isCsv
      ? writeCsv(file, read, sink, flags)
      : read((entries) => sink(Buffer.from(entries.map((entry) => `${JSON.stringify(entry)}\n`).join(""))));
  try {
    const isPrivate = isPrivateGenesis(genesis.value);
    const proven = await (out === undefined ? read(() => undefined) : streamToNewFile(out, write, { isPrivate }));
    if (out !== undefined) printError(`wrote ${out}`);
    return printProvenCollection(`${colourize("green", "proven")}:`, proven, genesis, flags);
  } catch (error) {
    if (!(error instanceof InvalidProof)) return throwWriteError(out ?? file, error);
    const { code, field, message } = error;
    if (error instanceof OtherQuestion) return reportNotProven({ code: "OTHER_QUESTION", field, why: message }, flags);
    return reportNotProven({ code, field, why: toPrintable(`${field} ${message}`.trim()) }, flags);
  }
}

/** Returns the function that compares a proof with the flags. */
function parseQuestion(flags: VerifyFlags): (head: ProofHead) => void {
  const moment = parseMomentFlags(flags);
  const asked = flags.collection === undefined ? undefined : parseSelectionFlags(flags.collection, flags);
  const filter = SELECTION_FILTERS.find((name) => flags[name] !== undefined);
  if (asked === undefined && filter !== undefined) throw new CliError(EXIT.usage, `--${filter} needs --collection`);
  return (head) => {
    const wanted = asked ?? head.selection;
    const { start, end } = orThrow(computeBounds(wanted));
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
  read: ReadEntries,
  sink: Sink,
  { decimalComma }: VerifyFlags,
): Promise<ProvenCollection> {
  const sample = new ColumnSample();
  const first = await read((entries) => sample.add(entries));
  if (!statSync(file).isFile()) throw new CliError(EXIT.usage, `CSV needs ${file} twice: save it as a file first`);
  const { heading, formatRows } = createCsvFormat(sample.entries, undefined, decimalComma ? "," : ".");
  await sink(Buffer.from(heading));
  const second = await read((entries) => sink(Buffer.from(formatRows(entries))));
  if (first.verdict.proven.id === second.verdict.proven.id && first.start === second.start && first.end === second.end)
    return second;
  throw new CliError(EXIT.unreachable, `${file} has changed while it was read; try again`);
}
