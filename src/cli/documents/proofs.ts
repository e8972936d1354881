/** `cairn documents prove` and `verify`. */
import { DocumentError, verifyDocument } from "../../client/documents/index.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { toPrintable, formatUtcTime } from "../../system/displayText.ts";
import { withProgress } from "../backup/progressLine.ts";
import { unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { readProof, type VerifyFlags } from "../proofs/verifyProof.ts";
import { colourize, formatFields, formatJson, printResult } from "../terminal.ts";
import { withDocumentClient } from "./documentClient.ts";
import type { Flags } from "./commands.ts";
import { listDocumentFields, createTransferProgress } from "./documents.ts";
import { readDocumentFile, writePrivateFile } from "./files.ts";

export function proveCommand(id: string, flags: Flags["prove"]): Promise<ExitStatus> {
  return withDocumentClient(flags, async (documents) => {
    await writePrivateFile(flags.out, async (sink) => {
      const proof = await withProgress((show) => documents.prove(id, { onProgress: createTransferProgress(show) }));
      await sink(Buffer.from(`${formatJson(proof)}\n`));
    });
    return printResult(flags, { id, file: flags.out }, ({ file }) => `wrote ${file}; guard it like the document`);
  });
}

export async function verifyCommand(file: string, proof: string, flags: VerifyFlags): Promise<ExitStatus> {
  const { value: genesis, name, chainId } = unwrapOrFail(readGenesisFile(flags.genesis));
  const changes = flags.producers === undefined ? [] : await readProof(flags.producers);
  try {
    const record = await verifyDocument(readDocumentFile(file), await readProof(proof), genesis, changes);
    const facts = formatFields([
      ...listDocumentFields(record),
      [
        "as of",
        `block ${record.height}, ${formatUtcTime(record.time)}${record.erased ? ", by which it was erased" : ""}`,
      ],
      ["chain", `${toPrintable(name)} (${chainId})`],
    ]);
    return printResult(
      flags,
      { ok: true, chainId, ...record },
      () => `${colourize("green", "proven")}: the file is the document ${record.id}\n\n${facts}`,
    );
  } catch (error) {
    if (!(error instanceof DocumentError)) throw error;
    printResult(flags, { ok: false, why: error.message }, ({ why }) =>
      colourize("red", `not proven: ${toPrintable(why)}`),
    );
    return EXIT.no;
  }
}
