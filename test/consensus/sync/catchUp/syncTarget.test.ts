/** Choice of a chain by a node that is far behind, when neighbours tell it of blocks that nobody has. */
import { expect, it } from "vitest";
import { makeConfiguration } from "../../../../chain/producers/configuration.ts";
import {
  SyncTargetSelector,
  CHAIN_PROOF_WAIT_MS,
  UNFETCHABLE_PENALTY_MS,
} from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { PROOF_RETRY_MS } from "../../../../consensus/sync/catchUp/neighbourProofs.ts";
import { KEYS } from "../../../fixtures/naiveChain.ts";
import { describeHalt } from "../../../../src/node/health/reasonTexts.ts";

const FIRST = { members: ["self", "one", "two"] };
const SECOND = makeConfiguration(KEYS.slice(1, 4));

function chainOf(height, ...ends) {
  const newest = { height, id: `block ${height}`, historyRoot: "", bytes: Uint8Array.of(height % 256) };
  return {
    newest,
    ends: ends.map((at) => ({ height: at, id: `block ${at}`, next: SECOND, isJoint: false, signers: [KEYS[0]] })),
  };
}

/** Neighbours, each with the height of its newest block, and whether the node trusts a block. */
class Bench {
  now = 0;
  committed = { height: 5, setsAfter: FIRST };
  /** Neighbours whose hellos show no more blocks, and the keys at the configured addresses. */
  level = new Set();
  configured = undefined;
  asked = [];
  halted = [];
  ahead = new Map();
  /** Blocks that neighbours have proven: `height of anchor`. */
  past = new Map();
  /** Does a chain have the trusted block, by the height of its newest one? Empty: no block is trusted. */
  trusted = new Map();
  chains = new SyncTargetSelector(
    {
      options: { oldest: { producerSets: [] }, self: "self", listConfiguredPeers: () => this.configured },
      syncLimits: { farBehindBlocks: 10 },
      getEngineAdapter: () => ({ trustsProducers: false }),
      ledger: { committed: this.committed, irreversible: { setsAfter: FIRST } },
      now: () => this.now,
      effects: {
        log: () => undefined,
        halt: (reason) => this.halted.push({ why: describeHalt(reason) }),
      },
    },
    { sendToNeighbour: (peer) => this.asked.push(peer) },
    { getIrreversibleId: (height) => `block ${height}` },
    { findAncestorId: (height, { height: of }) => this.past.get(`${height} of ${of}`) },
    { isAwaited: true, isInChain: ({ height }) => (this.trusted.size === 0 ? true : this.trusted.get(height)) },
  );

  constructor(...peers) {
    for (const peer of peers) this.link(peer);
  }
  link(peer, height = 1_000) {
    this.chains.onPeerUp(peer);
    this.ahead.set(peer, height);
    this.look();
  }
  /** @returns height of the block up to which the node catches up */
  look(planned = this.committed.height) {
    this.chains.refresh(this.ahead, planned, (peer) => this.ahead.has(peer) || this.level.has(peer));
    return this.chains.anchor?.height;
  }
  get isDisputed() {
    return this.chains.dispute !== undefined;
  }
  pass(ms) {
    this.now += ms;
    return this.look();
  }
}

/** The producers one and two, and the configured follower, have all shown their chains, unless a test changes that. */
function heardBy(change = (_bench) => undefined, chains = { one: chainOf(900), two: chainOf(800) }) {
  const bench = new Bench(...Object.keys(chains));
  bench.configured = ["follower", "self"];
  bench.chains.onPeerUp("follower");
  bench.level.add("follower");
  for (const [peer, chain] of Object.entries(chains)) if (chain !== undefined) bench.chains.onChainProof(peer, chain);
  change(bench);
  return bench;
}

it("A node chooses at once when every producer, configured address and neighbour has shown its chain", () => {
  expect(heardBy().look()).toBe(900);
});

