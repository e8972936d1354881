/** Creates a DocumentClient from a command's flags. */
import { DocumentClient, DocumentError, type DocumentErrorCode } from "../../client/documents/index.ts";
import type { CairnClient, Signer } from "../../client/index.ts";
import { FILE_MAX_BYTES } from "../../system/textFile.ts";
import { createCliClient } from "../client.ts";
import { Failure, type FailureKind } from "../../system/failure.ts";
import { readInput } from "../input.ts";
import { openSignerFromFlags } from "../setup/keyNames.ts";
import type { Flags } from "./commands.ts";

const FAILURE_KIND_BY_CODE: Partial<Record<DocumentErrorCode, FailureKind>> = {
  INVALID_ARGUMENT: "invalid",
  UNREACHABLE: "unavailable",
  DOCUMENTS_BEHIND: "unavailable",
};

/** Runs `work` with a DocumentClient built from the flags, and converts a DocumentError to a Failure. */
export async function withDocumentClient<T>(
  flags: Partial<Flags["open"]>,
  work: (documents: DocumentClient, client: CairnClient, signer: Signer) => Promise<T>,
): Promise<T> {
  const client = createCliClient(flags);
  if (client.caller.nodes.all.length > 1)
    throw new Failure(
      "invalid",
      "give one --url, of your organisation's node; another member's node could read your documents",
    );
  const signer = openSignerFromFlags(flags, process.env["CAIRN_KEY"]);
  if (signer === undefined) throw new Failure("invalid", "give the key of your account with --key, or in CAIRN_KEY");
  const files = await Promise.all((flags.identity ?? []).map((file) => readInput(file, FILE_MAX_BYTES)));
  try {
    const documents = new DocumentClient(client, {
      signer,
      identities: files.map((bytes) => Buffer.from(bytes).toString()),
    });
    // Make a plain request first, so that a wrong URL or token fails with the same advice as in other commands.
    await client.genesis({ initialState: false });
    return await work(documents, client, signer);
  } catch (error) {
    if (!(error instanceof DocumentError)) throw error;
    throw new Failure(FAILURE_KIND_BY_CODE[error.code] ?? "refused", `${error.code}: ${error.message}`);
  }
}
