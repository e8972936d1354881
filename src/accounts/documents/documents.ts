/**
 * The extension that adds the collections, operations and query for private documents to an application, through `use`.
 */
import { type DocumentGrant, type DocumentRecord, NODES_MAX } from "../../../chain/documents/records.ts";
import type { Calls, DefinedApplication, Merged, Parts } from "../../application/index.ts";
import { object } from "../v1/shapes.ts";
import { findAdminGuard } from "../v2/adminGuard.ts";
import { allow } from "../v2/guards.ts";
import type { Approval } from "../v2/approvalRule.ts";
import { type AccountParts, ADMIN } from "../v2/state.ts";
import { type DocumentFailure, type DocumentParts, FAILURES, DOCUMENT_PARTS, shareDocument } from "./changes.ts";
import { distinctList, documentIdShape, grantShape, hexShape } from "./shapes.ts";

const GRANTS_MAX = 50;

type Operations = {
  readonly setDocumentNodes: { readonly input: { nodes: readonly string[] }; readonly result: Approval<void> };
  readonly renewDocumentKeys: { readonly input: { grants: readonly DocumentGrant[] }; readonly result: void };
};
type Queries = { readonly findDocument: { readonly input: { id: string }; readonly result: DocumentRecord | null } };

/** Adds documents to an application that has accounts. */
export type AddsDocuments = <
  P extends Parts,
  O extends Calls,
  Q extends Calls,
  Name extends string,
  Code extends string,
>(
  application: DefinedApplication<P, O, Q, Name, Code>,
) => DefinedApplication<
  Merged<P, DocumentParts>,
  Merged<O, Operations>,
  Merged<Q, Queries>,
  Name,
  Code | DocumentFailure
>;

/**
 * Adds private documents to an application. Give its result to `use`, after that of `accounts`.
 * @example
 * // letters.ts
 * import { accounts, allow } from "cairn-ledger/accounts/v2";
 * import { application } from "cairn-ledger/application";
 * import { attachDocument, type DocumentReference, documents, isDocument } from "cairn-ledger/documents/v1";
 * import { z } from "zod";
 *
 * const letter = z.object({ file: z.custom<DocumentReference>(isDocument, "give a whole reference, not its id") });
 *
 * export default application("letters", {})
 *   .use(accounts({ inbox: true }))
 *   .use(documents())
 *   .operation("send", letter, allow(), ({ file }, state, { caller }) => {
 *     attachDocument(state, file, { by: caller.organisation, about: "letter" });
 *   });
 */
export function documents(): AddsDocuments {
  const extend = (application: DefinedApplication<AccountParts, {}, {}>): unknown => {
    const byAdmins = findAdminGuard(application);
    if (byAdmins === undefined || !("organisationChanges" in application.lineage.parts))
      throw new TypeError("documents: put .use(accounts()) of cairn-ledger/accounts/v2 before .use(documents())");
    const extended = application.parts(DOCUMENT_PARTS).failures(...FAILURES);
    if (!Object.is(extended.findOperation("setDocumentNodes")?.guard, byAdmins))
      extended.operation(
        "setDocumentNodes",
        object({ nodes: distinctList(hexShape, NODES_MAX) }),
        byAdmins,
        ({ nodes }, state, { caller }) => {
          state.documentNodes.set(caller.organisation, { nodes });
        },
      );
    return extended
      .operation(
        "renewDocumentKeys",
        object({ grants: distinctList(grantShape, GRANTS_MAX) }),
        allow(ADMIN),
        ({ grants }, state, { caller }) => {
          for (const grant of grants)
            if (!state.documentRecords.get(grant.document)?.erased)
              shareDocument(state, grant, { by: caller.organisation, to: [] });
        },
      )
      .query("findDocument", object({ id: documentIdShape }), ({ id }, state) => state.documentRecords.get(id) ?? null);
  };
  return extend as never;
}
