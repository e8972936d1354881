/** Helpers for benchmarks with a custom application: they write its project and sign its transactions. */
import { randomBytes } from "node:crypto";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { toHex } from "../../base/bytes.ts";
import { NONCE_BYTES } from "../../chain/constants.ts";
import { computeTransactionId, prepareForSigning } from "../../chain/block/transaction.ts";
import { encodePayload } from "../../src/application/json.ts";
import type { ChosenApplication } from "../../src/directory/genesisApplication.ts";
import { loadApplication } from "../../src/runtime/loading/loadApplication.ts";
import type { NodeKey } from "../../src/directory/keys.ts";
import type { PreparedTransaction } from "../../src/client/index.ts";
import { CAIRN } from "../network/processes.ts";

export const PACKAGE = join(CAIRN, "..", "..");
const EXPIRES_MS = 50_000;

/**
 * Writes a project with an application and the packages that it imports.
 * @param source a TypeScript module
 * @param cairn directory of the package that the application imports
 * @returns the path of the module
 */
export function writeProject(dir: string, source: string, cairn = PACKAGE): string {
  const packages = join(dir, "node_modules");
  mkdirSync(packages);
  const zod = dirname(createRequire(join(cairn, "package.json")).resolve("zod/package.json"));
  symlinkSync(cairn, join(packages, "cairn-ledger"), "junction");
  symlinkSync(zod, join(packages, "zod"), "junction");
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  const module = join(dir, "application.ts");
  writeFileSync(module, source);
  return module;
}

/** Writes a project, and loads its application. */
export function makeProject(dir: string, source: string): ChosenApplication {
  const module = writeProject(dir, source);
  const application = loadApplication(module, dir);
  if (!application.ok) throw new Error(application.error);
  return { application: application.value, module, initialState: null };
}

export function signOperations(
  chainId: string,
  key: NodeKey,
  operations: unknown,
  expiresInMs = EXPIRES_MS,
): PreparedTransaction {
  return signPayload(chainId, key, encodePayload(operations), Date.now() + expiresInMs);
}

export function signPayload(
  chainId: string,
  key: NodeKey,
  payload: Uint8Array,
  expiresAt: number,
): PreparedTransaction {
  const content = { payload, nonce: randomBytes(NONCE_BYTES), expiresAt };
  const { digest, encode } = prepareForSigning(chainId, content, key.publicKey);
  const bytes = encode(key.sign(digest));
  return { id: toHex(computeTransactionId(bytes)), bytes, expiresAt };
}
