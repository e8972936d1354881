/**
 * Connects the gossip protocols to the replica: health reports, open proposals and code (docs/design/network.md,
 * "Gossip"). They affect no vote, so they keep running in a halted replica, which can thus report its halt and fetch
 * missing code.
 */
import { findNextPeriod } from "../../base/schedule.ts";
import type { PeerKey } from "../../base/key.ts";
import { getCodeHash } from "../../chain/execution/codeSelection.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import { getGovernedSettings, findProducerEntry } from "../../chain/producers/governedSettings.ts";
import {
  PRODUCER_SET_KEY,
  readProducerSetRecord,
  getPendingConfiguration,
} from "../../chain/producers/producerChange.ts";
import { isMember, computeQuorumSize, hasQuorumInEachSet } from "../../chain/producers/producerSets.ts";
import { DIRECT_PRESENCE_RULES } from "../../chain/versions.ts";
import type { Transport } from "../../net/transport/types.ts";
import { getMaxFaults } from "../bft/safetyRules.ts";
import type { Engine } from "../engine.ts";
import type { Feature } from "../messages/declaration.ts";
import type { PeerScore } from "../peers/peerScore.ts";
import type { ProducerMonitor } from "../peers/producerMonitor.ts";
import type { TransactionIntake } from "../mempool/transactionIntake.ts";
import { listChangesAcceptedIn, ProducerChangeSubmitter } from "./producerChangeSubmitter.ts";
import { CODE_FILES_MAX, CodeExchange } from "./codeExchange.ts";
import { GOSSIP_TICK_MS, type GossipHost } from "./host.ts";
import { OpenProposals } from "./openProposals.ts";
import type { GovernanceState } from "./storedProposals.ts";
import { computeReportedHeight, HealthReports } from "./healthReports.ts";
import type { GossipContext } from "./context.ts";
import { CODE_FEATURE, PROPOSALS_FEATURE, REPORTS_FEATURE } from "./messages.ts";

/** The parts of the replica that gossip uses. */
interface GossipDependencies {
  readonly peerScore: PeerScore;
  readonly transport: Transport;
  readonly producerMonitor: ProducerMonitor;
  readonly intake: TransactionIntake;
  readonly getEngine: () => Engine;
  readonly isSynced: () => boolean;
}

/** An exchange of gossip. It is notified only of neighbours that support its feature. */
interface Exchange {
  onPeerUp(peer: PeerKey): void;
  onPeerDown(peer: PeerKey): void;
  tick?(): void;
}

export class Gossip {
  readonly reports: HealthReports;
  readonly proposals: OpenProposals;
  readonly code: CodeExchange;
  readonly #exchanges: ReadonlyMap<Feature, Exchange>;
  /** The neighbours that take part in any exchange. */
  readonly #peers = new Set<PeerKey>();
  readonly #core: GossipContext;
  readonly #around: GossipDependencies;
  readonly #submitter: ProducerChangeSubmitter;
  #tickAt: number;

  constructor(core: GossipContext, around: GossipDependencies) {
    this.#core = core;
    this.#around = around;
    this.#tickAt = core.now();
    this.#submitter = new ProducerChangeSubmitter(core, around.intake);
    const { options, effects, ledger, now, getCommonTime } = core;
    const { self, verify } = options;
    const host: GossipHost = {
      now,
      // Gossip frames contain no votes, so they are sent without waiting for the step's disk write.
      send: (to, { lane, frame }) => effects.add({ kind: "send", to, lane, parts: [frame] }),
      reportFault: (peer, what, detail) => around.peerScore.reportFault(peer, what, detail),
    };
    this.reports = new HealthReports({
      ...host,
      chainId: options.genesis.chainId,
      self,
      sign: options.sign,
      verify,
      getCommonTime,
      getChainHeight: () => this.#getChainHeight(),
      isProducer: (key) => isMember(ledger.head.setsAfter, key),
      // The routes of a halted node are out of date.
      hasDirectRoute: (peer, producer) =>
        effects.halted === undefined &&
        ledger.nextVersions.rules >= DIRECT_PRESENCE_RULES &&
        around.transport.hasDirectRoute(peer, producer),
    });
    this.proposals = new OpenProposals(
      {
        ...host,
        self,
        verify,
        getCommonTime,
        getGovernanceState: () => readGovernanceState(core),
        canChainCommit: () => this.#canChainCommit(),
        submitter: this.#submitter,
        saveProposals: (board) => effects.add({ kind: "keepProposals", board }),
        log: (level, message, fields) => effects.log(level, "node", message, fields),
      },
      options.proposals ?? [],
    );
    this.code = new CodeExchange({
      ...host,
      store: options.code,
      listReferencedCodeHashes: () => this.#listReferencedCodeHashes(),
      storeCode: (code, file) => effects.add({ kind: "keepCode", code, file, named: this.#listReferencedCodeHashes() }),
    });
    this.#exchanges = new Map<Feature, Exchange>([
      [REPORTS_FEATURE, this.reports],
      [CODE_FEATURE, this.code],
      [PROPOSALS_FEATURE, this.proposals],
    ]);
  }

