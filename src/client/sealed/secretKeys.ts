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
  const decrypter = new Decrypter();
  try {
    for (const key of identities.flatMap(findKeys)) decrypter.addIdentity(key);
    return decrypter;
  } catch {
    return undefined;
  }
}

const SECRET_KEY = /AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]+/g;

function findKeys(file: string): string[] {
  // Strip NUL characters, which appear when a UTF-16 key file is read as UTF-8.
  const text = file.replaceAll("\0", "");
  // Skip comments, as age does. A file that has lost its line ends in a variable has its key inside the comment.
  return text.replace(/#.*/g, "").match(SECRET_KEY) ?? text.match(SECRET_KEY) ?? [""];
}
