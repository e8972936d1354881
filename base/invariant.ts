/**
 * Runtime assertions about the node's own state, also in production. A violation is a bug or damaged memory, so the
 * node halts before it writes or sends anything more (`consensus/replica/driver.ts`).
 *
 * Assert only what this node alone guarantees. Input from peers and users is validated instead, or they could halt the
 * node.
 */

export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
}

/**
 * Throws an {@link InvariantViolation} unless `holds` is true.
 * @param rule the invariant, as a sentence
 * @param facts values to include in the error message
 */
export function invariant(holds: boolean, rule: string, facts?: Readonly<Record<string, unknown>>): asserts holds {
  if (holds) return;
  const values = Object.entries(facts ?? {}).map(([name, value]) => `${name} ${String(value)}`);
  throw new InvariantViolation(values.length === 0 ? rule : `${rule} (${values.join(", ")})`);
}
