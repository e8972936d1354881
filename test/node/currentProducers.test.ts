/** Links to producers. */
import { beforeEach, expect, it, test } from "vitest";
import { CurrentProducers } from "../../src/node/currentProducers.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../chain/producers/producerSets.ts";
import { VERSION_MAX } from "../../chain/versions.ts";
import { toVersionFeatures, parseVersionFeatures } from "../../src/node/version.ts";
import { KEYS } from "../fixtures/naiveChain.ts";

const ADDRESSES = { p0: "192.0.2.1:1", p1: "192.0.2.2:1" };
let producers, dialed, targets;

beforeEach(() => {
  const genesis = { producers: Object.entries(ADDRESSES).map(([key, address]) => ({ key, name: key, address })) };
  const ledger = { head: { setsAfter: { members: ["p0", "p1"] } }, state: { read: () => undefined } };
  producers = new CurrentProducers(genesis, "self", {}, { ledger }, undefined);
  dialed = new Map();
  targets = {
    setDialTarget: (address, peer) => void dialed.set(address, peer),
    removeDialTarget: (address) => void dialed.delete(address),
  };
  producers.dial(targets, [], () => undefined);
});

it("a producer that is spared is not dialed", () => {
  producers.setDialPaused("p0", true, targets, []);
  producers.dial(targets, [], () => undefined);
  expect([...dialed.values()]).toEqual(["p1"]);
  producers.setDialPaused("p0", false, targets, []);
  expect([...dialed]).toEqual(expect.arrayContaining([[ADDRESSES.p0, "p0"]]));
});

it("addresses of the operator are always dialed", () => {
  producers.setDialPaused("p0", true, targets, [ADDRESSES.p0]);
  producers.setDialPaused("other", false, targets, []);
  expect([...dialed.values()]).toEqual(["p0", "p1"]);
});

test("peers read the versions that a node tells", () => {
  const versions = { rules: 3, application: 12 };
  expect(parseVersionFeatures(toVersionFeatures(versions))).toEqual(versions);
});

test.each([
  ["nothing", []],
  ["what a later release may add", ["compression", "rules", "rules/x", "my-application/7", "application/7/beta"]],
  ["numbers that are not versions", ["rules/0", "application/-1", "rules/1.5", "application/99999999"]],
])("a node that tells %s has the first versions", (_, features) => {
  expect(parseVersionFeatures(features)).toEqual({ rules: 1, application: 1 });
});

test("the version of a peer is bounded", () => {
  expect(parseVersionFeatures(["application/9999999"]).application).toBe(VERSION_MAX);
});

test("a peer that lacks a version is refused from the irreversible block on that brings it", () => {
  const setsAfter = (application) => makeSingleSet(makeConfiguration([KEYS[0]], { application }));
  const ledger = { irreversible: { setsAfter: setsAfter(2) }, oldest: { setsAfter: setsAfter(1) } };
  const genesis = { application: { name: "kv", version: 1 } };
  const producers = new CurrentProducers(genesis, KEYS[0], () => ({ rules: 1, application: 2 }), { ledger }, undefined);
  expect(producers.describeVersionPeerLacks({ name: "old", features: ["application/1"] })).toContain(
    "version 2 of the application",
  );
  expect(producers.describeVersionPeerLacks({ name: "new", features: ["application/2"] })).toBeUndefined();
});
