/** Encodes texts and numbers as parts of a state key, which sort like their values. Keys are binary strings. */
import { toBinaryString, utf8 } from "../../base/bytes.ts";

export const TEXT_TAG = "\x02";
export const NUMBER_TAG = "\x21";
/** End of a text. A zero byte within the text is followed by {@link ESCAPE}, so a shorter text sorts first. */
export const TEXT_TERMINATOR = "\0";
export const ESCAPE = "\xff";

const numberView = new DataView(new ArrayBuffer(8));

/** Encodes well-formed text with its tag and its terminator. */
export function encodeTextPart(text: string): string {
  return TEXT_TAG + (/[^ -~]/.test(text) ? escapeText(text) : text) + TEXT_TERMINATOR;
}

export function escapeText(text: string): string {
  return toBinaryString(utf8(text)).replaceAll(TEXT_TERMINATOR, `${TEXT_TERMINATOR}${ESCAPE}`);
}

/**
 * Encodes a finite number so that the bytes sort by size: positive numbers get their sign bit flipped, negative ones all bits.
 */
export function encodeNumber(value: number): string {
  numberView.setFloat64(0, value === 0 ? 0 : value); // -0 becomes 0
  const at = (i: number): number => numberView.getUint8(i) ^ getFlipMask(i, value < 0);
  return String.fromCharCode(at(0), at(1), at(2), at(3), at(4), at(5), at(6), at(7));
}

export function decodeNumber(bytes: string): number {
  if (bytes.length < 8) throw new RangeError("the number of a key is cut short");
  const isNegative = bytes.charCodeAt(0) < 0x80;
  for (let i = 0; i < 8; i++) numberView.setUint8(i, bytes.charCodeAt(i) ^ getFlipMask(i, isNegative));
  return numberView.getFloat64(0);
}

/** The bits of a number's byte that its encoding flips. */
function getFlipMask(index: number, isNegative: boolean): number {
  return isNegative ? 0xff : index === 0 ? 0x80 : 0;
}
