/**
 * The terms of a chain: who may link with its nodes, which code they run, and its clauses. The genesis names the first terms,
 * and producers decide about later ones as they decide about producers. Messages, files and answers all use these field
 * names.
 */
export interface Terms {
  /** True if only admitted nodes get links. */
  readonly private?: boolean | undefined;
  /** SHA-256 of the packed application, hex. */
  readonly code?: string | undefined;
  /** Text of all other terms (`clauses.ts`). */
  readonly clauses?: string | undefined;
}

/** Terms without fields that are undefined. */
export type PresentTerms = { readonly [Name in keyof Terms]?: NonNullable<Terms[Name]> };

/** Copies the terms that are present out of a larger object. */
export function pickTerms({ private: isPrivate, code, clauses }: Terms): PresentTerms {
  return {
    ...(isPrivate !== undefined && { private: isPrivate }),
    ...(code !== undefined && { code }),
    ...(clauses !== undefined && { clauses }),
  };
}

export function hasTerms(terms: Terms): boolean {
  return (terms.private ?? terms.code ?? terms.clauses) !== undefined;
}

/**
 * Terms that are in force under a producer set.
 * @param first terms of the genesis
 */
export function getTermsInForce(configuration: Terms, first: Terms = {}): PresentTerms & { readonly private: boolean } {
  const terms = { ...pickTerms(first), ...pickTerms(configuration) };
  return { ...terms, private: terms.private === true };
}

/** Terms that the next configuration names. It leaves out a term that has never changed, so that one set has one hash. */
export function computeNextTerms(configuration: Terms, first: Terms | undefined, wanted: Terms): Terms {
  const now = getTermsInForce(configuration, first);
  const { private: isPrivate = now.private, code = now.code, clauses = now.clauses ?? "" } = wanted;
  return {
    ...pickTerms(configuration),
    ...(isPrivate !== now.private && { private: isPrivate }),
    ...(code !== now.code && { code }),
    ...(clauses !== (now.clauses ?? "") && { clauses }),
  };
}
