/** Sanitizes untrusted text, such as that of the chain or a peer, for a terminal or a log. */
import { UNPRINTABLE } from "../../base/printable.ts";

const UNSAFE_CHARACTERS = new RegExp(`[${UNPRINTABLE}\\p{Zl}\\p{Zp}]`, "gu");
/** Matches the characters that are unsafe to print in multi-line text. Line feeds and tabs are allowed. */
const UNSAFE_IN_MULTILINE = new RegExp(`(?![\\n\\t])${UNSAFE_CHARACTERS.source}`, "gu");
/**
 * Matches one of Cairn's own colour codes, or an unsafe character. Other escape codes are not allowed, since they can
 * hide text.
 */
const COLOUR_OR_UNSAFE = new RegExp(`\\x1b\\[(?:[12]|22|3[12369]|90)m|${UNSAFE_IN_MULTILINE.source}`, "gu");

/** Returns the text as one line, with each character that is unsafe for a terminal replaced by U+FFFD. */
export function toPrintable(text: string): string {
  return text.replace(UNSAFE_CHARACTERS, "\u{fffd}");
}

/**
 * Returns the text as one line, with characters that are unsafe for a terminal escaped as in JSON, so that JSON input
 * keeps its meaning.
 */
export function escapeForSingleLine(text: string): string {
  return text.replace(UNSAFE_CHARACTERS, escapeCharacter);
}

/** Like {@link escapeForSingleLine}, for text that may have several lines. */
export function escapeMultiline(text: string): string {
  return text.replace(UNSAFE_IN_MULTILINE, escapeCharacter);
}

/** Like {@link escapeMultiline}, but preserves this program's own colour codes. */
export function escapeKeepingColours(text: string): string {
  return text.replace(COLOUR_OR_UNSAFE, (found) => (found.length > 1 ? found : escapeCharacter(found)));
}

function escapeCharacter(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** An armored age file inside a JSON string, where a line ends with the two characters `\n`. */
const AGE_FILE_PATTERN = /-----BEGIN AGE ENCRYPTED FILE-----[A-Za-z0-9+/=\\]+-----END AGE ENCRYPTED FILE-----\\n/g;

/** Replaces the age-encrypted values in JSON text with a placeholder, because their ciphertext is unreadable. */
export function elideCiphertext(text: string): string {
  return text.replace(AGE_FILE_PATTERN, "(ciphertext)");
}

/** Matches the middle line of a key file. Every Ed25519 key in PKCS #8 begins with these bytes. */
export const PRIVATE_KEY_LINE = /MC4CAQAwBQYDK2Vw[\w+/-]+/;

/** Redacts recognizable secrets, for messages that quote what a user has entered in the wrong place. */
export function redactSecrets(text: string): string {
  return text
    .replace(/(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----)[\w+/=\\\s]{16,}/g, "$1(hidden)")
    .replace(new RegExp(PRIVATE_KEY_LINE, "g"), "(hidden)")
    .replace(/(AGE-SECRET-KEY-)[0-9A-Z-]{8,}/gi, "$1(hidden)")
    .replace(/(https?:\/\/)[^\s/@]+@/gi, "$1(hidden)@");
}

/** A time in milliseconds since the epoch, as people read it, in UTC. */
export function formatUtcTime(timeMs: number): string {
  const time = new Date(timeMs);
  return Number.isNaN(time.getTime()) ? `${timeMs} ms` : time.toISOString();
}

/** The beginning of an id, long enough to find it again. */
export function shortenId(id: string): string {
  return id.slice(0, 12);
}

/** Lower-cases a hex id, key or prefix of either. Returns other text unchanged. */
export function normalizeHex(text: string): string {
  return /^[0-9a-f]{8,64}$/i.test(text) ? text.toLowerCase() : text;
}

/** The name of a node, or the beginning of its key if it has none. */
export function formatNameOrKey({ key, name }: { readonly key: string; readonly name: string }): string {
  return toPrintable(name) || shortenId(key);
}

/** The line that follows an error in the words of a command. */
export const USAGE_HINT = "(add --help to see the usage; CHANGELOG.md names what replaces a removed command or flag)";