it.each([
  ["a configured address has not answered", () => heardBy((bench) => (bench.configured = undefined))],
  ["a configured peer is not linked", () => heardBy((bench) => bench.configured.push("gone"))],
  ["a configured peer has said no hello", () => heardBy((bench) => bench.level.clear())],
  ["another neighbour has said no hello", () => heardBy((bench) => bench.chains.onPeerUp("stranger"))],
  ["a hello has shown unknown producers", () => heardBy((bench) => bench.chains.onUnknownProducers(700))],
  ["a producer is not linked", () => heardBy(undefined, { one: chainOf(900) })],
  ["a producer has proven nothing", () => heardBy(undefined, { one: chainOf(900), two: undefined })],
  ["the chain has other producers", () => heardBy(undefined, { one: chainOf(900, 50), two: chainOf(800, 50) })],
])("A node waits the whole time if %s", (_, make) => {
  const bench = make();
  expect([bench.look(), bench.pass(CHAIN_PROOF_WAIT_MS - 1), bench.pass(1)]).toEqual([undefined, undefined, 900]);
});

it("A node that has lost all links restarts its wait before it chooses a chain", () => {
  const bench = heardBy();
  bench.look();
  bench.chains.abandon();
  for (const peer of ["one", "two", "follower"]) bench.chains.onPeerDown(peer);
  bench.ahead.clear();
  bench.link("one");
  bench.chains.onChainProof("one", chainOf(900));
  expect(bench.look()).toBeUndefined();
});

it("A node chooses no chain before all neighbours had two seconds, and then the highest one", () => {
  const bench = new Bench("byzantine", "honest");
  expect(bench.asked).toEqual(["byzantine", "honest"]);
  bench.chains.onChainProof("byzantine", chainOf(900));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS - 1)).toBeUndefined();
  bench.chains.onChainProof("honest", chainOf(800));
  expect(bench.look()).toBeUndefined();
  expect(bench.chains.deadline).toBe(CHAIN_PROOF_WAIT_MS);
  expect(bench.pass(1)).toBe(900);
});

it("A node does not wait longer for a silent neighbour, or when all have answered", () => {
  const slow = new Bench("a", "b");
  slow.chains.onChainProof("a", chainOf(800));
  expect(slow.pass(CHAIN_PROOF_WAIT_MS)).toBe(800);
  const linked = new Bench();
  linked.chains.onPeerUp("a");
  linked.now = CHAIN_PROOF_WAIT_MS;
  linked.ahead.set("a", 1_000);
  linked.look();
  linked.chains.onChainProof("a", chainOf(800));
  expect(linked.look()).toBe(800);
});

it("A node abandons a chain of former producers when a neighbour proves that they were replaced [J1]", () => {
  const bench = new Bench("byzantine");
  bench.chains.onChainProof("byzantine", chainOf(900));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(900);
  bench.link("honest");
  bench.chains.onChainProof("honest", chainOf(100, 40));
  expect(bench.look()).toBe(100);
  expect(bench.chains.isCompatibleWithTarget(chainOf(950))).toBe(false);
  expect(bench.chains.isCompatibleWithTarget(chainOf(950, 40))).toBe(true);
});

it("A node that has committed a change of the producers and not executed it sees no conflict in the proof of a later one", () => {
  const bench = new Bench("early", "late");
  bench.chains.onChainProof("early", chainOf(800, 40, 60));
  bench.committed.setsAfter = "second";
  bench.chains.onChainProof("late", chainOf(900, 60));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(800);
  expect(bench.halted).toEqual([]);
});

