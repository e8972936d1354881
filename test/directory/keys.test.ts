import { chmodSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { generateKeyPairSync } from "node:crypto";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { fromHex, toHex } from "../../base/bytes.ts";
import {
  generateNodeKey,
  hasPrivateMode,
  nodeKeyFromSeed,
  readNodeKey,
  writeNodeKey,
} from "../../src/directory/keys.ts";
import { verifySignature, verifySignatures } from "../../src/system/signatureThreadPool.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();
const bytes = (hex: string): Uint8Array => fromHex(hex) ?? new Uint8Array();

// RFC 8032, section 7.1, test 3.
const RFC8032 = {
  seed: "c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7",
  key: "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025",
  message: "af82",
  signature:
    "6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a",
};

describe("node.key", () => {
  test("A key is read as it was written, and only its owner can read the file", () => {
    const file = join(dir, "a.key");
    const key = generateNodeKey();
    expect(writeNodeKey(file, key).ok).toBe(true);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    const read = readNodeKey(file);
    if (!read.ok) throw new Error(read.error.message);
    expect([read.value.publicKey, read.value.seed]).toEqual([key.publicKey, key.seed]);
    expect(toHex(read.value.sign(new Uint8Array(32)))).toBe(toHex(key.sign(new Uint8Array(32))));
  });

  test("A key whose line breaks became blanks or \\n is read", () => {
    const file = join(dir, "line.key");
    const key = generateNodeKey();
    writeNodeKey(file, key);
    const pem = readFileSync(file, "utf8");
    for (const text of [pem.replaceAll("\n", " "), pem.replaceAll("\n", "\\n"), pem.replaceAll("\n", "\r\n")]) {
      writeFileSync(file, text);
      expect(readNodeKey(file)).toMatchObject({ ok: true, value: { publicKey: key.publicKey } });
    }
  });

  test("A key file is never overwritten", () => {
    const file = join(dir, "b.key");
    writeFileSync(file, "mine");
    const written = writeNodeKey(file, generateNodeKey());
    expect(written.ok ? undefined : written.error.code).toBe("KEY_EXISTS");
    expect(readFileSync(file, "utf8")).toBe("mine");
  });

  test.each([0o640, 0o604, 0o660, 0o610, 0o644])(
    "A key file of mode %o is refused, and the error has the command that fixes it",
    (mode) => {
      const file = join(dir, `mode${mode}.key`);
      writeNodeKey(file, generateNodeKey());
      chmodSync(file, mode);
      const read = readNodeKey(file);
      expect(read.ok ? undefined : read.error.code).toBe("KEY_PERMISSIONS");
      expect(read.ok ? "" : read.error.message).toContain(`chmod 600 ${file}`);
      chmodSync(file, 0o400);
      expect(readNodeKey(file).ok).toBe(true);
    },
  );

  test("A key file that root owns may be readable by a group, but not by others", () => {
    const [root, service] = [0, 1000];
    expect([0o440, 0o640, 0o400].map((mode) => hasPrivateMode(mode, root, service))).toEqual([true, true, true]);
    expect([0o444, 0o460, 0o450, 0o604].some((mode) => hasPrivateMode(mode, root, service))).toBe(false);
    expect([hasPrivateMode(0o440, service, service), hasPrivateMode(0o440, root, root)]).toEqual([false, false]);
  });

  test("A file that is missing, is not a key, or has a key of another kind is refused", () => {
    const pem = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ format: "pem", type: "pkcs8" });
    const code = (content: string): string | undefined => {
      const file = join(dir, "c.key");
      rmSync(file, { force: true });
      writeFileSync(file, content, { mode: 0o600 });
      const read = readNodeKey(file);
      return read.ok ? undefined : read.error.code;
    };
    expect([code(""), code("hello"), code(String(pem)), code("x".repeat(1_000_000))]).toEqual(
      Array(4).fill("KEY_INVALID"),
    );
    const missing = readNodeKey(join(dir, "none.key"));
    expect(missing.ok ? undefined : missing.error.code).toBe("KEY_UNREADABLE");
  });
});

describe("signatures", () => {
  const { key, message, signature } = RFC8032;
  const claim = { key, digest: bytes(message), signature: bytes(signature) };

  test("Signatures are those of RFC 8032", () => {
    const nodeKey = nodeKeyFromSeed(bytes(RFC8032.seed));
    expect(nodeKey.publicKey).toBe(key);
    expect(toHex(nodeKey.sign(bytes(message)))).toBe(signature);
    expect(verifySignature(claim)).toBe(true);
  });

  test("Signatures of another message, key or length are invalid, also when threads check them", async () => {
    const flipped = Uint8Array.from(claim.signature);
    flipped[5] = (flipped[5] ?? 0) ^ 1;
    const claims = [
      claim,
      { ...claim, digest: bytes("af83") },
      { ...claim, signature: flipped },
      { ...claim, signature: claim.signature.subarray(0, 63) },
      { ...claim, signature: new Uint8Array(64) },
      { ...claim, key: generateNodeKey().publicKey },
      { ...claim, key: "zz" },
      { ...claim, key: key.toUpperCase() },
      claim,
    ];
    const expected = [true, ...Array(7).fill(false), true];
    expect(claims.map(verifySignature)).toEqual(expected);
    expect(await verifySignatures(claims)).toEqual(expected);
  });
});
