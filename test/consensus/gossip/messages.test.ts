import { describe, expect, test } from "vitest";
import { concatBytes, toHex, utf8 } from "../../../base/bytes.ts";
import { PACKED_CODE_MAX_BYTES } from "../../../chain/constants.ts";
import { readJson } from "../../../consensus/gossip/jsonShape.ts";
import { encodeGossip, reportShape } from "../../../consensus/gossip/messages.ts";
import { decodeFeatureFrame, findFrameFeature } from "../../../consensus/replica/protocols.ts";
import { encodeEnvelopePrefix } from "../../../net/transport/envelope.ts";
import { signedProposalSchema } from "../../../src/api/proposals.ts";
import { decoded } from "./delivery.ts";

const HASH = "ab".repeat(32);
const SIGNATURE = "A".repeat(86);
const SIGNED = {
  proposal: "CiAy",
  proposer: HASH,
  openedAt: 1,
  expiresAt: 2,
  signature: SIGNATURE,
  approvals: [{ producer: HASH, signature: SIGNATURE }],
  withdrawals: [],
};
const json = (value) => concatBytes(Uint8Array.of(0xf0), utf8(JSON.stringify(value)));

test.for([
  [{ kind: "codeRequest", code: HASH }, "bulk", `fc00${HASH}`],
  [{ kind: "codeResponse", code: HASH, file: Uint8Array.of(7) }, "bulk", `fc01${HASH}07`],
  [{ kind: "position", position: "p/1" }, "urgent", toHex(json({ position: "p/1" }))],
  [{ kind: "proposal", signed: SIGNED }, "urgent", toHex(json({ signed: SIGNED }))],
  [
    { kind: "report", signer: HASH, content: utf8("{}"), signature: new Uint8Array(64).fill(0x11) },
    "urgent",
    `ff0a20${HASH}12027b7d1a40${"11".repeat(64)}`,
  ],
])("A gossip message has the lane and the bytes of release 0.3.0 (%#)", ([message, lane, bytes]) => {
  const encoded = encodeGossip(message);
  expect([encoded.lane, toHex(encoded.frame), decoded(encoded)]).toEqual([lane, bytes, message]);
});

test("Neither the longest envelope nor a frame on the wrong lane is mistaken for gossip", () => {
  const destinations = Array.from({ length: 400 }, () => HASH);
  const longest = encodeEnvelopePrefix({ source: HASH, destinations, ttl: 64, broadcast: true });
  expect([findFrameFeature("urgent", longest), findFrameFeature("chain", json({}))]).toEqual([undefined, undefined]);
});

test.for([
  ["a report that is only its first byte", "reports/1", Uint8Array.of(0xff)],
  [
    "a report above 4 KiB",
    "reports/1",
    encodeGossip({ kind: "report", signer: HASH, content: new Uint8Array(4_096), signature: new Uint8Array(64) }).frame,
  ],
  ["a request for code without a whole hash", "code/1", new Uint8Array(33)],
  ["a request for code with a file", "code/1", new Uint8Array(35)],
  ["a frame about code of a third kind", "code/1", new Uint8Array(34).fill(2)],
  ["a file above 4 MiB", "code/1", new Uint8Array(35 + PACKED_CODE_MAX_BYTES).fill(1)],
  ["a proposal that is not JSON", "proposals/1", Uint8Array.of(0xf0, 0x7b)],
  ["a frame with neither position nor proposal", "proposals/1", json({})],
  ["a frame with both position and proposal", "proposals/1", json({ position: "", signed: SIGNED })],
])("The decoder refuses %s", ([, feature, frame]) => {
  expect(decodeFeatureFrame(feature, frame)).toBeUndefined();
});

describe("JSON in gossip", () => {
  const values = [undefined, null, true, -1, 0, 1.5, 2 ** 53, "", HASH, SIGNATURE, "A".repeat(100_001), {}, [], [null]];
  const lists = [200, 201].map((length) => Array.from({ length }, () => SIGNED.approvals[0]));

  test("Neighbours take exactly the proposals that the API takes and the stored file may hold", () => {
    for (const name of [...Object.keys(SIGNED), "unknown"])
      for (const value of [...values, ...lists, [{ ...SIGNED.approvals[0], unknown: 1 }]]) {
        const signed = JSON.parse(JSON.stringify({ ...SIGNED, [name]: value }));
        const taken = decodeFeatureFrame("proposals/1", json({ signed }))?.signed;
        expect(taken, `${name}: ${JSON.stringify(value)?.slice(0, 40)}`).toEqual(
          signedProposalSchema.safeParse(signed).data,
        );
      }
  });

  test("A report decodes although it has fields of later releases", () => {
    const report = { at: 1, name: "n", version: "9.0.0", height: 2, problems: [], snapshot: { height: 1, time: 1 } };
    const later = { ...report, mood: "good", snapshot: { ...report.snapshot, parts: 3 } };
    expect(readJson(reportShape, utf8(JSON.stringify(later)))).toEqual(report);
  });
});

test("Texts in a report are measured in code points, as release 0.3.0 measures them", () => {
  const named = (name) =>
    readJson(reportShape, utf8(JSON.stringify({ at: 1, name, version: "1", height: 0, problems: [] })));
  expect([64, 65].map((count) => named("🙂".repeat(count)) !== undefined)).toEqual([true, false]);
});

test("A position with padding does not decode, because no budget covers it", () => {
  const padded = concatBytes(Uint8Array.of(0xf0), utf8(`{"position":"${"x".repeat(1_000)}","position":"p"}`));
  expect(decodeFeatureFrame("proposals/1", padded)).toBeUndefined();
});
