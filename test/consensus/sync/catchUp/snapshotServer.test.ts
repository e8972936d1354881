/** Offers of snapshots to neighbours. */
import { expect, it } from "vitest";
import { makeConfiguration } from "../../../../chain/producers/configuration.ts";
import { ATTACHMENTS_MAX_BYTES } from "../../../../chain/constants.ts";
import { EMPTY_PRUNED_SUMMARY } from "../../../../chain/history/historyTree.ts";
import { encodeProducerSets, makeSingleSet } from "../../../../chain/producers/producerSets.ts";
import { hashSnapshotPart, encodeSnapshotParts, computeSnapshotRoot } from "../../../../chain/snapshot.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { signedRootMessage } from "../../../../consensus/snapshotProof.ts";
import { OFFER_STEPS_MAX, PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import { SnapshotServer } from "../../../../consensus/sync/catchUp/snapshotServer.ts";
import { concatBytes } from "../../../../base/bytes.ts";
import { KEYS } from "../../../fixtures/naiveChain.ts";

/** Offer of a node whose chain has had changes of the producers. */
function offerAfter(changes, certificateBytes) {
  const sets = encodeProducerSets(makeSingleSet(makeConfiguration(KEYS.slice(0, 3))));
  const change = { sets, proof: new Uint8Array(certificateBytes), header: new Uint8Array(0), path: [] };
  const producerSets = Array.from({ length: changes }, (_, i) => ({ ...change, from: i + 2, provenHeight: i + 1 }));
  const anchor = { header: Uint8Array.of(1), firstHeight: 1, deleted: EMPTY_PRUNED_SUMMARY, producerSets };
  const parts = [...encodeSnapshotParts(anchor, [])];
  const root = computeSnapshotRoot(1_000, "ab".repeat(32), concatBytes(...parts.map(hashSnapshotPart)));
  const sent = [];
  const snapshots = {
    readProof: () => signedRootMessage.encode({ root, signatures: [] }),
    readPart: (_, index) => parts[index],
  };
  const toNeighbour = (_, __, payload) => sent.push(decodePayload("", payload).value.piece.content);
  const server = new SnapshotServer(snapshots, { sendToNeighbour: toNeighbour });
  server.serve("peer", { height: 0, piece: PIECE_INDEX.offer, above: 0 });
  return sent[0];
}

it("A snapshot offer proves the producer changes, and is not made if they exceed one message", () => {
  expect(offerAfter(3, 100).length).toBeGreaterThan(300);
  expect(offerAfter(OFFER_STEPS_MAX + 1, 100)).toHaveLength(0);
  expect(offerAfter(OFFER_STEPS_MAX, ATTACHMENTS_MAX_BYTES / 4)).toHaveLength(0);
});
