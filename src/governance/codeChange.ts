/** Compares proposed code with the code in force, and lists the parts that cannot be compared. */
import { isDeepStrictEqual } from "node:util";
import type { ApplicationDescription } from "../../chain/execution/application.ts";
import { CALL_RECORD_RULES } from "../../chain/versions.ts";
import type { ProducerDifference } from "../../chain/producers/producerDifference.ts";
import { toHistoryName } from "../application/history/entryVersions.ts";
import { listLibraryEvents, splitCollections } from "../application/libraryCollections.ts";
import { loadPackedApplication } from "../runtime/loading/loadApplication.ts";
import type { Packed } from "../runtime/loading/packedFile.ts";
import { findCode } from "../directory/codeFiles.ts";
import { loadConfig } from "../directory/config.ts";
import { openInstalledCode } from "../directory/findApplication.ts";
import { Failure } from "../system/failure.ts";
import { toPrintable } from "../system/displayText.ts";
import { type DifferenceSummary, diffUpgradeFiles, summarizeDifference } from "./packedDifference.ts";
import { compareSources, listsWholeType, type SourceComparison } from "./sourceComparison.ts";
import { UNTRIED_HINT } from "./safetyConcern.ts";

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
  /** Absent if no event differs. Only events that have a schema in both codes can be `changed`. */
  readonly events?: Readonly<Record<"added" | "removed" | "changed", readonly string[]>>;
  readonly frozen?: SourceComparison["frozen"];
  readonly warnings?: SourceComparison["warnings"];
  /** The problems that `--force` has overridden. */
  readonly overridden?: readonly string[];
  /** The parts that could not be compared with the code in force, each with its reason. */
  readonly notCompared?: readonly string[];
} & Partial<DifferenceSummary> & {
    readonly [Kind in NameKind]?: {
      readonly added: readonly string[];
      readonly removed: readonly string[];
      /** Operations or queries whose input schema changes; absent if there are none. */
      readonly changed?: readonly string[];
    };
  };

export interface ComparisonOptions {
  readonly force?: boolean | undefined;
  /** The version that serves after a failed migration. */
  readonly serving?: number | undefined;
  /** Version of the rules in force, if it is known. */
  readonly rules?: number | undefined;
}

/**
 * Compares proposed code with the code in force, which `dir` should have. Throws a Failure for code that cannot work.
 * @param proposed the packed code; it is executed, so unsandboxed (trusted) code needs the operator's consent first
 * @param difference undefined if the code in force is unknown
 */
export function computeCodeChange(
  dir: string,
  proposed: Packed,
  difference: ProducerDifference | undefined,
  { force = false, serving, rules = 1 }: ComparisonOptions = {},
): CodeChange {
  const { isIsolated: isolated, changesProducers, version } = proposed;
  const loaded = loadPackedApplication(proposed);
  const unfit = loaded.ok ? loaded.value.unfit : loaded.error;
  if (isolated && unfit !== undefined)
    throw new Failure(
      "refused",
      `${toPrintable(unfit)}\nNo node could run the proposed code. Fix it, and pack it again`,
    );
  const hash = difference && (difference.code ? difference.code.from : proposed.code);
  const current = hash ? findCode(dir, hash) : undefined;
  const inForce = difference?.application?.from ?? version;
  const describe = (asked: number) => (loaded.ok ? loaded.value.describe?.(asked) : undefined);
  const after = describe(version);
  const before = after && hash !== undefined ? describeCurrentCode(dir, proposed.name, hash, inForce) : undefined;
  if (before && (isolated || inForce !== version))
    requireNoUnmigratedIndexes(before, describe(inForce) ?? after ?? before, inForce);
  const names = before && after && compareNames(before, after);
  const { frozen, mistakes, warnings } = compareSources(current, proposed, names?.collections?.removed ?? [], serving);
  if (mistakes.length > 0 && !force)
    throw new Failure(
      "refused",
      [...mistakes.map(({ problem, remedy }) => `${toPrintable(problem)}\n${remedy}`), UNTRIED_HINT].join("\n"),
    );
  const hasBegun = current?.version === version && version <= (serving ?? version);
  const migrationWarnings = hasBegun ? checkBegunMigration(current, proposed, before, after) : [];
  const keyWarnings = before && after && rules < CALL_RECORD_RULES ? checkKeys(before, after) : [];
  const allWarnings = [...(warnings ?? []), ...migrationWarnings, ...keyWarnings];
  const overridden = mistakes.map(({ problem }) => problem);
  const notCompared = listGaps(dir, { hash, file: current, description: before }, proposed, after);
  if (hasBegun && version > 1 && migrationWarnings.length === 0)
    notCompared.push(
      `the functions that the migration to version ${version} imports. That migration does not run again`,
    );
  return {
    isolated,
    changesProducers,
    ...names,
    ...(before?.events && after?.events && compareEvents(before.events, after.events)),
    ...(current && summarizeDifference(current, proposed)),
    ...(allWarnings.length > 0 && { warnings: allWarnings }),
    ...(frozen.length > 0 && { frozen }),
    ...(overridden.length > 0 && { overridden }),
    ...(notCompared.length > 0 && { notCompared }),
  };
}

