/** Fetches the proofs of all changes of the producers from a node. */
import type { ProducersProof } from "../../../consensus/proofs/producersProof.ts";
import type { CairnClient } from "../../client/index.ts";
import { allChanges } from "../../client/light/allChanges.ts";
import { isListOf, isObject, isText } from "../../client/shape.ts";
import { SourceError } from "./error.ts";

/** Each proof begins where the one before ends. Rejects with a ClientError or a SourceError. */
export async function changesOf(client: CairnClient): Promise<readonly ProducersProof[]> {
  const proofs = await allChanges((path) => client.get(path, {}, isProof));
  if (!proofs.ok) throw new SourceError("noProof", proofs.error);
  return proofs.value;
}

/** Checks the fields that {@link allChanges} reads. */
function isProof(value: unknown): value is ProducersProof {
  const isChange = (change: unknown): change is unknown => isObject(change) && isText(change["header"]);
  return isObject(value) && isListOf(value["changes"], isChange);
}
