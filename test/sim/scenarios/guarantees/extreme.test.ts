/** Nothing that one member can sign ends another node, or prevents its next start. */
import { expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { bytes, message, repeated, text, uint } from "../../../../base/codec.ts";
import { decodeFeatureFrame, findFrameFeature, MESSAGES } from "../../../../consensus/replica/protocols.ts";
import { decodeSyncMessage } from "../../../../consensus/sync/streamMessages.ts";
import { decodeFramePayload } from "../../../../tools/sim/byzantine/messageBehaviours.ts";
import { drawExtremeMessage } from "../../../../tools/sim/extreme/fields.ts";
import { makeChainFieldSource } from "../../../../tools/sim/extreme/chainFieldSource.ts";
import { EXTREME_MESSAGES } from "../../../../tools/sim/extreme/messages.ts";
import { openBftCluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";
import { CHANGED_TERMS, openWithLimit, runExtremeMember } from "./extremeMember.ts";

it("The generator reaches the bounds of each field of a message that it does not know", () => {
  const source = makeChainFieldSource(createByzantineToolkit(openBftCluster(1), 0), 2_048);
  const codec = message("Later", { count: uint(1), data: bytes(2, 77), names: repeated(text(3, 5), 9) });
  const drawn = Array.from({ length: 500 }, () => codec.decode(codec.encode(drawExtremeMessage(source, codec))).value);
  const spanOf = (numbers: number[]) => [Math.min(...numbers), Math.max(...numbers)];
  expect(spanOf(drawn.map(({ count }) => count))).toEqual([0, Number.MAX_SAFE_INTEGER]);
  expect(spanOf(drawn.map(({ data }) => data.length))).toEqual([0, 77]);
  expect(spanOf(drawn.map(({ names }) => names.length))).toEqual([0, 9]);
});

it("Extreme messages of each kind decode as that kind, and their signatures hold", () => {
  const cluster = openBftCluster(4);
  const toolkit = createByzantineToolkit(cluster, 3);
  const drawKind = (kind: string): string | undefined => {
    const { lane, parts } = EXTREME_MESSAGES[kind](makeChainFieldSource(toolkit, 2_048), 0);
    const frame = concatBytes(...parts);
    if (lane === "chain") return decodeSyncMessage(frame).value?.kind;
    const feature = findFrameFeature(lane, frame);
    if (feature !== undefined) return decodeFeatureFrame(feature, frame)?.kind;
    const payload = decodeFramePayload(toolkit, parts);
    if (payload?.claim !== undefined && !cluster.simulation.keys.verify(payload.claim)) return undefined;
    return (payload?.message ?? payload?.notice ?? payload)?.kind;
  };
  // Addresses are no message of consensus, and a view beyond its bound does not decode.
  for (const kind of Object.keys(MESSAGES).filter((each) => each !== "addresses"))
    expect(
      Array.from({ length: 30 }, () => drawKind(kind)).filter((each) => each === kind).length,
      kind,
    ).toBeGreaterThan(10);
});

it.each(CHANGED_TERMS.map((term, seed) => [...term, seed]))(
  "With %s moved towards %d, a member's extreme data ends no node and prevents no start",
  (limit, value, seed) => {
    const cluster = openWithLimit(seed, limit, value);
    runExtremeMember(cluster, 3_000, 15);
    expect(cluster.up.map((index) => cluster.status(index).sync.state)).toEqual(["synced", "synced", "synced"]);
  },
);
