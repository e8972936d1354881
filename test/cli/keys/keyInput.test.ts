/** Keys and passphrases where they enter a command. */
import { createPublicKey } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { ok } from "../../../base/result.ts";
import { newEncryptionKey } from "../../../src/client/sealed/index.ts";
import { generateNodeKey, nodeKeyFromSeed, encodeNodeKeyPem, readNodeKey } from "../../../src/directory/keys.ts";
import { readNewPassphrase } from "../../../src/directory/signing/passphrase.ts";
import { isPublicKey } from "../../../src/directory/signing/publicKey.ts";
import { openSigner } from "../../../src/directory/signing/signer.ts";
import { encodeSshKeyBlob } from "../../../src/directory/signing/sshAgent.ts";
import { readProducerEntry } from "../../../src/governance/proposedProducerSet.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { SAVED_FORMS } from "../../system/savedText.ts";

const root = scratchDirectory();
const cairn = (line: string, ...more: string[]) => answerOf([...line.split(" "), ...more], root);
const MEMBER = "member refused --address 127.0.0.1:7000";
const key = generateNodeKey();
const seeds = Array.from({ length: 160 }, (_, index) => sha256Hex(Uint8Array.of(index)));
const [seedLikeKey, otherSeed] = [seeds.find(isPublicKey)!, seeds.find((seed) => !isPublicKey(seed))!];
const { identity, encryptionKey } = await newEncryptionKey();
const mistypedRecipient = encryptionKey.slice(0, -1) + (encryptionKey.endsWith("q") ? "p" : "q");

function write(name: string, content: string | Buffer): string {
  writeFileSync(join(root, name), content, { mode: 0o600 });
  return join(root, name);
}

async function expectRefusal(secret: string, line: string, ...more: string[]): Promise<string> {
  const { status, out, err } = await cairn(line, ...more);
  expect([status === 0, existsSync(join(root, "refused"))], line).toEqual([false, false]);
  expect(out + err).not.toContain(secret);
  expect(err).not.toContain("internal error");
  return err;
}

test("Every real key counts as public, and far fewer than half of all seeds do", () => {
  for (let count = 0; count < 20; count++) expect(isPublicKey(generateNodeKey().publicKey)).toBe(true);
  expect(seeds.filter(isPublicKey).length).toBeLessThan(20);
});

test("A file with a key in base64, as key services give it, gets the command that converts it", async () => {
  const file = write("vault.pub", `${Buffer.from(key.publicKey, "hex").toString("base64")}\n`);
  await expect(async () => openSigner(file)).rejects.toThrow(`base64 -d ${file} | xxd`);
});

test("A seed in a file is neither published nor shown, even if it is also a valid public key", async () => {
  for (const seed of [seedLikeKey, otherSeed]) {
    const file = write("republic.hex", `${seed}\n`);
    for (const line of [`${MEMBER} --admin ops=`, `${MEMBER} --governance-key `, "keys show "])
      expect(await expectRefusal(seed, `${line}republic.hex`)).toContain("secret");
    const signing = async () => openSigner(file, `echo ${"0".repeat(128)}`).sign(new Uint8Array(32));
    await expect(signing()).rejects.toMatchObject({ message: expect.not.stringContaining(seed) });
  }
});

test("Digits that are no public key are refused for administrators, followers and producers", async () => {
  write("seed.pub", otherSeed);
  for (const line of [
    `${MEMBER} --admin a=seed.pub`,
    `${MEMBER} --admin a=${otherSeed}`,
    `followers admit . ${otherSeed}`,
  ])
    expect(await expectRefusal(otherSeed, line)).toContain("not a public key");
  expect(() => readProducerEntry(`${otherSeed},east`, "--add")).toThrow("not a public key");
});

test("A mistyped key in a member file founds no chain", async () => {
  const organisation = { title: "A", admins: { ann: key.publicKey } };
  for (const [change, why] of [
    [{ key: otherSeed }, ": key is not"],
    [{ governanceKey: otherSeed }, "governanceKey is not"],
    [{ organisation: { ...organisation, admins: { ann: otherSeed } } }, "admins.ann is not"],
    [{ organisation: { ...organisation, encryptionKey: mistypedRecipient } }, "checksum"],
  ] as const) {
    write("a.json", JSON.stringify({ name: "a", key: key.publicKey, address: "127.0.0.1:7000", ...change }));
    expect(await expectRefusal(otherSeed, "found a.json --name a --out refused")).toContain(why);
  }
  expect((await cairn(`${MEMBER} --admin ann --encryption-key ${mistypedRecipient}`)).err).toContain("checksum");
});

