/** The transactions with which the fourth producer of `cairn bench faults` floods the others. */
import { randomBytes } from "node:crypto";
import { encodeList } from "../../../chain/block/byteList.ts";
import { encodeTransactionForward } from "../../../consensus/mempool/messages.ts";
import type { PreparedTransaction } from "../../../src/client/index.ts";
import type { NodeKey } from "../../../src/directory/keys.ts";
import { signOperations } from "../project.ts";
import type { Strategy } from "./strategies.ts";

/** Number of operations in a slow transaction: the maximum that a transaction may have. */
export const SLOW_OPERATIONS = 1_000;
/** Interval between the batches of transactions that the flooding producer sends to each other producer, ms. */
export const FLOOD_EVERY_MS = 50;
/** Lifetime of an expiring transaction, ms: long enough to arrive, but seldom long enough to get into a block. */
const EXPIRING_MS = 100;
const FORGED_BATCH = 500;

/** Signs a transaction in which an administrator registers new articles. */
export function signBulkImport(
  chainId: string,
  admin: NodeKey,
  operations: number,
  expiresInMs?: number,
): PreparedTransaction {
  const lot = randomBytes(6).toString("base64url");
  const calls = Array.from({ length: operations }, (_, index) => ({ register: { id: `${lot}${index}` } }));
  return signOperations(chainId, admin, calls, expiresInMs);
}

/** Returns a function that creates the payloads which the flooding producer forwards. */
export function makeFloodPayloadFactory(
  kind: NonNullable<Strategy["forwards"]>,
  chainId: string,
  admin: NodeKey,
): () => Uint8Array {
  const encode = (batch: readonly PreparedTransaction[]): Uint8Array =>
    encodeTransactionForward(encodeList(batch.map(({ bytes }) => bytes)));
  if (kind === "expiring") return () => encode([signBulkImport(chainId, admin, SLOW_OPERATIONS, EXPIRING_MS)]);
  // Only the last signature is invalid, so the receiver has to verify all of them.
  const valid = Array.from({ length: FORGED_BATCH - 1 }, () => signBulkImport(chainId, admin, 1));
  const payload = encode([...valid, signBulkImport("0".repeat(chainId.length), admin, 1)]);
  return () => payload;
}