it("Chains that were asked for before a change of the producers are compared without that change", () => {
  const bench = new Bench("early", "late");
  bench.chains.onChainProof("early", chainOf(800, 40, 60));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(800);
  bench.chains.onProducersChanged({ height: 41, setsAfter: { current: SECOND } });
  bench.chains.onChainProof("late", chainOf(900, 60));
  bench.look();
  expect(bench.chains.isCompatibleWithTarget(chainOf(700, 40, 60))).toBe(true);
  expect(bench.chains.hasReplacedProducers(chainOf(700, 40, 60))).toBe(false);
  expect(bench.chains.hasReplacedProducers(chainOf(50, 40))).toBe(true);
  expect(bench.isDisputed).toBe(false);
  const other = chainOf(900, 40, 60);
  expect(
    bench.chains.isCompatibleWithTarget({ ...other, ends: other.ends.map((end) => ({ ...end, id: "another block" })) }),
  ).toBe(false);
});

it("A higher block does not replace the anchor while its blocks still come", () => {
  const bench = new Bench("byzantine", "honest");
  bench.chains.onChainProof("honest", chainOf(800));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(800);
  bench.chains.onChainProof("byzantine", chainOf(1_000_000));
  expect(bench.look(700)).toBe(800);
  expect(bench.look(800)).toBe(1_000_000);
});

it("The chain of a neighbour whose blocks could not be fetched is chosen last [J2]", () => {
  const bench = new Bench("byzantine", "honest");
  bench.chains.onChainProof("honest", chainOf(800));
  bench.chains.onChainProof("byzantine", chainOf(900));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(900);
  let lost = 0;
  for (let height = 901; height < 1_000; height++) {
    if (bench.chains.anchor.height !== 800) {
      lost++;
      bench.chains.abandon();
    }
    bench.chains.onChainProof("byzantine", chainOf(height % 2 === 0 ? 900 : height));
    bench.pass(UNFETCHABLE_PENALTY_MS / 50);
    expect(bench.chains.anchor.height).toBe(800);
  }
  expect(lost).toBe(1);
  // If nobody else is ahead, even a doubtful neighbour is believed.
  expect(bench.look(800)).toBeGreaterThan(900);
});

it("A node asks a silent neighbour again at growing intervals, and others when they have many more blocks", () => {
  const bench = new Bench("silent", "honest");
  bench.chains.onChainProof("honest", chainOf(800));
  bench.asked.length = 0;
  for (let seconds = 0; seconds < 60; seconds++) bench.pass(1_000);
  expect(new Set(bench.asked)).toEqual(new Set(["silent"]));
  expect(bench.asked.length).toBeLessThan(7);
  bench.asked.length = 0;
  bench.ahead.set("honest", 805);
  bench.now += PROOF_RETRY_MS;
  bench.look(800);
  expect(bench.asked).not.toContain("honest");
  bench.ahead.set("honest", 900);
  bench.look(800);
  expect(bench.asked).toContain("honest");
});

it("A node waits when one producer set has signed two changes, unless one chain has the trusted block", () => {
  const ends = { right: 40, wrong: 50 };
  const bench = new Bench("a", "b");
  bench.chains.onChainProof("a", chainOf(800, ends.right));
  bench.chains.onChainProof("b", chainOf(900, ends.wrong));
  bench.pass(CHAIN_PROOF_WAIT_MS);
  expect([bench.look(), bench.halted]).toEqual([undefined, []]);
  expect(bench.chains.dispute).toMatchObject({ first: { height: ends.right }, second: { height: ends.wrong } });
  // An attacker gains nothing by cutting the node off from the other chain.
  bench.chains.onPeerDown("a");
  bench.chains.onChainProof("b", chainOf(950, ends.wrong));
  expect([bench.pass(60_000), bench.chains.mayBeSuperseded]).toEqual([undefined, true]);
  const trusting = new Bench("a", "b");
  trusting.trusted.set(800, true).set(900, false);
  trusting.chains.onChainProof("a", chainOf(800, ends.right));
  trusting.chains.onChainProof("b", chainOf(900, ends.wrong));
  expect(trusting.pass(CHAIN_PROOF_WAIT_MS)).toBe(800);
  expect(trusting.isDisputed).toBe(false);
});