/**
 * Warns of a change to the migration of the version in force. It is no mistake for certain, because a faster conversion
 * can free a stuck migration.
 */
function checkBegunMigration(
  current: Packed,
  proposed: Packed,
  ...descriptions: readonly (ApplicationDescription | undefined)[]
): string[] {
  const { version } = proposed;
  const [old, next] = descriptions.map((each) => each?.conversions?.find((it) => it.version === version)?.collections);
  const added = old && next?.filter((name) => !old.includes(name) && descriptions[0]?.collections?.includes(name));
  const places = [...diffUpgradeFiles(current, proposed), ...(added ?? []).map((name) => `the conversion of ${name}`)];
  if (places.length === 0) return [];
  return [
    `the migration to version ${version} has begun or ended, and this code changes it, in ${places.join(" and ")}. ` +
      "No conversion or setUp runs again, so such a change needs a new version: put it aside, run cairn freeze, and bring it back",
  ];
}

/** Warns of code that would not find the idempotency keys that the library has stored under earlier rules. */
function checkKeys(before: ApplicationDescription, after: ApplicationDescription): string[] {
  if (!before.hasIdempotencyKeys) return [];
  if (!after.hasIdempotencyKeys)
    return [
      "idempotency keys end with this code. Calls with a key fail, and a repetition cannot learn whether its call was done. " +
        "To keep them, add .idempotencyKeys(), and pack it again",
    ];
  const hasAccounts = ({ operations }: ApplicationDescription): boolean => Object.hasOwn(operations, "replaceKeys");
  return hasAccounts(before) && !hasAccounts(after)
    ? ["the idempotency keys of accounts end with this code, which has no accounts. A repetition is executed again"]
    : [];
}

function compareNames(before: ApplicationDescription, after: ApplicationDescription): Pick<CodeChange, NameKind> {
  const changes = NAME_KINDS.map((kind) => {
    const [old, next] = [collectDefinitionNames(before, kind), collectDefinitionNames(after, kind)];
    const changed = [...old.intersection(next)].filter((name) => {
      if (kind === "collections") return false;
      return differ(before[kind][name], after[kind][name]);
    });
    return [
      kind,
      { added: [...next.difference(old)], removed: [...old.difference(next)], ...(changed.length > 0 && { changed }) },
    ] as const;
  });
  return Object.fromEntries(changes);
}

function compareEvents(
  before: Readonly<Record<string, unknown>>,
  after: Readonly<Record<string, unknown>>,
): Pick<CodeChange, "events"> {
  const [old, next] = [new Set(Object.keys(before)), new Set(Object.keys(after))];
  const changed = [...old.intersection(next)].filter((name) => differ(before[name], after[name]));
  const events = { added: [...next.difference(old)], removed: [...old.difference(next)], changed };
  return Object.values(events).some((names) => names.length > 0) ? { events } : {};
}

