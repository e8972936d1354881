/** Selects the application code that executes a block, on a chain that references its code by hash. */
import { ok, type Result } from "../../base/result.ts";
import { type ProducerSets, getProducerSetVersions } from "../producers/producerSets.ts";
import type { Terms } from "../producers/chainTerms.ts";
import {
  getSupportedVersions,
  type MissingVersion,
  findMissingVersion,
  describeMissingVersion,
  type Versions,
} from "../versions.ts";
import type { Application } from "./application.ts";

/** The initial versions and governance settings (terms) from the genesis. */
interface GenesisTerms {
  readonly versions: Versions;
  readonly terms?: Terms | undefined;
}

type CurrentProducerSet = Pick<ProducerSets, "current">;

/**
 * Returns the hash of the application code for blocks under these producer sets; undefined if the chain references no
 * code.
 */
export function getCodeHash(
  { current }: CurrentProducerSet,
  { terms }: Pick<GenesisTerms, "terms">,
): string | undefined {
  return current.code ?? terms?.code;
}

/** Returns the application that executes blocks under these producer sets, or the reason why this node lacks it. */
export function resolveApplication(
  application: Application,
  sets: CurrentProducerSet,
  first: GenesisTerms,
): Result<Application, string> {
  return (
    application.withCode?.(getCodeHash(sets, first), getProducerSetVersions(sets, first.versions).application) ??
    ok(application)
  );
}

/**
 * Whether all producers of a block are sure to agree on the result of a scheduled call. This is required because no
 * leader can skip a due call [Q6].
 * @param application the code that executes the block. If the chain references other code, that code is assumed to be
 * sandboxed
 */
export function areCallResultsDeterministic(
  application: Application,
  sets: ProducerSets,
  first: GenesisTerms,
): boolean {
  if (sets.members.length === 1 || application.standsForIsolated === true) return true;
  const named = getCodeHash(sets, first);
  return named !== undefined && (application.code !== named || application.usedSteps !== undefined);
}

/** A version or application code that this node lacks to validate blocks. */
export type MissingRequirement =
  | MissingVersion
  | {
      readonly code: "CODE_MISSING";
      /** Hash of the code that the chain references; undefined if it references none. */
      readonly hash: string | undefined;
      /** Why the application cannot be loaded; undefined if newer code is installed instead of the referenced code. */
      readonly detail: string | undefined;
    };

/**
 * Finds the version or code that this node lacks to validate the blocks of these producer sets; undefined if it has
 * all.
 */
export function findMissingVersionOrCode(
  application: Application,
  sets: CurrentProducerSet,
  first: GenesisTerms,
): MissingRequirement | undefined {
  const found = resolveApplication(application, sets, first);
  if (!found.ok) return { code: "CODE_MISSING", hash: getCodeHash(sets, first), detail: found.error };
  return findMissingVersion(getSupportedVersions(found.value), getProducerSetVersions(sets, first.versions));
}

/**
 * Finds the code that this node lacks to vote or to answer current queries. Both need exactly the code that the chain
 * references by hash, not a later substitute [U5].
 */
export function findCodeMissingForVoting(
  application: Application,
  sets: CurrentProducerSet,
  first: GenesisTerms,
): MissingRequirement | undefined {
  const found = resolveApplication(application, sets, first);
  const hash = getCodeHash(sets, first);
  if (!found.ok) return { code: "CODE_MISSING", hash, detail: found.error };
  const isNamed = application.withCode === undefined || hash === undefined || found.value.code === hash;
  return isNamed ? undefined : { code: "CODE_MISSING", hash, detail: undefined };
}

/**
 * Returns a hint for a result-mismatch error if other code than the chain references has executed the block; otherwise
 * an empty string.
 */
export function describeSubstituteCode(
  application: Application,
  sets: CurrentProducerSet,
  first: GenesisTerms,
): string {
  const [found, hash] = [resolveApplication(application, sets, first), getCodeHash(sets, first)];
  if (!found.ok || hash === undefined || found.value.code === hash) return "";
  return `; the chain names the application code ${hash} for this block, and other code has executed it`;
}

/**
 * Formats the error message for a missing version or missing application code.
 * @param who name of the program
 */
export function describeMissingVersionOrCode(who: string, lack: MissingRequirement): string {
  if (lack.code === "VERSION_MISSING") return describeMissingVersion(who, lack);
  return (
    lack.detail ?? `the chain names the application code ${lack.hash}, and later code stands in only for past blocks`
  );
}