it("A snapshot's block is looked for on the chosen chain, below or above its newest block", () => {
  const bench = new Bench("a");
  bench.chains.onChainProof("a", chainOf(800));
  bench.pass(CHAIN_PROOF_WAIT_MS);
  const at = (height, id = `block ${height}`) => bench.chains.containsBlock({ height, id, historyRoot: "" });
  expect(at(700)).toBeUndefined();
  bench.past.set("700 of 800", "block 700").set("800 of 810", "block 800").set("800 of 820", "another");
  expect([at(700), at(700, "another"), at(810), at(820)]).toEqual([true, false, true, false]);
});

it("A node halts when its own chain was continued by former producers", () => {
  const bench = new Bench("honest");
  bench.committed.height = 60;
  bench.chains.onChainProof("honest", chainOf(800, 40));
  expect(bench.halted).toEqual([]);
  const own = chainOf(800, 40);
  bench.chains.onChainProof("honest", { ...own, ends: [{ ...own.ends[0], id: "another" }] });
  expect(bench.halted[0].why).toMatch(
    /block 40 is block 40 here, and block 40 another, signed by .* makes .* the producers/,
  );
});

it("A chain that replaces the first producers later is dropped once this node has passed their real handover", () => {
  const { chains } = new Bench();
  chains.onPeerUp("former");
  chains.onChainProof("former", chainOf(300, 17));
  chains.onProducersChanged({ height: 8, setsAfter: { current: SECOND } });
  expect(chains.highest).toBe(0);
});

it.each([
  ["waits", [], true],
  ["goes on if a third neighbour shows that the set came back between them", ["honest"], false],
])("If two neighbours prove different handovers of one producer set, the node %s", (_, honest, waits) => {
  const [first, third] = [makeConfiguration(KEYS.slice(0, 3)), makeConfiguration(KEYS.slice(2, 5))];
  const [away, back, last] = chainOf(0, 10, 20, 30).ends;
  const ends = [
    { ...away, of: first.hash },
    { ...back, of: SECOND.hash, next: first },
    { ...last, of: first.hash, next: third },
  ];
  const bench = new Bench("short", "omitting", ...honest);
  bench.chains.onChainProof("short", { ...chainOf(15), ends: ends.slice(0, 1) });
  bench.chains.onChainProof("omitting", { ...chainOf(900), ends: ends.slice(2) });
  for (const peer of honest) bench.chains.onChainProof(peer, { ...chainOf(900), ends });
  bench.pass(CHAIN_PROOF_WAIT_MS);
  expect(bench.isDisputed).toBe(waits);
});

it("A chain whose next page does not come is chosen as far as it is proven, after one request", () => {
  const bench = new Bench("one");
  bench.pass(CHAIN_PROOF_WAIT_MS);
  bench.chains.onChainProof("one", { ...chainOf(300, 300), continuation: {} });
  expect([bench.look(), bench.asked.length]).toEqual([undefined, 2]);
  expect(bench.pass(PROOF_RETRY_MS - 1)).toBeUndefined();
  expect(bench.pass(1)).toBe(300);
});

it.each([
  ["repeats a page", []],
  ["repeats a page that another neighbour refutes", [chainOf(800, 300, 400)]],
])("A neighbour that %s is not asked again without a pause", (_, others) => {
  const bench = new Bench("byzantine", "honest");
  bench.pass(CHAIN_PROOF_WAIT_MS);
  for (const chain of others) bench.chains.onChainProof("honest", chain);
  const page = chainOf(500, 300);
  for (let answers = 0; answers < 100 && bench.chains.proofs.awaitsProof("byzantine"); answers++) {
    bench.chains.onChainProof("byzantine", { ...page, continuation: {} });
    bench.look();
  }
  expect(bench.asked.filter((peer) => peer === "byzantine")).toHaveLength(2);
});

