/** Checks that names are printable. Names come from the chain and from peers, and end up in terminals and logs. */

/**
 * Characters that no name needs in any script: controls, which move the cursor or begin commands of the terminal, also those
 * from U+0080 to U+009F; marks that turn the direction of text; and halves of surrogate pairs.
 */
export const UNPRINTABLE = String.raw`\p{Cc}\p{Cs}\p{Bidi_Control}`;

const PRINTABLE_TEXT = new RegExp(`^[^${UNPRINTABLE}]*$`, "u");

export function isPrintable(text: string): boolean {
  return PRINTABLE_TEXT.test(text);
}
