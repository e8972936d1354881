/**
 * Sealed values can be decrypted only by their recipient organisations. Begin with {@link seal};
 * docs/guides/agreements.md is the guide.
 *
 * Encryption uses the age format. This is a separate entry point, so that web pages without sealed values do not load
 * it.
 */
import {
  armor,
  type Decrypter,
  Encrypter,
  generateX25519Identity,
  identityToRecipient,
  type Recipient,
  Stanza,
} from "age-encryption";
import { utf8 } from "../../../base/bytes.ts";
import { KEYS_STANZA, computeKeyTag } from "../../accounts/v2/encryptionKeys.ts";
import {
  type Disclosure,
  hashDisclosure,
  isDisclosureOf,
  isSealed,
  type Sealed,
} from "../../accounts/v2/sealedFormat.ts";
import { findJsonLoss } from "../../application/jsonLoss.ts";
import { type Schema, validate } from "../../application/schema.ts";
import { shareErrorClass } from "../../../base/errorClasses.ts";
import type { OwnNodesOption } from "../query/query.ts";
import { newSalt } from "../salt.ts";
import { isObject, isText, parseJson } from "../../../base/jsonGuards.ts";
import { IdentityFailure, INVALID_IDENTITY_MESSAGE, createDecrypterFromKeys } from "./secretKeys.ts";

export { type Disclosure, isDisclosureOf, type Sealed } from "../../accounts/v2/sealedFormat.ts";

/**
 * A secret key of age, the text of a key file, or an identity object of the package `age-encryption`. Such an object
 * can ask a key service for the key of one file, and returns null if no stanza of the file's header is for it.
 */
export type AgeIdentity =
  | string
  | {
      unwrapFileKey(
        stanzas: { readonly args: string[]; readonly body: Uint8Array }[],
      ): Uint8Array | null | Promise<Uint8Array | null>;
    };

export type SealErrorCode =
  | "IDENTITY_FAILED"
  | "INVALID_ARGUMENT"
  | "NO_ENCRYPTION_KEY"
  | "NOT_A_RECIPIENT"
  | "SEAL_BROKEN";

/** The error of `seal` and `unseal`. Its message never contains the value. */
export class SealError extends Error {
  override readonly name = "SealError";
  readonly code: SealErrorCode;

