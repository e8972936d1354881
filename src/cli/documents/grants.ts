/** `cairn documents grant` and `renew`. */
import { DocumentError, type DocumentGrant } from "../../client/documents/index.ts";
import type { CairnClient, Signer } from "../../client/index.ts";
import { chooseTransactionJsonFormat } from "../../client/submit/unsentTransaction.ts";
import type { CallOptions } from "../../client/submit/outbox.ts";
import { withProgress } from "../backup/progressLine.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { printJson, printResult } from "../terminal.ts";
import { withDocumentClient } from "./documentClient.ts";
import type { Flags } from "./commands.ts";

/**
 * Number of recipients, over all its document grants, at which a batch is submitted. Each recipient costs two state
 * writes.
 */
const BATCH_RECIPIENTS = 50;
/** Errors that affect only one document, so `documents renew` skips that document and continues. */
const SKIPPABLE_ERRORS = new Set(["DOCUMENT_MISSING", "DOCUMENT_BROKEN", "WRONG_IDENTITY"]);

export async function grantCommand(id: string, flags: Flags["grant"]): Promise<ExitStatus> {
  printJson(await withDocumentClient(flags, (documents) => documents.grant(id, { to: flags.to })));
  return EXIT.ok;
}

export function renewCommand(flags: Flags["renew"]): Promise<ExitStatus> {
  return withDocumentClient(flags, async (documents, client, signer) => {
    const submit = await makeGrantSubmitter(client, signer);
    const result = { renewed: 0, failed: [] as { id: string; why: string }[] };
    const batch: DocumentGrant[] = [];
    const renew = async (grants: readonly DocumentGrant[]): Promise<void> => {
      const why = grants.length === 0 ? undefined : await submit(grants);
      if (why === undefined) result.renewed += grants.length;
      else if (grants.length > 1) for (const grant of grants) await renew([grant]);
      else result.failed.push(...grants.map(({ document: id }) => ({ id, why })));
    };
    await withProgress(async (show) => {
      let recipients = 0;
      for await (const { id, record } of documents.listUnrenewed(flags.for)) {
        show(() => `renewed ${result.renewed} documents`);
        try {
          batch.push(await documents.grant(id, { timeoutMs: 0 }));
        } catch (error) {
          if (!(error instanceof DocumentError)) throw error;
          if (SKIPPABLE_ERRORS.has(error.code)) result.failed.push({ id, why: error.message });
          else if (error.code !== "DOCUMENT_ERASED") throw error;
        }
        if ((recipients += record.recipients.length) < BATCH_RECIPIENTS) continue;
        recipients = 0;
        await renew(batch.splice(0));
      }
      await renew(batch);
    });
    printResult(flags, result, ({ renewed, failed }) =>
      [
        ...failed.map(({ id, why }) => `not renewed: ${id}: ${why}`),
        `documents renewed for ${flags.for}: ${renewed}`,
      ].join("\n"),
    );
    return result.failed.length === 0 ? EXIT.ok : EXIT.no;
  });
}

/**
 * Creates a function that submits document keys re-encrypted for their recipients ("grants"), and returns the error
 * message if execution fails. That function throws a Failure if the transaction is not executed at all.
 */
async function makeGrantSubmitter(
  client: CairnClient,
  signer: Signer,
): Promise<(grants: readonly DocumentGrant[]) => Promise<string | undefined>> {
  const { application } = await client.genesis({ initialState: false });
  const options: CallOptions = { drafting: { form: chooseTransactionJsonFormat(application.name), signer } };
  return async (grants) => {
    const outcome = await client.submit({ renewDocumentKeys: { grants } } as never, options);
    if (outcome.status === "irreversible") return undefined;
    const message = "message" in outcome ? outcome.message : `it has ${outcome.status}`;
    if (outcome.status === "rejected") return message;
    throw new Failure("refused", `renewDocumentKeys was not executed: ${message}`);
  };
}
