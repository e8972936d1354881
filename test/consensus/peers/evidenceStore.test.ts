/** Evidence against producers: on disk, of this node's engine, and sent again. */
import { describe, expect, it } from "vitest";
import { makeInitialSetsHistory, createStaticProducerLookup } from "../../../chain/producers/producerSets.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { decodeEvidence, encodeVoteEvidence } from "../../../consensus/bft/evidence.ts";
import { hashVote } from "../../../consensus/messages/bft.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { utf8 } from "../../../base/bytes.ts";
import { EvidenceStore, EVIDENCE_RESEND_MS } from "../../../consensus/peers/evidenceStore.ts";
import { FakeSignatures } from "../../../tools/sim/world/fakeSignatures.ts";
import { LOG_MESSAGES } from "../../../consensus/protocol/logMessages.ts";

const CHAIN_ID = sha256Hex(utf8("chain"));
const keys = new FakeSignatures();
const [byzantine, honest, gone] = ["byzantine", "honest", "gone"].map((name) => keys.makeKey(name)) as [
  string,
  string,
  string,
];
const configuration = makeConfiguration([byzantine, honest]);

function piece(signer: string, of = signer): Uint8Array {
  const [first, second] = ["a", "b"].map((name) => {
    const vote = { view: 1, height: 1, id: sha256Hex(utf8(name)) };
    return { commit: false, vote, signature: keys.sign(signer, hashVote(CHAIN_ID, false, vote)) };
  }) as [Parameters<typeof encodeVoteEvidence>[1], Parameters<typeof encodeVoteEvidence>[2]];
  return encodeVoteEvidence(of, first, second, []);
}

function open() {
  const done = { accused: [] as string[], said: [] as string[], other: [] as string[] };
  const now = { at: 0 };
  const { isProducer: isKnown } = createStaticProducerLookup(configuration);
  const core = {
    options: {
      verify: (claim) => keys.verify(claim),
      oldest: { producerSets: makeInitialSetsHistory(makeConfiguration([gone])) },
    },
    ledger: { isProducer: isKnown },
    now: () => now.at,
    getEngineAdapter: () => ({
      decodeEvidence: (bytes, isProducer = isKnown) => decodeEvidence(bytes, CHAIN_ID, { isProducer }),
    }),
    effects: {
      persistEvidence: () => done.other.push("persist"),
      add: ({ kind }) => done.other.push(kind),
      log: (level, _, message) => done.said.push(`${level} ${message}`),
    },
  };
  const transport = {
    broadcast: () => done.other.push("broadcast"),
    sendToNeighbour: (peer) => done.other.push(`to ${peer}`),
  };
  const sync = { getConnections: () => new Map([["peer", {}]]) };
  const store = new EvidenceStore(core, transport, sync, { markByzantine: (producer) => done.accused.push(producer) });
  return { store, done, now };
}

function restored(...kept: readonly Uint8Array[]) {
  const { store, done } = open();
  store.restore(kept);
  return { ...done, held: store.all.map(({ producer }) => producer) };
}

describe("Evidence on disk", () => {
  it("Valid evidence on disk accuses the producer, and is neither written nor sent again", () => {
    expect(restored(piece(byzantine))).toEqual({ accused: [byzantine], held: [byzantine], said: [], other: [] });
  });

  it.each<[string, Uint8Array]>([
    ["whose signatures are another's", piece(byzantine, honest)],
    ["that does not decode", utf8("evidence")],
  ])("Evidence on disk %s accuses nobody, and is logged", (_, bytes) => {
    const said = ["error evidence on disk is not valid"];
    expect(restored(bytes)).toEqual({ accused: [], held: [], said, other: [] });
    expect(restored(bytes, piece(byzantine)).accused).toEqual([byzantine]);
  });

  it("Evidence on disk accuses a former producer, too", () => {
    expect(restored(piece(gone)).accused).toEqual([gone]);
  });

  it("Evidence on disk against a key that was never a producer is ignored", () => {
    expect(restored(piece(keys.makeKey("made up")))).toEqual({ accused: [], held: [], said: [], other: [] });
  });
});

describe("Evidence that the engine finds", () => {
  it("New evidence is kept, written and sent once", () => {
    const { store, done } = open();
    for (let i = 0; i < 2; i++) store.onLocalEvidence(piece(byzantine));
    expect(done).toMatchObject({ accused: [byzantine], other: ["persist", "evidence", "broadcast"] });
  });

  it("Evidence against an unknown producer is ignored, and invalid evidence is logged as a bug", () => {
    const { store, done } = open();
    store.onLocalEvidence(piece(keys.makeKey("gone")));
    expect(done).toEqual({ accused: [], said: [], other: [] });
    store.onLocalEvidence(utf8("evidence"));
    expect(done).toEqual({ accused: [], said: [`error ${LOG_MESSAGES.invalidOwnEvidence}`], other: [] });
  });
});

it("All evidence is sent to the neighbours again at each interval", () => {
  const { store, done, now } = open();
  expect(store.deadline).toBe(Number.POSITIVE_INFINITY);
  store.restore([piece(byzantine)]);
  expect(store.deadline).toBe(EVIDENCE_RESEND_MS);
  for (const at of [EVIDENCE_RESEND_MS - 1, EVIDENCE_RESEND_MS, EVIDENCE_RESEND_MS + 1]) {
    now.at = at;
    store.tick();
  }
  expect(done.other).toEqual(["to peer"]);
  expect(store.deadline).toBe(2 * EVIDENCE_RESEND_MS);
});
