/** The keys that sign proposals, and what a producer reads from its directory for that. */
import { join } from "node:path";
import { NODE_FILES } from "../directory/directory.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { type NodeKey, readNodeKey, readPublicKey } from "../directory/keys.ts";
import { Failure, orFail } from "../system/failure.ts";
import { clausesIn, governanceKeyOf } from "../../chain/producers/clauses.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { shortName } from "../../chain/producers/producerDifference.ts";
import type { Signer as PromptSigner } from "../../consensus/replica/gossip/signedProposal.ts";
import type { Terms } from "../../chain/producers/terms.ts";
import { openSigner, type Signer } from "../directory/signing/signer.ts";
import { printable } from "../system/shownText.ts";

export function genesisIn(dir: string): GenesisFile {
  return orFail(readGenesisFile(join(dir, NODE_FILES.genesis)));
}

/** Reads a directory's genesis. Throws a Failure if it belongs to another chain. */
export function genesisFor(dir: string, chainId: string): GenesisFile {
  const genesis = genesisIn(dir);
  if (genesis.chainId === chainId) return genesis;
  throw new Failure("invalid", `${dir} is of chain ${genesis.chainId}, the proposal is for chain ${chainId}`);
}

/**
 * The keys that sign for a command: the given one, or else the node keys of the directories. Throws a Failure if a directory is
 * of another chain.
 */
export function signersFor(dirs: readonly string[], chainId: string, given: Signer | undefined): Signer[] {
  for (const dir of dirs) genesisFor(dir, chainId);
  return given === undefined ? dirs.map((dir) => openSigner(join(dir, NODE_FILES.key))) : [given];
}

/** The public key of a directory's node; undefined if the directory has only a genesis, as an officer's may. */
export function nodeKeyIn(dir: string): string | undefined {
  const key = readPublicKey(join(dir, NODE_FILES.key));
  return key.ok ? key.value : undefined;
}

export type Governing = { readonly producers: readonly ProducerEntry[]; readonly terms?: Terms | undefined };

/** The producers in force, each with its governance key if it has one. */
export function governedProducers({ producers, terms }: Governing): (ProducerEntry & { governanceKey?: string })[] {
  const clauses = clausesIn(terms?.clauses);
  return producers.map(({ key, name, address }) => {
    const governanceKey = governanceKeyOf(clauses, key);
    return { key, name, address, ...(governanceKey !== undefined && { governanceKey }) };
  });
}

/** Throws a Failure if a producer signs with its node key although it has a governance key. */
export function requireDeciding(keys: readonly Pick<Signer, "publicKey">[], now: Governing): void {
  for (const producer of governedProducers(now)) {
    if (producer.governanceKey === undefined || !keys.some(({ publicKey }) => publicKey === producer.key)) continue;
    const why = `${shortName(producer)} decides by its governance key ${producer.governanceKey}, not by its node key`;
    throw new Failure("refused", `${printable(why)}\nName that key with --key (docs/guides/signing.md)`);
  }
}

/** Adapts an asynchronous signer: `make` runs once to learn the digest, and again with the signature. */
export async function signedBy<T>(signer: Signer, make: (key: PromptSigner) => T): Promise<T> {
  const { publicKey } = signer;
  let digest: Uint8Array = new Uint8Array(0);
  make({ publicKey, sign: (asked) => (digest = asked) });
  const signature = await signer.sign(digest);
  return make({ publicKey, sign: () => signature });
}

export function keyIn(dir: string): NodeKey {
  return orFail(readNodeKey(join(dir, NODE_FILES.key)));
}
