/**
 * Versions of the rules by which blocks are judged: the rules of the chain, and those of its application. Both start at
 * 1. The genesis names the first versions, and producers decide about later ones as they decide about producers
 * (docs/design/protocol.md, section 4, "Versions"). Old blocks are always executed and verified by the versions of their time.
 */
export interface Versions {
  /** Version of the rules for blocks, transactions and messages, independent of the application. */
  readonly rules: number;
  readonly application: number;
}

/** Newest rules that this program contains. It contains all earlier ones, too; docs/design/protocol.md lists what each brings. */
export const RULES_VERSION = 7;

/** First rules by which producers may change the engine. */
export const ENGINE_RULES = 4;

/** First rules by which one carrier replaces the other under BFT, too [E1]. */
export const CARRIER_RULES = 5;

/** First rules by which a change of the producers waits until its newcomers have confirmed it [N1]. */
export const NEWCOMER_RULES = 5;

/** First rules by which a proposal of producers can name its expiry. */
export const EXPIRY_RULES = 5;

/** First rules by which a chain can be private, and can name the code of its application. */
export const TERMS_RULES = 5;

/** First rules by which an application has only the built-ins of an allow-list, and its source keeps its meaning. */
export const SANDBOX_RULES = 5;

/** First rules by which the code that a chain names can be isolated. */
export const ISOLATION_RULES = 6;
/** From this version on, a genesis can name a file with its initial state. */
export const STATE_FILE_RULES = 6;

/** First rules by which a chain has clauses: governance keys, changed limits and barred nodes. */
export const CLAUSE_RULES = 6;

/** First rules by which an application can schedule calls [Q1]. */
export const SCHEDULE_RULES = 6;

/** First rules by which a transaction can be signed as text. */
export const TEXT_SIGNATURE_RULES = 6;

/** First rules by which no member can take more than a share by scheduled calls, or by filling the duplicate window. */
export const SHARE_RULES = 7;

/** First rules by which the producers can cap a member. */
export const CAP_RULES = 7;

/** First rules by which BFT producers take a vote in place of an announcement, and leave long pauses out of a turn. */
export const QUIET_RULES = 7;

/** First rules by which an operation reads the history of an entry in the form of its own version. */
export const FORM_RULES = 7;

/** First rules with kinds of scheduled calls, failed calls in the state, and background jobs. */
export const PIECE_RULES = 7;

/** First rules by which trusted code reads the time of its block from the clock. */
export const CLOCK_RULES = 7;

/** First rules under which every node reads packed files that load with a deeper stack. */
export const DEEP_LOADING_RULES = 7;

/** Greatest version that producers can decide on. It prevents a jump to a version that no program will ever have. */
export const VERSION_MAX = 1_000_000;

/** Newest versions that this program contains, for a given application. */
export function getSupportedVersions({ version }: { readonly version: number }): Versions {
  return { rules: RULES_VERSION, application: version };
}

/** A version that is in force, and that a program does not contain. */
export interface MissingVersion {
  readonly code: "VERSION_MISSING";
  readonly of: keyof Versions;
  readonly version: number;
}

/** @param known newest versions that the program contains */
export function findMissingVersion(known: Versions, inForce: Versions): MissingVersion | undefined {
  const of = known.rules < inForce.rules ? "rules" : "application";
  return known[of] < inForce[of] ? { code: "VERSION_MISSING", of, version: inForce[of] } : undefined;
}

/** @param who name of the program */
export function describeMissingVersion(who: string, { of, version }: MissingVersion): string {
  return of === "rules"
    ? `${who} lacks version ${version} of the rules of the chain, which is in force: install a newer release`
    : `${who} lacks version ${version} of the application, which is in force: install a newer release of the application`;
}
