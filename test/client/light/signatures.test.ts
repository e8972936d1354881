/** libsodium, node:crypto, the threads of a node and the verifiers of a browser judge alike, also where libraries differ. */
import { createHash } from "node:crypto";
import { ed25519, ED25519_TORSION_SUBGROUP } from "@noble/curves/ed25519.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { afterEach, expect, it, vi } from "vitest";
import { concatBytes, fromTrustedHex, toHex, utf8 } from "../../../base/bytes.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { sha256 } from "../../../base/hash.ts";
import { areSignaturesValid } from "../../../src/client/light/signatures.ts";
import { loadBestLibrary, NODE_CRYPTO } from "../../../src/system/ed25519Libraries.ts";
import { verifyWithLibrary } from "../../../src/system/signatureCheck.ts";
import { BATCH_SIGNATURES, verifySignature, verifySignatures } from "../../../src/system/signatureThreadPool.ts";
import { signatureVectors } from "../../vectors/signatures.ts";

const { Point } = ed25519;
const SMALL = ED25519_TORSION_SUBGROUP.map((hex) => Point.fromHex(hex));
const bytesOf = (name: string): Uint8Array => sha256(utf8(name));
const scalarOf = (bytes: Uint8Array): bigint => Point.Fn.create(bytesToNumberLE(bytes));

afterEach(() => vi.unstubAllGlobals());

/** Pads the list, because a short one may be verified on the calling thread. */
async function verifyOnThreads(claims: readonly SignatureClaim[]): Promise<boolean[]> {
  return (await verifySignatures([...claims, ...Array(BATCH_SIGNATURES).fill(claims[0])])).slice(0, claims.length);
}

/** Returns the verdicts of a node, after checking that all other verifiers give the same. */
async function agreedVerdicts(claims: readonly SignatureClaim[]): Promise<boolean[]> {
  const ofNode = claims.map(verifySignature);
  expect(claims.map((claim) => verifyWithLibrary(NODE_CRYPTO, claim))).toEqual(ofNode);
  expect(await verifyOnThreads(claims)).toEqual(ofNode);
  expect(await Promise.all(claims.map((claim) => areSignaturesValid([claim])))).toEqual(ofNode);
  vi.stubGlobal("crypto", {});
  expect(await Promise.all(claims.map((claim) => areSignaturesValid([claim])))).toEqual(ofNode);
  return ofNode;
}

/** A signature for each pair of points of small order, added to the key and to R. */
function mixedOrderClaims(): SignatureClaim[] {
  return SMALL.flatMap((inKey, i) =>
    SMALL.map((inSignature, j) => {
      const [secret, nonce] = [scalarOf(bytesOf(`secret ${i} ${j}`)), scalarOf(bytesOf(`nonce ${i} ${j}`))];
      const key = Point.BASE.multiply(secret).add(inKey).toBytes();
      const r = Point.BASE.multiply(nonce).add(inSignature).toBytes();
      const digest = bytesOf(`message ${i} ${j}`);
      const h = scalarOf(
        createHash("sha512")
          .update(concatBytes(r, key, digest))
          .digest(),
      );
      const s = numberToBytesLE(Point.Fn.create(nonce + h * secret), 32);
      return { key: toHex(key), digest, signature: concatBytes(r, s) };
    }),
  );
}

it("Signatures with points of mixed order are checked by the equation without the cofactor", async () => {
  const claims = mixedOrderClaims();
  const verdicts = await agreedVerdicts(claims);
  expect(verdicts.filter((isValid) => isValid).length).toBeGreaterThan(1);
  // The equation with the cofactor accepts what a node refuses.
  const { key, digest, signature } = claims[verdicts.indexOf(false)] as SignatureClaim;
  expect(ed25519.verify(signature, digest, fromTrustedHex(key), { zip215: false })).toBe(true);
});

it("All signature verifiers agree on points of small order and on non-canonical encodings", async () => {
  const vectors = signatureVectors();
  const claims = vectors.map(({ key, message, signature }) => ({
    key,
    digest: fromTrustedHex(message),
    signature: fromTrustedHex(signature),
  }));
  expect(await agreedVerdicts(claims)).toEqual(vectors.map(({ fault }) => fault === undefined));
});

it("A signature with arbitrary bytes as its key or as R is refused, also if they are not a point", async () => {
  const [valid] = mixedOrderClaims() as [SignatureClaim];
  const claims = Array.from({ length: 16 }, (_, i) => bytesOf(`point ${i}`)).flatMap((point) => [
    { ...valid, key: toHex(point) },
    { ...valid, signature: concatBytes(point, valid.signature.subarray(32)) },
  ]);
  expect(await agreedVerdicts([valid, ...claims])).toEqual([true, ...claims.map(() => false)]);
});

it("libsodium is used where it loads, and node:crypto elsewhere", () => {
  const withoutBinary = (): never => {
    throw new Error("no binary for this platform");
  };
  expect(loadBestLibrary().name).toBe("libsodium");
  expect(loadBestLibrary(withoutBinary)).toBe(NODE_CRYPTO);
});

it("libsodium and node:crypto make the same signature, and refuse it with any bit changed", () => {
  const [seed, digest] = [bytesOf("seed"), bytesOf("digest")];
  const key = toHex(ed25519.getPublicKey(seed));
  for (const library of [loadBestLibrary(), NODE_CRYPTO]) {
    const signature = Uint8Array.from(library.createSigner(seed)(digest));
    expect(signature).toEqual(ed25519.sign(digest, seed));
    expect(verifyWithLibrary(library, { key, digest, signature })).toBe(true);
    for (let bit = 0; bit < 512; bit++) {
      const changed = signature.with(bit >> 3, signature[bit >> 3] ^ (1 << (bit & 7)));
      expect(verifyWithLibrary(library, { key, digest, signature: changed })).toBe(false);
    }
  }
});

it("Verifier threads refuse keys and signatures of a wrong length, and continue with the next signature", async () => {
  const valid = mixedOrderClaims()[0];
  const wrong = [{ key: "" }, { key: `${valid.key}00` }, { key: "ä".repeat(64) }, { signature: new Uint8Array(65) }];
  const claims = [...wrong, ...wrong].flatMap((part) => [{ ...valid, ...part }, valid]);
  expect(await verifyOnThreads(claims)).toEqual(claims.map((claim) => claim === valid));
});
