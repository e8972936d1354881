/** Gets a packed file from a node, which may still be fetching it from its peers. */
import { setTimeout as sleep } from "node:timers/promises";
import { codeRoute } from "../api/upgrade.ts";
import { callRoute } from "../client/callRoute.ts";
import { type CairnClient, ClientError } from "../client/index.ts";
import { decodePackedFile, type Packed } from "../runtime/loading/packedFile.ts";
import { Failure } from "../system/failure.ts";

/** Time allowed for a running node to fetch the code file of a new proposal, ms. */
const FETCH_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 100;

/** Polls for a packed file while a node fetches it; undefined after the timeout. */
export async function pollForCode<T>(look: () => T | undefined | Promise<T | undefined>): Promise<T | undefined> {
  for (const until = Date.now() + FETCH_TIMEOUT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    const found = await look();
    if (found !== undefined || Date.now() >= until) return found;
  }
}

/** Downloads a packed file, and verifies its hash; undefined if the node lacks it. Throws a Failure or ClientError. */
export async function downloadCode(client: CairnClient, code: string): Promise<Packed | undefined> {
  const answer = await callRoute(client, codeRoute, { params: { hash: code } }).catch((error: unknown) => {
    if (error instanceof ClientError && error.details.nodeCode === "NO_CODE") return undefined;
    throw error;
  });
  if (answer === undefined) return undefined;
  const packed = decodePackedFile(Buffer.from(answer.text));
  if (packed.ok && packed.value.code === code) return packed.value;
  throw new Failure(
    "refused",
    `the node has sent a file that does not have the hash ${code}; ask another node with --url`,
  );
}
