/** Fetches from a node the proofs of all producer set changes. */
import type { ProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { producersProofRoute } from "../../api/proofs.ts";
import { callRoute } from "../../client/callRoute.ts";
import type { CairnClient } from "../../client/index.ts";
import { fetchProducerChanges } from "../../client/light/producerChanges.ts";
import { unwrapOrFail } from "../../system/failure.ts";

/** Fetches consecutive proofs that cover all producer changes. Rejects with a ClientError or a Failure. */
export async function fetchProducerChangeProofs(client: CairnClient): Promise<readonly ProducersProof[]> {
  const proofs = await fetchProducerChanges((above) => callRoute(client, producersProofRoute, { query: { above } }));
  return unwrapOrFail(proofs, "refused");
}
