/** Questions about encoded text that the engine of isolated applications answers in another way (`guest/standIns.ts`). */

/**
 * Whether a text is its own encoding: ASCII without zero bytes. A regular expression must not be used here, because its match
 * would replace that of the application in `RegExp.$1`, and so change the results of stored blocks.
 */
export function isPlain(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code === 0 || code > 0x7f) return false;
  }
  return true;
}

export function byteLength(encoded: Uint8Array): number {
  return encoded.length;
}
