/** The operations, queries and collections that proposed code adds, removes and changes. */
import { isDeepStrictEqual } from "node:util";
import type { ApplicationDescription } from "../../chain/execution/application.ts";
import type { ProducerDifference } from "../../chain/producers/producerDifference.ts";
import { loadPackedApplication } from "../runtime/loading/loadApplication.ts";
import type { Packed } from "../runtime/loading/packedFile.ts";
import { findCode } from "../directory/codeFiles.ts";
import { loadConfig } from "../directory/config.ts";
import { openInstalledCode } from "../directory/findApplication.ts";
import { Failure } from "../system/failure.ts";
import { toPrintable } from "../system/displayText.ts";
import { compareSources, type SourceComparison } from "./sourceComparison.ts";

export const NAME_KINDS = ["operations", "queries", "collections"] as const;
type NameKind = (typeof NAME_KINDS)[number];

/**
 * The operation, query and collection names that proposed code adds, removes or changes. The lists are untrusted, and
 * absent if the old or new code has no description.
 */
export type CodeChange = {
  readonly isolated: boolean;
  /** True if the sandboxed application may replace the producers without their approval. */
  readonly changesProducers?: true | undefined;
  readonly frozen?: SourceComparison["frozen"];
  readonly warnings?: SourceComparison["warnings"];
  /** The problems that `--force` has overridden. */
  readonly overridden?: readonly string[];
} & {
  readonly [Kind in NameKind]?: {
    readonly added: readonly string[];
    readonly removed: readonly string[];
    /** Operations or queries whose input schema changes; absent if there are none. */
    readonly changed?: readonly string[];
  };
};

/**
 * Compares proposed code with the code currently in force at a node's directory. Throws a Failure for code that cannot
 * work there.
 * @param proposed the packed code; it is executed, so unsandboxed (trusted) code needs the operator's consent first
 */
export function computeCodeChange(
  dir: string,
  proposed: Packed,
  difference: ProducerDifference | undefined,
  force = false,
): CodeChange {
  const change = compareDescriptions(dir, proposed, difference);
  const hash = difference?.code?.from;
  const current = hash ? findCode(dir, hash) : undefined;
  const { frozen, mistakes, warnings } = compareSources(current, proposed, change.collections?.removed ?? []);
  if (mistakes.length > 0 && !force)
    throw new Failure(
      "refused",
      mistakes.map(({ problem, remedy }) => `${toPrintable(problem)}\n${remedy}`).join("\n"),
    );
  const overridden = mistakes.map(({ problem }) => problem);
  return {
    ...change,
    ...(warnings && { warnings }),
    ...(frozen.length > 0 && { frozen }),
    ...(overridden.length > 0 && { overridden }),
  };
}

function compareDescriptions(dir: string, proposed: Packed, difference: ProducerDifference | undefined): CodeChange {
  const { isIsolated: isolated, changesProducers, version } = proposed;
  const loaded = loadPackedApplication(proposed);
  const unfit = loaded.ok ? loaded.value.unfit : loaded.error;
  if (isolated && unfit !== undefined)
    throw new Failure(
      "refused",
      `${toPrintable(unfit)}\nNo node could run the proposed code. Fix it, and pack it again`,
    );
  const described = (asked: number) => (loaded.ok ? loaded.value.describe?.(asked) : undefined);
  const after = described(version);
  const before = after && difference && describeCurrentCode(dir, proposed, difference);
  if (after === undefined || before === undefined) return { isolated, changesProducers };
  const inForce = difference?.application?.from ?? version;
  if (isolated || inForce !== version) requireNoUnmigratedIndexes(before, described(inForce) ?? after, inForce);
  const changes = NAME_KINDS.map((kind) => {
    const [old, next] = [collectDefinitionNames(before, kind), collectDefinitionNames(after, kind)];
    const changed = [...old.intersection(next)].filter(
      (name) => kind !== "collections" && !isDeepStrictEqual(before[kind][name], after[kind][name]),
    );
    return [
      kind,
      { added: [...next.difference(old)], removed: [...old.difference(next)], ...(changed.length > 0 && { changed }) },
    ] as const;
  });
  return { isolated, changesProducers, ...Object.fromEntries(changes) };
}

/**
 * Refuses code that adds indexes, or adds or removes `versioned()`, within the current application version, because no
 * migration would fill in the missing data.
 * @param after the proposed code's description of the current version
 */
function requireNoUnmigratedIndexes(
  before: ApplicationDescription,
  after: ApplicationDescription,
  version: number,
): void {
  const remedy = `Declare the collections of version ${version} as they are on the chain`;
  const histories = new Set(before.versioned).symmetricDifference(new Set(after.versioned));
  if (histories.size > 0) {
    const gaps = `the history of ${toPrintable([...histories].join(", "))} would have gaps`;
    throw new Failure(
      "refused",
      `${gaps}. ${remedy}. Run cairn freeze before you add versioned(), and never remove it`,
    );
  }
  const unfilled = (after.indexes ?? []).filter(
    (name) => before.indexes?.includes(name) === false && before.collections?.includes(name.split(".")[0] ?? ""),
  );
  if (unfilled.length === 0) return;
  const lacking = `${toPrintable(unfilled.join(", "))} would lack the stored entries`;
  throw new Failure("refused", `${lacking}. ${remedy}. Run cairn freeze before you add indexes or counted()`);
}

/**
 * Returns the description of the chain's current application code; undefined if this directory has no runnable copy of
 * it.
 */
function describeCurrentCode(
  dir: string,
  proposed: Packed,
  { code, application }: ProducerDifference,
): ApplicationDescription | undefined {
  const config = loadConfig(dir, {});
  if (code === undefined || !config.ok) return undefined;
  const [hash, version] = [code.from ?? undefined, application?.from ?? proposed.version];
  const installed = openInstalledCode(proposed.name, config.value.config.applicationModule, dir);
  if (hash !== undefined && installed.findRunnable(hash) === undefined) return undefined;
  const found = installed.loadByHash(hash, version);
  return found.ok ? found.value.describe?.(version) : undefined;
}

export function collectDefinitionNames(description: ApplicationDescription, kind: NameKind): Set<string> {
  if (kind !== "collections") return new Set(Object.keys(description[kind]));
  return new Set(description.collections).difference(new Set(description.removed));
}
