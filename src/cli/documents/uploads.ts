/** `cairn documents uploads` and `discard`. */
import type { DocumentUpload } from "../../client/documents/index.ts";
import { toPrintable } from "../../system/displayText.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { print, printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { withDocumentClient } from "./documentClient.ts";

export function uploadsCommand(flags: Flags["uploads"]): Promise<ExitStatus> {
  return withDocumentClient(flags, async (documents) => {
    const uploads = await documents.listUploads();
    for (const upload of uploads) print(flags.json ? JSON.stringify(upload) : formatUpload(upload));
    if (uploads.length === 0 && !flags.json) printError("your organisation has no uploads on this node");
    return EXIT.ok;
  });
}

export function discardCommand(id: string, flags: Flags["discard"]): Promise<ExitStatus> {
  return withDocumentClient(flags, async (documents) => {
    await documents.discardUpload(id);
    const attached = (await documents.findRecord(id)) !== null;
    return printResult(flags, { id, discarded: true, attached }, () =>
      attached
        ? `discarded the unused grants of ${id}; the document stays attached until an operation erases it`
        : `discarded the upload ${id}`,
    );
  });
}

function formatUpload({ id, state, bytes, expiresAt = 0, namedBy }: DocumentUpload): string {
  const fate = namedBy
    ? `kept for the ${namedBy.kind} ${namedBy.name}`
    : `expires ${new Date(expiresAt).toISOString()}`;
  return toPrintable(`${id}  ${state}  ${bytes} bytes  ${fate}`);
}
