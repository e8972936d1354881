/**
 * Fetches a node's proofs of all producer changes, without verifying them, so that they can be saved with another
 * proof.
 */
import { fromBase64Url } from "../../../base/base64url.ts";
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import { ALL_PROOFS_MAX_BYTES, type ProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";

/** Maximum number of responses, in case a node invents endless changes. Each response has up to 32 changes. */
const RESPONSES_MAX = 4_096;

/**
 * Fetches the proofs of all producer changes, page by page.
 * @param ask fetches the node's proof of the changes that began above a height
 * @returns consecutive proofs, or an error message
 */
export async function fetchProducerChanges(
  ask: (above: number) => Promise<ProducersProof>,
): Promise<Result<readonly ProducersProof[], string>> {
  const proofs: ProducersProof[] = [];
  for (let above = 0, characters = 0; proofs.length <= RESPONSES_MAX && characters <= ALL_PROOFS_MAX_BYTES;) {
    const proof = await ask(above);
    const last = proof.changes.at(-1);
    if (last === undefined) return ok(proofs);
    const header = headerMessage.decode(fromBase64Url(last.header) ?? EMPTY_BYTES);
    if (!header.ok) return err("the node's proof has an invalid header: ask another node");
    if (header.value.height <= above) return ok(proofs);
    proofs.push(proof);
    above = header.value.height;
    characters += JSON.stringify(proof).length;
  }
  return err("the node shows more changes of the producers than a file can hold: ask another node");
}
