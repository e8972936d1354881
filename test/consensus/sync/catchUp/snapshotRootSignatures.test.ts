/** Producers agree on the state: which blocks are due, what a quorum proves, and what a node does whose state differs. */
import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../../chain/producers/configuration.ts";
import { hasMajority, makeJointSets, makeSingleSet } from "../../../../chain/producers/producerSets.ts";
import { concatBytes, fromTrustedHex } from "../../../../base/bytes.ts";
import { PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import { computeSnapshotRoot } from "../../../../chain/snapshot.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import {
  SnapshotRootSignatures,
  ROOT_CHECK_INTERVAL_MS,
  ROOT_RESEND_MS,
} from "../../../../consensus/sync/catchUp/snapshotRootSignatures.ts";
import { CHAIN_ID } from "../../../fixtures/naiveChain.ts";
import { describeHalt } from "../../../../src/node/health/reasonTexts.ts";

const KEYS = ["aa", "bb", "cc"].map((text) => text.repeat(32));
const NEIGHBOUR = "ee".repeat(32);
const SETS = makeSingleSet(makeConfiguration(KEYS));
const rootOf = (height, value = "11") => ({ height, id: idOf(height), parts: 1, root: value.repeat(32) });
const idOf = (height) => height.toString(16).padStart(64, "0");
const node = (height, time, sets = SETS, setsAfter = sets) => ({
  id: idOf(height),
  height,
  sets,
  setsAfter,
  block: { header: { time }, transactions: { count: 0 }, body: [] },
});
const signatureOf = (signer) => ({ signer, signature: new Uint8Array(64) });

/**
 * @param newest height that is known to be irreversible
 * @param since height from which on the producers commit; the node starts with block 2
 */
function make({ self = KEYS[0], made, newest = 0, since = 0 } = {}) {
  const done = { told: [], spread: [], proven: [], halted: [], asked: [] };
  const clock = { now: 0 };
  const core = {
    options: {
      self,
      genesis: { chainId: CHAIN_ID },
      sign: () => new Uint8Array(64),
      oldest: { block: { header: { time: 100, height: 2 } }, producerSets: [{ from: since, sets: SETS }] },
      snapshots: {
        everyMs: 1_000,
        listSnapshots: () => made ?? [],
        readProof: () => undefined,
        readHashes: () => concatBytes(...["01", "02", "03"].map((each) => fromTrustedHex(each.repeat(32)))),
      },
    },
    syncLimits: { farBehindBlocks: 5 },
    now: () => clock.now,
    getCertifiedHeight: () => newest,
    ledger: { isProducer: (key) => KEYS.includes(key), isFormerProducerSet: () => false },
    getEngineAdapter: () => ({ hasQuorum: hasMajority }),
    effects: {
      add: ({ height }) => done.proven.push(height),
      halt: (reason) => done.halted.push(describeHalt(reason)),
      log: () => undefined,
    },
  };
  const transport = {
    broadcast: (_, payload, except) => done.spread.push({ ...decodePayload(CHAIN_ID, payload).value, except }),
    sendToNeighbour: (peer, _, payload) => {
      const { signed, request } = decodePayload(CHAIN_ID, payload).value;
      if (request !== undefined) done.asked.push(request.height);
      else done.told.push({ signed, peer });
    },
  };
  const roots = new SnapshotRootSignatures(core, transport, { getConnections: () => new Map([[NEIGHBOUR, {}]]) });
  roots.start();
  return { roots, done, clock };
}

