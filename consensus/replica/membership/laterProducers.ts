/**
 * Changes of the producers above a node's own chain, which other nodes have proven. By them a node that was away knows
 * today's producers before it has their blocks.
 *
 * A certificate by the old set, or by both sets, proves that a change has begun. Only a certificate by the new set alone
 * proves that the old set is not needed any more.
 *
 * Stolen keys of former producers can prove other changes than the true ones. So the changes form a tree, and the newest
 * producers of every branch count. The replica then hears both chains, and halts or goes by its trusted block [J1].
 */
import { bytes, type Decoded, message, nested, optional, uint } from "../../../base/codec.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { type Configuration, configurationMessage, configurationOf } from "../../../chain/producers/configuration.ts";
import { configurationsOf, jointSets, type ProducerSets, singleSet } from "../../../chain/producers/producerSets.ts";
import { CERTIFICATE_MAX_BYTES, type CertificateDecoder } from "../../certificate.ts";

/** Maximum size of the certificates that a node holds or shows. A change of four producers takes less than 1 KB. */
export const STEPS_MAX_BYTES = 2 * 1024 * 1024;
/** Maximum number of branches of the tree. */
const BRANCHES_MAX = 4;

export const producersStepMessage = message("ProducersStep", {
  /** Height of the certified block. A node that has this block need not read the certificate. */
  height: uint(1),
  certificate: bytes(2, CERTIFICATE_MAX_BYTES),
  /** The next producer set, if the certified block begins a change or lies within one. */
  producers: optional(nested(3, configurationMessage)),
});
export type ProducersStep = Decoded<typeof producersStepMessage>;

/** A proven change, or the producers after the node's own irreversible block. */
interface Stage {
  readonly height: number;
  /** The only set, or the old and the new set. */
  readonly sets: readonly Configuration[];
  readonly parent?: Stage;
  /** Proofs that the change has begun, and that it has ended. */
  readonly begin?: ProducersStep;
  end?: ProducersStep;
}

export class LaterProducers {
  readonly #decoderOf: CertificateDecoder;
  #ownSets: ProducerSets;
  /** The stage of the node's own chain, and the proven stages by height. */
  #stages: [Stage, ...Stage[]];

  /** @param sets the producers after the node's irreversible block, which has this height */
  constructor(decoderOf: CertificateDecoder, height: number, sets: ProducerSets) {
    this.#decoderOf = decoderOf;
    this.#ownSets = sets;
    this.#stages = [{ height, sets: configurationsOf(sets) }];
  }

  /** The proofs that are held, by height. */
  get steps(): ProducersStep[] {
    const steps = this.#stages.flatMap(({ begin, end }) => [begin, end].filter((step) => step !== undefined));
    return steps.sort((a, b) => a.height - b.height);
  }

  /** The newest producer sets of each branch: one set, or the old and the new set. */
  get newest(): (readonly Configuration[])[] {
    return this.#tips.map(({ sets, end }) => (end === undefined ? sets : sets.slice(-1)));
  }

  get #tips(): Stage[] {
    const parents = new Set(this.#stages.map(({ parent }) => parent));
    return this.#stages.filter((stage) => !parents.has(stage));
  }

  /** Follows the node's own chain, and forgets the proofs that this chain has passed or refuted. */
  follow(height: number, sets: ProducerSets): void {
    const { steps } = this;
    if (sets === this.#ownSets && steps[0] !== undefined && steps[0].height > height) return;
    this.#ownSets = sets;
    this.#stages = [{ height, sets: configurationsOf(sets) }];
    for (const step of steps) this.add(step, () => true);
  }

  /**
   * Takes a proof. Its signatures are checked only if it tells something new.
   * @returns "useless" also for a proof by unknown producers, which may be true
   */
  add(step: ProducersStep, verify: (claim: SignatureClaim) => boolean): "new" | "useless" | "forged" {
    if (step.height <= this.#stages[0].height) return "useless";
    const next = step.producers && configurationOf(step.producers);
    const certificate = this.#decoderOf((hash) => this.#signing(hash, step.height, next)?.sets)(step.certificate);
    if (!certificate.ok || !certificate.value.isFinal || certificate.value.height !== step.height) return "useless";
    const { header, claims } = certificate.value;
    const signing = this.#signing(header.configuration, step.height, next);
    if (signing === undefined) return "useless";
    const { stage, sets } = signing;
    const isChange = next !== undefined && (sets.next !== undefined || header.nextConfiguration === next.hash);
    const isNews = isChange ? this.#mayBranch(stage, next) : stage.sets.length > 1 && stage.end === undefined;
    if (!isNews || sizeOf([...this.steps, step]) > STEPS_MAX_BYTES) return "useless";
    if (!claims.every(verify)) return "forged";
    if (isChange) this.#stages.push({ height: step.height, sets: [sets.current, next], parent: stage, begin: step });
    else stage.end = step;
    this.#stages.sort((a, b) => a.height - b.height);
    return "new";
  }

  /** Finds the last stage below a height whose newest set has this hash, alone or together with `next`. */
  #signing(
    hash: string,
    height: number,
    next: Configuration | undefined,
  ): { readonly stage: Stage; readonly sets: ProducerSets } | undefined {
    for (const stage of this.#stages.toReversed()) {
      if (stage.height >= height) continue;
      const set = stage.sets.at(-1) as Configuration;
      // The block that proposed the next set is unknown here, and certificates do not depend on it.
      const sets = set.hash === hash || next === undefined ? singleSet(set) : jointSets(set, next, 0);
      if (sets.hash === hash) return { stage, sets };
    }
    return undefined;
  }

  /** Whether a change to `next` after this stage is unknown, and the tree has room for it. */
  #mayBranch(stage: Stage, next: Configuration): boolean {
    const children = this.#stages.filter(({ parent }) => parent === stage);
    if (children.some(({ sets }) => sets.at(-1)?.hash === next.hash)) return false;
    return children.length === 0 || this.#tips.length < BRANCHES_MAX;
  }
}

/** Size of the certificates and clauses of proofs. */
export function sizeOf(steps: readonly ProducersStep[]): number {
  return steps.reduce(
    (sum, { certificate, producers }) => sum + certificate.length + (producers?.clauses?.length ?? 0),
    0,
  );
}
