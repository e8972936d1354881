/**
 * Checks public keys of the age encryption format, without a library, because block execution depends on the results.
 *
 * An age file does not reveal its recipients' keys, so `seal` begins the header with a stanza that lists a tag for each
 * key, in the order of `to`. Readers of age skip stanzas of unknown types.
 */
export const KEYS_STANZA = "cairn-keys";

const HEADER_START = `age-encryption.org/v1\n-> ${KEYS_STANZA} `;
/**
 * Number of leading characters of an ASCII-armored age file to scan. Enough for the key tags of a hundred recipients.
 */
const ARMOR_PREFIX_LENGTH = 2_000;
const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
const BECH32_GENERATOR = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3];
/** The prefix `age`, expanded as input to the Bech32 checksum. */
const BECH32_PREFIX = [3, 3, 3, 0, 1, 7, 5];

/** Returns the last characters of an encryption key, which include its checksum. */
export function computeKeyTag(encryptionKey: string): string {
  return encryptionKey.slice(-10);
}

/** Reads the recipients' key tags from the header of an ASCII-armored age file; undefined if it has none. */
export function readKeyTags(age: string): string[] | undefined {
  let [text, bits, count] = ["", 0, 0];
  for (let at = age.indexOf("\n"); at < Math.min(age.length, ARMOR_PREFIX_LENGTH); at++) {
    const digit = BASE64.indexOf(age[at] as string);
    if (digit < 0) continue;
    bits = (bits << 6) | digit;
    if ((count += 6) < 8) continue;
    const byte = (bits >> (count -= 8)) & 0xff;
    if (byte === 0x0a && text.length >= HEADER_START.length) break;
    text += String.fromCharCode(byte);
  }
  return text.startsWith(HEADER_START) ? text.slice(HEADER_START.length).split(" ") : undefined;
}

/** Verifies the checksum of BIP 173. @param encryptionKey `age1` and digits of Bech32 */
export function hasValidChecksum(encryptionKey: string): boolean {
  let sum = 1;
  for (const digit of [...BECH32_PREFIX, ...Array.from(encryptionKey.slice(4), (each) => BECH32.indexOf(each))]) {
    const top = sum >> 25;
    sum = BECH32_GENERATOR.reduce(
      (all, each, bit) => ((top >> bit) & 1 ? all ^ each : all),
      ((sum & 0x1ffffff) << 5) ^ digit,
    );
  }
  return sum === 1;
}
