/** Reports that nodes give each other of themselves. */
import { describe, expect, test } from "vitest";
import { formatClusterStatus } from "../../../src/cli/operate/clusterStatus.ts";
import { nodeKeyFromSeed } from "../../../src/directory/keys.ts";
import { type OwnReport, HealthReports } from "../../../consensus/gossip/healthReports.ts";
import { verifySignature } from "../../../src/system/signatureThreadPool.ts";
import { decoded } from "./delivery.ts";

const NOW = 1_800_000_000_000;
const KEYS = [1, 2, 3, 4].map((seed) => nodeKeyFromSeed(new Uint8Array(32).fill(seed)));

/** Nodes in a line, of which the last is a follower and those before are producers. Frames arrive at once. */
function makeLine({ isLastLinked = true } = {}) {
  const clock = { ms: 0, firstIsAheadMs: 0 };
  const sent = [];
  const faults: string[] = [];
  const keys = KEYS.map(({ publicKey }) => publicKey);
  const own: OwnReport[] = KEYS.map((_, i) => ({
    name: `n${i}`,
    version: "0.2.0",
    height: i,
    problems: [],
  }));
  const nodes = KEYS.map(
    (key, i) =>
      new HealthReports({
        chainId: "ab".repeat(32),
        self: key.publicKey,
        sign: (digest) => key.sign(digest),
        verify: verifySignature,
        now: () => clock.ms,
        getCommonTime: () => NOW + clock.ms + (i === 0 ? clock.firstIsAheadMs : 0),
        getChainHeight: () => own[i].height,
        isProducer: (peer) => keys.indexOf(peer) < 3,
        hasDirectRoute: () => false,
        reportFault: (peer, what) => void faults.push(`n${keys.indexOf(peer)} ${what}`),
        send: (to, frame) => {
          sent.push(decoded(frame));
          nodes[keys.indexOf(to)].onReport(key.publicKey, decoded(frame));
        },
      }),
  );
  const link = (i: number): void => {
    nodes[i].onPeerUp(keys[i + 1]);
    nodes[i + 1].onPeerUp(keys[i]);
  };
  for (const i of isLastLinked ? [0, 1, 2] : [0, 1]) link(i);
  const pass = (ms: number): void => {
    for (const until = clock.ms + ms; clock.ms < until;) {
      clock.ms += 1_000;
      for (const [i, node] of nodes.entries()) node.onOwnStatus(own[i]);
    }
  };
  return { nodes, keys, own, sent, faults, clock, pass, link };
}

test("Every node hears of all producers, and of the followers that are its neighbours", () => {
  const { nodes, keys, pass } = makeLine();
  pass(1_000);
  const known = nodes.map((node) => keys.map((key) => node.all.get(key)?.report.name ?? "-").join(" "));
  expect(known).toEqual(["- n1 n2 -", "n0 - n2 -", "n0 n1 - n3", "n0 n1 n2 -"]);
});

test("A new neighbour hears of all producers at once, and its neighbour hears of it", () => {
  const { nodes, keys, link, pass } = makeLine({ isLastLinked: false });
  pass(3_000);
  expect(nodes[3].all.size).toBe(0);
  link(2);
  expect([...nodes[3].all.keys()].toSorted()).toEqual(keys.slice(0, 3).toSorted());
  expect(nodes[2].all.has(keys[3] as string)).toBe(true);
});

test("A leader sends an early report only if its payers' usage has grown by a quarter", () => {
  const { nodes, keys, own, pass } = makeLine();
  const heard = [100, 120, 130].map((steps) => {
    own[0] = { ...own[0], included: { payers: [{ payer: "unproven", steps }] } };
    pass(1_000);
    return nodes[3].all.get(keys[0])?.report.included?.payers[0].steps;
  });
  expect(heard).toEqual([100, 100, 130]);
});

test("A node whose clock was wrong is heard as soon as its time is right", () => {
  const { nodes, keys, clock, pass } = makeLine();
  clock.firstIsAheadMs = 600_000;
  pass(20_000);
  expect(nodes[1].all.has(keys[0] as string)).toBe(false);
  clock.firstIsAheadMs = 0;
  pass(10_000);
  expect(nodes[1].all.has(keys[0] as string)).toBe(true);
});

