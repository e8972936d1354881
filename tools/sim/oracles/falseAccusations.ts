/**
 * Oracle 6: no correct node rejects what another correct node sends, and no correct node halts. This file also has the
 * part of oracle 7 that checks the evidence against producers.
 */
import { EXECUTION_DIFFERS } from "../../../chain/ledger.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { Effect } from "../../../consensus/replica/types.ts";
import { RuleBroken } from "../violation.ts";
import { describeHalt } from "../../../src/node/health/reasonTexts.ts";
import { LOG_MESSAGES } from "../../../consensus/protocol/logMessages.ts";

/** Disconnect reasons that indicate a faulty peer. A correct node must never use them for another correct node. */
const FAULT_CLOSE_REASONS = new Set([
  "undecodable",
  "misbehaviour",
  "finalityConflict",
  "frameTooLarge",
  "badInit",
  "wrongChain",
]);
/** Log messages about a fault of a peer, or of the node itself. */
const FAULT_LOG_MESSAGES = new Set<string>([
  LOG_MESSAGES.misbehaviour,
  LOG_MESSAGES.invalidBlock,
  LOG_MESSAGES.invalidStoredBlock,
]);

const NEVER_REJECTED_RULE = "no correct node rejects what another correct node sends";

export class FalseAccusationOracle {
  readonly #distrusted = new Set<string>();
  readonly #mayDiffer: () => boolean;
  readonly #isOutdated: (node: number) => boolean;

  /**
   * Creates the oracle, with the conditions under which it tolerates rejections and halts.
   * @param mayDiffer returns whether nodes may compute different execution results. A node whose result differs from
   * all others rejects valid blocks
   * @param isOutdated returns whether a node lacks a version of the application, and may therefore halt
   */
  constructor(mayDiffer: () => boolean = () => false, isOutdated: (node: number) => boolean = () => false) {
    this.#mayDiffer = mayDiffer;
    this.#isOutdated = isOutdated;
  }

  /** Marks a peer as faulty, so that rejections of it and evidence against it are not violations. */
  markFaulty(key: string): void {
    this.#distrusted.add(key);
  }

