/** Keys in ssh-agent, in a PKCS #11 token and in encrypted files, with the real OpenSSH, SoftHSM and OpenSSL. */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { ok } from "../../../base/result.ts";
import { readNodeKey } from "../../../src/directory/keys.ts";
import { makeNextKey, readRotationKey } from "../../../src/directory/rotationKey.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";
import { hasScript, onTerminal } from "../../fixtures/terminal.ts";

const CAIRN = `${process.execPath} ${fileURLToPath(new URL("../../../src/cli/run.ts", import.meta.url))}`;
const MODULE = "/usr/lib/softhsm/libsofthsm2.so";
const root = scratchDirectory();
const node = await startSoleNode(join(root, "sole"));
afterAll(() => node.stop());

const env = { SSH_AUTH_SOCK: join(root, "agent"), SOFTHSM2_CONF: join(root, "softhsm.conf"), PIN: "1234" };
const has = (program: string): boolean => spawnSync("sh", ["-c", `command -v ${program}`]).status === 0;
const sh = (line: string): string =>
  execFileSync("sh", ["-c", line], {
    cwd: root,
    env: { ...process.env, ...env, HOME: root },
    stdio: "pipe",
    encoding: "utf8",
  });
const cairn = (args: readonly string[], more: Record<string, string> = {}) => answerOf(args, root, { ...env, ...more });
const put = (flags: readonly string[], more?: Record<string, string>) =>
  cairn(["kv", "put", "a", "b", "--url", node.url, "--json", ...flags], more);
const publicKeyOf = async (file: string): Promise<string> => (await cairn(["keys", "show", file])).out.trim();

/** Writes a key with these flags, and expects that the chain knows the key of `file` as the author. */
async function expectAuthor(file: string, flags: readonly string[], more?: Record<string, string>): Promise<void> {
  const { status, out, err } = await put(flags, more);
  expect({ status, err }).toEqual({ status: 0, err: "" });
  const shown = await cairn(["tx", "show", (JSON.parse(out) as { id: string }).id, "--url", node.url, "--json"]);
  const key = await publicKeyOf(file);
  expect(key).toHaveLength(64);
  expect(shown.out).toContain(key);
}

test.skipIf(!has("ssh-agent"))("ssh-agent signs for a public key that it holds, and for no other", async () => {
  const agent = spawn("ssh-agent", ["-D", "-a", env.SSH_AUTH_SOCK], { stdio: "ignore" });
  onTestFinished(() => void agent.kill());
  await expect.poll(() => existsSync(env.SSH_AUTH_SOCK)).toBe(true);
  sh("ssh-keygen -qt ed25519 -N '' -f ssh && ssh-keygen -qt ecdsa -N '' -f other");
  expect((await put(["--key", "ssh.pub"])).err).toContain("ssh-agent lacks the key");
  sh("ssh-add ssh");
  await expectAuthor("ssh.pub", ["--key", "ssh.pub"]);
  await expectAuthor("ssh.pub", [], { CAIRN_KEY: await publicKeyOf("ssh.pub") });
  expect((await put(["--key", "ssh"])).err).toContain("run ssh-add ssh, and name ssh.pub");
  expect((await put(["--key", "other.pub"])).err).toContain("not a plain Ed25519 key");
  expect((await put(["--key", "ssh.pub"], { SSH_AUTH_SOCK: "" })).err).toContain("SSH_AUTH_SOCK is not set");
});

test.skipIf(!has("pkcs11-tool") || !existsSync(MODULE))("A PKCS #11 token signs as the manual shows", async () => {
  mkdirSync(join(root, "tokens"));
  writeFileSync(env.SOFTHSM2_CONF, `directories.tokendir = ${root}/tokens\n`);
  sh("softhsm2-util --init-token --free --label cairn --pin 1234 --so-pin 5678");
  const manual = readFileSync(new URL("../../../docs/guides/signing.md", import.meta.url), "utf8");
  const [, block = ""] = /## Sign with a PKCS #11 token[^`]+(?:`[^`]+`[^`]+)*```\w*\n([^`]+)```/.exec(manual) ?? [];
  const signer = sh(`{ ${block} } >/dev/null 2>&1; printf %s "$CAIRN_SIGNER"`);
  await expectAuthor("token.pub", ["--key", "token.pub"], { CAIRN_SIGNER: `${signer} 2>/dev/null` });
});

