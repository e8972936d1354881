/**
 * Encrypts and decrypts a document's body: a header and the content, in the age format, with a separate key (age
 * identity) per document.
 */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { Decrypter, Encrypter, identityToRecipient } from "age-encryption";
import { fromUtf8, fromTrustedHex, toHex, utf8 } from "../../../base/bytes.ts";
import { CONTENT_MAX_BYTES, type DocumentRecord } from "../../../chain/documents/records.ts";
import { HEADER_BYTES } from "../../accounts/documents/shapes.ts";
import { isText, objectWith, orAbsent, parseJson } from "../../../base/jsonGuards.ts";
import { DocumentError, createInvalidDocumentError } from "./errors.ts";
import { type Chunks, toReadableStream, readStream } from "./streams.ts";

export interface Header {
  readonly salt: string;
  readonly name?: string | undefined;
  readonly type?: string | undefined;
}

/**
 * Size limit of an age header with one recipient, so that a sender cannot make a reader try thousands of recipient
 * entries.
 */
const AGE_HEADER_BYTES = 1_024;
/** Length of a prefix of an age file that contains its whole first chunk of 64 KiB. */
const AGE_FIRST_CHUNK_BYTES = 70_000;

export function isSalt(value: unknown): value is string {
  return isText(value) && /^[0-9a-f]{32}$/.test(value);
}

const isHeader = objectWith<Header>({ salt: isSalt, name: orAbsent(isText), type: orAbsent(isText) });

/**
 * Salted hash of a document's content, sender (`by`) and purpose (`about`), so that the hash cannot be reused with
 * another sender or purpose.
 */
export class ContentHash {
  size = 0;
  readonly #hmac: ReturnType<typeof hmac.create>;

  constructor(salt: string, { by, about }: Pick<DocumentRecord, "by" | "about">) {
    this.#hmac = hmac.create(sha256, fromTrustedHex(salt)).update(utf8(`${JSON.stringify(["document", by, about])}\n`));
  }

  add(chunk: Uint8Array): void {
    this.size += chunk.length;
    this.#hmac.update(chunk);
  }

  finish(): string {
    return toHex(this.#hmac.digest());
  }

  matches({ hash, size }: DocumentRecord): boolean {
    return this.size === size && this.finish() === hash;
  }
}

/** Encodes a value as one line of JSON, padded with spaces to a multiple of `bytes`. */
export function padJson(value: unknown, bytes: number): Uint8Array {
  const json = utf8(JSON.stringify(value));
  const padded = new Uint8Array(Math.ceil((json.length + 1) / bytes) * bytes).fill(0x20).fill(0x0a, -1);
  padded.set(json);
  return padded;
}

export function requireSizeWithinLimit(bytes: number): void {
  if (bytes > CONTENT_MAX_BYTES) throw new DocumentError("INVALID_ARGUMENT", "a document has at most 1 GiB; split it");
}

/**
 * Encrypts a header and the content as a stream in the age format.
 * @param hash is updated with the content, and is complete when the returned stream has ended
 */
export async function encryptBody(
  content: Chunks,
  header: Header,
  identity: string,
  hash: ContentHash,
): Promise<ReadableStream<Uint8Array>> {
  const start = padJson(header, HEADER_BYTES);
  if (!isHeader(header) || start.length > HEADER_BYTES)
    throw new DocumentError("INVALID_ARGUMENT", "name and type must be texts of at most 950 bytes together");
  const readPlaintext = async function* (): Chunks {
    yield start;
    for await (const chunk of content) {
      hash.add(chunk);
      requireSizeWithinLimit(hash.size);
      // Copy the chunk, because the source may reuse its buffer before the chunk is encrypted.
      yield new Uint8Array(chunk);
    }
  };
  const encrypter = new Encrypter();
  encrypter.addRecipient(await identityToRecipient(identity));
  return encrypter.encrypt(toReadableStream(readPlaintext()));
}

/**
 * Decrypts the header at the start of a document's encrypted body; undefined if the secret key (`identity`) is wrong,
 * or the header is malformed.
 */
export async function decryptHeader(firstPart: Uint8Array, identity: string): Promise<Header | undefined> {
  try {
    const decrypter = makeDecrypter(identity);
    await decrypter.decryptHeader(firstPart.subarray(0, AGE_HEADER_BYTES));
    // Leave the stream open if the body continues beyond this prefix, because the age decrypter rejects a truncated
    // file.
    const start = new ReadableStream<Uint8Array>({
      start(controller) {
        controller.enqueue(firstPart.subarray(0, AGE_FIRST_CHUNK_BYTES));
        if (firstPart.length <= AGE_FIRST_CHUNK_BYTES) controller.close();
      },
    });
    for await (const chunk of readStream(await decrypter.decrypt(start))) {
      const header = parseJson(fromUtf8(chunk.subarray(0, HEADER_BYTES)) ?? "");
      return chunk.length >= HEADER_BYTES && isHeader(header) ? header : undefined;
    }
  } catch {
    // The caller tries the next key file.
  }
  return undefined;
}

/**
 * Yields the decrypted content, and throws at the end if its hash or size differs from the document's on-chain record.
 */
export async function* decryptBody(body: Chunks, identity: string, salt: string, record: DocumentRecord): Chunks {
  const hash = new ContentHash(salt, record);
  let skipped = 0;
  try {
    for await (const chunk of readStream(await makeDecrypter(identity).decrypt(toReadableStream(body)))) {
      const content = chunk.subarray(HEADER_BYTES - skipped);
      skipped += chunk.length - content.length;
      hash.add(content);
      yield content;
    }
  } catch (error) {
    throw error instanceof DocumentError ? error : createInvalidDocumentError("its age file is damaged");
  }
  if (!hash.matches(record)) throw createInvalidDocumentError(`its content is not what ${record.by} has committed to`);
}

function makeDecrypter(identity: string): Decrypter {
  const decrypter = new Decrypter();
  decrypter.addIdentity(identity);
  return decrypter;
}
