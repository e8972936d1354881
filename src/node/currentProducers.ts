/** Tracks the producers at the node's head block, with their names and addresses, and dials them. */
import { computeFaultTolerance } from "../../chain/producers/producerDifference.ts";
import { NO_COST, restoreCapAccounts } from "../../chain/execution/capAccounts.ts";
import { readCaps } from "../../chain/producers/usageCaps.ts";
import { getLimitsInForce } from "../../chain/producers/clauses.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import {
  countRequiredApprovals,
  PRODUCER_SET_KEY,
  type ProducerEntry,
  type ProducerSetRecord,
  readProducerSetRecord,
  getPendingConfiguration,
} from "../../chain/producers/producerChange.ts";
import {
  decodeProducerSets,
  isMember,
  type ProducerSets,
  getProducerSetVersions,
} from "../../chain/producers/producerSets.ts";
import { getTermsInForce } from "../../chain/producers/chainTerms.ts";
import { findActiveVersion } from "../application/upgrading/migrationRecord.ts";
import { findMissingVersion, describeMissingVersion, type Versions } from "../../chain/versions.ts";
import type { Init } from "../../net/link/types.ts";
import type { PeerKey } from "../../base/key.ts";
import type { Replica } from "../../consensus/replica/replica.ts";
import type { ProducerSetView } from "../api/node.ts";
import { getInitialVersions, type GenesisFile } from "../directory/genesisFile.ts";
import { parseVersionFeatures } from "./version.ts";
import type { ChainReader } from "../storage/chain/chainReader.ts";
import { findProducerEntry } from "../../chain/producers/governedSettings.ts";

/** Addresses that the link layer redials whenever they are not connected. */
export interface DialTargets {
  setDialTarget(address: string, peer: PeerKey): void;
  removeDialTarget(address: string): void;
}

export class CurrentProducers {
  readonly #genesis: GenesisFile;
  readonly #self: PeerKey;
  readonly #understands: () => Versions;
  readonly #replica: Replica;
  readonly #chainStore: ChainReader;
  /** The dialed address of each producer, and the producer sets from which the addresses were computed. */
  #dialed: ReadonlyMap<PeerKey, string> = new Map();
  #dialedFor: { readonly sets: ProducerSets; readonly changes: number } | undefined;

  constructor(
    genesis: GenesisFile,
    self: PeerKey,
    understands: () => Versions,
    replica: Replica,
    chainStore: ChainReader,
  ) {
    this.#understands = understands;
    this.#genesis = genesis;
    this.#self = self;
    this.#replica = replica;
    this.#chainStore = chainStore;
  }

  /** The newest rules version and application version that the running code supports. */
  get supportedVersions(): Versions {
    return this.#understands();
  }

