/** Signs blocks, acks and votes for all producers of a chain that is made without a network. */
import type { Configuration } from "../../chain/producers/configuration.ts";
import type { EngineName } from "../../chain/producers/engineName.ts";
import {
  computeMajority,
  endsJointConsensus,
  isMember,
  isParentOfNewEngine,
  listConfigurations,
  type ProducerSets,
} from "../../chain/producers/producerSets.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import type { Genesis } from "../../chain/genesis.ts";
import type { BlockTemplate } from "../../chain/blockBuilder.ts";
import { encodeQuorumCertificate, encodeHandoffJustification } from "../../consensus/bft/certificates.ts";
import { hashVote } from "../../consensus/messages/bft.ts";
import { bftRecordMessage } from "../../consensus/bft/bftVoteRecord.ts";
import { getViewLeader, getQuorumSize } from "../../consensus/bft/safetyRules.ts";
import { certificateMessage } from "../../consensus/certificate.ts";
import { hashSignedContent } from "../../consensus/messages/engineMessages.ts";
import { raftRecordMessage } from "../../consensus/raft/raftVoteRecord.ts";
import type { NodeKey } from "../../src/directory/keys.ts";

export interface OfflineConsensusSigner {
  /** Returns the consensus fields of the block after `parent`, and the key of that block's leader. */
  getConsensusFields(parent: BlockNode): Pick<BlockTemplate, "view" | "irreversibleHeight" | "entry" | "proof"> & {
    readonly leader: NodeKey;
  };
  /** Returns a certificate that proves a block irreversible, with the minimum number of signatures. */
  makeCertificate(node: BlockNode): Uint8Array;
  /** Returns the vote record of a producer whose last vote was for this block. */
  makeVoteRecord(node: BlockNode): Uint8Array;
}

/** An encoded commit certificate, and the height of the block that it certifies. */
interface LatestCertificate {
  readonly height: number;
  readonly bytes: Uint8Array;
}
const NO_CERTIFICATE: LatestCertificate = { height: 0, bytes: new Uint8Array(0) };

/**
 * Creates the signer of blocks and votes for all producers.
 * @param keys keys of the initial producers in their order, then of producers that join later
 * @param view view of the first blocks. Under BFT it must be 1, since view 1 directly follows the genesis block
 * @param last after an engine change: the new engine, and the certificate of the previous engine's last block; default:
 * the genesis engine
 */
export function createConsensusSigner(
  genesis: Genesis,
  keys: readonly NodeKey[],
  view: number,
  last?: { readonly engine: EngineName; readonly certified: LatestCertificate },
): OfflineConsensusSigner {
  const { engine, certified } = last ?? { engine: genesis.engine, certified: NO_CERTIFICATE };
  return engine === "bft"
    ? createBftSigner(genesis, keys, certified)
    : createRaftSigner(genesis, keys, view, certified);
}

function createRaftSigner(
  { chainId }: Genesis,
  keys: readonly NodeKey[],
  firstView: number,
  certified: LatestCertificate,
): OfflineConsensusSigner {
  let newest = certified;
  const leaderIn = (sets: ProducerSets): NodeKey => keys.find(({ publicKey }) => isMember(sets, publicKey)) as NodeKey;
  return {
    getConsensusFields: (parent) => ({
      view: parent.height === 0 ? firstView : getChildView(parent),
      leader: leaderIn(parent.setsAfter),
      irreversibleHeight: newest.height,
      proof:
        endsJointConsensus(parent.setsAfter, newest.height) || isParentOfNewEngine(parent) ? newest.bytes : undefined,
    }),
    makeCertificate: ({ height, view, id, block, sets }) => {
      const digest = hashSignedContent(chainId, { kind: "ack", content: { view, height, id } });
      const acks = selectQuorumKeys(sets, keys, computeMajority).map((key) => ({
        signer: key.publicKey,
        position: 0,
        signature: key.sign(digest),
      }));
      const encoded = certificateMessage.encode({ view, path: [block.headerBytes], acks });
      newest = { height, bytes: Uint8Array.from(encoded) };
      return encoded;
    },
    makeVoteRecord: ({ height, view, id, sets }) =>
      raftRecordMessage.encode({ view, votedFor: leaderIn(sets).publicKey, ackedHead: { view, height, id } }),
  };
}

function createBftSigner(
  { chainId }: Genesis,
  keys: readonly NodeKey[],
  certified: LatestCertificate,
): OfflineConsensusSigner {
  let newest = certified;
  const signCertificate = (commit: boolean, { height, view, id, block, sets }: BlockNode): Uint8Array<ArrayBuffer> => {
    const digest = hashVote(chainId, commit, { view, height, id });
    const signatures = selectQuorumKeys(sets, keys, getQuorumSize)
      .map((key) => ({ signer: sets.members.indexOf(key.publicKey), signature: key.sign(digest) }))
      .sort((a, b) => a.signer - b.signer);
    return Uint8Array.from(encodeQuorumCertificate(commit, block.headerBytes, signatures));
  };
  const entryAfter = (parent: BlockNode): Uint8Array | undefined => {
    if (parent.height === certified.height) return encodeHandoffJustification(new Uint8Array(0));
    return parent.block.header.closing ? encodeHandoffJustification(signCertificate(false, parent)) : undefined;
  };
  return {
    getConsensusFields: (parent) => ({
      view: getChildView(parent),
      leader: getKeyPair(keys, getViewLeader(parent.setsAfter, getChildView(parent))),
      irreversibleHeight: newest.height,
      entry: entryAfter(parent),
      proof: newest.height > parent.block.header.irreversibleHeight ? newest.bytes : undefined,
    }),
    makeCertificate: (node) => {
      newest = { height: node.height, bytes: signCertificate(true, node) };
      return newest.bytes;
    },
    makeVoteRecord: (node) => {
      const { height, view, id } = node;
      const ref = { view, height, id };
      return bftRecordMessage.encode({
        view,
        viewChangeSent: 0,
        lastPrepared: ref,
        highQc: ref,
        highQcBytes: signCertificate(false, node),
        lastCommitted: ref,
        ackedHead: ref,
      });
    },
  };
}

/**
 * Returns the view of a block's child: the next view if the block's `closing` flag ends its view, otherwise the same
 * view.
 */
function getChildView({ view, block }: BlockNode): number {
  return view + (block.header.closing ? 1 : 0);
}

/** Returns enough keys to form a quorum in each producer set. */
function selectQuorumKeys(
  sets: ProducerSets,
  keys: readonly NodeKey[],
  needed: (configuration: Configuration) => number,
): NodeKey[] {
  const signers = listConfigurations(sets).flatMap((set) => {
    const inSet = keys.filter(({ publicKey }) => set.producers.includes(publicKey));
    return inSet.slice(0, needed(set));
  });
  return [...new Set(signers)];
}

function getKeyPair(keys: readonly NodeKey[], publicKey: string): NodeKey {
  const found = keys.find((key) => key.publicKey === publicKey);
  if (found === undefined) throw new Error(`the key of ${publicKey} is not here`);
  return found;
}
