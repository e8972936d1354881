/**
 * Matches the backslashes before `u0000` or a surrogate code such as `ud83d` in JSON text. An odd number of backslashes
 * forms an escape that PostgreSQL rejects: a NUL, or half of a surrogate pair.
 */
const UNSUPPORTED_ESCAPES = /(?<!\\)\\+(?=u(?:0000|d[89a-f][\da-f]{2}))/g;

/**
 * Serializes a value as JSON that every database accepts. A character that PostgreSQL rejects is stored as the literal
 * text of its escape, such as `\u0000`. Backslashes that already preceded such text are doubled, so the two cases stay
 * distinguishable.
 */
export function toDatabaseJson(value: unknown): string {
  return JSON.stringify(value).replace(UNSUPPORTED_ESCAPES, "$&$&");
}
