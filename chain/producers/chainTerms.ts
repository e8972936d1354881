/**
 * A chain's governance settings, called terms: which nodes may connect, which application code they run, and further
 * settings (clauses). The genesis sets the initial values, and producers change them by proposals. Messages, files and
 * API responses all use these field names.
 */
export interface Terms {
  /** True if only admitted nodes may connect. */
  readonly private?: boolean | undefined;
  /** SHA-256 of the packed application, hex. */
  readonly code?: string | undefined;
  /** All other governance settings, as lines of `NAME=VALUE` (`clauses.ts`). */
  readonly clauses?: string | undefined;
}

/** The governance settings ({@link Terms}) without fields that are undefined. */
export type PresentTerms = { readonly [Name in keyof Terms]?: NonNullable<Terms[Name]> };

/** Copies only the defined governance settings (`private`, `code`, `clauses`) out of a larger object. */
export function pickChainTerms({ private: isPrivate, code, clauses }: Terms): PresentTerms {
  return {
    ...(isPrivate !== undefined && { private: isPrivate }),
    ...(code !== undefined && { code }),
    ...(clauses !== undefined && { clauses }),
  };
}

export function hasChainTerms(terms: Terms): boolean {
  return (terms.private ?? terms.code ?? terms.clauses) !== undefined;
}

/**
 * Returns the governance settings under a configuration, with the genesis values as defaults.
 * @param first settings of the genesis
 */
export function getTermsInForce(configuration: Terms, first: Terms = {}): PresentTerms & { readonly private: boolean } {
  const terms = { ...pickChainTerms(first), ...pickChainTerms(configuration) };
  return { ...terms, private: terms.private === true };
}

/**
 * Returns the governance settings to store in the next configuration. Omits settings that have never changed, so that
 * equal configurations have equal hashes.
 */
export function computeNextTerms(configuration: Terms, first: Terms | undefined, wanted: Terms): Terms {
  const now = getTermsInForce(configuration, first);
  const { private: isPrivate = now.private, code = now.code, clauses = now.clauses ?? "" } = wanted;
  return {
    ...pickChainTerms(configuration),
    ...(isPrivate !== now.private && { private: isPrivate }),
    ...(code !== now.code && { code }),
    ...(clauses !== (now.clauses ?? "") && { clauses }),
  };
}
