/**
 * Keys that a browser keeps in IndexedDB, for the origin of the page. Scripts can sign with such a key, and cannot read it.
 */
import { ClientError, createArgumentError, formatShortMessage } from "./errors.ts";
import {
  explainKeyError,
  type KeyPair,
  requireSubtleCrypto,
  newSigner,
  type Signer,
  signerOf,
} from "./submit/signer.ts";

const DATABASE = "cairn";
const STORE = "keys";
const DEFAULT_NAME = "default";

export interface BrowserSignerOptions {
  /** Contents of a key file from `cairn keys generate`. The browser stores this key instead of generating one. */
  readonly keyFile?: string;
}

/**
 * Returns the key of this name, and makes it at the first call. Tabs that call at the same time get the same key.
 * @throws ClientError UNSUPPORTED; INVALID_ARGUMENT if `keyFile` has no key, or the name has another key already
 * @example
 * import { browserSigner, CairnClient } from "cairn-ledger/client";
 * import type tickets from "./tickets.ts"; // the example of `application`
 *
 * const signer = await browserSigner("tickets"); // the same key at each visit
 * const app = new CairnClient("http://127.0.0.1:26601").for<typeof tickets>("tickets", { signer });
 * await app.submit.open({ id: "c", title: "It squeaks" });
 */
export async function browserSigner(name = DEFAULT_NAME, { keyFile }: BrowserSignerOptions = {}): Promise<Signer> {
  // Create the key first, because an IndexedDB transaction closes as soon as the code awaits anything else.
  const offered = keyFile === undefined ? (await newSigner()).pair : await importKeyFile(keyFile);
  const kept = await runInTransaction((keys) => {
    const request = keys.get(name);
    request.onsuccess = () => {
      if (request.result === undefined) keys.add(offered, name);
    };
    return request;
  });
  const signer = await signerOf(kept ?? offered);
  if (keyFile === undefined || signer.publicKey === (await signerOf(offered)).publicKey) return signer;
  const remedy = "choose another name, or delete that key with forgetBrowserSigner";
  throw createArgumentError(`this browser has another key named ${JSON.stringify(name)}; ${remedy}`);
}

/** Whether the browser has a key of this name. */
export async function hasBrowserSigner(name = DEFAULT_NAME): Promise<boolean> {
  return (await runInTransaction((keys) => keys.get(name))) !== undefined;
}

/** Deletes the key of this name. A key that the browser has made cannot be restored. */
export async function forgetBrowserSigner(name = DEFAULT_NAME): Promise<void> {
  await runInTransaction((keys) => keys.delete(name));
}

/** Stores a key pair in IndexedDB, and replaces any pair of the same name. */
export async function storeKeyPair(name: string, pair: KeyPair): Promise<void> {
  await runInTransaction((keys) => keys.put(pair, name));
}

/** Imports a private key so that scripts cannot read it. */
export async function importPkcs8KeyPair(bytes: Uint8Array<ArrayBuffer>): Promise<KeyPair> {
  const subtle = requireSubtleCrypto();
  // The PKCS #8 data lacks the public key, so derive it by exporting the private key as a JWK.
  const { x = "" } = await subtle.exportKey("jwk", await subtle.importKey("pkcs8", bytes, "Ed25519", true, ["sign"]));
  return {
    privateKey: await subtle.importKey("pkcs8", bytes, "Ed25519", false, ["sign"]),
    publicKey: await subtle.importKey("jwk", { kty: "OKP", crv: "Ed25519", x }, "Ed25519", true, ["verify"]),
  };
}

async function importKeyFile(text: string): Promise<KeyPair> {
  requireSubtleCrypto();
  if (text.includes("ENCRYPTED PRIVATE KEY"))
    throw createArgumentError("this key file is encrypted; `openssl pkey -in FILE` prints the plain key");
  try {
    const base64 = text.replaceAll(/-----[A-Z ]{1,30}-----|\s/g, "");
    return await importPkcs8KeyPair(Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0)));
  } catch (error) {
    if (error instanceof Error && error.name === "NotSupportedError") explainKeyError(error);
    throw createArgumentError("this is not a key file; `cairn keys generate FILE` makes a key file");
  }
}

// The parts of IndexedDB that this file uses. The client compiles without the types of browsers.

interface Request<T> {
  readonly result: T;
  readonly error: unknown;
  onsuccess: () => void;
  onerror: () => void;
}

interface KeyStore {
  get(name: string): Request<KeyPair | undefined>;
  add(pair: KeyPair, name: string): unknown;
  put(pair: KeyPair, name: string): Request<unknown>;
  delete(name: string): Request<undefined>;
}

interface Database {
  createObjectStore(name: string): unknown;
  transaction(
    store: string,
    mode: "readwrite",
    options: { readonly durability: "strict" },
  ): { readonly error: unknown; objectStore(name: string): KeyStore; oncomplete: () => void; onabort: () => void };
  close(): void;
}

interface DatabaseFactory {
  open(name: string): Request<Database> & { onupgradeneeded: () => void };
}

/**
 * Runs an IndexedDB request, and returns its result once it is durable. The transactions of all tabs are serialized.
 */
async function runInTransaction<T>(use: (keys: KeyStore) => Request<T>): Promise<T> {
  let database: Database | undefined;
  try {
    const opened = (database = await openDatabase());
    return await new Promise<T>((resolve, reject) => {
      const transaction = opened.transaction(STORE, "readwrite", { durability: "strict" });
      const request = use(transaction.objectStore(STORE));
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => reject(transaction.error);
    });
  } catch (error) {
    throw new ClientError("UNSUPPORTED", `keys cannot be kept here: ${formatShortMessage(error)}`);
  } finally {
    database?.close();
  }
}

function openDatabase(): Promise<Database> {
  const { indexedDB } = globalThis as unknown as { readonly indexedDB?: DatabaseFactory };
  if (indexedDB === undefined)
    throw new Error("there is no IndexedDB; outside of browsers, use readNodeKey or newSigner");
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(DATABASE);
    request.onupgradeneeded = () => request.result.createObjectStore(STORE);
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}
