/**
 * `node.key`, the identity of a node: an Ed25519 private key as PKCS #8 in PEM, like the keys of `openssl genpkey -algorithm
 * ed25519`. It is made with mode 0600. A key that others can read is refused. Only a key that root owns may be readable by a
 * group, because service managers hand secrets to services in this way. The file may be encrypted.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { closeSync, constants, fstatSync, fsyncSync, rmSync, writeSync } from "node:fs";
import { toHex } from "../../base/bytes.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { getEd25519Library, encodePkcs8 } from "../system/ed25519Libraries.ts";
import { describeReadError, describeWriteError } from "../system/systemError.ts";
import { readText } from "../system/textFile.ts";
import { encodeEncryptedPem, isEncryptedPem, parsePublicKeyComment } from "./signing/encryptedPem.ts";
import { listPassphraseEncodings, readUserPassphrase, type PassphraseSource } from "./signing/passphrase.ts";
import { openExclusive } from "../system/atomicFile.ts";
import { openDescriptor } from "../system/descriptor.ts";

export interface NodeKey {
  /** Ed25519 public key, hex. Other nodes know this node by it. */
  readonly publicKey: string;
  /** The 32 bytes of the private key (RFC 8032), of which libp2p makes its identity. */
  readonly seed: Uint8Array;
  /**
   * The passphrase, if the key file is encrypted. Copies and replacements of the key are encrypted with the same
   * passphrase.
   */
  readonly passphrase?: Uint8Array;
  /** Ed25519 signature over `digest`, 64 bytes. It takes some tens of microseconds. */
  sign(digest: Uint8Array): Uint8Array;
}

export interface KeyError {
  readonly code: "KEY_EXISTS" | "KEY_UNREADABLE" | "KEY_UNWRITABLE" | "KEY_PERMISSIONS" | "KEY_INVALID" | "KEY_LOCKED";
  readonly file: string;
  readonly message: string;
}

const SEED_BYTES = 32;
export const KEY_FILE_MAX_BYTES = 16 * 1024;
const NON_OWNER_BITS = 0o077;
/** The permission bits of group and others, except the group's read bit. */
const NON_OWNER_BUT_GROUP_READ_BITS = 0o037;

/** Makes a new Ed25519 key for a node, in memory. */
export function generateNodeKey(): NodeKey {
  return toNodeKey(generateKeyPairSync("ed25519").privateKey);
}

/** Generates a replacement for a node key, with the same passphrase. */
export function generateReplacementKey({ passphrase }: NodeKey): NodeKey {
  return { ...generateNodeKey(), ...(passphrase && { passphrase }) };
}

/** Derives a node key from a 32-byte seed, for tests and seeded networks. Throws RangeError for another length. */
export function nodeKeyFromSeed(seed: Uint8Array): NodeKey {
  if (seed.length !== SEED_BYTES) throw new RangeError(`a seed has 32 bytes, not ${seed.length}`);
  return toNodeKey(createPrivateKey({ key: encodePkcs8(seed), format: "der", type: "pkcs8" }));
}

/** Encodes a key as PKCS #8 in PEM, encrypted if it has a passphrase. */
export function encodeNodeKeyPem(key: NodeKey): string {
  const der = encodePkcs8(key.seed);
  if (key.passphrase !== undefined) return encodeEncryptedPem(der, key.publicKey, key.passphrase);
  return `-----BEGIN PRIVATE KEY-----\n${der.toString("base64")}\n-----END PRIVATE KEY-----\n`;
}

