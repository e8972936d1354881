/** Begins a verification or a restore with the snapshot of a backup, in place of the genesis. */
import type { Block } from "../../chain/block/block.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { ChainVerifier } from "../inspect/chainVerifier.ts";
import { makeScratch, removeScratch } from "../inspect/scratch.ts";
import { beginCheck, install } from "../snapshot/installSnapshot.ts";
import { ProvenCheck } from "../snapshot/snapshotCheck.ts";
import { readSnapshot, SnapshotError } from "../snapshot/snapshotFile.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { createChainDatabase } from "../storage/chain/chainSchema.ts";
import { decodeStored, decodeStoredFrontier, decodeStoredSets } from "../storage/chain/storedBlocks.ts";
import type { StoredBlock, StoredIrreversible } from "../../chain/stored.ts";
import type { Application } from "../../chain/execution/application.ts";
import type { GenesisFile } from "../directory/genesisFile.ts";
import { BASE_FILE, damaged } from "./backupFolder.ts";

interface Chain {
  readonly name: string;
  readonly genesis: GenesisFile;
  readonly application: Application;
}

/**
 * Installs a snapshot, and hands a verifier that goes on after it to `use`, which closes it. Rejects with a BackupError, a
 * StorageError, or the error of `use`.
 * @param dir has a chain.db without blocks; undefined: nothing is kept
 */
export async function fromBase<T>(
  chain: Chain,
  bytes: AsyncIterable<Uint8Array>,
  dir: string | undefined,
  use: (verifier: ChainVerifier) => Promise<T>,
): Promise<T> {
  const { name, genesis, application } = chain;
  const place = dir ?? makeScratch("cairn-verify-");
  try {
    if (dir === undefined) createChainDatabase(place, { chainId: genesis.chainId });
    const records = readSnapshot(bytes);
    const check = await beginCheck(records, () => application);
    // Only a quorum's signatures show that the producers and the code that it names are the chain's.
    if (!(check instanceof ProvenCheck) || check.genesis.chainId !== genesis.chainId)
      throw new SnapshotError("the producers of this chain have not signed it");
    await install(place, check, records, application, () => undefined);
    return await use(await verifierAfter(chain, place));
  } catch (error) {
    throw error instanceof SnapshotError ? damaged(`${name}/${BASE_FILE}`, error.message) : error;
  } finally {
    if (dir === undefined) removeScratch(place);
  }
}

async function verifierAfter({ genesis: file, application }: Chain, dir: string): Promise<ChainVerifier> {
  const genesis = toGenesis(file);
  const chain = ChainReader.open(dir, genesis.chainId);
  try {
    const { firstHeight = 1, irreversible } = chain.meta();
    const { height, frontier } = irreversible as StoredIrreversible;
    const blockAt = (at: number): Block => decodeStored(chain.file, chain.byHeight(at) as StoredBlock);
    return await ChainVerifier.start(genesis, application, undefined, dir, {
      block: blockAt(height),
      frontier: decodeStoredFrontier(chain.file, frontier),
      producerSets: decodeStoredSets(chain.file, genesis, chain.producerSets()),
      *recent() {
        for (let at = firstHeight; at <= height; at++) yield blockAt(at);
      },
    });
  } finally {
    chain.close();
  }
}
