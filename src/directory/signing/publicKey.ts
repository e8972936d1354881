/**
 * Reads and validates public keys that users supply. Errors never print a rejected key in full, because it may be a
 * secret.
 */
import { createPublicKey } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { basename } from "node:path";
import { ed25519 } from "@noble/curves/ed25519.js";
import { decodeFileText } from "../../../base/fileText.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { PRIVATE_KEY_LINE } from "../../system/displayText.ts";
// oxlint-disable-next-line no-restricted-imports -- A key in DER is not text.
import { readBytes } from "../../system/textFile.ts";
import { KEY_FILE_MAX_BYTES, readPublicKey } from "../keys.ts";
import { encodeSshKeyBlob } from "./sshAgent.ts";

const HEX_KEY = /^[0-9a-f]{64}$/i;
/** Matches file names that mark a key as public, such as `ann.pub`, `ann-public.txt` and `pubkey.hex`. */
const PUBLIC_KEY_FILE_PATTERN = /(?<![a-z])pub(?:lic)?(?:key)?(?![a-z])/i;

/** The end of the error message for a key that {@link isPublicKey} refuses. */
export const NOT_PUBLIC_KEY_MESSAGE =
  "is not a public key: it is mistyped, or it is a secret; give the 64 hex digits that cairn keys show prints";

/**
 * Whether the hex is a valid public key, that is a curve point of prime order. This rejects 15 of 16 secret seeds and
 * mistyped keys; the chain's own check, `isUsableKey`, rejects almost none.
 */
export function isPublicKey(hex: string): boolean {
  try {
    const point = ed25519.Point.fromHex(hex);
    return !point.isSmallOrder() && point.isTorsionFree();
  } catch {
    return false;
  }
}

/** Whether an argument is literal key material, rather than the name of a key or a file. */
export function isLiteralKey(text: string): boolean {
  const forms = [/^(?:0x)?[0-9a-f]{48,}$|^[\w+/-]{43,}={1,2}$|^AGE-SECRET-KEY-|-----BEGIN /i, PRIVATE_KEY_LINE];
  return forms.some((form) => form.test(text.trim())) && !existsSync(text);
}

/** Reads a public key in order to publish it. Takes a key in hex, or a file with a public or private key. Throws a Failure. */
export function resolvePublicKey(key: string): string {
  const found = findPublicKey(key);
  if (found === undefined) return unwrapOrFail(readPublicKey(key));
  if (!found.mayBeSecret) return found.publicKey;
  const remedy = "if they are a public key, let the file's name end with .pub";
  throw new Failure("invalid", `${key} has only 64 hex digits, which may be a secret seed; ${remedy}`);
}

export interface FoundKey {
  readonly publicKey: string;
  /** True for a bare hex file whose name does not mark it as public, because it could also be a secret seed. */
  readonly mayBeSecret: boolean;
}

/**
 * Reads a public key in hex, or a file with one: in hex, as OpenSSH writes it, or as SPKI in PEM or DER. Returns undefined
 * for a file that may have a private key. Throws a Failure.
 */
export function findPublicKey(key: string): FoundKey | undefined {
  if (isLiteralKey(key)) {
    if (isPublicKey(key)) return { publicKey: key.toLowerCase(), mayBeSecret: false };
    throw new Failure("invalid", `the key ${key.slice(0, 4)}... ${NOT_PUBLIC_KEY_MESSAGE}, or the name of a key file`);
  }
  const content = readKeyFileOrEmpty(key);
  const text = (decodeFileText(content) ?? content.toString("latin1")).trim();
  if (text.includes("BEGIN OPENSSH PRIVATE KEY"))
    throw new Failure("invalid", `${key} is a private key of OpenSSH; run ssh-add ${key}, and name ${key}.pub`);
  if (text.includes("PRIVATE KEY")) return undefined;
  if (/^(?:AGE-SECRET-KEY-|age1)/m.test(text))
    throw new Failure("invalid", `${key} is a key of age, which cannot sign; cairn keys generate makes one that can`);
  const isHex = HEX_KEY.test(text);
  const publicKey = isHex
    ? text.toLowerCase()
    : (parseSshPublicKey(text) ?? parseSpkiPublicKey(text.includes("-----") ? text : content));
  if (publicKey === undefined && /^[\w+/-]{43}=?$/.test(text))
    throw new Failure(
      "invalid",
      `${key} has 32 bytes in base64; if that is a public key, write it in hex: base64 -d ${key} | xxd -p -c 32`,
    );
  if (publicKey === undefined) return undefined;
  if (publicKey === OTHER_KEY_TYPE)
    throw new Failure("invalid", `${key} is not a plain Ed25519 key; ssh-keygen -t ed25519 makes one`);
  if (!isPublicKey(publicKey)) throw new Failure("invalid", `the content of ${key} ${NOT_PUBLIC_KEY_MESSAGE}`);
  return { publicKey, mayBeSecret: isHex && !PUBLIC_KEY_FILE_PATTERN.test(basename(key)) };
}

const OTHER_KEY_TYPE = "";

function parseSshPublicKey(text: string): string | undefined {
  const [kind = "", base64 = ""] = text.split(/\s/, 2);
  if (!/^(?:ssh|ecdsa|sk)-/.test(kind)) return undefined;
  const blob = Buffer.from(base64, "base64");
  const publicKey = blob.subarray(-32).toString("hex");
  return blob.equals(encodeSshKeyBlob(publicKey)) ? publicKey : OTHER_KEY_TYPE;
}

function parseSpkiPublicKey(content: string | Buffer): string | undefined {
  try {
    const key = createPublicKey({ key: content, format: typeof content === "string" ? "pem" : "der", type: "spki" });
    if (key.asymmetricKeyType !== "ed25519") return OTHER_KEY_TYPE;
    return key.export({ format: "der", type: "spki" }).subarray(-32).toString("hex");
  } catch {
    return undefined;
  }
}

/**
 * Reads a key file; returns an empty buffer on failure. The caller then tries the file as a private key, which reports
 * the error.
 */
function readKeyFileOrEmpty(file: string): Buffer {
  try {
    return statSync(file).isFile() ? readBytes(file, KEY_FILE_MAX_BYTES) : Buffer.alloc(0);
  } catch {
    return Buffer.alloc(0);
  }
}
