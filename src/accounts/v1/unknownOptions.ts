/** Both versions of accounts check the options of their guards, for authors whose types are not checked. */

/** Returns a guard with a `mistake` if its function has got an option that it would ignore, such as a misspelt one. */
export function noteUnknownOptions<G extends object>(guard: G, maker: string, options: object, known: string[]): G {
  const unknown = Object.keys(options).filter((name) => !known.includes(name));
  if (unknown.length === 0) return guard;
  return { ...guard, mistake: `${maker} has no option ${unknown.join(" or ")}, only ${known.join(", ")}` };
}