/** Whether two JSON Schemas are known and different. */
function differ(before: unknown, after: unknown): boolean {
  return isDescribed(before) && isDescribed(after) && !isDeepStrictEqual(before, after);
}

/** A description has an empty object for an input whose schema gives no JSON Schema. */
function isDescribed(input: unknown): boolean {
  return !isDeepStrictEqual(input, {});
}

/** The code in force, as far as a directory has it. The hash is null if the chain names none, and undefined if unknown. */
interface CodeInForce {
  readonly hash: string | null | undefined;
  readonly file: Packed | undefined;
  readonly description: ApplicationDescription | undefined;
}

/** Says what could not be compared with the code in force, and why. */
function listGaps(
  dir: string,
  { hash, file, description: before }: CodeInForce,
  proposed: Packed,
  after: ApplicationDescription | undefined,
): string[] {
  if (hash === undefined) return ["anything, because the code in force is unknown; name a node with --url"];
  const install = `cairn code install ${dir} FILE`;
  if (hash !== null && file === undefined)
    return [`anything, because ${dir} lacks the code in force; name a node with --url, or run ${install}`];
  const gaps = file ? [] : ["files, packages and stored types, because the code in force is not packed"];
  if (before === undefined || after === undefined) {
    const why =
      after && file?.isIsolated === false
        ? `the code in force is trusted code, which runs here only after ${install}`
        : `${after ? "the code in force" : "the proposed code"} cannot be described here`;
    return [...gaps, `operations, queries, collections and indexes, because ${why}`];
  }
  const listKept = (kind: NameKind): string[] => [
    ...collectDefinitionNames(before, kind).intersection(collectDefinitionNames(after, kind)),
  ];
  const inputs = (["operations", "queries"] as const).flatMap((kind) =>
    listKept(kind).filter((name) => !isDescribed(before[kind][name]) || !isDescribed(after[kind][name])),
  );
  if (inputs.length > 0) gaps.push(`the inputs of ${inputs.join(", ")}, whose schemas give no JSON Schema`);
  const [old, next] = [before.events ?? {}, after.events ?? {}];
  const ofLibraries = listLibraryEvents(listKept("collections"));
  const events = Object.keys(next).filter(
    (name) =>
      !ofLibraries.includes(name) && Object.hasOwn(old, name) && !(isDescribed(old[name]) && isDescribed(next[name])),
  );
  if (events.length > 0)
    gaps.push(`the data of the events ${events.join(", ")}, whose declarations give no JSON Schema`);
  const histories = after.versioned?.map(toHistoryName) ?? [];
  // The trial checks the entries of a collection that has a schema.
  const skipped = [...histories, ...Object.keys(after.valueSchemas ?? {})];
  const untyped = splitCollections(listKept("collections")).own.filter(
    (name) => file && !skipped.includes(name) && !(listsWholeType(file, name) && listsWholeType(proposed, name)),
  );
  if (untyped.length > 0 && file?.version === proposed.version)
    gaps.push(`the stored types of ${untyped.join(", ")}, which cannot be read from the sources in whole`);
  return gaps;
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

/** Returns the description of the code in force; undefined if this directory has no runnable copy of it. */
function describeCurrentCode(
  dir: string,
  name: string,
  hash: string | null,
  version: number,
): ApplicationDescription | undefined {
  const config = loadConfig(dir, {});
  const installed = openInstalledCode(name, config.ok ? config.value.config.applicationModule : undefined, dir);
  if (hash === null ? !config.ok : installed.findRunnable(hash) === undefined) return undefined;
  const found = installed.loadByHash(hash ?? undefined, version);
  return found.ok ? found.value.describe?.(version) : undefined;
}

export function collectDefinitionNames(description: ApplicationDescription, kind: NameKind): Set<string> {
  if (kind !== "collections") return new Set(Object.keys(description[kind]));
  return new Set(description.collections).difference(new Set(description.removed));
}
