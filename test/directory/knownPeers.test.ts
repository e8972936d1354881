import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import type { StoredAddresses } from "../../net/transport/addressBook.ts";
import { makeAddressRecord } from "../../net/transport/addressMessages.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { KNOWN_PEERS_FILE, KnownPeers } from "../../src/directory/knownPeers.ts";
import type { Logger } from "../../src/system/logging.ts";
import { listOwnAddresses } from "../../src/node/peerConnections.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();
const file = join(dir, KNOWN_PEERS_FILE);
const CHAIN = "ab".repeat(32);

function kept(addresses: readonly string[], usable = addresses, linkedAt?: number): StoredAddresses {
  const key = generateNodeKey();
  const sign = (content: Uint8Array): Uint8Array =>
    Uint8Array.from(key.sign(computeSigningDigest("addresses", CHAIN, content)));
  return { record: makeAddressRecord(key.publicKey, 1_700_000_000_000, addresses, sign), usable, linkedAt };
}

const NEAR = ["/ip4/127.0.0.1/tcp/26600", "/ip4/192.0.2.1/tcp/26600"];

describe("known-peers.json", () => {
  const said: string[] = [];
  const log = { write: (_: string, __: string, message: string) => said.push(message) } as unknown as Logger;
  const open = () => KnownPeers.open(dir, CHAIN, log);
  beforeEach(() => {
    said.length = 0;
    rmSync(file, { force: true });
  });

  test("The last addresses are kept for the next start", async () => {
    const first = await open();
    expect(first.found).toEqual([]);
    const all = [kept(NEAR, NEAR.slice(1), 5), kept(NEAR)];
    first.save([kept(NEAR)]);
    first.save([]);
    first.save(all);
    await first.close();
    expect((await open()).found).toEqual(all);
    expect(said).toEqual([]);
  });

  test.each([
    ["is not JSON", () => "{"],
    ["was cut short", (text: string) => text.slice(0, -20)],
    ["has another address than was signed", (text: string) => text.replaceAll("192.0.2.1", "192.0.2.7")],
    ["has a wrong digit in the signed content", (text: string) => text.replace(/"content": "../, '"content": "09')],
    ["has a signature of somebody else", (text: string) => text.replace(/("signature": ")[0-9a-f]{8}/, "$100000000")],
    ["has unknown fields", (text: string) => text.replace('"peers"', '"more": 1, "peers"')],
  ])("The node warns and begins anew if the file %s", async (_, damage) => {
    const first = await open();
    first.save([kept(NEAR)]);
    await first.close();
    writeFileSync(file, damage(readFileSync(file, "utf8")));
    const second = await open();
    expect(second.found).toEqual([]);
    expect(said).toEqual([expect.stringContaining(`${KNOWN_PEERS_FILE} cannot be used`)]);
    second.save([kept(NEAR)]);
    await second.close();
    expect((await open()).found).toHaveLength(1);
  });

  test("Addresses of another chain are not used", async () => {
    const first = await open();
    first.save([kept(NEAR)]);
    await first.close();
    expect((await KnownPeers.open(dir, "cd".repeat(32), log)).found).toEqual([]);
  });

  test("A file that cannot be written gives one warning", async () => {
    const gone = await KnownPeers.open(join(dir, "gone"), CHAIN, log);
    gone.save([kept(NEAR)]);
    await gone.close();
    gone.save([kept(NEAR)]);
    await gone.close();
    expect(said).toEqual([expect.stringContaining("cannot write")]);
  });
});

describe("The addresses that a node announces", () => {
  const p2p = { listen: "192.0.2.9:26600", announce: [] as string[], peers: [], maxPeers: 1, outboundPeers: 1 };

  test("A node announces p2p.announce, or else the addresses where it listens", () => {
    expect(listOwnAddresses({ ...p2p, announce: ["node.example:1"] }, [])).toEqual(["/dns/node.example/tcp/1"]);
    expect(listOwnAddresses(p2p, [])).toEqual(["/ip4/192.0.2.9/tcp/26600"]);
    expect(listOwnAddresses({ ...p2p, listen: "127.0.0.1:0" }, ["/ip4/127.0.0.1/tcp/4711/p2p/x"])).toEqual([
      "/ip4/127.0.0.1/tcp/4711",
    ]);
    expect(listOwnAddresses({ ...p2p, listen: "0.0.0.0:7" }, [])).toContain("/ip4/127.0.0.1/tcp/7");
  });
});