  constructor(code: SealErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
shareErrorClass(SealError, "SealError");

/** Organisations with their public encryption keys, as the query `listOrganisations` returns them. */
export type EncryptionKeys = readonly { readonly name: string; readonly encryptionKey?: string | undefined }[];

/** The client of an application with accounts, or a test chain. */
export interface KeySource {
  readonly query: { readonly listOrganisations: () => EncryptionKeys | Promise<EncryptionKeys> };
}

export interface SealOptions {
  /** Name of your organisation, which can always decrypt the value. */
  readonly by: string;
  /** The purpose of the value, in the form that the receiving operation requires. This text is not encrypted. */
  readonly about: string;
  /** Other organisations that can decrypt the value. */
  readonly to?: readonly string[];
  /** The URLs of your organisation's nodes, which alone are asked for the keys. A client with several URLs needs it. */
  readonly ownNodes?: readonly string[] | undefined;
}

/**
 * Plaintext is padded to a multiple of this length, so that the encrypted size does not reveal, say, the digits of a
 * price.
 */
const PADDING_BYTES = 256;

/** Makes a key pair, as `age-keygen` does. Keep `identity` secret, and give `encryptionKey` to `setEncryptionKey`. */
export async function newEncryptionKey(): Promise<{ readonly identity: string; readonly encryptionKey: string }> {
  const identity = await generateX25519Identity();
  return { identity, encryptionKey: await identityToRecipient(identity) };
}

/**
 * Seals a JSON value for some organisations.
 * @param keys a client of your own node, a client with several URLs and `options.ownNodes`, or keys that you have checked yourself
 * @throws SealError
 * @example
 * import { seal } from "cairn-ledger/client/sealed";
 * import { CairnClient, type Signer } from "cairn-ledger/client";
 * import type offers from "./offers.ts"; // the example of `requireSealed`
 *
 * export async function offer(signer: Signer): Promise<void> {
 *   const app = new CairnClient("http://127.0.0.1:26601").for<typeof offers>("offers", { signer });
 *   const price = await seal(app, 1200, { by: "north", about: "north/roof", to: ["south"] });
 *   await app.submit.offer({ id: "roof", buyer: "south", price });
 * }
 */
export async function seal<T>(keys: KeySource | EncryptionKeys, value: T, options: SealOptions): Promise<Sealed<T>> {
  const lost = value === undefined ? "it is undefined" : findJsonLoss(value);
  if (lost !== undefined) throw new SealError("INVALID_ARGUMENT", "JSON cannot keep this value; use text for it");
  const { by, about } = options;
  const to = [...new Set([by, ...(options.to ?? [])])];
  const organisations = "query" in keys ? await fetchEncryptionKeys(keys, options.ownNodes) : keys;
  const findKey = (name: string): string => organisations.find((each) => each.name === name)?.encryptionKey ?? "";
  const encrypter = new Encrypter();
  for (const name of to) {
    try {
      encrypter.addRecipient(findKey(name));
    } catch {
      const remedy = "its administrators publish one with setEncryptionKey";
      throw new SealError(
        "NO_ENCRYPTION_KEY",
        `there is no valid encryption key of the organisation ${name}; ${remedy}`,
      );
    }
  }
  prependStanza(encrypter, new Stanza([KEYS_STANZA, ...to.map(findKey).map(computeKeyTag)], new Uint8Array()));
  const salt = newSalt();
  const json = utf8(JSON.stringify({ by, about, value, salt }));
  const padded = new Uint8Array(Math.ceil((json.length + 1) / PADDING_BYTES) * PADDING_BYTES).fill(0x20);
  padded.set(json);
  padded[padded.length - 1] = 0x0a;
  const encrypted = await encrypter.encrypt(padded).catch(() => {
    // age rejects a low-order key, which is well-formed but would let anyone decrypt the value.
    const remedy = "its administrators replace it with setEncryptionKey. Post-quantum keys cannot be mixed with others";
    throw new SealError("NO_ENCRYPTION_KEY", `age refuses the key of one of ${to.join(", ")}; ${remedy}`);
  });
  const age = armor.encode(encrypted);
  const sealed = { by, about, to, hash: hashDisclosure(options, { value, salt }), age };
  if (!isSealed(sealed)) throw new SealError("INVALID_ARGUMENT", "about must be a text of at most 200 characters");
  return sealed;
}

/**
 * Has the first recipient write a stanza before its own. A separate recipient for an unknown stanza would count as
 * post-quantum, which age refuses to mix with X25519 keys. The library has its recipients only in a private member.
 */
function prependStanza(encrypter: Encrypter, stanza: Stanza): void {
  const recipients = encrypter["recipients"] as [Recipient, ...Recipient[]];
  const [first] = recipients;
  recipients[0] = { wrapFileKey: async (fileKey) => [stanza, ...(await first.wrapFileKey(fileKey))] };
}

/** Fetches the encryption keys from own nodes, because a node that returns false keys could decrypt the value. */
async function fetchEncryptionKeys(source: KeySource, urls: SealOptions["ownNodes"]): Promise<EncryptionKeys> {
  const query: { listOrganisations(input: object, options: OwnNodesOption): EncryptionKeys | Promise<EncryptionKeys> } =
    source.query;
  const refuse = (message: string): never => {
    throw new SealError("INVALID_ARGUMENT", message);
  };
  return query.listOrganisations({}, { own: { urls, refuse } });
}

/**
 * Opens a sealed value, and checks it against its hash.
 * @param identities your secret key, with those that it has replaced
 * @param schema checks the value, and must leave it as it is. Without it, the type is only what the sealer should have put in
 * @throws SealError
 * @example
 * import { newEncryptionKey, seal, unseal } from "cairn-ledger/client/sealed";
 * import { z } from "zod";
 *
 * const { identity, encryptionKey } = await newEncryptionKey();
 * const price = await seal([{ name: "north", encryptionKey }], 1200, { by: "north", about: "north/roof" });
 * console.log((await unseal(price, identity, z.int())).value); // 1200
 */
export async function unseal<T>(
  sealed: Sealed<T>,
  identities: AgeIdentity | readonly AgeIdentity[],
  schema?: Schema<unknown, T>,
): Promise<Disclosure<T>> {
  if (!isSealed(sealed)) throw new SealError("INVALID_ARGUMENT", "this is no sealed value");
  const decrypter = createDecrypterFromKeys([identities].flat());
  if (decrypter === undefined) throw new SealError("INVALID_ARGUMENT", INVALID_IDENTITY_MESSAGE);
  const content = parseJson(await decryptSealed(sealed, decrypter));
  const { value, salt } = isObject(content) ? content : {};
  if (
    !isText(salt) ||
    value === undefined ||
    findJsonLoss(value) !== undefined ||
    !isDisclosureOf(sealed, { value, salt })
  )
    throw createInvalidSealError(`its content is not what ${sealed.by} has committed to`);
  const read = schema === undefined ? { value } : validate(schema, value);
  if ("problem" in read) throw createInvalidSealError("its content does not fit the schema");
  // Reject a value that the schema alters: operations hash the schema's output, which would not match the sealed
  // value's hash.
  if (!isDisclosureOf(sealed, { value: read.value, salt }))
    throw createInvalidSealError("the schema changes its content, for instance by dropping a field");
  return { value: value as T, salt };
}

async function decryptSealed({ age, to }: Sealed, decrypter: Decrypter): Promise<string> {
  try {
    return await decrypter.decrypt(armor.decode(age), "text");
  } catch (error) {
    if (error instanceof IdentityFailure) throw new SealError("IDENTITY_FAILED", error.message, { cause: error.cause });
    if (!String(error).includes("no identity matched")) throw createInvalidSealError("its age file is damaged");
    const remedy = "after a change of keys, give the earlier identities, too";
    throw new SealError("NOT_A_RECIPIENT", `no identity opens this value, which names ${to.join(", ")}; ${remedy}`);
  }
}

function createInvalidSealError(why: string): SealError {
  return new SealError("SEAL_BROKEN", `the sealed value is not valid: ${why}; do not agree to it`);
}
