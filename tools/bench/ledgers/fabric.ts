/** Finds the binaries of Hyperledger Fabric and their driver, tools/fabric, which exists only in a source checkout. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { InvalidArgumentError } from "@commander-js/extra-typings";
import { PACKAGE } from "../project.ts";
import type { LedgerMember, Place, StartLedger } from "./ledger.ts";

const DRIVER = join(PACKAGE, "tools", "fabric");
const BINARIES = ["peer", "orderer", "configtxgen", "cryptogen", "osnadmin"];

/** Reads the value of `--fabric`. */
export function findBinaries(dir: string): string {
  if (!existsSync(DRIVER))
    throw new InvalidArgumentError(
      "Fabric needs a checkout of Cairn, because the installed package lacks its driver; see tools/fabric/README.md there",
    );
  const missing = BINARIES.filter((name) => !existsSync(join(dir, name)));
  if (missing.length > 0)
    throw new InvalidArgumentError(`must be a folder with the binaries of Fabric 3.1, but lacks ${missing.join(", ")}`);
  if (!existsSync(join(DRIVER, "node_modules")))
    throw new InvalidArgumentError(`the driver of Fabric is not installed; run npm ci in ${DRIVER}`);
  return resolve(dir);
}

export async function prepareFabric(binaries: string): Promise<StartLedger> {
  const driver = (await import(pathToFileURL(join(DRIVER, "network.ts")).href)) as {
    startFabric(binaries: string, place: Place): Promise<LedgerMember[]>;
  };
  return (place) => driver.startFabric(binaries, place);
}
