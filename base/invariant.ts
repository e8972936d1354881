/**
 * Checks that code makes of its own state, also in production. A violation is a bug or damaged memory, so the node halts
 * before it writes or sends anything more (`consensus/replica/driver.ts`).
 *
 * An invariant states what this node alone guarantees. What a peer or a user can make false is validated instead, or
 * they could halt the node.
 */

export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
}

/**
 * @param rule what always holds, as a sentence
 * @param facts the values that decide it, for the report
 */
export function invariant(holds: boolean, rule: string, facts?: Readonly<Record<string, unknown>>): asserts holds {
  if (holds) return;
  const values = Object.entries(facts ?? {}).map(([name, value]) => `${name} ${String(value)}`);
  throw new InvariantViolation(values.length === 0 ? rule : `${rule} (${values.join(", ")})`);
}
