/**
 * Replaces `localeCompare`, which in the QuickJS runtime would put `Z` before `a`. Uses the `en-US` order for ASCII and
 * accented Latin letters: by letter, then accent, then case. Other characters follow in code point order.
 */
import { requireDefaultLocale } from "../corrections/localeOptions.ts";
import { replaceMethod } from "../corrections/methods.ts";

const SYMBOL_ORDER = "\t\n\v\f\r _-–—,;:!?.'’\"()[]{}@*/\\&#%`^+<=>|~$£€";
const ACCENT_ORDER = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0338\u0327\u0328\u0304\u0335\u036f";
/** Letters that Unicode does not decompose. */
const UNDECOMPOSED_LETTERS: Readonly<Record<string, string>> = {
  ß: "s\u036fs",
  æ: "a\u036fe",
  œ: "o\u036fe",
  ø: "o\u0338",
  ł: "l\u0335",
  đ: "d\u0335",
};

/** Cache of collation keys, because sorting compares each string many times. */
const keyCache = new Map<string, string>();
const KEYS_MAX = 10_000;

function getSortWeight(order: string, character: string): string {
  const rank = order.indexOf(character);
  return rank < 0 ? character : String.fromCharCode(2 + rank);
}

function makeCollationKey(text: string): string {
  let letters = text.toLowerCase();
  let accents = "";
  if (/[^ -~]/.test(letters)) {
    const parts = letters.normalize("NFD").replace(/[ßæœøłđ]/g, (letter) => UNDECOMPOSED_LETTERS[letter] as string);
    letters = parts.replace(/[\u0300-\u036f]/g, (accent, at: number) => {
      accents = accents.padEnd(at, "\x01") + getSortWeight(ACCENT_ORDER, accent);
      return "";
    });
  }
  const key = `${letters.replace(/[^a-z\d]/g, (sign) => getSortWeight(SYMBOL_ORDER, sign))}\0${accents}`;
  if (keyCache.size < KEYS_MAX) keyCache.set(text, key);
  return key;
}

replaceMethod(
  String.prototype,
  "localeCompare",
  (original) =>
    function (other: unknown, locales: unknown, options: unknown) {
      if (locales !== undefined || options !== undefined) requireDefaultLocale("localeCompare()", locales, options);
      const first = keyCache.get(this as string) ?? makeCollationKey(String(this));
      const second = keyCache.get(other as string) ?? makeCollationKey(String(other));
      if (first !== second) return first < second ? -1 : 1;
      // Break ties by reversed code order, so that lower case comes first.
      return Math.sign(original.call(String(other), this) as number);
    },
);