describe.skipIf(!has("openssl"))("With OpenSSL", () => {
  const SIGN = "cat >digest && openssl pkeyutl -sign -rawin -in digest -inkey";
  const newKey = (name: string) =>
    sh(`openssl genpkey -algorithm ed25519 -out ${name}.pem && openssl pkey -in ${name}.pem -pubout -out ${name}.pub`);
  writeFileSync(join(root, "first.txt"), "pass wörd\n");
  writeFileSync(join(root, "second.txt"), "another");
  const [first, second] = [{ CAIRN_PASSPHRASE_FILE: "first.txt" }, { CAIRN_PASSPHRASE_FILE: "second.txt" }];

  test("A program may print its signature in base64, and is asked once for each line of a file", async () => {
    newKey("a");
    await expectAuthor("a.pub", ["--key", "a.pub", "--signer", `${SIGN} a.pem | base64`]);
    writeFileSync(join(root, "lines"), '{"delete": {"key": "x"}}\n'.repeat(3));
    const flags = ["--url", node.url, "--key", "a.pub", "--signer", `echo >>asked; ${SIGN} a.pem`];
    expect((await cairn(["tx", "submit", "lines", ...flags])).status).toBe(0);
    expect(sh("cat asked")).toBe("\n\n\n");
  });

  test("Nothing is sent if a program fails, prints something else, or signs with another key", async () => {
    newKey("b");
    newKey("c");
    const by = async (program: string) => (await put(["--key", "b.pub", "--signer", program])).err;
    expect(await by(`${SIGN} c.pem`)).toContain("gave a signature that is not valid for the key");
    expect(await by("exit 7 # PIN")).toMatch(
      /^cairn: the program of --signer ended with status 7, and did not sign\n$/,
    );
    expect(await by("yes 2>&-")).toContain("must print only an Ed25519 signature");
    expect((await put(["--signer", "true"])).err).toContain("--signer needs --key with the public key");
    expect((await put(["--key", "b.pem", "--signer", "true"])).status).toBe(2);
  });

  test(
    "OpenSSL reads an encrypted key, which has 600,000 rounds and signs only with its passphrase",
    { tags: ["release"] },
    async () => {
      await cairn(["keys", "generate", "ann.key", "--encrypt"], first);
      expect(sh("openssl asn1parse -in ann.key")).toMatch(/INTEGER +:0927C0/);
      sh("openssl pkey -in ann.key -passin file:first.txt -pubout -out ann.pub");
      expect(await publicKeyOf("ann.key")).toBe(await publicKeyOf("ann.pub"));
      expect((await put(["--key", "ann"], second)).err).toContain("the passphrase is wrong");
      await expectAuthor("ann.pub", ["--key", "ann"], first);
      await cairn(["keys", "encrypt", "ann.key", "--new-passphrase-file", "second.txt"], first);
      expect((await put(["--key", "ann"], first)).status).toBe(3);
      await expectAuthor("ann.pub", ["--key", "ann"], second);
    },
  );

  test("A key that OpenSSL has encrypted opens, and a false first line is refused", async () => {
    sh("openssl genpkey -algorithm ed25519 -aes256 -pass file:first.txt -out ssl.key");
    sh(`umask 077; { echo Public key: ${"1".repeat(64)}; cat ssl.key; } >false.key`);
    expect((await put(["--key", "ssl.key"], first)).status).toBe(0);
    expect((await put(["--key", "false.key"], first)).err).toContain("names another key");
  });

  test("The keys of a node stay encrypted when they are copied or rotated", { tags: ["release"] }, async () => {
    await cairn(["keys", "generate", "made.key", "--encrypt"], first);
    await cairn(["init", "node", "--key", "made.key"], first);
    const own = readNodeKey(join(root, "node/node.key"), () => ok(Buffer.from("pass wörd")));
    if (!own.ok) throw new Error(own.error.message);
    expect(makeNextKey(join(root, "node"), own.value).ok).toBe(true);
    expect(readRotationKey(join(root, "node"), own.value)).toMatchObject({ value: { role: "next" } });
    expect(sh("grep -l ENCRYPTED node/*.key")).toBe("node/next.key\nnode/node.key\n");
    await cairn(["keys", "encrypt", "node", "--new-passphrase-file", "second.txt"], first);
    expect(() => sh("openssl pkey -in node/next.key -passin file:second.txt")).not.toThrow();
  });

  test.skipIf(!hasScript)(
    "A passphrase is typed without echo, and without a terminal the remedy is named",
    { tags: ["release"] },
    async () => {
      const { status, screen } = await onTerminal(`${CAIRN} keys generate typed.key --encrypt`, root, [
        ["New passphrase", "pass wöö\x7frd\r"],
        ["again", "pass wörd\r"],
      ]);
      expect({ status, screen }).toEqual({ status: 0, screen: expect.not.stringContaining("wö") });
      sh("openssl pkey -in typed.key -passin file:first.txt");
      expect(() => sh(`setsid -w ${CAIRN} init locked --key typed.key`)).toThrow("set CAIRN_PASSPHRASE_FILE");
    },
  );
});
