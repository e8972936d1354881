/**
 * `localeCompare`, which in the runtime would put `Z` before `a`. This one has the order of `en-US` for ASCII and for Latin
 * letters with accents: by letters, then by accents, then by case. Other characters follow in the order of their codes.
 */
import { requireDefaults } from "../corrections/localeOptions.ts";
import { replaceMethod } from "../corrections/methods.ts";
import { TextMap } from "../corrections/textMap.ts";

const SIGNS = "\t\n\v\f\r _-–—,;:!?.'’\"()[]{}@*/\\&#%`^+<=>|~$£€";
const ACCENTS = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0338\u0327\u0328\u0304\u0335\u036f";
/** Letters that Unicode does not decompose. */
const LETTERS: Readonly<Record<string, string>> = {
  ß: "s\u036fs",
  æ: "a\u036fe",
  œ: "o\u036fe",
  ø: "o\u0338",
  ł: "l\u0335",
  đ: "d\u0335",
};

/** Cache of collation keys, because sorting compares each string many times. */
const keys = new TextMap<string>();
const KEYS_MAX = 10_000;

function weigh(order: string, character: string): string {
  const rank = order.indexOf(character);
  return rank < 0 ? character : String.fromCharCode(2 + rank);
}

function makeKey(text: string): string {
  let letters = text.toLowerCase();
  let accents = "";
  if (/[^ -~]/.test(letters)) {
    const parts = letters.normalize("NFD").replace(/[ßæœøłđ]/g, (letter) => LETTERS[letter] as string);
    letters = parts.replace(/[\u0300-\u036f]/g, (accent, at: number) => {
      accents = accents.padEnd(at, "\x01") + weigh(ACCENTS, accent);
      return "";
    });
  }
  const key = `${letters.replace(/[^a-z\d]/g, (sign) => weigh(SIGNS, sign))}\0${accents}`;
  if (keys.size < KEYS_MAX) keys.set(text, key);
  return key;
}

replaceMethod(
  String.prototype,
  "localeCompare",
  (original) =>
    function (other: unknown, locales: unknown, options: unknown) {
      if (locales !== undefined || options !== undefined) requireDefaults("localeCompare()", locales, options);
      const first = keys.get(this as string) ?? makeKey(String(this));
      const second = keys.get(other as string) ?? makeKey(String(other));
      if (first !== second) return first < second ? -1 : 1;
      // Lower case comes first, and has the higher codes.
      return Math.sign(original.call(String(other), this) as number);
    },
);
