/** Proofs of producer changes, which accompany other proofs so that the genesis suffices to verify them. */
import { fromBase64Url } from "../../base/base64url.ts";
import { headerMessage } from "../../chain/block/header.ts";
import { CHANGES_MAX, type ProducersProof } from "../../consensus/proofs/producerChangeProof.ts";
import type { NodeApi } from "../node/apiTypes.ts";

/**
 * Size limit of the proofs as JSON, enough for about 500 changes of a four-producer set. Above this limit, responses
 * omit the proofs.
 */
const CHANGES_MAX_BYTES = 1024 * 1024;

/** Caches the proofs of producer changes, because building one reads two blocks. */
export class ProducerChangeProofCache {
  readonly #api: Pick<NodeApi, "producersProof">;
  #proofs: readonly ProducersProof[] = [];
  #bytes = 0;

  constructor(api: Pick<NodeApi, "producersProof">) {
    this.#api = api;
  }

  /** Builds the response field `producers` with the proofs of all producer changes that this node can prove. */
  async buildProducersProofField(): Promise<{ readonly producers?: ProducersProof[] }> {
    while (this.#bytes <= CHANGES_MAX_BYTES) {
      const known = this.#proofs;
      const last = known.at(-1);
      // If the last proof has fewer than CHANGES_MAX changes, rebuild it to include the newer changes, so that only the
      // last proof is ever partial.
      const isFull = last === undefined || last.changes.length === CHANGES_MAX;
      const newer = await this.#api.producersProof(last === undefined ? 0 : getLastChangeHeight(last));
      if (!("proof" in newer) || newer.proof.changes.length === 0) break;
      const answer = isFull ? newer : await this.#api.producersProof(last.above);
      if (!("proof" in answer)) break;
      // Start over if a concurrent request updated the cached proofs meanwhile.
      if (this.#proofs !== known) continue;
      this.#proofs = [...(isFull ? known : known.slice(0, -1)), answer.proof];
      this.#bytes = JSON.stringify(this.#proofs).length;
    }
    return this.#proofs.length === 0 || this.#bytes > CHANGES_MAX_BYTES ? {} : { producers: [...this.#proofs] };
  }
}

/** Returns the height of the block that began the last producer change in a proof. */
function getLastChangeHeight({ changes }: ProducersProof): number {
  const header = headerMessage.decode(fromBase64Url(changes.at(-1)?.header ?? "") ?? new Uint8Array(0));
  if (!header.ok) throw new Error("the header of a change of the producers does not decode");
  return header.value.height;
}
