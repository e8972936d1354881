/** Proves to an outsider that a file is the document whose hash is recorded on the chain. */
import { type DocumentRecord, isDocumentId } from "../../../chain/documents/records.ts";
import { formatShortMessage } from "../errors.ts";
import { LightClient } from "../light/light.ts";
import { checkSaved } from "../light/savedProof.ts";
import { toProvenEntry } from "../light/verifiedStateReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { createResponseParser, readWithFailover } from "../request/failoverReads.ts";
import { isObject } from "../../../base/jsonGuards.ts";
import { ContentHash, isSalt } from "./bodyEncryption.ts";
import { DocumentError, throwIfAborted } from "./errors.ts";
import { type DocumentContent, readContentChunks } from "./streams.ts";

const FORMAT = "cairn-document/1";
const RECORDS_COLLECTION = "documentRecords";

/** JSON that ties a file to a chain. Its salt lets a reader confirm a guess of the content, so guard it like the file. */
export interface DocumentProof {
  readonly format: "cairn-document/1";
  readonly id: string;
  readonly salt: string;
  /**
   * A state proof of the document's on-chain record, with the proofs of the producer changes. `checkSaved` verifies it.
   */
  readonly proof: unknown;
}

export async function buildDocumentProof(
  caller: HttpCaller,
  id: string,
  salt: string,
  signal: AbortSignal | undefined,
): Promise<DocumentProof> {
  const { nodes, platform, onStale } = caller;
  const token = Object.fromEntries(nodes.all.map((node) => [node.url, node.token]));
  try {
    const genesis = await readWithFailover("/v1/genesis", { signal }, caller, createResponseParser(isObject));
    const light = await LightClient.open(genesis, Object.keys(token), { token, platform, onStale });
    const { value, proof, producers } = await light.entry(RECORDS_COLLECTION, id);
    if (value === undefined) throw new Error("the nodes prove only a state before the document; try again");
    return { format: FORMAT, id, salt, proof: { ...proof, ...(producers && { producers }) } };
  } catch (error) {
    throwIfAborted(signal);
    throw new DocumentError("NOT_PROVEN", formatShortMessage(error));
  }
}

/**
 * Checks that a file is the document of a proof, without a node or a key. Compare `by` and `about` with what you expect.
 * @param proof the result of `DocumentClient.prove`, or its parsed JSON
 * @param genesis parsed JSON of the genesis, from a trusted source
 * @param changes known changes of the producers, as for `checkSaved`
 * @returns the document's record after the block of `height` and `time`
 * @throws DocumentError NOT_PROVEN
 * @example
 * import { createReadStream, readFileSync } from "node:fs";
 * import { verifyDocument } from "cairn-ledger/client/documents";
 *
 * export async function findSender(file: string): Promise<string> {
 *   const json = (path: string): unknown => JSON.parse(readFileSync(path, "utf8"));
 *   return (await verifyDocument(createReadStream(file), json("proof.json"), json("genesis.json"))).by;
 * }
 */
export async function verifyDocument(
  content: DocumentContent,
  proof: unknown,
  genesis: unknown,
  changes: unknown = [],
): Promise<DocumentRecord & { readonly id: string; readonly height: number; readonly time: number }> {
  const { format, id, salt, proof: saved } = isObject(proof) ? proof : {};
  if (format !== FORMAT || !isDocumentId(id) || !isSalt(salt))
    throwNotProven("this is no proof of a document; cairn documents prove makes one");
  const verdict = await checkSaved(saved, genesis, changes, { collection: RECORDS_COLLECTION, key: id }).catch(
    (error: unknown) => throwNotProven(formatShortMessage(error)),
  );
  if (verdict.kind !== "state")
    throwNotProven(`the proof is not valid: ${verdict.kind === "nothing" ? verdict.why : "it shows no state"}`);
  const { value: record, height, time } = toProvenEntry<DocumentRecord>(verdict.proven);
  if (!record || `${record.by}-${record.hash}` !== id) throwNotProven("the proof shows no document with this id");
  const hash = new ContentHash(salt, record);
  for await (const chunk of readContentChunks(content)) hash.add(chunk);
  if (!hash.matches(record)) throwNotProven("the file is not the document that the proof names");
  return { ...record, id, height, time };
}

function throwNotProven(why: string): never {
  throw new DocumentError("NOT_PROVEN", why);
}