  onEffect(node: number, effect: Effect): void {
    switch (effect.kind) {
      case "disconnect":
        if (!FAULT_CLOSE_REASONS.has(effect.reason) || this.#distrusted.has(effect.peer)) return;
        throw new RuleBroken(
          "conduct",
          NEVER_REJECTED_RULE,
          `closes the link to ${effect.peer.slice(0, 8)}: ${effect.reason} ${effect.detail}`,
          [node],
        );
      case "evidence": {
        const { producer, kind, view, height } = effect.evidence;
        if (this.#distrusted.has(producer)) return;
        const detail = `${kind} at ${view}/${height} against ${producer.slice(0, 8)}`;
        throw new RuleBroken("conduct", "no honest producer signs evidence against itself", detail, [node]);
      }
      case "halt":
        // A halt is expected when the network has committed a block that this node's operator has rejected.
        if (effect.reason.code === "OPERATOR_REJECTED") return;
        if (this.#mayDiffer() && effect.reason.code === "EXECUTION_DIFFERS") return;
        if (this.#isOutdated(node) && effect.reason.code === "VERSION_MISSING") return;
        throw new RuleBroken("conduct", "no correct node halts", describeHalt(effect.reason), [node]);
      case "log":
        if (effect.message === LOG_MESSAGES.invalidOwnEvidence)
          throw new RuleBroken(
            "conduct",
            "every fault that is found at a producer has evidence",
            String(effect.fields?.["detail"]),
            [node],
          );
        if (this.#mayDiffer() && effect.fields?.["code"] === EXECUTION_DIFFERS) return;
        if (!FAULT_LOG_MESSAGES.has(effect.message) || this.#isAboutFaultyPeer(effect.fields)) return;
        throw new RuleBroken("conduct", NEVER_REJECTED_RULE, `${effect.message} ${JSON.stringify(effect.fields)}`, [
          node,
        ]);
      default:
        return;
    }
  }

  #isAboutFaultyPeer(fields: Record<string, unknown> = {}): boolean {
    return [fields["peer"], fields["producer"]].some((key) => typeof key === "string" && this.#distrusted.has(key));
  }
}

const ONLY_BYZANTINE_RULE = "no evidence names an honest producer";
const EVIDENCE_DURABLE_RULE = "a node still has the evidence on its disk after a restart";
const EVIDENCE_DETECTED_RULE = "there is evidence against a producer whose two blocks at one place a node has seen";
const EVIDENCE_SPREADS_RULE = "evidence of one honest node reaches all honest nodes";

/** The accused producer and the kind of misbehaviour in one evidence record. */
interface Accusation {
  readonly producer: string;
  readonly kind: string;
}
type SignedAccusation = Accusation & { readonly claims: readonly SignatureClaim[] };

interface Disk {
  /** Names of the evidence records on the disk. */
  readonly evidence: Set<string>;
  /** Id of the first block stored for each (producer, view, height). */
  readonly places: Map<string, string>;
}

/**
 * Oracle 7 for evidence against producers:
 * - No honest node stores evidence against an honest producer, even after a crash.
 * - A node still has its persisted evidence after a restart.
 * - An honest node that persists two blocks of one producer with the same view and height also persists evidence
 *   against that producer.
 * - Evidence of one honest node eventually reaches all honest nodes that know the producer.
 *
 * If two honest nodes each have one of the two blocks, no evidence is required, because no node may ever see both.
 * Received votes and view changes are not persisted, so the tests of each Byzantine behaviour check the evidence about
 * them.
 */
export class EvidenceOracle {
  readonly #verify: (claim: SignatureClaim) => boolean;
  readonly #distrusted = new Set<string>();
  readonly #disks = new Map<number, Disk>();

  constructor(verify: (claim: SignatureClaim) => boolean) {
    this.#verify = verify;
  }

  markFaulty(key: string): void {
    this.#distrusted.add(key);
  }

  /**
   * Checks that all evidence on an honest node accuses a faulty producer, with two valid signatures of that producer.
   */
  checkEvidence(node: number, pieces: readonly SignedAccusation[]): void {
    for (const { producer, kind, claims } of pieces) {
      if (!this.#distrusted.has(producer)) fail(ONLY_BYZANTINE_RULE, `${kind} against ${producer.slice(0, 8)}`, node);
      const isProven = claims.length === 2 && claims.every((claim) => claim.key === producer && this.#verify(claim));
      if (!isProven)
        fail(ONLY_BYZANTINE_RULE, `${kind} against ${producer.slice(0, 8)} with what it never signed`, node);
    }
  }

  /** Checks that a restarted honest node has only valid evidence, and still has all evidence that it had persisted. */
  onRestart(node: number, pieces: readonly SignedAccusation[]): void {
    this.checkEvidence(node, pieces);
    const names = new Set(pieces.map(formatAccusation));
    for (const name of this.#getDiskModel(node).evidence) if (!names.has(name)) fail(EVIDENCE_DURABLE_RULE, name, node);
  }

  /** Records the evidence and blocks that an honest node has written to its disk. */
  onDurable(
    node: number,
    pieces: readonly Accusation[],
    blocks: readonly {
      readonly id: string;
      readonly producer: string;
      readonly view: number;
      readonly height: number;
    }[],
  ): void {
    const { evidence, places } = this.#getDiskModel(node);
    for (const each of pieces) evidence.add(formatAccusation(each));
    for (const { id, producer, view, height } of blocks) {
      const place = `${producer} ${view}/${height}`;
      const first = places.get(place) ?? id;
      places.set(place, first);
      const name = formatAccusation({ producer, kind: "twoBlocks" });
      if (first !== id && !evidence.has(name))
        fail(EVIDENCE_DETECTED_RULE, `${first} and ${id} at ${view}/${height}`, node);
    }
  }

  /**
   * Clears the oracle's record of the blocks on a damaged disk, and also of the evidence on it if `isWhole` is true.
   */
  onDiskDamage(node: number, isWhole: boolean): void {
    const disk = this.#getDiskModel(node);
    disk.places.clear();
    if (isWhole) disk.evidence.clear();
  }

  /**
   * Checks that evidence has reached all nodes once the network is healed and idle. `knowsProducer` says whether a node
   * recognizes a key as a current or recent producer. A node accepts no evidence against other keys.
   */
  assertEvidenceSpread(
    nodes: readonly {
      readonly index: number;
      readonly pieces: readonly SignedAccusation[];
      readonly knowsProducer: (producer: string) => boolean;
    }[],
  ): void {
    for (const { index, pieces } of nodes) this.checkEvidence(index, pieces);
    const all = nodes.flatMap(({ pieces }) => pieces);
    for (const { index, pieces, knowsProducer } of nodes) {
      const names = new Set(pieces.map(formatAccusation));
      for (const each of all)
        if (knowsProducer(each.producer) && !names.has(formatAccusation(each)))
          fail(EVIDENCE_SPREADS_RULE, `not ${formatAccusation(each)}`, index);
    }
  }

  #getDiskModel(node: number): Disk {
    const disk = this.#disks.get(node) ?? { evidence: new Set(), places: new Map() };
    this.#disks.set(node, disk);
    return disk;
  }
}

function formatAccusation({ producer, kind }: Accusation): string {
  return `${kind} against ${producer}`;
}

function fail(rule: string, detail: string, node: number): never {
  throw new RuleBroken("evidence", rule, detail, [node]);
}
