/** Download of a snapshot from neighbours that are late or Byzantine, leave, or have deleted it. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { hashSnapshotPart, computeSnapshotRoot } from "../../../../chain/snapshot.ts";
import {
  OFFER_WAIT_MS,
  PARTS_IN_FLIGHT_MAX,
  PARTS_PER_PEER,
  PIECE_LOST_MS,
  PIECE_TIMEOUT_MS,
} from "../../../../consensus/sync/constants.ts";
import { PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import { SnapshotPull } from "../../../../consensus/sync/bulk/snapshotPull.ts";
import { concatBytes } from "../../../../base/bytes.ts";

const ID = "cd".repeat(32);
const NOTHING = new Uint8Array(0);

function snapshotOf(height, count, fill = height) {
  const parts = Array.from({ length: count }, (_, index) => Uint8Array.of(fill, index, 7));
  const hashes = concatBytes(...parts.map(hashSnapshotPart));
  const root = computeSnapshotRoot(height, ID, hashes);
  return { parts, hashes, offer: { signed: { root, signatures: [] }, header: { height }, firstHeight: 1 } };
}

class Bench {
  now = 0;
  isChainKnown = true;
  /** Snapshot of each neighbour. */
  peers = new Map();
  asked = [];
  faults = [];
  joined = [];
  kept = new Map();
  waiting = [];
  pull = new SnapshotPull({
    now: () => this.now,
    listNeighbours: () => this.peers.keys(),
    expectOffer: () => 5,
    isWorthFetching: ({ signed }) => signed.root.height > 5,
    isCanonicalChainKnown: () => this.isChainKnown,
    request: (peer, request) => this.asked.push({ peer, ...request }),
    reportFault: (peer, what) => this.faults.push(`${peer} ${what}`),
    prepareStore: (offer) => this.joined.push(offer.signed.root.height),
    storePart: (index, part) => this.waiting.push([index, part]),
  });

  constructor(peers) {
    for (const [peer, snapshot] of Object.entries(peers)) this.peers.set(peer, snapshot);
    this.pull.begin();
  }

  answer({ peer, height, piece }, forgery = (content) => content) {
    const snapshot = this.peers.get(peer);
    const isHere = snapshot !== undefined && (height === 0 || height === snapshot.offer.signed.root.height);
    if (piece === PIECE_INDEX.offer)
      return this.pull.onOffer(peer, { height, piece }, isHere ? snapshot.offer : undefined);
    const content = piece === PIECE_INDEX.hashes ? snapshot?.hashes : snapshot?.parts[piece - PIECE_INDEX.parts];
    this.pull.onSnapshotResponse(peer, { height, piece, content: isHere ? forgery(content) : NOTHING });
  }

  /** Lets neighbours answer and the disk write until nothing is left to do. */
  run(answers = (ask) => this.answer(ask)) {
    for (let i = 0; i < 10_000 && this.asked.length + this.waiting.length > 0; i++) {
      expect(this.pull.underWay).toBeLessThanOrEqual(PARTS_IN_FLIGHT_MAX);
      for (const ask of this.asked.splice(0)) answers(ask);
      this.write();
    }
  }

  write() {
    for (const [index, part] of this.waiting.splice(0)) {
      this.kept.set(index, part);
      this.pull.onPartStored(index);
    }
  }

  /** Lets neighbours answer with offers and hashes, and reports the parts that the disk holds. */
  open(held = NOTHING) {
    for (const ask of this.asked.splice(0)) this.answer(ask);
    for (const ask of this.asked.splice(0)) this.answer(ask);
    this.pull.onStoreReady(held);
  }

  wait(ms) {
    this.now += ms;
    this.pull.tick();
  }
}

