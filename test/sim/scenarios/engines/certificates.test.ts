/** When a leader makes certificates under Raft and VSR, and of which signatures [S14]. */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { encodeBlockParts } from "../../../../chain/block/block.ts";
import { decodeSyncMessage } from "../../../../consensus/sync/streamMessages.ts";
import { SeededRandom } from "../../../../tools/sim/world/seededRandom.ts";
import { withInvalidSignature, BadSignatureProducer } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

/** Longer than a leader waits until it makes the next certificate, writes it down and sends a heartbeat. */
const SOON_MS = 300;

/** Ids of the blocks whose certificates a node has written down since this call. */
function certifiedOn(cluster: Cluster, index: number): ReadonlySet<string> {
  const ids = new Set<string>();
  cluster.simulation.listeners.push({
    onPersist: (node, { irreversible }) => {
      for (const each of [irreversible, irreversible?.below])
        if (node.index === index && each !== undefined && each.certificate.length > 0) ids.add(each.id);
    },
  });
  return ids;
}

describe.each(["raft", "vsr"] as const)("certificates of a leader, %s", (engine) => {
  it("A busy leader certifies some blocks, and soon the last one, also on its disk", () => {
    const cluster = Cluster.open(3, { engine });
    const { leader } = cluster;
    const certified = certifiedOn(cluster, leader);
    cluster.growChain(leader, 20);
    cluster.advance(SOON_MS);
    expect(certified).toContain(cluster.head(leader).id);
    expect(certified.size).toBeLessThan(15);
  });

  it("A wrong signature holds up the certificate and not the block, until the leader gets a right one", () => {
    const cluster = Cluster.open(3, { engine });
    const { leader, simulation } = cluster;
    const [signer, absent] = cluster.listOtherNodes(leader) as [number, number];
    const { key } = cluster.node(signer);
    cluster.crash(absent);
    cluster.advance(SOON_MS);
    const certified = certifiedOn(cluster, leader);
    const missigning = new BadSignatureProducer(signer, 1, simulation.genesis.chainId, new SeededRandom(1));
    cluster.interceptFrames(signer, (lane, parts) => missigning.rewriteFrame(lane, parts));
    simulation.oracles.allowAccusation(key);
    cluster.commit(leader);
    cluster.advance(SOON_MS);
    const { id } = cluster.head(leader);
    expect([cluster.height(leader), [...certified]]).toEqual([cluster.head(leader).height, []]);
    expect(cluster.height(signer)).toBeLessThan(cluster.height(leader));
    missigning.onHeal();
    cluster.advance(SOON_MS);
    expect([...certified]).toEqual([id]);
    expect(cluster.height(signer)).toBe(cluster.height(leader));
  });

  it("A block with an invalid signature is not stored or committed, even if its producer's own link brings it [S16]", () => {
    const cluster = Cluster.open(3, { engine });
    const { leader, simulation } = cluster;
    const damaged = new Set<string>();
    cluster.interceptFrames(leader, (lane, parts) => {
      const frame = concatBytes(...parts);
      const decoded = lane === "chain" ? decodeSyncMessage(frame) : undefined;
      if (decoded?.ok !== true || !("block" in decoded.value)) return [parts];
      damaged.add(decoded.value.block.id);
      return [[frame.subarray(0, 1), ...encodeBlockParts(withInvalidSignature(decoded.value.block))]];
    });
    simulation.oracles.allowAccusation(cluster.node(leader).key);
    const { height } = simulation.oracles.finality;
    cluster.submit(leader);
    cluster.advance(SOON_MS);
    expect(damaged).toContain(cluster.head(leader).id);
    expect(simulation.oracles.finality.height).toBe(height);
    for (const other of cluster.listOtherNodes(leader)) expect(cluster.head(other).height).toBe(height);
  });
});