test("A producer reports within a second that it has stopped voting, and that report expires", () => {
  const { nodes, keys, own, pass, clock } = makeLine();
  pass(1_000);
  own[2] = { ...(own[2] as OwnReport), notVotingBecause: "recovering" };
  pass(1_000);
  expect([...nodes[0].notVoting]).toEqual([[keys[2], "recovering"]]);
  clock.ms += 30_000;
  expect(nodes[0].notVoting.size).toBe(0);
  pass(1_000);
  own[2] = { name: "n2", version: "0.2.0", height: 2, problems: [] };
  pass(1_000);
  expect(nodes[0].notVoting.size).toBe(0);
});

test("A node's name may use any alphabet, but no control characters", () => {
  const { nodes, keys, own, pass } = makeLine();
  own[0] = { ...(own[0] as OwnReport), name: "نود\u200cها" };
  own[2] = { ...(own[2] as OwnReport), name: "\x1b[2J" };
  pass(1_000);
  expect(keys.map((key) => nodes[1].all.get(key)?.report.name)).toEqual([
    "نود\u200cها",
    undefined,
    undefined,
    undefined,
  ]);
});

describe("A report is not taken", () => {
  function setUp() {
    const line = makeLine();
    line.pass(1_000);
    const of = (signer: number) => line.sent.findLast((each) => each.signer === line.keys[signer]);
    const fresh = makeLine();
    fresh.clock.ms = line.clock.ms;
    return { of, fresh, target: fresh.nodes[0], keys: line.keys };
  }

  test("if its signature is wrong, and nothing more is read of the neighbour that sent it", () => {
    const { of, target, keys, fresh } = setUp();
    const wrong = { ...of(1), signature: of(2).signature };
    target.onReport(keys[1] as string, wrong);
    target.onReport(keys[1] as string, of(1));
    expect([target.all.size, fresh.faults]).toEqual([0, ["n1 badSignature"]]);
    target.onReport(keys[2] as string, of(1));
    expect(target.all.size).toBe(1);
  });

  test("if it is an old one", () => {
    const { of, target, keys, fresh } = setUp();
    fresh.clock.ms += 70_000;
    target.onReport(keys[1] as string, of(1));
    expect(target.all.size).toBe(0);
  });

  test("if a neighbour passes on that of a follower", () => {
    const { of, target, keys } = setUp();
    target.onReport(keys[1] as string, of(3));
    expect(target.all.size).toBe(0);
    target.onReport(keys[3] as string, of(3));
    expect(target.all.size).toBe(1);
  });
});

test("A new height is reported within a second, further growth seldom, and no lag is derived from an old report", () => {
  const { nodes, keys, own, sent, pass } = makeLine();
  const grow = (height: number, ...stuck: readonly number[]): void => {
    for (const [i, each] of own.entries()) if (!stuck.includes(i)) own[i] = { ...each, height };
    pass(1_000);
  };
  const ofFirst = () => nodes[1].all.get(keys[0] as string);
  grow(10);
  pass(2_000);
  grow(11);
  expect(ofFirst()).toMatchObject({ report: { height: 11 }, lag: 0 });
  sent.length = 0;
  for (let height = 12; height < 20; height++) grow(height);
  expect([sent.length, ofFirst()?.lag]).toEqual([0, 0]);
  grow(25, 0);
  expect(ofFirst()).toMatchObject({ report: { height: 19 }, lag: 6 });
});

test("The table of all nodes shows neither a lag nor the absence of problems for a node that is gone", () => {
  const node = { key: "a".repeat(64), role: "producer", height: 7, problems: [], heardAt: 0 } as const;
  const nodes = [
    { ...node, name: "alive", state: "active", lag: 0 },
    { ...node, name: "gone", state: "faulty" },
  ] as const;
  const text = formatClusterStatus({ nodes, quorum: { producers: 2, needed: 2, up: 1, voting: 1, spare: -1 } });
  expect(text).toMatch(/^alive .* 7 +0 .* none$/m);
  expect(text).toMatch(/^gone .* 7 +- .* unknown: last report .* ago$/m);
});
