/** `cairn documents prove` and `verify`. */
import { DocumentError, verifyDocument } from "../../client/documents/index.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { printable, timeText } from "../../system/shownText.ts";
import { withProgress } from "../backup/progressLine.ts";
import { EXIT, type ExitStatus, orThrow } from "../error.ts";
import { readProof, type VerifyFlags } from "../proofs/verifyProof.ts";
import { colour, fields, formatJson, printResult } from "../terminal.ts";
import { withDocuments } from "./account.ts";
import type { Flags } from "./commands.ts";
import { describeRecord, showTransfer } from "./documents.ts";
import { readDocumentFile, writePrivateFile } from "./files.ts";

export function proveCommand(id: string, flags: Flags["prove"]): Promise<ExitStatus> {
  return withDocuments(flags, async (documents) => {
    await writePrivateFile(flags.out, async (sink) => {
      const proof = await withProgress((show) => documents.prove(id, { onProgress: showTransfer(show) }));
      await sink(Buffer.from(`${formatJson(proof)}\n`));
    });
    return printResult(flags, { id, file: flags.out }, ({ file }) => `wrote ${file}; guard it like the document`);
  });
}

export async function verifyCommand(file: string, proof: string, flags: VerifyFlags): Promise<ExitStatus> {
  const { value: genesis, name, chainId } = orThrow(readGenesisFile(flags.genesis));
  const changes = flags.producers === undefined ? [] : await readProof(flags.producers);
  try {
    const record = await verifyDocument(readDocumentFile(file), await readProof(proof), genesis, changes);
    const facts = fields([
      ...describeRecord(record),
      ["as of", `block ${record.height}, ${timeText(record.time)}${record.erased ? ", by which it was erased" : ""}`],
      ["chain", `${printable(name)} (${chainId})`],
    ]);
    return printResult(
      flags,
      { ok: true, chainId, ...record },
      () => `${colour("green", "proven")}: the file is the document ${record.id}\n\n${facts}`,
    );
  } catch (error) {
    if (!(error instanceof DocumentError)) throw error;
    printResult(flags, { ok: false, why: error.message }, ({ why }) => colour("red", `not proven: ${printable(why)}`));
    return EXIT.no;
  }
}
