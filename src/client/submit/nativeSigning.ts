/**
 * Signs with libsodium, in Node.js. The Web Cryptography API takes several times as long there, because it hands each
 * signature to another thread. Ed25519 is deterministic, so both give the same signature.
 */
import { HASH_BYTES } from "../../../base/hash.ts";
import { KEY_BYTES, SIGNATURE_BYTES } from "../../../chain/constants.ts";

/** Makes the function that signs with a key. @param seed the 32 bytes of a private key (RFC 8032) */
export type NativeSigning = (seed: Uint8Array) => (digest: Uint8Array) => Uint8Array;

/** The functions of the package sodium-native that are used here. */
interface Sodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): void;
  crypto_sign_detached(signature: Uint8Array, message: Uint8Array, secretKey: Uint8Array): void;
}

/** Returns undefined where libsodium cannot be loaded: in other runtimes, in bundles, and on platforms without a binary. */
export function loadNativeSigning(): NativeSigning | undefined {
  let sodium: Sodium;
  try {
    sodium = process.getBuiltinModule("node:module").createRequire(import.meta.url)("sodium-native") as Sodium;
  } catch {
    return undefined;
  }
  // Reuse two arrays for all calls, because each short array passed to native code is first moved out of V8's heap.
  const [message, signature] = [new Uint8Array(HASH_BYTES), new Uint8Array(SIGNATURE_BYTES)];
  return (seed) => {
    const secretKey = new Uint8Array(2 * KEY_BYTES);
    sodium.crypto_sign_seed_keypair(new Uint8Array(KEY_BYTES), secretKey, seed);
    return (digest) => {
      const fits = digest.length === message.length;
      if (fits) message.set(digest);
      sodium.crypto_sign_detached(signature, fits ? message : digest, secretKey);
      return signature.slice();
    };
  };
}