describe("When a snapshot is due", () => {
  const dueOf = (...nodes) => dueWhile(0, ...nodes);
  const dueWhile = (newest, ...nodes) => {
    const { roots } = make({ newest });
    roots.onIrreversible(nodes);
    return nodes.filter((each) => roots.isSnapshotDue(each)).map(({ height }) => height);
  };

  it("A snapshot is due at the first irreversible block of each period of header time", () => {
    expect(dueOf(node(1, 200), node(2, 999), node(3, 1_000), node(4, 1_001), node(5, 3_500), node(6, 3_999))).toEqual([
      3, 5,
    ]);
  });

  it("A node that replays old blocks makes no snapshots of them", () => {
    expect(dueWhile(10, node(4, 1_000), node(5, 2_000), node(6, 3_000))).toEqual([5, 6]);
  });

  it("No snapshot is due while the producers change, and one is due when the change has ended", () => {
    const joint = makeJointSets(SETS.current, makeConfiguration(KEYS.slice(1)), 1);
    const after = makeSingleSet(makeConfiguration(KEYS.slice(1)));
    expect(
      dueOf(node(1, 1_000, SETS, joint), node(2, 2_000, joint), node(3, 3_000, joint, after), node(4, 4_000, after)),
    ).toEqual([4]);
    expect(dueOf(node(1, 1_000, SETS, joint), node(2, 1_500, joint, after), node(3, 1_600, after))).toEqual([3]);
  });
});

it.each([
  [3, true],
  [2, false],
])("A node that starts with block 2 owes a snapshot if new producers commit from block 3 on: %i", (since, isDue) => {
  const { roots } = make({ since });
  const next = node(3, 101);
  roots.onIrreversible([next]);
  expect(roots.isSnapshotDue(next)).toBe(isDue);
});