test("A secret key in place of a name or a public key is refused and not repeated", async () => {
  const pem = encodeNodeKeyPem(key);
  const secrets = [
    identity,
    `0x${otherSeed}`,
    otherSeed + key.publicKey,
    Buffer.from(key.seed).toString("base64"),
    pem,
    // The middle line of this key's file has only letters and digits, like the name of a key.
    encodeNodeKeyPem(nodeKeyFromSeed(new Uint8Array(32).fill(1))).split("\n")[1]!,
  ];
  for (const secret of secrets)
    for (const flag of ["--admin=", "--admin=a=", "--governance-key=", "--encryption-key=", "--unknown="])
      await expectRefusal(secret.split("\n")[1] ?? secret.slice(20, 40), `${MEMBER} --admin bob`, flag + secret);
  await expectRefusal(pem.split("\n")[1]!, "init refused", `--key=${pem}`);
});

test("Errors about settings, URLs and JSON files repeat no token or passphrase", async () => {
  mkdirSync(join(root, "node"));
  write("node/config.toml", '[http]\ntoken = "hush"\nlisten = \n');
  write("words.txt", "hush hush\n");
  for (const line of ["config show node", "config show node --set http.tokn=hush", "found words.txt --name a"])
    await expectRefusal("hush", line);
  // `fetch` refuses this URL before it connects.
  expect(await expectRefusal("hush", "status --url http://a:hush@127.0.0.1:1")).toContain("no user or password");
});

test.each(SAVED_FORMS)("Key files of every kind are read when they are saved as %s", async (_, save) => {
  const files = {
    "ann.pub": `${key.publicKey}\n`,
    "ssh.txt": `ssh-ed25519 ${encodeSshKeyBlob(key.publicKey).toString("base64")} ann\n`,
    "spki.pem": createPublicKey(encodeNodeKeyPem(key)).export({ format: "pem", type: "spki" }).toString(),
    "own.key": encodeNodeKeyPem(key),
  };
  for (const [name, text] of Object.entries(files))
    expect(await cairn("keys show", write(name, save(text)))).toMatchObject({ out: `${key.publicKey}\n` });
});

/** In UTF-16, the last character has a byte that equals a line feed. */
const WORDS = "grüne Wiese 上";

test.each(SAVED_FORMS)("A passphrase file that is saved as %s gives the typed words", (form, save) => {
  const read = (name: string, text: string) => readNewPassphrase("a.key", write(`${name}-${form}`, save(text)));
  expect(read("words", `${WORDS}\nmore\n`)).toEqual(ok(new TextEncoder().encode(WORDS)));
  expect(read("blank", "\n")).toMatchObject({ error: expect.stringContaining("is empty") });
});

test("A passphrase file with a zero among its first two bytes is UTF-16, as for the keys that 0.8.0 has encrypted", () => {
  const bytes = Buffer.from(`${WORDS}\nmore`, "utf16le");
  for (const [name, saved] of Object.entries({ little: bytes, big: Buffer.from(bytes).swap16() }))
    expect(readNewPassphrase("a.key", write(name, saved))).toEqual(ok(new TextEncoder().encode(WORDS)));
});

test("A passphrase that is not text counts by its bytes", () => {
  expect(readNewPassphrase("a.key", write("random", Buffer.of(200, 1, 13, 10, 7)))).toEqual(
    ok(Uint8Array.of(200, 1, 13)),
  );
});

/** Release 0.4.0 has made these keys by `keys generate --encrypt`, each with its passphrase file, which is in base64. */
const RELEASED = JSON.parse(readFileSync(join(import.meta.dirname, "encryptedBy0.4.0.json"), "utf8")) as {
  form: string;
  passphraseFile: string;
  keyFile: string;
}[];

test.each(RELEASED)(
  "A key of 0.4.0 opens with its passphrase file in the form $form",
  ({ form, passphraseFile, keyFile }) => {
    vi.stubEnv("CAIRN_PASSPHRASE_FILE", write(`old-${form}`, Buffer.from(passphraseFile, "base64")));
    const opened = readNodeKey(write(`old-${form}.key`, keyFile));
    vi.unstubAllEnvs();
    expect(opened).toMatchObject({ value: { publicKey: /[0-9a-f]{64}/.exec(keyFile)![0] } });
  },
);

test.each([
  ["NFC", "NFD"],
  ["NFD", "NFC"],
])("A key that a passphrase in %s has encrypted opens with it in %s", { tags: ["release"] }, (saved, typed) => {
  const file = write(`${saved}.key`, encodeNodeKeyPem({ ...key, passphrase: Buffer.from("Käse".normalize(saved)) }));
  expect(readNodeKey(file, () => ok(Buffer.from("Käse".normalize(typed)))).ok).toBe(true);
});
