/**
 * Tracks producer changes above the local chain, from other nodes' proofs. A node that was offline thus learns the
 * current producers before it has their blocks.
 *
 * A certificate by the old set, or by both sets, proves that a change has begun. Only a certificate by the new set
 * alone proves that the old set is not needed any more.
 *
 * Stolen keys of former producers can forge changes. So the changes form a tree, and the newest producers of every
 * branch are admitted. The replica then receives both chains, and halts or follows its trusted block [J1].
 */
import { bytes, type Decoded, message, nested, optional, uint } from "../../base/codec.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { type Configuration, configurationMessage, toConfiguration } from "../../chain/producers/configuration.ts";
import { listConfigurations, type ProducerSets } from "../../chain/producers/producerSets.ts";
import { CERTIFICATE_MAX_BYTES, type CertificateDecoder } from "../certificate.ts";
import {
  applyProducerHandover,
  checkHandoverCertificate,
  countEntriesBelowHeight,
  createSignerSetLookup,
  type KnownSigners,
  createTrustedSigners,
} from "../proofs/signerTransitions.ts";

/**
 * Size at which the tree of producer changes accepts no more proofs, since former producers can sign any number. Each
 * branch may still grow to its equal share of this size, so that a forged branch cannot crowd out the genuine one.
 */
const TREE_MAX_BYTES = 64 * 1024 * 1024;
/** Memory overhead of one node in the tree of producer changes, without its proofs. */
const NODE_OVERHEAD_BYTES = 1024;
/** Maximum number of branches in the tree of producer changes. */
const BRANCHES_MAX = 4;

export const producersStepMessage = message("ProducersStep", {
  /** Height of the certified block. A node that has this block need not read the certificate. */
  height: uint(1),
  certificate: bytes(2, CERTIFICATE_MAX_BYTES),
  /** The next producer set, if the certified block begins a change or lies within one. */
  producers: optional(nested(3, configurationMessage)),
});
export type ProducersStep = Decoded<typeof producersStepMessage>;

/**
 * A node in the tree of producer changes: a proven change, or at the root the producers after the irreversible block.
 */
interface ChangeNode {
  readonly height: number;
  /** The producer sets in force: a single set, or the old and the new set during a change. */
  readonly sets: readonly Configuration[];
  readonly known: KnownSigners;
  readonly children: ChangeNode[];
  /** Total size of the tree's nodes from the root to this one. */
  pathBytes: number;
  /** Proof that the producer change has begun. The field `end` is the proof that it has ended. */
  readonly begin?: ProducersStep;
  end?: ProducersStep;
}

export class ProducerChangeTree {
  readonly #decoderOf: CertificateDecoder;
  #ownSets: ProducerSets;
  /** The tree's nodes: the root, which is this node's own chain, and then the proven changes by height. */
  #nodes: [ChangeNode, ...ChangeNode[]];
  /** The last proven change of each branch. */
  #tips: ChangeNode[];
  #bytes = 0;

  /** @param sets the producers after the node's irreversible block, which has this height */
  constructor(decoderOf: CertificateDecoder, height: number, sets: ProducerSets) {
    this.#decoderOf = decoderOf;
    this.#ownSets = sets;
    this.#nodes = [makeRoot(height, sets)];
    this.#tips = [...this.#nodes];
  }

  /** Whether a change of the producers above this node's chain is proven. */
  get isAhead(): boolean {
    return this.#nodes.length > 1 || this.#nodes[0].end !== undefined;
  }

  /** All producer change proofs in the tree, ordered by height. */
  get steps(): ProducersStep[] {
    const steps = this.#nodes.flatMap(({ begin, end }) => [begin, end].filter((step) => step !== undefined));
    return steps.sort((a, b) => a.height - b.height);
  }

  /** The newest producer sets of each branch: one set, or the old and the new set. */
  get newest(): (readonly Configuration[])[] {
    return this.#tips.map(({ sets, end }) => (end === undefined ? sets : sets.slice(-1)));
  }

