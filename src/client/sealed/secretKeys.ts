/** Parses an organisation's secret age keys (identities), which decrypt its sealed values and documents. */
import { Decrypter } from "age-encryption";

export const INVALID_IDENTITY_MESSAGE =
  "an identity is a secret key of age, which begins with AGE-SECRET-KEY- and ends with a checksum; copy it whole";

/**
 * Creates a decrypter from secret age keys.
 * @param identities secret keys, or the contents of key files
 * @returns undefined if any of them is invalid
 */
export function createDecrypterFromKeys(identities: readonly string[]): Decrypter | undefined {
  // Strip NUL characters, which appear when a UTF-16 key file is read as UTF-8.
  const findKeys = (text: string): string[] =>
    text.replaceAll("\0", "").match(/AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]+/g) ?? [""];
  const decrypter = new Decrypter();
  try {
    for (const key of identities.flatMap(findKeys)) decrypter.addIdentity(key);
    return decrypter;
  } catch {
    return undefined;
  }
}
