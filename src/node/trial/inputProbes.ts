/** Variants of an input that show which of its fields a schema passes on unread. Standard Schema cannot list fields. */

/** Number of fields that are tried in one input, whose keys may be data. */
const PROBES_MAX = 100;
export const PROBE_TEXT = "cairn.probe";
/** A value that no schema of a field accepts, unless it accepts everything. */
const PROBE_VALUE = [{ [PROBE_TEXT]: [[null]] }];

export interface Probe {
  readonly path: string;
  /** The input with a nonsensical value at this path. */
  readonly input: unknown;
}

/** Lists a probe for each path. A path is tried only in the first element of a list that has it. */
export function listProbes(input: unknown): Probe[] {
  const probes = new Map<string, Probe>();
  const visit = (value: unknown, prefix: string, embed: (replacement: unknown) => unknown): void => {
    if (Array.isArray(value))
      for (const [at, each] of value.entries()) visit(each, prefix, (other) => embed(value.with(at, other)));
    else if (typeof value === "object" && value !== null)
      for (const [name, each] of Object.entries(value)) {
        const [path, replace] = [prefix + name, (other: unknown) => embed({ ...value, [name]: other })];
        if (!probes.has(path) && probes.size < PROBES_MAX) probes.set(path, { path, input: replace(PROBE_VALUE) });
        visit(each, `${path}.`, replace);
      }
  };
  visit(input, "", (whole) => whole);
  return [...probes.values()];
}
