/** The largest producer set fits wherever a set is sent or stored. */
import { expect, test } from "vitest";
import { PRODUCERS_MAX } from "../../../chain/constants.ts";
import { CLAUSES_MAX_BYTES, encodeConfiguration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { encodeProducerSets, makeJointSets } from "../../../chain/producers/producerSets.ts";
import { SETS_MAX_BYTES } from "../../../chain/snapshot.ts";
import { VERSION_MAX } from "../../../chain/versions.ts";
import { proofStepMessage } from "../../../consensus/sync/catchUpProof.ts";

const keys = Array.from({ length: PRODUCERS_MAX }, (_, index) => index.toString(16).padStart(64, "0"));
const versions = { rules: VERSION_MAX, application: VERSION_MAX };
const LARGEST = makeConfiguration(keys, versions, "bft", {
  private: true,
  code: "ab".repeat(32),
  clauses: "x".repeat(CLAUSES_MAX_BYTES),
});

test("A step of a proof has room for the largest set with its engine and terms", () => {
  const step = { certificate: Uint8Array.of(1), producers: encodeConfiguration(LARGEST) };
  expect(proofStepMessage.decode(proofStepMessage.encode(step)).ok).toBe(true);
});

test("A snapshot has room for a change between the largest sets", () => {
  const encoded = encodeProducerSets(makeJointSets(LARGEST, LARGEST, Number.MAX_SAFE_INTEGER));
  expect(encoded.length).toBeLessThanOrEqual(SETS_MAX_BYTES);
});
