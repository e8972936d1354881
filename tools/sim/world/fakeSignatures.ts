/**
 * A replacement for Ed25519 in the simulator that is a hundred times as fast. A signature is a 64-byte keyed hash of
 * the digest. The digest is already a SHA-256 hash, so mixing its words with the secret is enough. Signatures cannot be
 * forged from public keys, because all secrets stay in this class.
 */
import { equalBytes, toHex, utf8 } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";

const WORDS = 8;
const SIGNATURE_WORDS = 16;
/** All signatures are computed in this memory, because reading the `buffer` of a new array costs more than signing. */
const scratch = new Int32Array(SIGNATURE_WORDS);
const scratchBytes = new Uint8Array(scratch.buffer);

export class FakeSignatures {
  readonly #secrets = new Map<string, Int32Array>();

  /**
   * Makes a key pair from a name.
   * @returns the public key, 64 hex digits
   */
  makeKey(name: string): string {
    const secret = sha256(utf8(`secret of ${name}`));
    const key = toHex(sha256(secret));
    this.#secrets.set(key, new Int32Array(secret.buffer));
    return key;
  }

  /** Signs a digest. Throws for a key that this object did not make. */
  sign(key: string, digest: Uint8Array): Uint8Array {
    const secret = this.#secrets.get(key);
    if (secret === undefined) throw new Error(`no secret of ${key}`);
    let state = 0x9e3779b9;
    for (let i = 0; i < SIGNATURE_WORDS; i++) {
      const at = 4 * (i % WORDS);
      const word =
        (digest[at] as number) |
        ((digest[at + 1] as number) << 8) |
        ((digest[at + 2] as number) << 16) |
        ((digest[at + 3] as number) << 24);
      state = mixHashWords(state ^ word, secret[i % WORDS] as number);
      scratch[i] = state;
    }
    // This loop runs backwards, so that every word of the signature depends on the whole digest.
    for (let i = SIGNATURE_WORDS - 1; i >= 0; i--) scratch[i] = state = mixHashWords(state, scratch[i] as number);
    return scratchBytes.slice();
  }

  verify({ key, digest, signature }: SignatureClaim): boolean {
    return this.#secrets.has(key) && equalBytes(this.sign(key, digest), signature);
  }
}

function mixHashWords(a: number, b: number): number {
  let z = (a + Math.imul(b, 0x21f0aaad)) | 0;
  z = Math.imul(z ^ (z >>> 16), 0x735a2d97);
  return z ^ (z >>> 15);
}
