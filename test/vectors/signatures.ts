/**
 * Vectors of signatures at the edges of RFC 8032. Of most of them one library says that they are valid, and another one
 * that they are not. They are made with the arithmetic of the curve: A = a * B + T is the key and R = r * B + U begins the
 * signature, where T and U are of small order. Every signer has T = U = 0.
 */
import { createHash } from "node:crypto";
import { ed25519, ED25519_TORSION_SUBGROUP } from "@noble/curves/ed25519.js";
import { concatBytes, fromTrustedHex, toHex, utf8 } from "../../base/bytes.ts";

export interface SignatureVector {
  readonly name: string;
  readonly key: string;
  readonly message: string;
  readonly signature: string;
  /** Absent when the signature is valid. `equation`: S * B is not R + h * A. */
  readonly fault?: "key" | "signature" | "equation";
}

const { Point } = ed25519;
type CurvePoint = typeof Point.BASE;

const ORDER = Point.Fn.ORDER;
const SMALL = ED25519_TORSION_SUBGROUP.map((hex) => Point.fromHex(hex));
const NEUTRAL = Point.ZERO;
/** A point whose multiples are all points of small order. */
const GENERATOR = SMALL.find((point) => !point.multiplyUnsafe(4n).equals(NEUTRAL)) as CurvePoint;
const SECRET = 1_234_567n;
const NONCE = 7_654_321n;

interface Parts {
  readonly secret?: bigint;
  readonly nonce?: bigint;
  /** T and U. */
  readonly inKey?: CurvePoint;
  readonly inSignature?: CurvePoint;
  /** Other encodings than the points have, hex. */
  readonly keyAs?: string;
  readonly signatureAs?: string;
  /** False: the equation holds only when both sides are multiplied by 8. */
  readonly isEqual?: boolean;
}

/** Signs the first message for which the parts of small order cancel out, or do not. */
function signed(parts: Parts): Pick<SignatureVector, "key" | "message" | "signature"> {
  const { secret = SECRET, nonce = NONCE, inKey = NEUTRAL, inSignature = NEUTRAL, isEqual = true } = parts;
  const key = parts.keyAs ?? Point.BASE.multiplyUnsafe(secret).add(inKey).toHex();
  const first = parts.signatureAs ?? Point.BASE.multiplyUnsafe(nonce).add(inSignature).toHex();
  for (let i = 0; ; i++) {
    const message = utf8(`message ${i}`);
    const hash = littleEndian(sha512(concatBytes(fromTrustedHex(first), fromTrustedHex(key), message))) % ORDER;
    if (inSignature.add(inKey.multiplyUnsafe(hash % 8n)).equals(NEUTRAL) !== isEqual) continue;
    return { key, message: toHex(message), signature: first + scalarHex((nonce + hash * secret) % ORDER) };
  }
}

export function signatureVectors(): SignatureVector[] {
  const vectors: SignatureVector[] = [
    { name: "as every signer makes it", ...signed({}) },
    { name: "a part of small order in the key, which cancels out", ...signed({ inKey: GENERATOR }) },
    {
      name: "a part of small order in the key, which does not cancel out",
      ...signed({ inKey: GENERATOR, isEqual: false }),
      fault: "equation",
    },
    {
      name: "a part of small order in R, which does not cancel out",
      ...signed({ inSignature: GENERATOR, isEqual: false }),
      fault: "equation",
    },
  ];
  const { signature, ...rest } = signed({});
  const scalar = littleEndian(fromTrustedHex(signature.slice(64)));
  const tooLarge = signature.slice(0, 64) + scalarHex(scalar + ORDER);
  vectors.push({ name: "S is not below the order of the group", ...rest, signature: tooLarge, fault: "signature" });
  for (const point of SMALL) {
    const forged = signed({ nonce: 0n, inSignature: point, inKey: GENERATOR });
    vectors.push({ name: `R is ${point.toHex()}, of small order`, ...forged, fault: "signature" });
    const weak = signed({ secret: 0n, inKey: point });
    vectors.push({ name: `the key is ${point.toHex()}, of small order`, ...weak, fault: "key" });
  }
  for (const [hex, point] of otherEncodings()) {
    const forged = signed({ nonce: 0n, inSignature: point, signatureAs: hex, inKey: GENERATOR });
    vectors.push({ name: `R is ${hex}, not the encoding of its point`, ...forged, fault: "signature" });
    const weak = signed({ secret: 0n, inKey: point, keyAs: hex });
    vectors.push({ name: `the key is ${hex}, not the encoding of its point`, ...weak, fault: "key" });
  }
  return vectors;
}

/** Finds the encodings that a lax decoder takes for a point of small order: y not reduced, or a sign where x is 0. */
function otherEncodings(): [string, CurvePoint][] {
  const found: [string, CurvePoint][] = [];
  for (const point of SMALL) {
    const { x, y } = point.toAffine();
    for (const each of [y, y + Point.Fp.ORDER]) {
      for (const sign of x === 0n ? [0n, 1n] : [x & 1n]) {
        const hex = each < 2n ** 255n ? scalarHex(each + (sign << 255n)) : point.toHex();
        if (hex !== point.toHex()) found.push([hex, point]);
      }
    }
  }
  return found;
}

function sha512(bytes: Uint8Array): Uint8Array {
  return createHash("sha512").update(bytes).digest();
}

function littleEndian(bytes: Uint8Array): bigint {
  return BigInt(`0x${toHex(bytes.slice().reverse())}`);
}

function scalarHex(scalar: bigint): string {
  return toHex(fromTrustedHex(scalar.toString(16).padStart(64, "0")).slice().reverse());
}