describe("Signed roots of snapshots", () => {
  it("A root is proven when a quorum of producers has signed it", () => {
    const { roots, done } = make();
    roots.onIrreversible([node(3, 1_000)]);
    roots.onSnapshotWritten(rootOf(3));
    expect(done.spread).toHaveLength(1);
    expect(done.proven).toEqual([]);
    roots.onSignedRoot({ root: rootOf(3), signatures: [signatureOf(KEYS[1])] }, KEYS[1]);
    expect(done.proven).toEqual([3]);
    expect(done.spread[1]).toMatchObject({ except: KEYS[1] });
  });

  it("A follower's snapshot is proven by signatures that came before it was made", () => {
    const { roots, done } = make({ self: "dd".repeat(32) });
    roots.onSignedRoot({ root: rootOf(3), signatures: KEYS.slice(0, 2).map(signatureOf) }, KEYS[0]);
    roots.onIrreversible([node(3, 1_000)]);
    roots.onSnapshotWritten(rootOf(3));
    expect(done.proven).toEqual([3]);
    expect(done.spread).toHaveLength(1);
  });

  it("A late snapshot is proven although the others have signed later ones since", () => {
    const { roots, done, clock } = make();
    roots.onIrreversible([node(3, 1_000)]);
    for (const height of [3, 4, 5]) {
      roots.onSignedRoot({ root: rootOf(height), signatures: KEYS.slice(1).map(signatureOf) }, KEYS[1]);
      clock.now += ROOT_CHECK_INTERVAL_MS;
    }
    roots.onSnapshotWritten(rootOf(3));
    expect(done.proven).toEqual([3]);
  });

  it("Late signatures prove a snapshot although this node has made newer ones since", () => {
    const { roots, done, clock } = make();
    const heights = [3, 4, 5];
    roots.onIrreversible(heights.map((height) => node(height, height * 1_000)));
    for (const height of heights) roots.onSnapshotWritten(rootOf(height));
    for (const height of [3, 5]) {
      roots.onSignedRoot({ root: rootOf(height), signatures: [signatureOf(KEYS[1])] }, KEYS[1]);
      clock.now += ROOT_CHECK_INTERVAL_MS;
    }
    expect(done.proven).toEqual([3, 5]);
    const again = make({ made: heights.map((height) => rootOf(height)) });
    again.roots.onSignedRoot({ root: rootOf(4), signatures: [signatureOf(KEYS[1])] }, KEYS[1]);
    expect(again.done.proven).toEqual([4]);
  });

  it("A node halts when a quorum has signed another state, and not for one signature", () => {
    const { roots, done, clock } = make();
    roots.onIrreversible([node(3, 1_000)]);
    roots.onSnapshotWritten(rootOf(3));
    roots.onSignedRoot({ root: rootOf(3, "22"), signatures: [signatureOf(KEYS[1])] }, KEYS[1]);
    expect(done.halted).toEqual([]);
    roots.onSignedRoot({ root: rootOf(3, "22"), signatures: [signatureOf(KEYS[2])] }, KEYS[2]);
    expect(done.asked).toEqual([3]);
    expect(done.halted).toEqual([]);
    clock.now = roots.deadline;
    roots.tick();
    expect(done.halted).toEqual([expect.stringMatching(/after block 3 .*here 1111.*there 2222/)]);
    expect(done.proven).toEqual([]);
  });

  it("A node that halts for another state names the first part that differs", () => {
    const { roots, done } = make();
    roots.onIrreversible([node(3, 1_000)]);
    roots.onSnapshotWritten(rootOf(3));
    const theirs = concatBytes(...["01", "02", "33"].map((each) => fromTrustedHex(each.repeat(32))));
    const root = computeSnapshotRoot(3, idOf(3), theirs);
    roots.onSignedRoot({ root, signatures: KEYS.slice(1).map(signatureOf) }, KEYS[1]);
    const piece = { height: 3, piece: PIECE_INDEX.hashes };
    expect(roots.mismatchLocator.awaitsPartHashes(piece)).toBe(true);
    roots.mismatchLocator.onPartHashes({ ...piece, content: theirs.with(0, 9) });
    expect(done.halted).toEqual([]);
    roots.mismatchLocator.onPartHashes({ ...piece, content: theirs });
    expect(done.halted).toEqual([expect.stringContaining("from part 2 on")]);
  });

  it("A root's signature is accepted once, only from a producer, and at a limited rate", () => {
    const { roots, clock } = make();
    const news = (height, signer) =>
      roots.filterNewSignatures({ root: rootOf(height), signatures: [signatureOf(signer)] });
    expect(news(3, "dd".repeat(32))).toBeUndefined();
    expect(news(3, KEYS[1])).toBeDefined();
    roots.onSignedRoot({ root: rootOf(3), signatures: [signatureOf(KEYS[1])] }, KEYS[1]);
    expect(news(3, KEYS[1])).toBeUndefined();
    expect(news(4, KEYS[1])).toBeUndefined();
    clock.now = ROOT_CHECK_INTERVAL_MS;
    expect(news(4, KEYS[1])).toBeDefined();
    expect(news(2, KEYS[1])).toBeUndefined();
  });

  it("Signed roots are sent to new neighbours, to all at each interval, and after a restart", () => {
    const { roots, done, clock } = make({ made: [rootOf(3)] });
    expect(done.spread).toHaveLength(1);
    roots.onPeerUp(KEYS[2]);
    expect(done.told).toMatchObject([{ peer: KEYS[2], signed: { root: rootOf(3) } }]);
    clock.now = roots.deadline;
    expect(clock.now).toBe(ROOT_RESEND_MS);
    roots.tick();
    expect(done.told[1]?.peer).toBe(NEIGHBOUR);
    roots.onSignedRoot({ root: rootOf(3), signatures: [signatureOf(KEYS[1])] }, KEYS[1]);
    expect(done.proven).toEqual([3]);
  });
});

it("A large state that hardly changes skips periods, and its snapshot is overdue until a quorum signs", () => {
  const { roots } = make({ made: [{ ...rootOf(2), parts: 1_000 }] });
  roots.onIrreversible([node(3, 128_000), node(4, 128_700)]);
  expect([roots.isSnapshotDue(node(3)), roots.schedule.overdueMs]).toEqual([true, 700]);
  roots.onSnapshotWritten(rootOf(3));
  roots.onSignedRoot({ root: rootOf(3), signatures: [signatureOf(KEYS[1])] }, NEIGHBOUR);
  roots.onIrreversible([node(5, 129_000)]);
  expect([roots.isSnapshotDue(node(5)), roots.schedule.overdueMs]).toEqual([false, 0]);
});
