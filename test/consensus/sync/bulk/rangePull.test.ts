/**
 * Download of ranges by a node that is far behind: which peer is asked for which range, and the order of the resulting
 * blocks.
 */
import { describe, expect, it } from "vitest";
import { buildInclusionProof, hashLeaf } from "../../../../chain/history/merkle.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { encodeRangeResponsePayload } from "../../../../consensus/sync/messages.ts";
import {
  ANCHOR_TIMEOUT_MS,
  UNAVAILABLE_BACKOFF_MS,
  RANGE_TIMEOUT_MAX_MS,
  RANGE_TIMEOUT_MS,
  type SyncLimits,
} from "../../../../consensus/sync/constants.ts";
import type { RangeRequest, RangeResponse } from "../../../../consensus/sync/blockRange.ts";
import type { RangeAnchor } from "../../../../consensus/certificate.ts";
import { RangeBatch, RangePull } from "../../../../consensus/sync/bulk/rangePull.ts";
import { concatBytes, fromTrustedHex } from "../../../../base/bytes.ts";
import { type NaiveBlock, naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const chain: NaiveBlock[] = [naiveGenesis(genesis)];
for (let i = 1; i <= 200; i++) chain.push(naiveChild(genesis, chain[i - 1] as NaiveBlock));
const leaves = concatBytes(...chain.map(({ id }) => hashLeaf(fromTrustedHex(id))));
const LIMITS: SyncLimits = { farBehindBlocks: 20, rangeBlocks: 10, rangeBytes: 1_000, pullRanges: 8 };

function anchorAt(height: number): RangeAnchor {
  const { id, block } = chain[height] as NaiveBlock;
  return { height, id, historyRoot: block.header.historyRoot };
}

class Bench {
  now = 0;
  anchor = anchorAt(100);
  readonly sources = new Map<string, number>();
  asked: { readonly peer: string; readonly request: RangeRequest }[] = [];
  readonly blamed: string[] = [];
  readonly unrequested: string[] = [];
  readonly taken: number[] = [];
  readonly pull = new RangePull({
    limits: LIMITS,
    now: () => this.now,
    getNewestCertifiedBlock: () => this.anchor,
    listSources: () => this.sources,
    request: (peer, request) => void this.asked.push({ peer, request }),
    reportFault: (peer, what) => void (what === "invalidRange" ? this.blamed : this.unrequested).push(peer),
    hasBadSignature: () => false,
  });

  constructor(...peers: string[]) {
    for (const peer of peers) this.sources.set(peer, 150);
    this.pull.begin(0);
  }

  /** Removes and returns the pending requests to one peer, or to all peers. */
  askedOf(peer?: string): RangeRequest[] {
    const [mine, rest] = [this.asked.filter((each) => peer === undefined || each.peer === peer), this.asked];
    this.asked = rest.filter((each) => !mine.includes(each));
    return mine.map(({ request }) => request);
  }
  answer(peer: string, request: RangeRequest, count = request.to - request.from + 1, from = request.from): void {
    this.pull.onResponse(peer, response(request, count, from));
  }
  takeAll(): void {
    for (let blocks = this.pull.pollBlocks(); blocks !== undefined; blocks = this.pull.pollBlocks())
      this.taken.push(...blocks.map(({ header }) => header.height));
  }
  /** Answers the requests to all peers except `silent` until no request is left. */
  run(silent: readonly string[] = []): void {
    for (let rounds = 0; rounds < 1_000 && this.asked.length > 0; rounds++) {
      const now = this.asked;
      this.asked = [];
      for (const { peer, request } of now) if (!silent.includes(peer)) this.answer(peer, request);
      this.takeAll();
    }
  }
}

function response({ from, anchorHeight }: RangeRequest, count: number, start = from): RangeResponse {
  const last = start + count - 1;
  const path =
    count === 0 || last === anchorHeight ? [] : buildInclusionProof(leaves.subarray(0, 32 * anchorHeight), last);
  const blocks = chain.slice(start, start + count).map(({ block }) => block);
  const decoded = decodePayload(genesis.chainId, encodeRangeResponsePayload(blocks, { from, anchorHeight, path }));
  if (!decoded.ok || decoded.value.kind !== "rangeResponse") throw new Error("undecodable");
  return decoded.value.response;
}

const ALL = Array.from({ length: 100 }, (_, i) => i + 1);

describe("pulling ranges", () => {
  it("Ranges are requested from several peers at once, and their blocks are returned in order", () => {
    const bench = new Bench("a", "b");
    expect(new Set(bench.asked.map(({ peer }) => peer))).toEqual(new Set(["a", "b"]));
    const first = bench.asked.splice(0).reverse();
    for (const { peer, request } of first) bench.answer(peer, request);
    bench.takeAll();
    bench.run();
    expect(bench.taken).toEqual(ALL);
    expect(bench.pull.isDone).toBe(true);
  });

  it("A peer that sends one block just before its timeout does not get the rest of that range", () => {
    const bench = new Bench("slow", "fast");
    const [first] = bench.asked.splice(0, 1) as [(typeof bench.asked)[number]];
    bench.run();
    bench.now += RANGE_TIMEOUT_MS - 1;
    bench.answer("slow", first.request, 1);
    bench.takeAll();
    expect(bench.asked[0]).toMatchObject({ peer: "fast", request: { from: 2 } });
  });

  it("A peer that sends one block just before its timeout gets no new range, although it is the least busy", () => {
    const bench = new Bench("slow", "fast");
    const requests = bench.askedOf("slow");
    bench.run();
    bench.now += RANGE_TIMEOUT_MS - 1;
    for (const request of requests) bench.answer("slow", request, 1);
    bench.takeAll();
    bench.run(["slow"]);
    expect(bench.taken).toEqual(ALL);
  });

  it.each(["stay silent", "leave just before their timeout"])(
    "New peers that %s do not keep a range from a peer that has proven fast",
    (how) => {
      const bench = new Bench("first", "honest");
      for (let round = 0; round < 10; round++) {
        bench.now += 10;
        for (const request of bench.askedOf("honest")) bench.answer("honest", request);
      }
      bench.askedOf("first");
      bench.sources.set("second", 150);
      bench.now = RANGE_TIMEOUT_MS - 1;
      if (how === "stay silent") {
        bench.now += 1;
        bench.pull.tick();
      } else {
        bench.sources.delete("first");
        bench.pull.onPeerDown("first");
      }
      expect(bench.asked[0]).toMatchObject({ peer: "honest", request: { from: 1 } });
    },
  );

  it("A whole range counts although another peer has sent its first block sooner", () => {
    const bench = new Bench();
    bench.pull.abort();
    bench.anchor = anchorAt(10);
    for (const peer of ["silent", "honest", "stingy"]) bench.sources.set(peer, 10);
    bench.pull.begin(0);
    bench.now += RANGE_TIMEOUT_MS;
    bench.pull.tick();
    const [whole] = bench.askedOf("honest") as [RangeRequest];
    bench.answer("stingy", bench.askedOf("stingy")[0] as RangeRequest, 1);
    bench.takeAll();
    bench.answer("honest", whole);
    bench.takeAll();
    expect(bench.taken).toEqual(ALL.slice(0, 10));
  });

  it("A peer that sends one block sooner than another sends a whole range does not get the rest again and again", () => {
    const bench = new Bench("stingy", "generous");
    const askedAt = new Map<RangeRequest, number>();
    const tookMs = (peer: string): number => (peer === "stingy" ? 90 : 100);
    for (; !bench.pull.isDone; bench.now += 10) {
      const due = bench.asked.filter(({ peer, request }) => bench.now >= (askedAt.get(request) ?? 0) + tookMs(peer));
      bench.asked = bench.asked.filter((each) => !due.includes(each));
      for (const { peer, request } of due) bench.answer(peer, request, peer === "stingy" ? 1 : undefined);
      bench.takeAll();
      for (const { request } of bench.asked) if (!askedAt.has(request)) askedAt.set(request, bench.now);
    }
    // The generous peer alone needs one round trip for each range at most.
    expect(bench.now).toBeLessThan((ALL.length / LIMITS.rangeBlocks) * tookMs("generous"));
  });

  it("The number of ranges under way is bounded, and the first range is always requested", () => {
    const bench = new Bench("a", "b", "c", "d");
    expect(bench.pull.ranges).toBe(LIMITS.pullRanges);
    const [first, ...rest] = bench.asked.splice(0);
    for (const { peer, request } of rest) bench.answer(peer, request);
    expect(bench.asked).toEqual([]);
    expect(bench.pull.pollBlocks()).toBeUndefined();
    bench.answer((first as { peer: string }).peer, (first as { request: RangeRequest }).request, 4);
    bench.takeAll();
    // Only the rest of the first range is requested.
    expect(bench.asked.map(({ request }) => request.from)).toEqual([5]);
    expect(bench.pull.ranges).toBe(LIMITS.pullRanges);
  });

  it("A late range is requested from another peer, and the late peer is asked last", () => {
    const bench = new Bench("a", "b");
    const late = bench.askedOf("a");
    bench.run();
    expect(bench.pull.isDone).toBe(false);
    bench.now += RANGE_TIMEOUT_MS;
    bench.pull.tick();
    const again = bench.askedOf("b").map(({ from }) => from);
    expect(again).toEqual(late.map(({ from }) => from));
    for (const request of late) bench.answer("b", request);
    bench.takeAll();
    bench.run();
    expect(bench.taken).toEqual(ALL);
  });

  it("A peer that answers is found among others that hang", () => {
    const bench = new Bench("a", "b");
    const last = ALL.slice(90);
    const hang = (until: number): void => {
      for (; bench.now < until && bench.taken.length < last.length; bench.now += RANGE_TIMEOUT_MS) {
        bench.pull.skipUpTo(90);
        bench.run(["a", "b"]);
        bench.pull.tick();
      }
    };
    hang(120_000);
    expect(bench.taken).toEqual([]);
    bench.sources.set("c", 150);
    hang(240_000);
    expect(bench.taken).toEqual(last);
  });

  it("A late answer is used if no other peer was faster", () => {
    const bench = new Bench("a");
    const [request] = bench.askedOf() as [RangeRequest];
    bench.now += RANGE_TIMEOUT_MS;
    bench.pull.tick();
    bench.answer("a", request);
    bench.takeAll();
    expect(bench.taken).toEqual(ALL.slice(0, 10));
  });

  it("Each range crosses a link once, although it takes longer than its timeout", () => {
    const bench = new Bench("a");
    for (let answers = 0; answers < ALL.length / LIMITS.rangeBlocks; answers++) {
      for (let timeouts = 0; timeouts < 6; timeouts++) {
        bench.now += RANGE_TIMEOUT_MS;
        bench.pull.tick();
      }
      bench.answer("a", bench.asked.shift()!.request);
      bench.takeAll();
    }
    expect([bench.taken, bench.asked]).toEqual([ALL, []]);
  });

  it("A lost request is repeated to the only peer before the pull is stuck", () => {
    const bench = new Bench("a");
    bench.asked.shift();
    for (bench.run(); bench.asked.length === 0; bench.pull.tick()) bench.now = bench.pull.deadline;
    expect(bench.pull.isStuck).toBe(false);
    bench.run();
    expect(bench.taken).toEqual(ALL);
  });

  it("A request that a fast peer has dropped is repeated after one timeout, however often that happens", () => {
    const bench = new Bench("a");
    const dropped = new Set<number>();
    bench.answer("a", bench.asked.shift()!.request);
    while (!bench.pull.isDone) {
      for (const request of bench.askedOf()) {
        if (dropped.has(request.from)) bench.answer("a", request);
        dropped.add(request.from);
      }
      bench.takeAll();
      if (bench.asked.length > 0 || bench.pull.isDone) continue;
      expect(bench.pull.deadline - bench.now).toBeLessThanOrEqual(RANGE_TIMEOUT_MS);
      bench.now += RANGE_TIMEOUT_MS;
      bench.pull.tick();
      expect(bench.asked).not.toEqual([]);
    }
    expect(bench.taken).toEqual(ALL);
  });

  it("A link that becomes slow carries only its first late range twice", () => {
    const bench = new Bench("a");
    bench.answer("a", bench.asked.shift()!.request);
    const answered: number[] = [];
    while (bench.asked.length > 0) {
      for (let timeouts = 0; timeouts < 4; timeouts++) {
        bench.now += RANGE_TIMEOUT_MS;
        bench.pull.tick();
      }
      const { request } = bench.asked.shift()!;
      answered.push(request.from);
      bench.answer("a", request);
      bench.takeAll();
    }
    expect(bench.taken).toEqual(ALL);
    expect(answered.filter((from, i) => answered.indexOf(from) < i)).toEqual([11]);
  });

  it("A late answer is not a fault, but a second or unrequested one is", () => {
    const bench = new Bench("a", "b");
    const [byStream, byOther] = bench.askedOf("a") as [RangeRequest, RangeRequest];
    bench.pull.skipUpTo(byStream.to);
    bench.answer("a", byStream);
    bench.now += RANGE_TIMEOUT_MS;
    bench.pull.tick();
    bench.answer("b", byOther);
    const owed = (peer: string): boolean => bench.pull.awaitsRange(peer, byOther.from, byOther.anchorHeight);
    expect([owed("a"), owed("b"), owed("c")]).toEqual([true, false, false]);
    bench.answer("a", byOther);
    expect([owed("a"), bench.unrequested]).toEqual([false, []]);
    bench.answer("a", byOther);
    bench.answer("c", byOther);
    expect(bench.unrequested).toEqual(["a", "c"]);
  });

  it("A peer that sends an unproven range is reported, and others are asked", () => {
    const bench = new Bench("a", "b");
    const [request] = bench.askedOf("a") as [RangeRequest];
    bench.answer("a", request, 5, request.from + 1);
    expect(bench.blamed).toEqual(["a"]);
    bench.pull.onPeerDown("a");
    bench.run(["a"]);
    expect(bench.taken).toEqual(ALL);
    expect(bench.asked.filter(({ peer }) => peer === "a")).toEqual([]);
  });

  it("Other peers are asked when one disconnects or does not have the blocks", () => {
    const bench = new Bench("a", "b", "c");
    const [request] = bench.askedOf("a") as [RangeRequest];
    bench.answer("a", request, 0);
    bench.sources.delete("b");
    bench.pull.onPeerDown("b");
    bench.asked = bench.asked.filter(({ peer }) => peer === "c");
    bench.run();
    expect(bench.taken).toEqual(ALL);
    expect(bench.blamed).toEqual([]);
  });

  it("A peer that did not have the blocks is asked again after a while", () => {
    const bench = new Bench("a");
    const requests = bench.askedOf();
    for (const request of requests) bench.answer("a", request, 0);
    expect([bench.askedOf(), bench.pull.isStarved, bench.pull.deadline]).toEqual([[], true, UNAVAILABLE_BACKOFF_MS]);
    bench.now = UNAVAILABLE_BACKOFF_MS;
    bench.pull.tick();
    expect(bench.asked[0]?.request).toEqual(requests[0]);
    bench.run();
    expect([bench.taken.length, bench.pull.isDone]).toEqual([100, true]);
  });

  it("The pull is starved without a peer that has the blocks, until one connects", () => {
    const bench = new Bench();
    bench.sources.set("low", 50);
    bench.pull.scheduleRequests();
    expect([bench.asked.length, bench.pull.isStarved]).toEqual([0, true]);
    bench.sources.set("a", 100);
    bench.pull.scheduleRequests();
    expect(bench.pull.isStarved).toBe(false);
    bench.run();
    expect(bench.taken).toEqual(ALL);
  });

  it("The pull is stuck if peers send none of the anchor's blocks, or only one at a time [J2]", () => {
    const silent = new Bench("a");
    silent.now = ANCHOR_TIMEOUT_MS - 1;
    expect([silent.pull.isStuck, silent.pull.deadline <= ANCHOR_TIMEOUT_MS]).toEqual([false, true]);
    silent.now++;
    expect(silent.pull.isStuck).toBe(true);
    /** Whether the pull finishes with a single peer that sends this many blocks at a time. */
    const suffices = (blocks: number, everyMs: number): boolean => {
      const bench = new Bench("a");
      while (!bench.pull.isDone && !bench.pull.isStuck) {
        bench.now += everyMs;
        for (const request of bench.askedOf("a"))
          bench.answer("a", request, Math.min(blocks, request.to - request.from + 1));
        bench.takeAll();
        bench.pull.tick();
      }
      return bench.pull.isDone;
    };
    expect(suffices(10, 15_000)).toBe(true);
    expect(suffices(1, 15_000)).toBe(false);
  });

  it("The pull continues to a newer anchor if the chain has grown enough", () => {
    const bench = new Bench("a");
    bench.anchor = anchorAt(105);
    bench.run();
    expect([bench.taken.at(-1), bench.pull.isDone]).toEqual([100, true]);
    const grown = new Bench("a");
    grown.anchor = anchorAt(140);
    grown.run();
    expect([grown.taken.at(-1), grown.pull.isDone]).toEqual([140, true]);
    grown.pull.end();
    expect(grown.pull.isPulling).toBe(false);
  });

  it("Blocks that became irreversible in another way are not pulled", () => {
    const bench = new Bench("a");
    bench.pull.skipUpTo(25);
    bench.asked = [];
    bench.now += RANGE_TIMEOUT_MAX_MS;
    bench.pull.tick();
    bench.run();
    expect(bench.taken).toEqual(ALL.slice(20));
    const overtaken = new Bench("a");
    overtaken.pull.skipUpTo(120);
    expect(overtaken.pull.isDone).toBe(true);
  });
});

describe("states of a range", () => {
  it("Each method throws in a state that does not allow it", () => {
    const batch = new RangeBatch(1, 10, anchorAt(100));
    expect(() => batch.requeue()).toThrow("state waiting");
    expect(() => batch.consumeBlocks()).toThrow("state waiting");
    batch.markRequested("a", 1);
    expect(() => batch.markRequested("b", 1)).toThrow("state asked");
    expect(() => batch.consumeBlocks()).toThrow("state asked");
    batch.requeue();
    batch.markRequested("b", 2);
    const rest = batch.storeBlocks([(chain[1] as NaiveBlock).block]);
    expect(rest && [rest.from, rest.to, rest.state.kind]).toEqual([2, 10, "waiting"]);
    expect(() => batch.storeBlocks([])).toThrow("state arrived");
    expect(() => batch.requeue()).toThrow("state arrived");
    expect(batch.consumeBlocks()).toHaveLength(1);
  });
});
