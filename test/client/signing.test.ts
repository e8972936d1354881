/** Nonces and signatures of the client. */
import { expect, onTestFinished, test, vi } from "vitest";
import { toHex } from "../../base/bytes.ts";
import { newSigner, signerOf } from "../../src/client/index.ts";
import { WEB_PLATFORM } from "../../src/client/request/platform.ts";

test("The client's random bytes never repeat, also when their pool is refilled", () => {
  const drawn = Array.from({ length: 1_000 }, (_, i) => WEB_PLATFORM.randomBytes(16 + (i % 3)));
  expect(drawn.every(({ length }, i) => length === 16 + (i % 3))).toBe(true);
  expect(new Set(drawn.map((bytes) => toHex(bytes.subarray(0, 16)))).size).toBe(drawn.length);
});

test.each([false, true])(
  "A new signer (extractable: %s) makes the same signatures with libsodium as its key pair does",
  async (extractable) => {
    const signer = await newSigner({ extractable });
    expect(signer.pair.privateKey.extractable).toBe(extractable);
    const messages = [32, 32, 5].map((length, i) => new Uint8Array(length).fill(i));
    const expected = await Promise.all(
      messages.map((each) => crypto.subtle.sign("Ed25519", signer.pair.privateKey, each)),
    );
    const slow = vi.spyOn(crypto.subtle, "sign");
    onTestFinished(() => slow.mockRestore());
    const signatures = await Promise.all(messages.map(async (each) => signer.sign(each)));
    expect(signatures).toEqual(expected.map((each) => new Uint8Array(each)));
    expect(slow).not.toHaveBeenCalled();
    expect(await (await signerOf(signer.pair)).sign(messages[0])).toEqual(signatures[0]);
  },
);

test("A signer works where libsodium cannot be loaded", async () => {
  const load = vi.spyOn(process, "getBuiltinModule").mockReturnValue(undefined);
  onTestFinished(() => load.mockRestore());
  const signer = await newSigner();
  const digest = new Uint8Array(32);
  const signature = await signer.sign(digest);
  expect(await crypto.subtle.verify("Ed25519", signer.pair.publicKey, signature, digest)).toBe(true);
  expect(signer.pair.privateKey.extractable).toBe(false);
});

test("signerOf refuses keys of another algorithm, and names the right one", async () => {
  const pair = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, true, ["sign", "verify"]);
  await expect(signerOf(pair)).rejects.toThrow("needs a pair of Ed25519 keys");
});