  get deadline(): number {
    return this.#peers.size > 0 || this.proposals.hasCurrent ? this.#tickAt : Number.POSITIVE_INFINITY;
  }

  onPeerUp(peer: PeerKey): void {
    for (const [feature, exchange] of this.#exchanges) {
      if (!this.#core.hasFeature(peer, feature)) continue;
      this.#peers.add(peer);
      exchange.onPeerUp(peer);
    }
  }

  onPeerDown(peer: PeerKey): void {
    for (const [feature, exchange] of this.#exchanges)
      if (this.#core.hasFeature(peer, feature)) exchange.onPeerDown(peer);
    this.#peers.delete(peer);
  }

  /**
   * Hashes of the code that more than a third of the producers report running. At least one of them is honest, so the
   * chain references that code.
   */
  get reportedCode(): string[] {
    const { members } = this.#core.ledger.head.setsAfter;
    const codes = this.reports.current.flatMap(
      ([key, { application }]) => (members.includes(key) && application?.code) || [],
    );
    return [...new Set(codes)].filter((code) => 3 * codes.filter((each) => each === code).length > members.length);
  }

  tick(): void {
    const now = this.#core.now();
    if (now < this.deadline) return;
    this.#tickAt = findNextPeriod(this.#tickAt, GOSSIP_TICK_MS, now);
    for (const exchange of this.#exchanges.values()) exchange.tick?.();
  }

  onIrreversible(nodes: readonly BlockNode[]): void {
    if (!this.proposals.hasCurrent) return;
    this.#submitter.onIrreversible(nodes);
    this.proposals.closeDecidedProposals(() => listChangesAcceptedIn(nodes));
  }

  /** Height of the newest irreversible block that this node has, or that producers have reported. */
  #getChainHeight(): number {
    const { ledger, getEngineAdapter } = this.#core;
    const { members, current } = ledger.head.setsAfter;
    const byzantine = getEngineAdapter().trustsProducers ? 0 : getMaxFaults(current);
    return Math.max(ledger.irreversible.height, computeReportedHeight(this.reports.all, members, byzantine));
  }

  #listReferencedCodeHashes(): string[] {
    const { ledger, options } = this.#core;
    const sets = ledger.head.setsAfter;
    const { waiting } = readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "head"));
    const committed = sets.next?.configuration.code ?? waiting?.configuration.code;
    const named = [getCodeHash(sets, options.genesis), committed, ...this.proposals.listCodeHashes()];
    return [...new Set(named.filter((code) => code !== undefined))].slice(0, CODE_FILES_MAX);
  }

  /** Whether this node is synced, knows the time, and sees enough voting producers for a commit. */
  #canChainCommit(): boolean {
    const { ledger, options, effects, commonTime } = this.#core;
    const { transport, producerMonitor, getEngine, isSynced } = this.#around;
    if (effects.halted !== undefined || commonTime.agreed === undefined || !isSynced()) return false;
    const { notVoting } = this.reports;
    const others = producerMonitor
      .listStates()
      .filter(({ key, state }) => state === "active" && transport.canReach(key) && !notVoting.has(key));
    const votes = (key: PeerKey): boolean =>
      key === options.self ? getEngine().knowsPromises : others.some((each) => each.key === key);
    return hasQuorumInEachSet(ledger.head.setsAfter, (set) => computeQuorumSize(options.genesis.engine, set), votes);
  }
}

function readGovernanceState({ options: { genesis, firstProducers = [] }, ledger }: GossipContext): GovernanceState {
  const { chainId, engine, limits, versions, terms } = genesis;
  const { height, setsAfter } = ledger.irreversible;
  const { current, next } = setsAfter;
  const record = readProducerSetRecord(ledger.state.read(PRODUCER_SET_KEY, "irreversible"));
  const { changes, waiting } = record;
  const rules = { engine, limits, versions, terms };
  return {
    chainId,
    height,
    base: { ...rules, configuration: current, isUnderWay: next !== undefined, changes, waiting },
    get governed() {
      return getGovernedSettings(current, genesis, (key) =>
        findProducerEntry(key, record, { producers: firstProducers }),
      );
    },
    newest: (waiting === undefined ? (next?.configuration ?? current) : getPendingConfiguration(waiting)).hash,
  };
}
