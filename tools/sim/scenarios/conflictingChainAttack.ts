/**
 * Simulates an attacker who holds the keys of some nodes and builds a conflicting chain with them. That chain comes
 * from a second simulation with the same genesis. The attacker presents it to a node of the first simulation by
 * relaying the messages of a real node of the second.
 */
import { concatBytes } from "../../../base/bytes.ts";
import type { Lane } from "../../../net/types.ts";
import type { ScriptedPeer } from "./scriptedPeer.ts";
import type { Cluster } from "./cluster.ts";

/** Interval at which messages are passed between the two simulations, ms. */
const RELAY_INTERVAL_MS = 10;

export class ConflictingChainAttack {
  readonly #cluster: Cluster;
  readonly #home: Cluster;
  readonly #byzantine: ScriptedPeer;
  readonly #victim: number;
  readonly #said: (readonly [Lane, Uint8Array])[] = [];
  #heard = 0;
  #isLinked = false;

  /**
   * Connects the attacker's simulation to the victim's.
   * @param home cluster that builds the conflicting chain
   * @param byzantine index of the node that presents that chain. It runs in `home`, and replaces the node of `cluster`
   * with this index
   */
  constructor(cluster: Cluster, home: Cluster, byzantine: number, victim: number) {
    this.#cluster = cluster;
    this.#home = home;
    this.#byzantine = cluster.replaceWithScriptedPeer(byzantine);
    this.#victim = victim;
    const victimKey = cluster.node(victim).key;
    home.simulation.listeners.push({
      onStep: (node, _, effects) => {
        if (node.index !== byzantine) return;
        for (const effect of effects)
          if (effect.kind === "send" && effect.to === victimKey)
            this.#said.push([effect.lane, concatBytes(...effect.parts)]);
      },
    });
  }

  /** Runs both clusters, and keeps the Byzantine node connected to the victim whenever the victim is up. */
  advance(ms: number, until: () => boolean = () => false): void {
    for (let passed = 0; passed < ms && !until(); passed += RELAY_INTERVAL_MS) {
      this.#connectToVictim();
      this.#relayFrames();
      this.#cluster.advance(RELAY_INTERVAL_MS);
    }
  }

  #connectToVictim(): void {
    if (this.#byzantine.isConnected(this.#victim) || !this.#cluster.node(this.#victim).isUp) return;
    const peer = this.#cluster.node(this.#victim).key;
    const node = this.#home.node(this.#byzantine.index);
    if (this.#isLinked) node.step({ kind: "peerDown", peer, broken: false });
    this.#isLinked = true;
    node.step({ kind: "peerUp", peer });
    this.#byzantine.connect(this.#victim);
  }

  #relayFrames(): void {
    const from = this.#cluster.node(this.#victim).key;
    for (; this.#heard < this.#byzantine.heard.length; this.#heard++) {
      const heard = this.#byzantine.heard[this.#heard];
      if (heard?.from !== this.#victim) continue;
      this.#home.node(this.#byzantine.index).step({ kind: "received", from, lane: heard.lane, frame: heard.frame });
    }
    this.#home.advance(RELAY_INTERVAL_MS);
    for (const [lane, frame] of this.#said.splice(0)) this.#byzantine.sendFrame(this.#victim, lane, frame);
  }
}
