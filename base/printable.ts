/** Checks that names are printable. Names come from the chain and from peers, and end up in terminals and logs. */

/**
 * Characters that are not allowed in names: control characters (including U+0080 to U+009F), which can drive a
 * terminal; bidirectional text controls; and lone surrogates.
 */
export const UNPRINTABLE = String.raw`\p{Cc}\p{Cs}\p{Bidi_Control}`;

const PRINTABLE_TEXT = new RegExp(`^[^${UNPRINTABLE}]*$`, "u");

export function isPrintable(text: string): boolean {
  return PRINTABLE_TEXT.test(text);
}