  /**
   * Moves the root to the local chain's irreversible block, and drops the proofs that this chain has passed or refuted.
   */
  advanceRoot(height: number, sets: ProducerSets): void {
    const [{ end }, first] = this.#nodes;
    const isPassed = [end, first].some((each) => each !== undefined && each.height <= height);
    if (sets === this.#ownSets && this.isAhead && !isPassed) return;
    this.#ownSets = sets;
    const root = makeRoot(height, sets);
    if (this.#moveRoot(root)) return;
    const { steps } = this;
    this.#nodes = [root];
    this.#tips = [root];
    this.#bytes = 0;
    for (const step of steps) this.add(step, () => true);
  }

  /**
   * Moves the tree's root along its only branch, without decoding proofs again.
   * @returns false if the tree must be rebuilt
   */
  #moveRoot(root: ChangeNode): boolean {
    const stages = this.#nodes;
    const isReached = (at: number): boolean => stages[at]?.sets.at(-1)?.hash === root.sets.at(-1)?.hash;
    // A producer change that has begun on the local chain may have its proof at a later height, so try the next tree
    // node too.
    const passed = countEntriesBelowHeight(stages, root.height + 1);
    const at = isReached(passed - 1) ? passed - 1 : passed;
    if (this.#tips.length > 1 || !isReached(at) || at === stages.length - 1) return false;
    const { children, pathBytes } = stages[at] as ChangeNode;
    this.#bytes -= pathBytes - stages[0].pathBytes;
    stages.splice(0, at + 1, { ...root, children, pathBytes });
    return true;
  }

  /**
   * Adds a proof of a producer change. Its signatures are verified only if it is new.
   * @returns "useless" also for a proof by unknown producers, which may be genuine
   */
  add(step: ProducersStep, verify: (claim: SignatureClaim) => boolean): "new" | "useless" | "forged" {
    if (step.height <= this.#nodes[0].height) return "useless";
    const next = step.producers && toConfiguration(step.producers);
    const stage = this.#findParentChange(step, next);
    const checked = stage && checkHandoverCertificate(stage.known, step.certificate, next, this.#decoderOf);
    if (stage === undefined || !checked?.ok || checked.value.certificate.height !== step.height) return "useless";
    const {
      certificate: { header, claims },
      handover,
    } = checked.value;
    const isEnd = stage.end === undefined && header.configuration === stage.sets[1]?.hash;
    if (handover === undefined ? !isEnd : !this.#canAddBranch(stage, handover.next)) return "useless";
    const size = NODE_OVERHEAD_BYTES + measureChangeProofBytes(step);
    const hasShare =
      (handover !== undefined || stage.children.length === 0) &&
      stage.pathBytes - this.#nodes[0].pathBytes + size <= TREE_MAX_BYTES / BRANCHES_MAX;
    if (this.#bytes + size > TREE_MAX_BYTES && !hasShare) return "useless";
    if (!claims.every(verify)) return "forged";
    this.#bytes += size;
    if (handover === undefined) {
      stage.end = step;
      stage.pathBytes += size;
      return "new";
    }
    const child = {
      height: step.height,
      sets: [handover.old, handover.next],
      known: applyProducerHandover(handover),
      children: [],
      pathBytes: stage.pathBytes + size,
      begin: step,
    };
    stage.children.push(child);
    this.#nodes.splice(countEntriesBelowHeight(this.#nodes, step.height + 1), 0, child);
    this.#tips = [...this.#tips.filter((tip) => tip !== stage), child];
    return "new";
  }

  /** Finds the newest tree node below a proof's height whose producer sets may have signed that proof. */
  #findParentChange({ height, certificate }: ProducersStep, next: Configuration | undefined): ChangeNode | undefined {
    let named: string | undefined;
    // The decoder runs only to capture the hash of the producer sets in the certified header.
    this.#decoderOf((hash) => void (named = hash))(certificate);
    if (named === undefined) return undefined;
    for (let at = countEntriesBelowHeight(this.#nodes, height) - 1; at >= 0; at--) {
      const stage = this.#nodes[at] as ChangeNode;
      if (createSignerSetLookup(stage.known, next)(named, height) !== undefined) return stage;
    }
    return undefined;
  }

  /**
   * Whether a change to `next` after this tree node is new, and the tree has capacity for another branch if it needs
   * one.
   */
  #canAddBranch({ children }: ChangeNode, next: Configuration): boolean {
    if (children.some(({ sets }) => sets.at(-1)?.hash === next.hash)) return false;
    return children.length === 0 || this.#tips.length < BRANCHES_MAX;
  }
}

function makeRoot(height: number, own: ProducerSets): ChangeNode {
  const known = createTrustedSigners(own.next?.configuration ?? own.current, height + 1);
  return { height, sets: listConfigurations(own), known, children: [], pathBytes: 0 };
}

/** Size of the certificate, the keys and the clauses of a proof. */
export function measureChangeProofBytes({ certificate, producers }: ProducersStep): number {
  return certificate.length + HASH_BYTES * (producers?.producers.length ?? 0) + (producers?.clauses?.length ?? 0);
}

/**
 * Collects proofs up to a size or a count. Proofs of one height stay together, because the next page is requested by
 * height.
 */
export function collectProofPage(
  steps: Iterable<ProducersStep>,
  maxBytes: number,
  maxSteps = Number.POSITIVE_INFINITY,
): { readonly page: ProducersStep[]; readonly hasMore: boolean } {
  const page: ProducersStep[] = [];
  let size = 0;
  for (const step of steps) {
    if ((size >= maxBytes || page.length >= maxSteps) && step.height !== page.at(-1)?.height)
      return { page, hasMore: true };
    page.push(step);
    size += measureChangeProofBytes(step);
  }
  return { page, hasMore: false };
}
