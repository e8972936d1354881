/**
 * The Ed25519 implementations: libsodium, which is over twice as fast, and node:crypto as the fallback where libsodium
 * has no binary. Both use cofactorless verification. `chain/block/ed25519.ts` first rejects the inputs on which they
 * differ, so all nodes accept the same signatures.
 */
import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from "node:crypto";
import { BoundedMap } from "../../base/boundedMap.ts";
import { KEY_BYTES, SIGNATURE_BYTES } from "../../chain/constants.ts";

export interface Ed25519Library {
  readonly name: "libsodium" | "node:crypto";
  /** Verifies a signature. @param key a usable public key, hex */
  verify(key: string, message: Uint8Array, signature: Uint8Array): boolean;
  /** Creates a signing function. @param seed the 32 bytes of a private key (RFC 8032) */
  createSigner(seed: Uint8Array): (message: Uint8Array) => Uint8Array;
}

/** DER of a SubjectPublicKeyInfo up to the key, and of PKCS #8 up to the seed: RFC 8410. */
const SPKI_PREFIX = Buffer.from("302a300506032b6570032100", "hex");
const PKCS8_PREFIX = Buffer.from("302e020100300506032b657004220420", "hex");

/** Maximum number of cached key objects. It is bounded because the set of transaction authors keeps changing. */
const KEYS_MAX = 4096;
const keyObjectCache = new BoundedMap<string, KeyObject>(KEYS_MAX);

export const NODE_CRYPTO: Ed25519Library = {
  name: "node:crypto",
  verify: (key, message, signature) => verify(null, message, getKeyObject(key), signature),
  createSigner: (seed) => {
    const privateKey = createPrivateKey({ key: encodePkcs8(seed), format: "der", type: "pkcs8" });
    return (message) => sign(null, message, privateKey);
  },
};

export function encodePkcs8(seed: Uint8Array): Buffer {
  return Buffer.concat([PKCS8_PREFIX, seed]);
}

function getKeyObject(key: string): KeyObject {
  const known = keyObjectCache.get(key);
  if (known !== undefined) return known;
  const der = Buffer.concat([SPKI_PREFIX, Buffer.from(key, "hex")]);
  const keyObject = createPublicKey({ key: der, format: "der", type: "spki" });
  keyObjectCache.set(key, keyObject);
  return keyObject;
}

/** The functions of the package sodium-native that are used here. */
interface Sodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): void;
  crypto_sign_detached(signature: Uint8Array, message: Uint8Array, secretKey: Uint8Array): void;
  crypto_sign_verify_detached(signature: Uint8Array, message: Uint8Array, publicKey: Uint8Array): boolean;
}

/** A bundler does not see this import, so it does not fail where the package is missing. */
function requireSodium(): unknown {
  return process.getBuiltinModule("node:module").createRequire(import.meta.url)("sodium-native");
}

/**
 * Loads libsodium, or falls back to node:crypto.
 * @param load loads the package, and throws if it has no binary for this platform
 */
export function loadBestLibrary(load = requireSodium): Ed25519Library {
  let sodium: Sodium;
  try {
    sodium = load() as Sodium;
  } catch {
    return NODE_CRYPTO;
  }
  const publicKey = Buffer.alloc(KEY_BYTES);
  return {
    name: "libsodium",
    verify: (key, message, signature) => {
      publicKey.write(key, "hex");
      return sodium.crypto_sign_verify_detached(signature, message, publicKey);
    },
    createSigner: (seed) => {
      const secretKey = Buffer.alloc(2 * KEY_BYTES);
      sodium.crypto_sign_seed_keypair(Buffer.alloc(KEY_BYTES), secretKey, seed);
      return (message) => {
        const signature = Buffer.alloc(SIGNATURE_BYTES);
        sodium.crypto_sign_detached(signature, message, secretKey);
        return signature;
      };
    },
  };
}

let loadedLibrary: Ed25519Library | undefined;

/** The library of this thread. It is loaded at the first use, which most commands never reach. */
export function getEd25519Library(): Ed25519Library {
  return (loadedLibrary ??= loadBestLibrary());
}
