/** Manages the second key during a key rotation: reads the new or old key for the replica, retires the old one, and deletes it. */
import type { Ledger } from "../../chain/ledger.ts";
import { isMember, listConfigurations, type ProducerSets } from "../../chain/producers/producerSets.ts";
import type { SecondKey } from "../../consensus/protocol/options.ts";
import { deleteFormerKeys, readRotationKey, retireKey } from "../directory/rotationKey.ts";
import type { ChainReader } from "../storage/chain/chainReader.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { includesHonestProducer, type CurrentProducers } from "./currentProducers.ts";
import type { StartOptions } from "./startTypes.ts";

export class RotationKeyManager {
  readonly #options: Pick<StartOptions, "dir" | "key" | "log">;
  /** Producers whose latest admission check refused this node. */
  readonly #refusingProducers = new Set<string>();
  #faultTold: string | undefined;
  /** The final producer sets, a height at which they were in force, and whether the keys that they lack are deleted. */
  #final: { readonly sets: ProducerSets; readonly height: number; isCleared: boolean } | undefined;

  constructor(options: Pick<StartOptions, "dir" | "key" | "log">) {
    this.#options = options;
  }

  readRotationKey(): SecondKey | undefined {
    const { dir, key, log } = this.#options;
    const read = readRotationKey(dir, key);
    if (read.ok) {
      const other = read.value;
      return other && { role: other.role, key: other.key.publicKey, sign: (digest) => other.key.sign(digest) };
    }
    if (read.error !== this.#faultTold) log.write("error", "node", `cannot rotate its key: ${read.error}`);
    this.#faultTold = read.error;
    return undefined;
  }

  /**
   * Records whether a peer admitted this node. On a private chain, the other producers may finish this node's key
   * rotation without it, and then refuse its old key. The node would then never receive the blocks that make it switch
   * keys [K2].
   * @returns true if enough producers refuse the old key for at least one of them to be honest
   */
  recordAndCheckLockout(
    peer: string,
    isAdmitted: boolean,
    producers: Pick<CurrentProducers, "getRole" | "buildProducerSetView" | "sets">,
  ): boolean {
    if (isAdmitted) this.#refusingProducers.delete(peer);
    if (isAdmitted || producers.getRole(peer) !== "producer") return false;
    this.#refusingProducers.add(peer);
    const other = this.readRotationKey();
    if (other?.role !== "next") return false;
    const { waiting } = producers.buildProducerSetView();
    const isNamed =
      producers.getRole(other.key) === "producer" || waiting?.producers.some(({ key }) => key === other.key);
    return isNamed === true && includesHonestProducer(this.#refusingProducers, producers);
  }

  /**
   * Deletes former keys once no fork or restart can need them: an irreversible block has been made by producers that
   * include this node's key and exclude those keys, and this node's disk knows that the block is irreversible. A follower
   * keeps its former key, because the change that replaces that key may still fail.
   */
  deleteUnneededKeys({ irreversible }: Pick<Ledger, "irreversible">, disk: Pick<ChainReader, "readMeta">): void {
    const { dir, key, log } = this.#options;
    const { sets, setsAfter, height } = irreversible;
    if (this.#final?.sets.hash !== sets.hash) this.#final = { sets, height, isCleared: false };
    if (this.#final.isCleared || !isMember(sets, key.publicKey)) return;
    try {
      if ((disk.readMeta().irreversible?.height ?? 0) < this.#final.height) return;
      const inUse = [sets, setsAfter].flatMap(listConfigurations).flatMap(({ producers }) => producers);
      for (const file of deleteFormerKeys(dir, inUse)) log.write("info", "node", "has deleted a former key", { file });
    } catch (error) {
      log.write("warn", "node", `cannot delete its former keys, so delete former-*.key: ${getErrorMessage(error)}`);
    }
    this.#final.isCleared = true;
  }

  retireOldKey(): void {
    const { dir, key, log } = this.#options;
    const read = readRotationKey(dir, key);
    if (!read.ok || read.value?.role !== "former") return;
    try {
      log.write("info", "node", "has rotated its key; the old key is retired", { file: retireKey(dir, read.value) });
      this.#final = undefined;
    } catch (error) {
      log.write(
        "warn",
        "node",
        `cannot retire its old key, and tries again at the next start: ${getErrorMessage(error)}`,
      );
    }
  }
}