describe("fetching a snapshot", () => {
  it("The newest offered snapshot is fetched from all neighbours that have it", () => {
    const newest = snapshotOf(9, 40);
    const bench = new Bench({ a: newest, b: snapshotOf(8, 3), c: newest, d: undefined });
    bench.open();
    expect(bench.joined).toEqual([9]);
    expect(bench.asked.filter(({ peer }) => peer === "a")).toHaveLength(PARTS_PER_PEER);
    expect(new Set(bench.asked.map(({ peer }) => peer))).toEqual(new Set(["a", "c"]));
    bench.run();
    expect([...bench.kept.values()]).toHaveLength(40);
    expect(bench.pull.done).toBe(newest.offer);
    expect(bench.faults).toEqual([]);
  });

  it.each([1, 2, 5])("Each part comes once, although each of %i links takes longer than the timeout", (links) => {
    const snapshot = snapshotOf(9, 20);
    const peers = ["a", "b", "c", "d", "e"].slice(0, links);
    const bench = new Bench(Object.fromEntries(peers.map((peer) => [peer, snapshot])));
    bench.open();
    for (let answers = 0; answers < 20;) {
      for (let timeouts = 0; timeouts < 3; timeouts++) bench.wait(PIECE_TIMEOUT_MS);
      for (const ask of peers.flatMap((peer) => bench.asked.find((each) => each.peer === peer) ?? [])) {
        bench.asked.splice(bench.asked.indexOf(ask), 1);
        bench.answer(ask);
        bench.write();
        answers++;
      }
    }
    expect([bench.kept.size, bench.asked]).toEqual([20, []]);
  });

  it("A lost request for a part is repeated to the only holder", () => {
    const bench = new Bench({ a: snapshotOf(9, 1) });
    bench.open();
    bench.asked.shift();
    while (bench.asked.length === 0) bench.wait(bench.pull.deadline - bench.now);
    expect(bench.now).toBe(PIECE_LOST_MS);
    bench.run();
    expect(bench.kept.size).toBe(1);
  });

  it("A request for a part that a fast holder has dropped is repeated after one timeout", () => {
    const bench = new Bench({ a: snapshotOf(9, 2) });
    bench.open();
    bench.asked.pop();
    bench.run();
    while (bench.asked.length === 0) bench.wait(bench.pull.deadline - bench.now);
    expect(bench.now).toBe(PIECE_TIMEOUT_MS);
    bench.run();
    expect(bench.kept.size).toBe(2);
  });

  it("No snapshot is chosen if all offers are older than this node's blocks, or nobody answers", () => {
    const none = new Bench({ a: undefined, b: snapshotOf(5, 1) });
    none.run();
    const silent = new Bench({ a: snapshotOf(9, 1) });
    for (const bench of [none, silent]) {
      bench.wait(OFFER_WAIT_MS - 1);
      expect(bench.pull.isIdle).toBe(false);
      bench.wait(1);
      expect(bench.pull.isIdle).toBe(true);
    }
  });

  it("A neighbour that connects a moment after the first one can offer a snapshot", () => {
    const bench = new Bench({ first: undefined });
    bench.run();
    bench.wait(OFFER_WAIT_MS / 2);
    bench.peers.set("second", snapshotOf(9, 1));
    bench.pull.onPeerUp("second");
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    expect(bench.asked).toMatchObject([{ peer: "second", piece: PIECE_INDEX.hashes }]);
  });

  it("Parts come from later holders if the first one sends nothing", () => {
    const bench = new Bench({ silent: snapshotOf(9, 5), other: undefined });
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    bench.wait(OFFER_WAIT_MS);
    expect(bench.asked.splice(0)).toMatchObject([{ peer: "silent", piece: PIECE_INDEX.hashes }]);
    bench.peers.set("other", snapshotOf(9, 5));
    for (const ms of [PIECE_TIMEOUT_MS, 2 * PIECE_TIMEOUT_MS]) {
      bench.wait(ms);
      bench.run((ask) => ask.peer === "other" && bench.answer(ask));
    }
    expect(bench.joined).toEqual([9]);
  });

  it("An older snapshot is chosen while the neighbour with the newest one does not send it", () => {
    const bench = new Bench({ byzantine: snapshotOf(12, 5), other: snapshotOf(9, 5) });
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    expect(bench.asked.splice(0)).toMatchObject([{ peer: "byzantine", piece: PIECE_INDEX.hashes }]);
    bench.pull.abandonSources();
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    expect(bench.asked).toMatchObject([{ peer: "other", height: 9, piece: PIECE_INDEX.hashes }]);
  });

  it("A snapshot that is offered and then denied is requested only rarely", () => {
    const bench = new Bench({ byzantine: snapshotOf(9, 5), other: undefined });
    let asked = 0;
    for (let ms = 0; ms < 10_000; ms += 100) {
      for (let i = 0; i < 10; i++)
        for (const ask of bench.asked.splice(0)) {
          asked++;
          if (ask.piece === PIECE_INDEX.offer) bench.answer(ask);
          else bench.pull.onSnapshotResponse(ask.peer, { ...ask, content: NOTHING });
        }
      bench.wait(100);
    }
    expect(asked).toBeLessThan(30);
  });

  it("Parts that are on the disk already are not fetched again", () => {
    const bench = new Bench({ a: snapshotOf(9, 4) });
    bench.open(Uint8Array.of(1, 0, 1, 0));
    expect(bench.asked.map(({ piece }) => piece - PIECE_INDEX.parts)).toEqual([1, 3]);
    bench.run();
    expect([...bench.kept.keys()]).toEqual([1, 3]);
    expect(bench.pull.done).toBeDefined();
  });

  it("Late parts are requested from others, and a false part is a fault of its sender", () => {
    const snapshot = snapshotOf(9, 2);
    const bench = new Bench({ late: snapshot, byzantine: snapshot, good: snapshot });
    bench.open();
    bench.run(({ peer, ...ask }) => {
      if (peer === "late") return;
      bench.answer({ peer, ...ask }, (content) => (peer === "byzantine" ? Uint8Array.of(...content, 1) : content));
    });
    bench.wait(PIECE_TIMEOUT_MS);
    bench.run(({ peer, ...ask }) => peer !== "late" && bench.answer({ peer, ...ask }));
    expect(bench.pull.done).toBeDefined();
    expect([0, 1].map((index) => bench.kept.get(index))).toEqual(snapshot.parts);
    expect(new Set(bench.faults)).toEqual(new Set(["byzantine invalidSnapshot"]));
  });

  it("The search starts again when nobody has the snapshot any more", () => {
    const bench = new Bench({ a: snapshotOf(9, 30) });
    bench.open();
    bench.peers.set("a", snapshotOf(12, 2));
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    bench.wait(OFFER_WAIT_MS);
    for (const ask of bench.asked.splice(0)) bench.answer(ask);
    bench.pull.onStoreReady(NOTHING);
    expect(bench.joined).toEqual([9, 12]);
    bench.run();
    expect(bench.pull.done?.signed.root.height).toBe(12);
  });

  it("The snapshot is complete and correct if at least one neighbour has it and answers", async () => {
    const behaviour = fc.constantFrom("honest", "silent", "byzantine", "gone", "left");
    const steps = fc.array(behaviour, { minLength: 0, maxLength: 5 });
    const check = (others, count) => {
      const snapshot = snapshotOf(9, count);
      const peers = Object.fromEntries([...others, "honest"].map((kind, index) => [`${index} ${kind}`, snapshot]));
      const bench = new Bench(peers);
      for (const ask of bench.asked.splice(0)) bench.answer(ask);
      for (let round = 0; round < 400 && bench.pull.done === undefined; round++) {
        if (bench.joined.length > 0 && bench.pull.progress?.held === 0) bench.pull.onStoreReady(NOTHING);
        for (const ask of bench.asked.splice(0)) {
          const kind = ask.peer.split(" ")[1];
          if (kind === "silent") continue;
          if (kind === "left") bench.pull.onPeerDown(ask.peer);
          else if (kind === "gone") bench.pull.onSnapshotResponse(ask.peer, { ...ask, content: NOTHING });
          else bench.answer(ask, (content) => (kind === "byzantine" ? Uint8Array.of(0, ...content) : content));
        }
        bench.write();
        if (bench.asked.length === 0) bench.wait(PIECE_TIMEOUT_MS);
      }
      expect(bench.pull.done).toBeDefined();
      for (const [index, part] of bench.kept) expect(part).toEqual(snapshot.parts[index]);
      expect(bench.kept.size).toBe(count);
    };
    await fc.assert(fc.property(steps, fc.integer({ min: 1, max: 40 }), check), { seed: 3, numRuns: 200 });
  });
});
