/** `cairn doctor` finds faults before a node starts. */
import { createPrivateKey } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer, type AddressInfo } from "node:net";
import { once } from "node:events";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { err, ok } from "../../base/result.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { collectConfigSources } from "../../src/cli/setup/config.ts";
import { diagnoseNode } from "../../src/diagnosis/diagnose.ts";
import type { Finding } from "../../src/diagnosis/finding.ts";
import { findSettingConflicts } from "../../src/diagnosis/settingsChecks.ts";
import { probePeers } from "../../src/diagnosis/probePeers.ts";
import { resolveConfig } from "../../src/directory/config.ts";
import { createNodeDirectory, readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { parseGenesis } from "../../src/directory/genesisFile.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import type { SettingName, SettingValue } from "../../src/directory/settings.ts";
import type { PassphraseSource } from "../../src/directory/signing/passphrase.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { reserveAddress, scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();

/** A producer that others expect at `address`, and that listens at `listen`. */
async function makeProducer(
  name: string,
  listen: string,
  { address = listen, isRecordLost = false, key = generateNodeKey() } = {},
) {
  const dir = join(root, name);
  const genesis = parseGenesis({
    name: "test",
    time: 1_767_225_600_000,
    engine: "raft",
    rules: RULES_VERSION,
    producers: [{ name, key: key.publicKey, address }],
    application: { name: "kv", initialState: {} },
  });
  if (!genesis.ok) throw new Error(genesis.error.message);
  const settings: Partial<Record<SettingName, SettingValue>> = {
    "p2p.listen": listen,
    "http.listen": "127.0.0.1:0",
  };
  expect(createNodeDirectory(dir, { genesis: genesis.value, key, settings, isRecordLost, isOpen: true }).ok).toBe(true);
  return dir;
}

async function examined(dir: string, set: readonly string[] = [], passphraseOf?: PassphraseSource): Promise<Finding[]> {
  const findings: Finding[] = [];
  for await (const finding of diagnoseNode(dir, collectConfigSources({ set }), passphraseOf)) findings.push(finding);
  return findings;
}
const of = (findings: readonly Finding[], check: string) => findings.filter((each) => each.check === check);

test("The diagnosis finds no fault in a producer that is reachable at its address, and leaves its directory unchanged", async () => {
  const dir = await makeProducer("well", await reserveAddress());
  const findings = await examined(dir);
  expect(findings.filter(({ severity }) => severity === "critical")).toEqual([]);
  expect(of(findings, "address")).toEqual([
    { check: "address", severity: "ok", message: expect.stringContaining("leads to this node") },
  ]);
  expect(readdirSync(dir).filter((name) => name.includes("tmp"))).toEqual([]);
});

test("The diagnosis names a producer's address at which nobody listens", async () => {
  const wrong = await reserveAddress();
  const dir = await makeProducer("astray", await reserveAddress(), { address: wrong });
  const [address] = of(await examined(dir), "address");
  expect(address).toMatchObject({ severity: "warning", message: expect.stringMatching(`${wrong}.*ECONNREFUSED`) });
});

test("The diagnosis says that a producer without its vote record will not vote", async () => {
  const dir = await makeProducer("forgetful", await reserveAddress(), { isRecordLost: true });
  expect(of(await examined(dir), "vote record")[0]?.severity).toBe("warning");
});

test("The diagnosis notices another program at the producer's address or at the node's port", async () => {
  const other = createServer((socket) => socket.end("hello")).listen(0, "127.0.0.1");
  await once(other, "listening");
  const taken = `127.0.0.1:${(other.address() as AddressInfo).port}`;
  try {
    const elsewhere = await makeProducer("elsewhere", await reserveAddress(), { address: taken });
    expect(of(await examined(elsewhere), "address")[0]?.message).toContain("something else answers");
    const late = await makeProducer("late", taken);
    expect(of(await examined(late), "address")[0]).toMatchObject({
      severity: "critical",
      message: expect.stringContaining("the port is in use by another program"),
    });
  } finally {
    other.close();
  }
});

test("The diagnosis reports wrong settings, a missing directory and an unusable certificate as critical", async () => {
  const dir = await makeProducer("wrong", await reserveAddress());
  expect(of(await examined(join(root, "none")), "directory")[0]).toMatchObject({ severity: "critical" });
  expect(of(await examined(dir, ["log.level=loud"]), "directory")[0]?.message).toContain("log.level");
  writeFileSync(join(dir, "tls.pem"), "no certificate");
  const tls = ["http.certificate=tls.pem", "http.certificateKey=tls.pem"];
  expect(of(await examined(dir, tls), "certificate")[0]).toMatchObject({
    severity: "critical",
    message: expect.stringContaining("are not a certificate and its key"),
  });
});

const noPassphrase = () => err("there is no terminal");

test("The diagnosis goes on without the passphrase of an encrypted key, and reports a wrong one as critical", async () => {
  const key = { ...generateNodeKey(), passphrase: utf8("right") };
  const dir = await makeProducer("encrypted", await reserveAddress(), { key, isRecordLost: true });
  const findings = await examined(dir, [], noPassphrase);
  expect(of(findings, "directory")).toEqual([]);
  expect(of(findings, "key")).toMatchObject([{ severity: "notice", message: expect.stringContaining("handshakes") }]);
  expect(of(findings, "address")[0]?.message).toContain("leads to this node");
  expect(of(findings, "vote record")).toHaveLength(1);
  expect(of(await examined(dir, [], () => ok(utf8("wrong"))), "directory")).toMatchObject([
    { severity: "critical", message: expect.stringContaining("the passphrase is wrong") },
  ]);
});

test("The diagnosis names the checks that it leaves out if an encrypted file does not state its public key", async () => {
  const dir = await makeProducer("foreign", await reserveAddress());
  const file = join(dir, "node.key");
  const format = { format: "pem", type: "pkcs8", cipher: "aes-256-cbc", passphrase: "right" } as const;
  writeFileSync(file, createPrivateKey(readFileSync(file)).export(format));
  const findings = await examined(dir, [], noPassphrase);
  expect(of(findings, "key")[0]?.message).toContain("other nodes are not tested");
  expect(of(findings, "settings")).toMatchObject([{ severity: "ok" }]);
  expect(of(findings, "other nodes")).toEqual([]);
});

test("The diagnosis asks for a restart if the settings turn TLS on, and the running node serves HTTP", async () => {
  const dir = await makeProducer("plain", await reserveAddress());
  const server = createHttpServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const lock = acquireLock(dir);
  onTestFinished(() => {
    lock.release();
    server.close();
  });
  writeFileSync(join(dir, "tls.pem"), "The handshake ends before any certificate matters.");
  const listen = `http.listen=127.0.0.1:${(server.address() as AddressInfo).port}`;
  expect(
    of(await examined(dir, [listen, "http.certificate=tls.pem", "http.certificateKey=tls.pem"]), "status"),
  ).toMatchObject([
    {
      severity: "critical",
      message: expect.stringContaining("serves plain HTTP"),
      action: expect.stringContaining("Restart"),
    },
  ]);
});

test.each([
  ["[storage]\nkeepBlocks = 10\nsnapshotSeconds = 0", "storage.keepBlocks has no effect"],
  ['[p2p]\nlisten = "127.0.0.1:26601"', "both use port 26601"],
  ["[p2p]\nmaxPeers = 2", "the chain has 3 producers"],
  ['[http]\nlisten = "10.0.0.1:80"\ntoken = "a"', "tokens cross the network unencrypted"],
])("The diagnosis reports settings that contradict each other: %j", (text, message) => {
  const loaded = resolveConfig(text, "config.toml", {});
  if (!loaded.ok) throw new Error(loaded.error.problems.join());
  expect([...findSettingConflicts(loaded.value.config, 3)].map((each) => each.message)).toEqual([
    expect.stringContaining(message),
  ]);
});

test("A dead proxy is critical, and does not let the other nodes pass for lost in a recovery", async () => {
  const dir = await makeProducer("proxied", await reserveAddress());
  const set = [`p2p.proxy=http://${await reserveAddress()}`, `p2p.peers=${await reserveAddress()}`];
  expect(of(await examined(dir, set), "proxy")).toMatchObject([
    { severity: "critical", message: expect.stringContaining("cannot be reached: ECONNREFUSED") },
  ]);
  const node = readNodeDirectory(dir, collectConfigSources({ set })).value;
  const asking = { node, version: 1, engine: "raft", irreversibleHeight: 0, producers: [], expected: [] } as const;
  await expect(probePeers(asking)).rejects.toThrow("the other nodes cannot be asked");
});
