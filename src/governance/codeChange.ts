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
import {
  compareSources,
  listComparedEvents,
  listsEvent,
  listsWholeType,
  type Mistake,
  type SourceComparison,
} from "./sourceComparison.ts";
import { STRICT_HINT, UNTRIED_HINT } from "./safetyConcern.ts";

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
  /** The lines "Not checked", for which `--strict` refuses the code. */
  readonly unchecked?: readonly string[];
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
  readonly strict?: boolean | undefined;
  /** The version that serves after a failed migration. */
  readonly serving?: number | undefined;
  /** Version of the rules in force, if it is known. */
  readonly rules?: number | undefined;
  /** Describes a version of the code in force. By default, the directory's copy does that, if it may run there. */
  readonly describeInForce?: (version: number) => ApplicationDescription | undefined;
}

type CodeDifference = Pick<ProducerDifference, "application" | "code">;

/** Returns the change that {@link reviewCode} finds, and throws a Failure for mistakes that are not overridden. */
export function computeCodeChange(
  dir: string,
  proposed: Packed,
  difference: CodeDifference | undefined,
  options: ComparisonOptions = {},
): CodeChange {
  const { change, fatal, mistakes } = reviewCode(dir, proposed, difference, options);
  const format = ({ problem, remedy }: Mistake): string => `${toPrintable(problem)}\n${remedy}`;
  if (fatal !== undefined) throw new Failure("refused", `${toPrintable(fatal.problem)}. ${fatal.remedy}`);
  const gaps = options.strict && change.unchecked ? [...change.unchecked, STRICT_HINT] : [];
  const refusals = [...mistakes.map(format), ...gaps];
  if (refusals.length > 0 && !options.force) throw new Failure("refused", [...refusals, UNTRIED_HINT].join("\n"));
  return { ...change, ...(mistakes.length > 0 && { overridden: mistakes.map(({ problem }) => problem) }) };
}

/**
 * Compares proposed code with the code in force, which `dir` should have. Throws a Failure for code that cannot run.
 * @param proposed the packed code; it is executed, so unsandboxed (trusted) code needs the operator's consent first
 * @param difference undefined if the code in force is unknown
 * @returns the change, the mistakes that `--force` overrides, and one that it does not
 */
export function reviewCode(
  dir: string,
  proposed: Packed,
  difference: CodeDifference | undefined,
  { serving, rules = 1, describeInForce }: Omit<ComparisonOptions, "force" | "strict">,
): { readonly change: CodeChange; readonly mistakes: readonly Mistake[]; readonly fatal: Mistake | undefined } {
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
  const describeInstalled = (asked: number) =>
    hash === undefined ? undefined : describeCurrentCode(dir, proposed.name, hash, asked);
  const before = after && (describeInForce ?? describeInstalled)(inForce);
  const fatal =
    before && (isolated || inForce !== version)
      ? findUnmigratedIndexes(before, describe(inForce) ?? after ?? before, inForce)
      : undefined;
  const names = before && after && compareNames(before, after);
  const { events } = before?.events && after?.events ? compareEvents(before.events, after.events) : {};
  const removed = names?.collections?.removed ?? [];
  const { frozen, mistakes, warnings } = compareSources(current, proposed, removed, serving, events?.added);
  const hasBegun = current?.version === version && version <= (serving ?? version);
  const migrationWarnings = hasBegun ? checkBegunMigration(current, proposed, before, after) : [];
  const keyWarnings = before && after && rules < CALL_RECORD_RULES ? checkKeys(before, after) : [];
  const allWarnings = [...(warnings ?? []), ...migrationWarnings, ...keyWarnings];
  const codeInForce = { hash, file: current, description: before };
  const notCompared = listGaps(dir, codeInForce, proposed, after);
  const unchecked =
    after && hash !== proposed.code ? describeUncheckedEvents(codeInForce, proposed, after, serving) : [];
  if (hasBegun && version > 1 && migrationWarnings.length === 0)
    notCompared.push(
      `the functions that the migration to version ${version} imports. That migration does not run again`,
    );
  const change = {
    isolated,
    changesProducers,
    ...names,
    ...(events && { events }),
    ...(current && summarizeDifference(current, proposed)),
    ...(allWarnings.length > 0 && { warnings: allWarnings }),
    ...(frozen.length > 0 && { frozen }),
    ...(notCompared.length > 0 && { notCompared }),
    ...(unchecked.length > 0 && { unchecked }),
  };
  const hasServed = current !== undefined && current.version <= (serving ?? version);
  const gone = hasServed && before ? listOwnEvents(before).filter((name) => events?.removed.includes(name)) : [];
  // Later proposals are compared only with the file in force, so that file must know the form of every earlier event.
  const forgotten = gone.filter(
    (name) => !listsEvent(proposed, name) && (hasBegun || (hasServed && listsEvent(current, name))),
  );
  return { change, fatal, mistakes: [...mistakes, ...describeForgottenEvents(forgotten)] };
}

function describeForgottenEvents(names: readonly string[]): Mistake[] {
  const problem = `no version declares the events ${names.join(", ")}, so later code could give their names to other data`;
  const remedy =
    "Keep the declarations, even if nothing emits them, or run cairn freeze before you remove them. " +
    "If the chain has no such events, override with --force";
  return names.length > 0 ? [{ problem, remedy }] : [];
}

/** Names the events that the chain may have emitted, and in whose data a change could go unnoticed. */
function describeUncheckedEvents(
  { file, description: before }: CodeInForce,
  proposed: Packed,
  after: ApplicationDescription,
  serving: number | undefined,
): string[] {
  const compared = file ? listComparedEvents(file, proposed, serving) : [];
  const names = listOwnEvents(after).filter((name) => {
    const [old, next] = [before?.events?.[name], after.events?.[name]];
    const isNew = before?.events !== undefined && old === undefined && !(file && listsEvent(file, name));
    return !isNew && !compared.includes(name) && !(isDescribed(next) && isDeepStrictEqual(old, next));
  });
  if (names.length === 0) return [];
  return [
    `Not checked: the data of the events ${toPrintable(names.join(", "))}, whose earlier or new types cannot be read from the sources in whole.`,
  ];
}

function listOwnEvents({ events = {}, collections = [] }: ApplicationDescription): string[] {
  const ofLibraries = listLibraryEvents(collections);
  return Object.keys(events).filter((name) => !ofLibraries.includes(name));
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
 * Finds code that adds indexes, or adds or removes `versioned()`, within the current application version, because no
 * migration would fill in the missing data.
 * @param after the proposed code's description of the current version
 */
function findUnmigratedIndexes(
  before: ApplicationDescription,
  after: ApplicationDescription,
  version: number,
): Mistake | undefined {
  const remedy = `Declare the collections of version ${version} as they are on the chain`;
  const histories = new Set(before.versioned).symmetricDifference(new Set(after.versioned));
  if (histories.size > 0)
    return {
      problem: `the history of ${[...histories].join(", ")} would have gaps`,
      remedy: `${remedy}. Run cairn freeze before you add versioned(), and never remove it`,
    };
  const unfilled = (after.indexes ?? []).filter(
    (name) => before.indexes?.includes(name) === false && before.collections?.includes(name.split(".")[0] ?? ""),
  );
  if (unfilled.length === 0) return undefined;
  return {
    problem: `${unfilled.join(", ")} would lack the stored entries`,
    remedy: `${remedy}. Run cairn freeze before you add indexes or counted()`,
  };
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
