/**
 * Replaces the package tr46 for `URL`. That package's tables would double the size of most packed applications, so
 * international host names are only normalized, and not checked for characters that IDNA forbids.
 */
import punycode from "punycode/punycode.js";

/** Characters that IDNA drops from a name. */
const IGNORED_CHARACTERS = /\u00ad|\u200b|\u2060|\ufeff|[\ufe00-\ufe0f]/g;

/** Converts a host name to Punycode; null if the name is invalid. */
export function toASCII(name: string): string | null {
  try {
    const normalized = name.replace(IGNORED_CHARACTERS, "").normalize("NFKC").toLowerCase();
    punycode.toUnicode(normalized); // throws if a label that begins with xn-- is not Punycode
    return punycode.toASCII(normalized);
  } catch {
    return null;
  }
}
