/** BFT producers at rest, whose leader a test then plays itself, with that leader's key alone. */
import type { Block } from "../../../../chain/block/block.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import {
  type Cluster,
  type ClusterOptions,
  createByzantineToolkit,
  openBftCluster,
} from "../../../../tools/sim/scenarios/cluster.ts";

/** @param before runs while the leader is still honest */
export function withFaultyLeader(options: ClusterOptions = {}, before?: (cluster: Cluster) => void, producers = 4) {
  const cluster = openBftCluster(producers, options);
  cluster.commit(cluster.listOtherNodes(cluster.leader)[0] as number, 3);
  before?.(cluster);
  cluster.awaitConvergence();
  cluster.advance(5_000);
  const byzantine = cluster.leader;
  const honest = cluster.listOtherNodes(byzantine) as [number, number, number, ...number[]];
  const toolkit = createByzantineToolkit(cluster, byzantine);
  const peer = cluster.replaceWithScriptedPeer(byzantine);
  for (const each of honest) peer.connect(each);
  return {
    cluster,
    byzantine,
    honest,
    toolkit,
    peer,
    timeMs: (): number => Math.floor(cluster.node(honest[0]).timeMs),
    /** Sends a block to all honest nodes, unasked or as the answer to a request. */
    show: (block: Block, requested = false): void => {
      peer.heard.length = 0;
      for (const to of honest) peer.sendFrame(to, "chain", encodeBlockFrame(block, requested));
    },
    tell: (payload: Uint8Array): void => {
      for (const to of honest) peer.unicast(to, "urgent", payload);
    },
  };
}
