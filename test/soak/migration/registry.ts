/** A consortium that runs version 1 of examples/registry, with many certificates in its first state. */
import { hash } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { application, collection } from "../../../src/application/index.ts";
import { openInstalledCode } from "../../../src/directory/findApplication.ts";
import { getGenesisStatePath } from "../../../src/directory/genesisStateFile.ts";
import { SnapshotReader } from "../../../chain/snapshot.ts";
import { toBinaryString } from "../../../base/bytes.ts";
import { StoredSnapshot } from "../../../src/storage/storedSnapshot.ts";
import { GenesisStateBuilder } from "../../../src/directory/genesisStateBuilder.ts";
import { FILE_MODES } from "../../../src/system/ownership.ts";
import { PACKAGE, writeProject } from "../../../tools/bench/project.ts";
import { ensureCachedChain } from "../../../tools/bench/years/chainCache.ts";
import { Consortium } from "../../../tools/consortium/consortium.ts";
import { OfflineChainBuilder } from "../../../tools/network/offlineChainBuilder.ts";
import { openDirectory } from "../../../tools/network/offlineChain.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import type { SoakOptions } from "../underLoad.ts";

export const PRODUCERS = 4;
const EXAMPLE = join(PACKAGE, "examples", "registry");
export const SECOND_VERSION = join(EXAMPLE, "src", "upgrade.ts");
const PROGRESS_ENTRIES = 100_000;

/** Returns the certificate with a number. Ids and expiry dates are scattered, so that writes fall on both sides of a cursor. */
export function describeCertificate(number: number) {
  const documentHash = hash("sha256", `document ${number}`);
  const [organisation, serial] = [`node${number % PRODUCERS}`, `${documentHash.slice(-4)}-${number}`];
  const fields = {
    title: number % 3 === 0 ? "Inspection of a lift" : "Master of Science",
    documentHash,
    holderHash: hash("sha256", `holder ${number}`),
    expiresAt: 2 ** 42 + Number.parseInt(documentHash.slice(8, 16), 16),
  };
  const stored = { ...fields, organisation, issuer: `${organisation}/office`, issuedAt: number, revoked: null };
  return { id: `${organisation}/${serial}`, input: { serial, ...fields }, stored };
}

/** Founds the consortium unless the folder `dir` has it. Only the first producer gets a state.db. @returns its directory */
export function provideRegistry(options: Pick<SoakOptions, "dir" | "entries" | "port" | "note">): Promise<string> {
  const kept = join(options.dir, `registry-${options.entries}`);
  return ensureCachedChain(kept, async () => {
    const { nodes } = await Consortium.bootstrap({
      dir: kept,
      producers: PRODUCERS,
      followers: 0,
      basePort: options.port,
      module: writeFirstVersion(),
      onFounded: (genesisFile) => addCertificates(genesisFile, options),
    });
    options.note("  making state.db");
    await makeDatabases(nodes.map(({ node }) => node.dir));
    return nodes.map(({ node }) => node);
  });
}

/** Writes a project with the paths of the frozen copy, which a proposal compares with the code in force. */
function writeFirstVersion(): string {
  const project = scratchDirectory();
  writeProject(project, "");
  cpSync(join(EXAMPLE, "frozen", "1", "src"), join(project, "src"), { recursive: true });
  return join(project, "src", "application.ts");
}

/** Makes state.db and an empty block. */
async function makeDatabases(dirs: readonly string[]): Promise<void> {
  const directories = dirs.map(openDirectory);
  const [{ dir, genesis }] = directories;
  const code = openInstalledCode(genesis.application.name, undefined, dir).application;
  const keys = directories.map(({ key }) => key);
  const filler = await OfflineChainBuilder.open({ dir, genesis, application: code, keys, view: 1 });
  try {
    await filler.commitBlocks([filler.makeBlock(0)], true);
  } finally {
    await filler.close();
  }
}

/** Adds the certificates to genesis.state. They are written outside the engine, which is much faster. */
function addCertificates(genesisFile: string, { entries, note }: Pick<SoakOptions, "entries" | "note">): void {
  const genesis = JSON.parse(readFileSync(genesisFile, "utf8"));
  const certificates = collection<ReturnType<typeof describeCertificate>["stored"]>()
    .index("issuedAt", ({ issuedAt }) => issuedAt)
    .index("document", ({ documentHash }) => documentHash);
  const filler = application("registry", { certificates }).setUp((parts) => {
    for (let number = 0; number < entries; number++) {
      const { id, stored } = describeCertificate(number);
      parts.certificates.set(id, stored);
      if ((number + 1) % PROGRESS_ENTRIES === 0) note(`  ${number + 1} certificates are written`);
    }
  });
  const state = new GenesisStateBuilder();
  try {
    {
      using founded = StoredSnapshot.open(getGenesisStatePath(genesisFile));
      const reader = new SnapshotReader();
      for (const part of founded.readParts())
        for (const { key, value } of reader.add(part).value) state.put(toBinaryString(key), value);
    }
    filler.initialize(null, state, 1);
    const stateFile = state.write(getGenesisStatePath(genesisFile), FILE_MODES.ownerOnly);
    writeFileSync(genesisFile, JSON.stringify({ ...genesis, application: { ...genesis.application, stateFile } }));
  } finally {
    state.close();
  }
}