/** Writes a key to a new file with mode 0600. It is on disk when this returns. */
export function writeNodeKey(file: string, key: NodeKey): Result<undefined, KeyError> {
  let descriptor: number;
  try {
    descriptor = openExclusive(file, 0o600);
  } catch (error) {
    const message = describeWriteError(file, error);
    if ((error as { code?: unknown }).code !== "EEXIST") return err({ code: "KEY_UNWRITABLE", file, message });
    return err({ code: "KEY_EXISTS", file, message: `${message}; a key is never overwritten: move it away first` });
  }
  try {
    writeSync(descriptor, encodeNodeKeyPem(key));
    fsyncSync(descriptor);
    return ok(undefined);
  } catch (error) {
    rmSync(file, { force: true }); // A partly written key file is useless.
    return err({ code: "KEY_UNWRITABLE", file, message: describeWriteError(file, error) });
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Reads a key file, and refuses it if other users can read it.
 * @param passphraseOf supplies the passphrase if the file is encrypted (default: the file in CAIRN_PASSPHRASE_FILE, or
 * else a terminal prompt)
 */
export function readNodeKey(
  file: string,
  passphraseOf: PassphraseSource = readUserPassphrase,
): Result<NodeKey, KeyError> {
  const text = readKeyText(file);
  if (!text.ok) return text;
  if (isEncryptedPem(text.value)) return decryptKey(file, text.value, passphraseOf);
  const key = parsePemKey(text.value);
  return key === undefined ? err(createInvalidKeyError(file)) : ok(key);
}

/**
 * Reads the public key of a key file. Needs a passphrase only if the file is encrypted and does not state its public
 * key in plain text.
 */
export function readPublicKey(file: string, passphraseOf?: PassphraseSource): Result<string, KeyError> {
  const text = readKeyText(file);
  const stated = text.ok ? parsePublicKeyComment(text.value) : undefined;
  if (stated !== undefined) return ok(stated);
  const key = readNodeKey(file, passphraseOf);
  return key.ok ? ok(key.value.publicKey) : key;
}

/** Cache of decrypted keys by file content, so that each passphrase is requested and each key decrypted only once. */
const decryptedKeys = new Map<string, NodeKey>();
const DECRYPTED_KEYS_MAX = 16;

function decryptKey(file: string, text: string, passphraseOf: PassphraseSource): Result<NodeKey, KeyError> {
  const known = decryptedKeys.get(text);
  // A passphrase that the caller supplies is always verified, even for a cached key.
  if (known !== undefined && passphraseOf === readUserPassphrase) return ok(known);
  const locked = (why: string) => err({ code: "KEY_LOCKED", file, message: `${file} is encrypted: ${why}` } as const);
  const passphrase = passphraseOf(file);
  if (!passphrase.ok) return locked(passphrase.error);
  const forms = listPassphraseEncodings(passphrase.value);
  if (known && forms.some((form) => known.passphrase && Buffer.compare(known.passphrase, form) === 0)) return ok(known);
  let key: NodeKey | undefined;
  for (const form of forms) key ??= parsePemKey(text, form);
  if (key === undefined) return locked("the passphrase is wrong, or the file has no Ed25519 key");
  if ((parsePublicKeyComment(text) ?? key.publicKey) !== key.publicKey)
    return err({ code: "KEY_INVALID", file, message: `the first line of ${file} names another key than the file has` });
  if (decryptedKeys.size >= DECRYPTED_KEYS_MAX) decryptedKeys.clear();
  decryptedKeys.set(text, key);
  return ok(key);
}

function readKeyText(file: string): Result<string, KeyError> {
  try {
    // Check the open descriptor, not the path, which could be swapped. O_NONBLOCK keeps a named pipe from blocking
    // startup.
    using opened = openDescriptor(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0));
    const { mode, size, uid } = fstatSync(opened.fd);
    const self = process.geteuid?.();
    if (self !== undefined && !hasPrivateMode(mode, uid, self)) return err(createPermissionError(file, mode));
    if (size > KEY_FILE_MAX_BYTES) return err(createInvalidKeyError(file));
    return ok(readText(opened.fd, KEY_FILE_MAX_BYTES));
  } catch (error) {
    return err({ code: "KEY_UNREADABLE", file, message: describeReadError(file, error) });
  }
}

function parsePemKey(text: string, passphrase?: Uint8Array): NodeKey | undefined {
  try {
    const key = restoreLineBreaks(text.slice(Math.max(0, text.indexOf("-----BEGIN"))));
    const privateKey = createPrivateKey({ key, ...(passphrase && { passphrase: Buffer.from(passphrase) }) });
    return privateKey.asymmetricKeyType === "ed25519"
      ? { ...toNodeKey(privateKey), ...(passphrase && { passphrase }) }
      : undefined;
  } catch {
    return undefined; // OpenSSL's message does not help, and may quote the key
  }
}

/**
 * Restores the line breaks of a PEM key that passed through an environment variable, where they become blanks or escape
 * sequences.
 */
function restoreLineBreaks(pem: string): string {
  const [, begin, content, end] =
    /^(-----BEGIN [A-Z ]+-----)([^-]+)(-----END [A-Z ]+-----)(?:\\[rn]|\s)*$/.exec(pem.trim()) ?? [];
  return content === undefined ? pem : [begin, content.replaceAll(/\\[rn]|\s/g, ""), end, ""].join("\n");
}

/**
 * Whether only the node and root can read its key.
 * @param owner user id of the file
 * @param self user id of the node
 */
export function hasPrivateMode(mode: number, owner: number, self: number): boolean {
  const isHandedOver = owner === 0 && self !== 0;
  return (mode & (isHandedOver ? NON_OWNER_BUT_GROUP_READ_BITS : NON_OWNER_BITS)) === 0;
}

function toNodeKey(privateKey: KeyObject): NodeKey {
  const spki = createPublicKey(privateKey).export({ format: "der", type: "spki" });
  const pkcs8 = privateKey.export({ format: "der", type: "pkcs8" });
  const seed = Uint8Array.from(pkcs8.subarray(-SEED_BYTES));
  let sign: NodeKey["sign"] | undefined;
  return {
    publicKey: toHex(spki.subarray(-SEED_BYTES)),
    seed,
    sign: (digest) => (sign ??= getEd25519Library().createSigner(seed))(digest),
  };
}

function createPermissionError(file: string, mode: number): KeyError {
  const bits = (mode & 0o777).toString(8).padStart(4, "0");
  // Add a Kubernetes hint for mode 0660, which Kubernetes gives to the files of a volume.
  const hint =
    bits === "0660" ? ' (under Kubernetes with fsGroup, see docs/guides/follower.md, "Run in Kubernetes")' : "";
  const message = `${file} can be read by others (mode ${bits}): anyone who has it can vote as this node; run: chmod 600 ${file}${hint}`;
  return { code: "KEY_PERMISSIONS", file, message };
}

function createInvalidKeyError(file: string): KeyError {
  return {
    code: "KEY_INVALID",
    file,
    message: `${file} is not an Ed25519 private key in PEM (PKCS #8); restore it from a backup`,
  };
}
