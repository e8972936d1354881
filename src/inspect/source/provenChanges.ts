/** Fetches the proofs of all changes of the producers from a node. */
import type { ProducersProof } from "../../../consensus/proofs/producersProof.ts";
import { producersProofRoute } from "../../api/proofs.ts";
import { call } from "../../client/call.ts";
import type { CairnClient } from "../../client/index.ts";
import { allChanges } from "../../client/light/allChanges.ts";
import { SourceError } from "./error.ts";

/** Each proof begins where the one before ends. Rejects with a ClientError or a SourceError. */
export async function changesOf(client: CairnClient): Promise<readonly ProducersProof[]> {
  const proofs = await allChanges((above) => call(client, producersProofRoute, { query: { above } }));
  if (!proofs.ok) throw new SourceError("noProof", proofs.error);
  return proofs.value;
}
