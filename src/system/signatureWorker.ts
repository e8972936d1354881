/**
 * A thread that verifies batches of signatures for `signatureThreadPool.ts`. It answers with one byte per signature: 1 if valid,
 * 0 if not.
 */
import { parentPort } from "node:worker_threads";
import { unpackSignatureClaims, verifySignature } from "./signatureCheck.ts";

parentPort?.on("message", (packed: ArrayBuffer) => {
  parentPort?.postMessage(Uint8Array.from(unpackSignatureClaims(packed), (claim) => Number(verifySignature(claim))));
});
