/** Parses an organisation's secret age keys (identities), which decrypt its sealed values and documents. */
import { Decrypter, type Identity, type Stanza } from "age-encryption";

export const INVALID_IDENTITY_MESSAGE =
  "an identity is a secret key of age, which begins with AGE-SECRET-KEY- and ends with a checksum; copy it whole, or give an object with unwrapFileKey";

/** An identity object has thrown, so it is unknown whether the file is valid and for this organisation. */
export class IdentityFailure extends Error {}

/**
 * Creates a decrypter from secret age keys.
 * @returns undefined if any of them is invalid
 */
export function createDecrypterFromKeys(identities: readonly (string | Identity)[]): Decrypter | undefined {
  const objects = identities.filter((each) => typeof each !== "string");
  if (objects.some((each) => typeof each?.unwrapFileKey !== "function")) return undefined;
  const decrypter = new Decrypter();
  try {
    for (const key of identities.filter((each) => typeof each === "string").flatMap(findKeys))
      decrypter.addIdentity(key);
    decrypter.addIdentity({ unwrapFileKey: (stanzas: Stanza[]) => unwrapWithAny(objects, stanzas) });
    return decrypter;
  } catch {
    return undefined;
  }
}

const FILE_KEY_BYTES = 16;

/** Asks one identity object after the other, so that the failure of one does not hide the next. */
async function unwrapWithAny(identities: readonly Identity[], stanzas: Stanza[]): Promise<Uint8Array | null> {
  let failure: IdentityFailure | undefined;
  for (const identity of identities) {
    try {
      const key = await identity.unwrapFileKey(stanzas);
      if (ArrayBuffer.isView(key) && key.length === FILE_KEY_BYTES) return key;
      if (key !== null)
        throw new TypeError(`unwrapFileKey must return a Uint8Array of ${FILE_KEY_BYTES} bytes, or null`);
    } catch (cause) {
      failure ??= new IdentityFailure("an identity object has failed; check your key service, and try again", {
        cause,
      });
    }
  }
  if (failure !== undefined) throw failure;
  return null;
}

const SECRET_KEY = /AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]+/g;

function findKeys(file: string): string[] {
  // Strip NUL characters, which appear when a UTF-16 key file is read as UTF-8.
  const text = file.replaceAll("\0", "");
  // Skip comments, as age does. A file that has lost its line ends in a variable has its key inside the comment.
  return text.replace(/#.*/g, "").match(SECRET_KEY) ?? text.match(SECRET_KEY) ?? [""];
}
