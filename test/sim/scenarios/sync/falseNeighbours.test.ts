/** A new node catches up, although its neighbours lag, or show it genuine proofs and snapshots in a misleading way. */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { encodeConfiguration } from "../../../../chain/producers/configuration.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import { PIECE_LOST_MS } from "../../../../consensus/sync/constants.ts";
import { buildCatchUpProof } from "../../../../consensus/sync/catchUpProof.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };

function opened(parts) {
  const frame = decodeEnvelope(concatBytes(...parts));
  const decoded = frame && decodePayload("", frame.payload);
  return decoded?.ok === true ? { envelope: frame.envelope, message: decoded.value } : undefined;
}

/** Replaces each message of a kind that a node sends by the payloads that `forge` gives. */
function replace(cluster, index, kind, forge) {
  cluster.interceptFrames(index, (lane, parts) => {
    const { envelope, message } = (lane === "bulk" && opened(parts)) || {};
    const payloads = message?.kind === kind ? forge(message) : undefined;
    return payloads?.map((payload) => encodeEnvelope(envelope, payload)) ?? [parts];
  });
}

function catchesUp(cluster, index, boundMs = 30_000) {
  cluster.runUntil("it catches up", () => cluster.height(index) >= cluster.simulation.oracles.finality.height, boundMs);
}

describe("a chain whose producers change from A to B, back to A, and to C", () => {
  const NEWCOMER = 4;

  /** Also returns the proof of the three changes, and that of the first one by its joint block. */
  function returningChain(neighbours) {
    const wired = (a, b) => (a !== NEWCOMER && b !== NEWCOMER) || neighbours.includes(a + b - NEWCOMER);
    const cluster = Cluster.open(1, { engine: "bft", followers: 4, changes: "proposed", syncLimits: LIMITS, wired });
    cluster.crash(NEWCOMER);
    const certificates = [];
    cluster.simulation.listeners.push({
      onStep: (_node, _input, effects) => {
        for (const { kind, lane, parts } of effects) {
          const message = kind === "send" && lane === "urgent" ? opened(parts)?.message : undefined;
          if (message?.kind === "certificate") certificates.push(Buffer.from(message.bytes));
        }
      },
    });
    for (const producers of [[0, 1], [0], [1, 0]]) {
      cluster.growChain(0, 6);
      cluster.changeProducers(0, producers, 60_000);
    }
    cluster.growChain(0, 12);
    cluster.advance(2_000);
    const { disk } = cluster.node(0);
    const log = disk.openBlockLog(() => false);
    const steps = buildCatchUpProof(0, (height) => log.findChangeProof(height), undefined);
    expect(steps).toHaveLength(3);
    const first = log.findChangeProof(0);
    const jointHeader = Buffer.from(disk.readBlock(first.height + 1).headerBytes);
    const certificate = new Uint8Array(certificates.findLast((bytes) => bytes.includes(jointHeader)));
    const shows = (index, shown) => {
      cluster.simulation.oracles.markFaulty(cluster.node(index).key);
      replace(cluster, index, "proofResponse", () => [SYNC_MESSAGES.proofResponse.encode({ steps: shown })]);
    };
    return { cluster, steps, joint: { certificate, producers: encodeConfiguration(first.producers) }, shows };
  }

  it("A neighbour that shows the first change twice does not halt a new node", () => {
    const { cluster, steps, shows } = returningChain([0, 3]);
    shows(3, [steps[0], steps[1], steps[0]]);
    cluster.start(NEWCOMER);
    catchesUp(cluster, NEWCOMER);
  });

  it("Two neighbours that each show one end of A, by other blocks than honest nodes do, do not halt a new node", () => {
    const { cluster, steps, joint, shows } = returningChain([0, 1, 2, 3]);
    shows(2, [joint]);
    shows(3, [steps[2]]);
    cluster.start(NEWCOMER);
    catchesUp(cluster, NEWCOMER);
  });
});

const deleted = (piece) => [SYNC_MESSAGES.snapshotPiece.encode({ ...piece, content: new Uint8Array() })];

it.each([
  ["sends nothing of it", PIECE_INDEX.hashes, () => [], 30_000],
  ["sends only its hashes", PIECE_INDEX.parts, () => [], 10_000 + PIECE_LOST_MS],
  ["denies having its hashes, again and again", PIECE_INDEX.hashes, deleted, 30_000],
  ["denies having its parts, again and again", PIECE_INDEX.parts, deleted, 10_000 + PIECE_LOST_MS],
])("A new node fetches blocks when the only neighbour that offers a snapshot %s", (_what, from, forge, boundMs) => {
  const cluster = Cluster.open(1, { engine: "bft", followers: 2, syncLimits: LIMITS, snapshots: true });
  cluster.crash(2);
  cluster.growChain(0, 50);
  cluster.advance(61_000);
  cluster.growChain(0, 60);
  cluster.advance(5_000);
  cluster.commit(0);
  cluster.advance(5_000);
  replace(cluster, 0, "snapshotPiece", ({ piece }) => deleted(piece));
  cluster.simulation.oracles.markFaulty(cluster.node(1).key);
  replace(cluster, 1, "snapshotPiece", ({ piece }) => (piece.piece < from ? undefined : forge(piece)));
  cluster.start(2);
  catchesUp(cluster, 2, boundMs);
});

it("A new node asks its neighbour again if that was below the trusted block at first", () => {
  const trusted = new Map();
  const cluster = Cluster.open(1, {
    engine: "bft",
    followers: 2,
    syncLimits: LIMITS,
    wired: (a, b) => Math.abs(a - b) === 1,
    getTrustedBlock: (index) => trusted.get(index),
  });
  cluster.crash(2);
  cluster.growChain(0, 10);
  catchesUp(cluster, 1);
  cluster.part([0], [1]);
  cluster.growChain(0, 20);
  trusted.set(2, { height: 25, id: cluster.simulation.oracles.finality.getBlockId(25) });
  cluster.start(2);
  cluster.advance(3_000);
  cluster.heal();
  catchesUp(cluster, 1);
  catchesUp(cluster, 2);
});
