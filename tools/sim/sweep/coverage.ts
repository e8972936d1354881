/** Finds the features, and the pairs of features, that no run of a sweep had. */
import { RULES_VERSION } from "../../../chain/versions.ts";
import { PROFILE_NAMES } from "../faultProfiles.ts";
import { drawPreviousChain } from "../world/previousChain.ts";
import { drawRunOptions, type SweepRun } from "./plan.ts";
import { SWITCHES } from "./featureSwitches.ts";

/** Features that a run can have in addition to its fault profile, each with a test for whether a run has it. */
const FEATURES: Readonly<Record<string, (run: SweepRun) => boolean>> = {
  ...Object.fromEntries(SWITCHES.map(({ name, flag }) => [flag, (run: SweepRun) => run[name] === true])),
  byzantine: ({ byzantine = 0 }) => byzantine > 0,
  sparse: ({ topology = "mesh" }) => topology !== "mesh",
  documents: (run) => drawRunOptions(run).documents === true,
  gossip: (run) => drawRunOptions(run).gossip === true,
  recovered: ({ seed }) => drawPreviousChain(seed) !== undefined,
  "older-rules": (run) => drawRunOptions(run).rules !== RULES_VERSION,
};

export interface Gaps {
  readonly neverDrawn: readonly string[];
  /** Pairs of features that were both drawn, but never in one run. */
  readonly neverTogether: readonly (readonly [string, string])[];
}

export class Coverage {
  /** For each feature that was drawn, the features that occurred with it in some run. */
  readonly #pairedFeatures = new Map<string, ReadonlySet<string>>();

  add(run: SweepRun): void {
    const features = [...Object.keys(FEATURES).filter((name) => FEATURES[name]?.(run)), run.faults];
    for (const name of features)
      this.#pairedFeatures.set(name, new Set([...(this.#pairedFeatures.get(name) ?? []), ...features]));
  }

  findGaps(): Gaps {
    const all = [...Object.keys(FEATURES), ...PROFILE_NAMES];
    const drawn = all.filter((name) => this.#pairedFeatures.has(name));
    const pairs = drawn.flatMap((one, at) => drawn.slice(at + 1).map((other) => [one, other] as const));
    return {
      neverDrawn: all.filter((name) => !drawn.includes(name)),
      neverTogether: pairs.filter(([one, other]) => one in FEATURES && !this.#pairedFeatures.get(one)?.has(other)),
    };
  }
}

export function describeGaps({ neverDrawn, neverTogether }: Gaps): string[] {
  const lines = [...new Set(neverTogether.map(([one]) => one))].map((name) => {
    const others = neverTogether.filter(([one]) => one === name).map(([, other]) => other);
    return `  ${name} with ${others.join(", ")}`;
  });
  return [
    `never drawn: ${neverDrawn.join(", ") || "none"}`,
    `never drawn together:${lines.length === 0 ? " none" : ""}`,
    ...lines,
  ];
}