it("A neighbour that proves its chain anew is asked for each page at once", () => {
  const bench = new Bench("honest");
  bench.chains.onChainProof("honest", chainOf(500, 100, 200, 300));
  bench.pass(PROOF_RETRY_MS);
  bench.look(500);
  bench.chains.onChainProof("honest", { ...chainOf(100, 100), continuation: {} });
  bench.look(500);
  expect(bench.asked).toHaveLength(3);
});

/** The first `count` changes of a chain that has one in every tenth block. */
function pagesUpTo(count) {
  return { ...chainOf(10 * count, ...Array.from({ length: count }, (_, i) => 10 * i + 10)), continuation: {} };
}

/** One neighbour has shown a whole chain of 100 changes. The other one sends pages until a chain is chosen. */
function raceWithPages(changesAPage, pageMs, newest) {
  const bench = new Bench();
  for (const peer of ["whole", "paging"]) bench.link(peer, 1e9);
  bench.chains.onChainProof("whole", { ...chainOf(newest), ends: pagesUpTo(100).ends });
  for (let page = 1; page <= 60 && bench.pass(pageMs) === undefined; page++) {
    bench.chains.onChainProof("paging", pagesUpTo(page * changesAPage));
    bench.look();
  }
  return bench;
}

it("A node waits for the pages that refute a chain of former producers, and takes no blocks meanwhile [J5]", () => {
  const { chains } = raceWithPages(16, 1_000, 5_000);
  expect([chains.anchor, chains.proofs.getPeerChain("whole"), chains.mayBeSuperseded]).toEqual([
    undefined,
    undefined,
    true,
  ]);
});

it.each([
  ["drips its pages", 1, 3_000],
  ["has pages without end", 16, 38_000],
])("A neighbour that %s delays the choice only for a bounded time [J5]", (_, changesAPage, ms) => {
  const { chains, now } = raceWithPages(changesAPage, 1_000, 1_005);
  expect([chains.anchor?.height, now]).toEqual([1_005, ms]);
});

it.each([
  ["goes on if they show that it returned", true],
  ["waits if they show no return", false],
])("If one producer set has two handovers while a proof is still arriving, the node %s", (_, returns) => {
  const [first, third] = [makeConfiguration(KEYS.slice(0, 3)), makeConfiguration(KEYS.slice(2, 5))];
  const ends = pagesUpTo(80).ends.map((end, i) => ({ ...end, of: i === 0 ? first.hash : SECOND.hash }));
  const last = { ...ends[79], of: first.hash, next: third };
  if (returns) ends.splice(78, 2, { ...ends[78], next: first }, last);
  const bench = new Bench("omitting", "honest");
  bench.chains.onChainProof("omitting", { ...chainOf(900), ends: [last] });
  for (let count = 16; count < 80; count += 16) {
    bench.chains.onChainProof("honest", { ...pagesUpTo(count), ends: ends.slice(0, count) });
    expect([bench.pass(1_000), bench.halted]).toEqual([undefined, []]);
  }
  bench.chains.onChainProof("honest", { ...chainOf(900), ends });
  expect([bench.look(), bench.isDisputed]).toEqual([returns ? 900 : undefined, !returns]);
});

/** Makes a chain from ends such as "AB10", where A hands over to B in block 10. A final "j" marks a block of both sets. */
function parseChain(text, height) {
  const ends = text.split(" ").map((word) => {
    const at = Number.parseInt(word.slice(2));
    return { height: at, id: `block ${at}`, of: word[0], next: { hash: word[1] }, isJoint: word.endsWith("j") };
  });
  return height === undefined
    ? { ...chainOf(ends.at(-1).height), ends, continuation: {} }
    : { ...chainOf(height), ends };
}

/** Two neighbours take turns for a minute to link again and to show a first page. */
function relinkInTurns(bench, page) {
  for (let turn = 0; turn < 60; turn++) {
    const peer = `relinking ${turn % 2}`;
    bench.chains.onPeerDown(peer);
    bench.link(peer);
    bench.chains.onChainProof(peer, page);
    bench.pass(1_000);
  }
}

