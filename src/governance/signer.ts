/** Loads the keys that sign proposals, and the genesis, from a producer's directory. */
import { join } from "node:path";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { type NodeKey, readNodeKey, readPublicKey } from "../directory/keys.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { parseClauses, getGovernanceKey } from "../../chain/producers/clauses.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { formatShortName } from "../../chain/producers/producerDifference.ts";
import type { Signer as PromptSigner } from "../../consensus/gossip/signedProposal.ts";
import type { Terms } from "../../chain/producers/chainTerms.ts";
import { openSigner, type Signer } from "../directory/signing/signer.ts";
import { toPrintable } from "../system/displayText.ts";

export function readDirectoryGenesis(dir: string): GenesisFile {
  return unwrapOrFail(readGenesisFile(join(dir, NODE_FILES.genesis)));
}

/** Reads a directory's genesis. Throws a Failure if it belongs to another chain. */
export function readMatchingGenesis(dir: string, chainId: string): GenesisFile {
  const genesis = readDirectoryGenesis(dir);
  if (genesis.chainId === chainId) return genesis;
  throw new Failure("invalid", `${dir} is of chain ${genesis.chainId}, the proposal is for chain ${chainId}`);
}

/**
 * Returns the signers for a command: the `given` signer, or else the directories' node keys. Throws a Failure if a
 * directory belongs to another chain.
 */
export function resolveSigners(dirs: readonly string[], chainId: string, given: Signer | undefined): Signer[] {
  for (const dir of dirs) readMatchingGenesis(dir, chainId);
  return given === undefined ? dirs.map((dir) => openSigner(join(dir, NODE_FILES.key))) : [given];
}

/** Returns the public key of a directory's node; undefined if there is none, as in a directory with only a genesis. */
export function findNodePublicKey(dir: string): string | undefined {
  const key = readPublicKey(join(dir, NODE_FILES.key));
  return key.ok ? key.value : undefined;
}

export type ProducersAndTerms = { readonly producers: readonly ProducerEntry[]; readonly terms?: Terms | undefined };

/** The producers in force, each with its governance key if it has one. */
export function listProducersWithGovernanceKeys({
  producers,
  terms,
}: ProducersAndTerms): (ProducerEntry & { governanceKey?: string })[] {
  const clauses = parseClauses(terms?.clauses);
  return producers.map(({ key, name, address }) => {
    const governanceKey = getGovernanceKey(clauses, key);
    return { key, name, address, ...(governanceKey !== undefined && { governanceKey }) };
  });
}

/** Throws a Failure if a producer signs with its node key although it has a governance key. */
export function requireGovernanceKeys(keys: readonly Pick<Signer, "publicKey">[], now: ProducersAndTerms): void {
  for (const producer of listProducersWithGovernanceKeys(now)) {
    if (producer.governanceKey === undefined || !keys.some(({ publicKey }) => publicKey === producer.key)) continue;
    const why = `${formatShortName(producer)} decides by its governance key ${producer.governanceKey}, not by its node key`;
    throw new Failure("refused", `${toPrintable(why)}\nName that key with --key (docs/guides/signing.md)`);
  }
}

/**
 * Runs `make`, which signs synchronously, with an asynchronous signer: once to learn the digest, and again with the
 * signature.
 */
export async function signWithAsyncSigner<T>(signer: Signer, make: (key: PromptSigner) => T): Promise<T> {
  const { publicKey } = signer;
  let digest: Uint8Array = new Uint8Array(0);
  make({ publicKey, sign: (asked) => (digest = asked) });
  const signature = await signer.sign(digest);
  return make({ publicKey, sign: () => signature });
}

export function readNodeKeyFromDirectory(dir: string): NodeKey {
  return unwrapOrFail(readNodeKey(join(dir, NODE_FILES.key)));
}