  /** The application that executes the next block. During a migration, an earlier version of its code can serve. */
  get application(): { readonly name: string; readonly version: number; readonly code?: string } {
    const { ledger } = this.#replica;
    const version = findActiveVersion(
      { get: (key) => ledger.state.read(key, "head") },
      ledger.nextVersions.application,
    );
    const { code } = getTermsInForce(this.sets.current, this.#genesis.terms);
    return { name: this.#genesis.application.name, version, ...(code !== undefined && { code }) };
  }

  /** Code hash of an approved change that is in progress or is waiting for its new producers. */
  get decidedCode(): string | undefined {
    return this.sets.next?.configuration.code ?? this.#record.waiting?.configuration.code;
  }

  /** Producer sets that vote on the next block: two during a change. */
  get sets(): ProducerSets {
    return this.#replica.ledger.head.setsAfter;
  }

  get #record(): ProducerSetRecord {
    return readProducerSetRecord(this.#replica.ledger.state.read(PRODUCER_SET_KEY, "head"));
  }

  get role(): "producer" | "follower" {
    return this.getRole(this.#self);
  }

  getRole(key: PeerKey): "producer" | "follower" {
    return isMember(this.sets, key) ? "producer" : "follower";
  }

  get isChanging(): boolean {
    return this.sets.next !== undefined;
  }

  /** Lists the producers. During a producer change, includes both the old and the new set. */
  listEntries(): ProducerEntry[] {
    const record = this.#record;
    return this.sets.members.map((key) => this.#getEntry(key, record));
  }

  /** Lists the new producers whose confirmation a pending producer change is waiting for. */
  listUnconfirmedJoiners(): ProducerEntry[] {
    const { waiting } = this.#record;
    return waiting?.producers.filter(({ key }) => waiting.awaited.includes(key)) ?? [];
  }

  /** Finds the name of a producer; undefined if the key is not a producer's. */
  findName(key: PeerKey): string | undefined {
    return isMember(this.sets, key) ? this.#getEntry(key, this.#record).name : undefined;
  }

  /** Lists each member's usage quota (cap) and how much of it remains at the given chain time (ms). */
  buildQuotaUsageView(time: number): Pick<ProducerSetView, "caps"> {
    const byKey = readCaps(this.sets.current.clauses);
    const accounts = restoreCapAccounts(byKey, this.#replica.ledger.head, time);
    const record = this.#record;
    const countLeft = (size: number | null, used: number): number | null => size && Math.max(0, size - used);
    const caps = [...byKey].map(([key, cap]) => {
      const { steps, bytes } = accounts.get(cap.account)?.used ?? NO_COST;
      const left = { stepsLeft: countLeft(cap.stepsPerSecond, steps), bytesLeft: countLeft(cap.bytesPerDay, bytes) };
      return { key, name: this.#getEntry(key, record).name, ...cap, ...left };
    });
    return caps.length === 0 ? {} : { caps };
  }

  buildProducerSetView(): ProducerSetView {
    const { current, next } = this.sets;
    const record = this.#record;
    const { waiting } = record;
    const { engine, terms } = this.#genesis;
    const limits = getLimitsInForce(current, this.#genesis);
    const { irreversible, nextVersions } = this.#replica.ledger;
    return {
      config: current.hash,
      activeFrom: this.#findActivationHeight(),
      changes: record.changes,
      versions: nextVersions,
      engine: current.engine ?? engine,
      terms: getTermsInForce(current, terms),
      ...(record.skipped && { skippedVersion: record.skipped.version }),
      limits,
      approval: {
        rule: limits.producerApproval,
        needed: countRequiredApprovals({ engine, limits, configuration: current }),
      },
      change:
        next === undefined
          ? null
          : {
              height: next.height,
              irreversible: next.height <= irreversible.height,
              producers: next.configuration.producers.map((key) => this.#getEntry(key, record)),
              versions: this.#getVersions(next.configuration),
              engine: next.configuration.engine ?? engine,
              terms: getTermsInForce(next.configuration, terms),
            },
      ...(waiting && {
        waiting: {
          producers: [...waiting.producers],
          awaited: [...waiting.awaited],
          force: waiting.force,
          versions: this.#getVersions(getPendingConfiguration(waiting)),
          engine: getPendingConfiguration(waiting).engine ?? engine,
          terms: getTermsInForce(getPendingConfiguration(waiting), terms),
        },
      }),
    };
  }

  /** The producers that vote on the child of the irreversible block, with the versions that are in force. */
  get currentConfiguration(): Configuration {
    return this.#replica.ledger.irreversible.setsAfter.current;
  }

  /**
   * Describes the rules or application version that a peer lacks to validate the next blocks; undefined if it lacks
   * none. A peer that passes can decode all messages, because a node uses a version only while it is in force.
   */
  describeVersionPeerLacks({ name, features }: Pick<Init, "name" | "features">): string | undefined {
    const needed = this.#getVersions(this.currentConfiguration);
    // Ignore the application version if the chain specifies a code hash: the peer needs the link to fetch that code,
    // and then runs it without reconnecting.
    const namesCode = getTermsInForce(this.currentConfiguration, this.#genesis.terms).code !== undefined;
    const missing = findMissingVersion(
      parseVersionFeatures(features),
      namesCode ? { ...needed, application: 1 } : needed,
    );
    return missing && describeMissingVersion(`"${name}"`, missing);
  }

  #getVersions(current: Configuration): Versions {
    return getProducerSetVersions({ current }, getInitialVersions(this.#genesis));
  }

  /**
   * Dials the current producers and those of a pending change, and stops dialing former producers. An invalid address
   * is reported to `bad` and skipped.
   */
  dial(targets: DialTargets, keep: readonly string[], bad: (address: string, why: unknown) => void): void {
    const { changes, waiting } = this.#record;
    if (this.sets === this.#dialedFor?.sets && changes === this.#dialedFor.changes) return;
    this.#dialedFor = { sets: this.sets, changes };
    // If an old and a new key share an address, dial the old key: that node uses it until the change completes.
    const byAddress = new Map<string, PeerKey>();
    const entries = [...this.listEntries(), ...(waiting?.producers ?? [])];
    for (const { key, address } of entries)
      if (address !== "" && (key === this.#self || !byAddress.has(address))) byAddress.set(address, key);
    const wanted = new Map<PeerKey, string>();
    for (const [address, key] of byAddress) if (key !== this.#self) wanted.getOrInsert(key, address);
    for (const [key, address] of this.#dialed) {
      if (wanted.get(key) !== address && !keep.includes(address)) targets.removeDialTarget(address);
    }
    for (const [key, address] of wanted) {
      if (this.#dialed.get(key) === address) continue;
      try {
        targets.setDialTarget(address, key);
      } catch (error) {
        bad(address, error);
        wanted.delete(key);
      }
    }
    this.#dialed = wanted;
  }

  /** Stops or resumes dialing a producer. Addresses that the operator has configured are always dialed. */
  setDialPaused(producer: PeerKey, isSpared: boolean, targets: DialTargets, keep: readonly string[]): void {
    const address = this.#dialed.get(producer);
    if (address === undefined || keep.includes(address)) return;
    if (isSpared) targets.removeDialTarget(address);
    else targets.setDialTarget(address, producer);
  }

  #getEntry(key: PeerKey, record: ProducerSetRecord): ProducerEntry {
    return findProducerEntry(key, record, this.#genesis);
  }

  /** Returns the height of the first block that the current producer set commits without the previous set. */
  #findActivationHeight(): number {
    const { hash } = this.sets.current;
    for (let node = this.#replica.ledger.head; node.parent !== undefined; node = node.parent) {
      const { setsAfter } = node;
      if (setsAfter !== node.sets && setsAfter.hash === hash) return node.height + 1;
    }
    const stored = this.#chainStore.readProducerSets();
    return stored.findLast(({ sets }) => decodeProducerSets(sets)?.hash === hash)?.from ?? 0;
  }
}

/** Whether `nodes` contains more current producers than can be Byzantine, and so at least one honest producer. */
export function includesHonestProducer(
  nodes: ReadonlySet<PeerKey>,
  producers: Pick<CurrentProducers, "buildProducerSetView" | "sets">,
): boolean {
  const { producers: current } = producers.sets.current;
  const included = current.filter((key) => nodes.has(key)).length;
  return included > computeFaultTolerance(current.length, producers.buildProducerSetView().engine ?? "bft").lying;
}
