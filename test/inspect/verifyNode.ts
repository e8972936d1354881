/** Verifies the directory of a node with the built-in application, by its own genesis. */
import { join } from "node:path";
import { unwrapOrFail } from "../../src/system/failure.ts";
import { readGenesisFile } from "../../src/directory/genesisFile.ts";
import type { OnProgress, VerificationReport } from "../../src/inspect/verificationReport.ts";
import { verifyDirectory } from "../../src/inspect/verifyDirectory.ts";
import { createKvApplication } from "../../src/kv/kv.ts";

export function verifyNode(
  dir: string,
  audit?: string,
  onProgress: OnProgress = () => undefined,
): Promise<VerificationReport> {
  const genesis = unwrapOrFail(readGenesisFile(join(dir, "genesis.json")));
  return verifyDirectory(dir, genesis, createKvApplication(), onProgress, audit);
}
