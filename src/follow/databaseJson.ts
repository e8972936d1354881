/**
 * Matches the backslashes before `u0000` and `ud83d` in JSON text. Their number is odd if that is the escape of a
 * character which PostgreSQL refuses: a NUL, or half of a surrogate pair.
 */
const UNSUPPORTED_ESCAPES = /(?<!\\)\\+(?=u(?:0000|d[89a-f][\da-f]{2}))/g;

/**
 * Serializes a value as JSON that every database accepts. A character that PostgreSQL refuses becomes the text of its
 * escape, `\u0000`. The backslashes before it are doubled as in JSON, also where a text had them, so that both can be
 * told apart.
 */
export function toDatabaseJson(value: unknown): string {
  return JSON.stringify(value).replace(UNSUPPORTED_ESCAPES, "$&$&");
}