it("A chain of former producers does not refute an honest proof that is unfinished", () => {
  const bench = new Bench("former", "honest");
  bench.chains.onChainProof("former", parseChain("AB10 BX12", 900));
  bench.chains.onChainProof("honest", parseChain("AB20j"));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBeUndefined();
  bench.chains.onChainProof("honest", parseChain("AB20j BC30", 800));
  expect([bench.look(), bench.isDisputed]).toEqual([undefined, true]);
});

it("Two neighbours that omit different returns of a set halt no node while an honest proof is unfinished", () => {
  const bench = new Bench("one", "two", "honest");
  bench.chains.onChainProof("one", parseChain("AC30", 35));
  bench.chains.onChainProof("two", parseChain("AB10 BA60", 65));
  bench.chains.onChainProof("honest", parseChain("AB10 BA20 AC30"));
  bench.pass(CHAIN_PROOF_WAIT_MS);
  bench.chains.onChainProof("honest", parseChain("AB10 BA20 AC30 CB40 BA60", 800));
  expect([bench.look(), bench.halted]).toEqual([800, []]);
});

it("Reconnecting neighbours do not delay the choice of a chain once a complete proof explains two handovers [J5]", () => {
  const bench = new Bench("omitting", "honest", "relinking 1");
  bench.chains.onChainProof("omitting", parseChain("AC30", 700));
  for (const peer of ["honest", "relinking 1"]) bench.chains.onChainProof(peer, parseChain("AB10"));
  bench.pass(CHAIN_PROOF_WAIT_MS);
  bench.chains.onChainProof("honest", parseChain("AB10 BA20 AC30", 800));
  relinkInTurns(bench, parseChain("AB10"));
  expect(bench.chains.anchor?.height).toBe(800);
});

it("A chosen chain is refuted while two other chains wait for pages [J1]", () => {
  const bench = new Bench("former");
  bench.chains.onChainProof("former", chainOf(100));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(100);
  for (const peer of ["one", "two", "honest"]) bench.link(peer);
  bench.chains.onChainProof("one", parseChain("AX200"));
  bench.chains.onChainProof("two", parseChain("AY300", 400));
  bench.look();
  bench.chains.onChainProof("honest", parseChain("AB10", 800));
  expect(bench.look()).toBeUndefined();
});

it("A neighbour's offer begins at a checkpoint of its own proof, although the chosen proof omits changes", () => {
  const bench = new Bench("omitting", "honest");
  bench.chains.onChainProof("omitting", parseChain("AC30", 900));
  bench.chains.onChainProof("honest", {
    ...parseChain("AB10 BA20 AC30", 800),
    checkpoints: [{ height: 30 }, { height: 20 }],
  });
  expect([bench.pass(CHAIN_PROOF_WAIT_MS), bench.chains.expectSnapshotOffer("honest")]).toEqual([900, 20]);
});

it.each([
  ["proof", (chains, chain) => chains.onChainProof("omitting", chain)],
  ["snapshot offer", (chains, chain) => chains.isCompatibleWithTarget(chain)],
])("After a %s that omits a set's return, a node waits until an honest neighbour has caught up", (_, show) => {
  const bench = new Bench("omitting");
  bench.link("honest", 15);
  bench.chains.onChainProof("honest", parseChain("AB10", 15));
  expect(bench.pass(CHAIN_PROOF_WAIT_MS)).toBe(15);
  show(bench.chains, parseChain("AC30", 700));
  expect([bench.pass(60_000), bench.isDisputed, bench.halted]).toEqual([undefined, true, []]);
  bench.ahead.set("honest", 800);
  bench.look();
  expect(bench.chains.proofs.awaitsProof("honest")).toBe(true);
  bench.chains.onChainProof("honest", parseChain("AB10 BA20 AC30", 800));
  expect([bench.look(), bench.isDisputed]).toEqual([800, false]);
});
