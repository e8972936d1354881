/**
 * Simulates a producer's key rotation, as a real node performs it. A simulated node cannot change its key, so a stopped
 * spare follower represents the new key. It takes over the producer's disks when the replica requests the switch.
 */
import type { Cluster } from "./cluster.ts";

export interface Rotation {
  /** Index of the node that currently runs on the producer's data directory. */
  readonly holder: number;
  readonly isRetired: boolean;
}

/** Time that a node needs to restart. */
const RESTART_MS = 100;

/** Prepares a producer's rotation to the key of `spare`. The caller proposes the producer change. */
export function prepareKeyRotation({ simulation }: Cluster, producer: number, spare: number): Rotation {
  const [old, next] = [simulation.node(producer), simulation.node(spare)];
  const { queue, oracles } = simulation;
  const rotation = { holder: producer, isRetired: false };
  simulation.crash(spare);
  old.otherKey = { role: "next", key: next.key };
  // Tell the admission oracle that the old key is admitted, because the new key's admission also covers the old key
  // until the switch.
  simulation.admission?.everAdmitted.add(old.key);
  oracles.shareVoteRecord(old, next);
  const switchKeys = (): void => {
    simulation.crash(producer);
    Object.assign(next, { disk: old.disk, stateDisk: old.stateDisk, snapshotDisk: old.snapshotDisk });
    next.otherKey = { role: "former", key: old.key };
    simulation.admission?.copyAdmissionsToNextKey(producer, spare);
    oracles.onKeyRotation(old, next);
    rotation.holder = spare;
    queue.schedule(queue.now + 1_000 * RESTART_MS, () => simulation.start(spare));
  };
  simulation.listeners.push({
    onStep: (node, _, effects) => {
      const { life } = node;
      for (const effect of effects) {
        if (effect.kind !== "rotateKey" || rotation.isRetired || (node !== old && node !== next)) continue;
        if (effect.step === "switch") queue.schedule(queue.now, () => node.life === life && switchKeys());
        else [node.otherKey, rotation.isRetired] = [undefined, true];
      }
    },
  });
  return rotation;
}
