/**
 * A key file contains a document's secret key (age identity), encrypted for the recipient organisations. Its first line
 * binds it to the document's id. Otherwise a relaying node could attach the files as its own document, and obtain the
 * key when a recipient next re-encrypts it for all recipients.
 */
import { type Decrypter, Encrypter } from "age-encryption";
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { EncryptionKeys } from "../sealed/index.ts";
import { IdentityFailure } from "../sealed/secretKeys.ts";
import { DocumentError } from "./errors.ts";

/**
 * Returns the public encryption keys of the organisations. Throws DocumentError if a required organisation has no valid
 * key.
 * @param optional organisations that are skipped if they have no valid key, so that they cannot block sharing a
 * document
 */
export async function selectRecipientKeys(
  all: EncryptionKeys,
  required: readonly string[],
  optional: readonly string[] = [],
): Promise<string[]> {
  const keys: string[] = [];
  for (const name of new Set([...required, ...optional])) {
    const key = all.find((each) => each.name === name)?.encryptionKey ?? "";
    // Validate the key by a trial encryption, which is the only way to detect a low-order curve point.
    if (await encrypt("", [key]).catch(() => undefined)) keys.push(key);
    else if (required.includes(name)) {
      const remedy = "its administrators publish one with setEncryptionKey";
      throw new DocumentError(
        "NO_ENCRYPTION_KEY",
        `there is no valid encryption key of the organisation ${name}; ${remedy}`,
      );
    }
  }
  return keys;
}

export function hashRecipientKeys(keys: readonly string[]): string {
  return sha256Hex(utf8(keys.toSorted().join(","))).slice(0, 16);
}

export function makeKeyFile(id: string, identity: string, keys: readonly string[]): Promise<Uint8Array> {
  return encrypt(`# ${id}\n${identity}\n`, keys);
}

/**
 * Decrypts a key file, and returns the age identity in it.
 * @returns undefined if no identity opens it, and an empty string if the file has no identity for this document
 */
export async function decryptKeyFile(
  id: string,
  file: Uint8Array,
  decrypter: Decrypter,
): Promise<string | IdentityFailure | undefined> {
  const text = await decrypter
    .decrypt(file, "text")
    .catch((error: unknown) => (error instanceof IdentityFailure ? error : undefined));
  if (typeof text !== "string") return text;
  const [comment, identity = ""] = text.split("\n");
  return comment === `# ${id}` ? identity : "";
}

async function encrypt(text: string, keys: readonly string[]): Promise<Uint8Array> {
  const encrypter = new Encrypter();
  for (const key of keys) encrypter.addRecipient(key);
  return encrypter.encrypt(text);
}
