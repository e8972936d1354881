import { expect, test } from "vitest";
import {
  configurationMessage,
  decodeConfiguration,
  encodeConfiguration,
  makeConfiguration,
} from "../../../chain/producers/configuration.ts";
import { findMissingVersion, describeMissingVersion, VERSION_MAX } from "../../../chain/versions.ts";
import { concatBytes, fromTrustedHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";

const KEYS = ["1", "2", "3"].map((digit) => digit.repeat(64));
const plain = concatBytes(...KEYS.map((key) => concatBytes(Uint8Array.of(0x0a, 0x20), fromTrustedHex(key))));

test("A configuration without versions has the same hash as before versions existed", () => {
  expect(makeConfiguration(KEYS).hash).toBe(sha256Hex(plain));
  expect(decodeConfiguration(plain)).toEqual(makeConfiguration(KEYS));
});

test("Each version gives the same producers another hash, and survives encoding", () => {
  const decided = [{}, { rules: 2 }, { application: 2 }, { rules: 2, application: VERSION_MAX }];
  const all = decided.map((versions) => makeConfiguration(KEYS, versions));
  expect(new Set(all.map(({ hash }) => hash)).size).toBe(all.length);
  for (const configuration of all)
    expect(decodeConfiguration(encodeConfiguration(configuration))).toEqual(configuration);
});

test("An impossible version is refused", () => {
  for (const version of [0, VERSION_MAX + 1]) {
    for (const field of ["rulesVersion", "applicationVersion"])
      expect(decodeConfiguration(configurationMessage.encode({ producers: KEYS, [field]: version }))).toBeUndefined();
  }
  expect(() => makeConfiguration(KEYS, { rules: 0 })).toThrow(RangeError);
  expect(() => makeConfiguration(KEYS, { application: 1.5 })).toThrow(RangeError);
});

test("A node can judge blocks by its own version and all earlier ones, and is told which later one it lacks", () => {
  const lacking = (rules, application) => {
    const missing = findMissingVersion({ rules: 2, application: 3 }, { rules, application });
    return missing && describeMissingVersion("this node", missing);
  };
  expect(lacking(1, 3)).toBeUndefined();
  expect(lacking(3, 1)).toBe(
    "this node lacks version 3 of the rules of the chain, which is in force: install a newer release",
  );
  expect(lacking(1, 4)).toContain("version 4 of the application");
});
