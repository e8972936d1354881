import { expect, test } from "vitest";
import { nodeKeyFromSeed } from "../../src/directory/keys.ts";
import { findAddressFault } from "../../src/directory/publicAddress.ts";
import { buildProposedProducerSet } from "../../src/governance/proposedProducerSet.ts";

const setOf = (...addresses: string[]) =>
  addresses.map((address, i) => ({
    name: `n${i}`,
    key: nodeKeyFromSeed(new Uint8Array(32).fill(i)).publicKey,
    address,
  }));

test.each([
  "0.0.0.0:1",
  "[::]:1",
  "[0:0::0]:1",
  "[::ffff:0.0.0.0]:1",
  "/ip4/0.0.0.0/tcp/1",
  "/dns/0.0.0.0/tcp/1",
  "0:1",
  "*:1",
  "10.0.0.1:0",
  "224.0.0.1:1",
  "[ff02::1]:1",
  "255.255.255.255:1",
  "10.0.0.1:1 /ip4/10.0.0.1/tcp/1",
  "a.example:1 A.example.:1",
  "localhost:1 10.0.0.1:1",
  "a.example:1 [::1]:1",
])("The addresses %s are refused for new producers", (addresses) => {
  expect(findAddressFault(setOf(...addresses.split(" ")))).toMatch(/^the address /);
});

test("Producers may share a machine, or be all on loopback", () => {
  expect(findAddressFault(setOf("127.0.0.1:1", "localhost:2", "[::1]:3"))).toBeUndefined();
  expect(findAddressFault(setOf("10.0.0.1:1", "10.0.0.1:2", "[fd00::1]:1", "node_0:1", ""))).toBeUndefined();
});

test("A proposal is judged by its new producers only, which may take the address of a producer that leaves", () => {
  const all = setOf("0.0.0.0:1", "10.0.0.2:1", "");
  const [current, key] = [all.slice(0, 2), all[2]?.key];
  expect(buildProposedProducerSet(current, { replace: [`n1=${key},n1,10.0.0.2:1`] })).toHaveLength(2);
  expect(() => buildProposedProducerSet(current, { add: [`${key},n2,10.0.0.2:1`] })).toThrow("also the address of n1");
  expect(() => buildProposedProducerSet(current, { add: [`${key},n2,0.0.0.0:2`] })).toThrow("every interface");
});
