/** One function lists a node's problems. Every answer about its health follows from this one function. */
import { describe, expect, test } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { makeJointSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import type { ReplicaStatus } from "../../../consensus/replica/types.ts";
import type { ProducerState } from "../../../consensus/peers/producerMonitor.ts";
import { type HealthFacts, computeHealth } from "../../../src/node/health/health.ts";
import { OVERDUE_MS, toOverdueCall } from "../../../src/node/health/overdueCall.ts";
import { estimateChainHeight } from "../../../src/node/health/heightEstimate.ts";
import type { KnownReport } from "../../../consensus/gossip/healthReports.ts";

const DAY_MS = 24 * 3_600_000;
const NOW = 1_800_000_000_000;
const KEYS = ["a", "b", "c", "d", "e"].map((name) => name.repeat(64));
const [A, B, C, D, E] = KEYS as [string, string, string, string, string];

const active = (key: string): ProducerState => ({ key, state: "active", since: NOW, heardAt: NOW });
const silent = (key: string): ProducerState => ({
  ...active(key),
  state: "faulty",
  because: "silent",
  heardAt: NOW - 42_000,
});

const recovering = (abstention) => replicaOf({ engine: { status: "recovering" }, abstention });

type ReplicaChanges = Partial<Omit<ReplicaStatus, "engine">> & { readonly engine?: Partial<ReplicaStatus["engine"]> };

function replicaOf({ engine, ...changes }: ReplicaChanges = {}): ReplicaStatus {
  const block = { view: 1, height: 100, id: A, time: NOW };
  return {
    engine: { view: 1, leader: A, status: "follower", ...engine },
    knowsPromises: true,
    head: block,
    irreversible: block,
    sync: { state: "synced", target: 100 },
    diskMs: 900,
    clockAheadMs: 0,
    chainAheadMs: 0,
    mempool: { count: 0, bytes: 0 },
    peers: [{ peer: B, phase: "idle", height: 100, score: 0, slowed: false }] as unknown as ReplicaStatus["peers"],
    producers: [active(B), active(C)],
    halted: undefined,
    ...changes,
  } as ReplicaStatus;
}

/** A producer of three that sees the others and has no problem, but for these changes. */
function look(changes: Partial<HealthFacts> = {}) {
  const health = computeHealth({
    self: A,
    engine: "raft",
    replica: replicaOf(),
    sets: makeSingleSet(makeConfiguration([A, B, C])),
    getProducerName: (key) => `node ${key[0]}`,
    reached: new Set([B, C]),
    notVoting: new Map(),
    awaited: [],
    refused: [],
    news: { height: 0, isCutOff: false },
    lackingMs: 0,
    diskMs: 3,
    now: NOW,
    quietMs: 0,
    uncommittedMs: 0,
    readyWithinBlocks: 10,
    ...changes,
  });
  return { ...health, codes: health.problems.map(({ code }) => code) };
}

test("A node above its memory setting stays healthy, because its operator may never have chosen that setting", () => {
  expect(look({ memory: { residentBytes: 2 ** 30, budgetBytes: 2 ** 29 } })).toMatchObject({
    codes: ["MEMORY_HIGH"],
    summary: { state: "healthy" },
    notReadyBecause: undefined,
  });
});

test("A chain whose time is over a minute ahead of the producers' clocks needs attention, but is ready", () => {
  const ahead = (chainAheadMs: number, recoveredAt?: number) =>
    look({ replica: replicaOf({ chainAheadMs }), recoveredAt });
  expect(ahead(60_000).codes).toEqual([]);
  expect(ahead(365 * DAY_MS)).toMatchObject({
    codes: ["CHAIN_TIME_AHEAD"],
    summary: {
      state: "attention",
      text: expect.stringMatching(/365 days ahead.* 2027-01-15T08:00:00.000Z, .* clocks show 2026-01-15T08:00:00.000Z/),
      action: expect.stringContaining("the producers' clocks were ahead earlier"),
    },
    notReadyBecause: undefined,
    own: [],
  });
  expect(ahead(300_000, NOW - 1).summary.action).toContain("The recovery began this chain at");
  expect(ahead(DAY_MS, NOW - 2 * DAY_MS).summary.action).not.toContain("The recovery began");
});

test("A producer that sees all others and commits with them has no problem", () => {
  const { problems, notReadyBecause, stalledBecause, notVotingBecause, quorum } = look();
  expect([problems, notReadyBecause, stalledBecause, notVotingBecause]).toEqual([[], undefined, undefined, undefined]);
  expect(quorum).toEqual({ producers: 3, needed: 2, up: 3, voting: 3, spare: 1 });
});

describe("One more failure stops the chain", () => {
  test("if a producer is silent", () => {
    const { codes, problems, notReadyBecause } = look({ replica: replicaOf({ producers: [active(B), silent(C)] }) });
    expect(codes).toEqual(["NO_SPARE_PRODUCER", "PRODUCER_SILENT"]);
    expect(problems[1]).toMatchObject({ message: "node c has been silent for 42 s", facts: { producer: C } });
    expect(notReadyBecause).toBeUndefined();
  });

  test("if a producer runs, but says that it does not vote", () => {
    const { codes, problems } = look({ notVoting: new Map([[C, "recovering"]]) });
    expect(codes).toEqual(["NO_SPARE_PRODUCER", "PRODUCER_NOT_VOTING"]);
    expect(problems[1]?.message).toBe("node c runs, but does not vote: recovering");
  });

  test.each([
    ["recovering", { replica: recovering({ code: "RECORD_LOST" }) }, "NOT_VOTING"],
    ["the disk is full", { diskFault: "the disk is full" }, "DISK_FAULT"],
    ["900 blocks behind", { replica: replicaOf({ sync: { state: "syncing", target: 1_000 } }) }, "BEHIND"],
    ["halted", { replica: replicaOf({ halted: { code: "FINALITY_CONFLICT", own: A, other: B } }) }, "HALTED"],
  ] as const)("if this producer itself does not vote: %s", (why, changes, code) => {
    const { codes, notVotingBecause } = look(changes);
    expect(notVotingBecause).toBe(why);
    expect(codes).toEqual(expect.arrayContaining([code, "NO_SPARE_PRODUCER"]));
  });

  test("It is not a problem of a set that was made to tolerate no failure", () => {
    const { codes, quorum } = look({
      sets: makeSingleSet(makeConfiguration([A])),
      reached: new Set(),
      replica: replicaOf({ producers: [], peers: [] }),
    });
    expect([codes, quorum.spare]).toEqual([[], 0]);
  });
});

describe("The minority side of a partition", () => {
  const cutOff = { reached: new Set<string>(), quietMs: 60_000 };

  test("is not ready, and is not called synced", () => {
    const { codes, notReadyBecause, sync } = look(cutOff);
    expect(codes).toEqual(["QUORUM_UNREACHABLE"]);
    expect(notReadyBecause).toBe("too few producers are reachable: 2 of 3 producers are needed, 1 is up");
    expect(sync.state).toBe("searching");
    expect(look().sync.state).toBe("synced");
  });

  test("is the same for a follower that reaches one producer", () => {
    expect(look({ ...cutOff, self: D, reached: new Set([C]) }).codes).toEqual(["QUORUM_UNREACHABLE"]);
  });

  test("has a majority of the old producers, but not of those that replace them", () => {
    const sets = makeJointSets(makeConfiguration([A, B, C]), makeConfiguration([A, D, E]), 90);
    expect(look({ sets }).quorum).toEqual({ producers: 3, needed: 2, up: 1, voting: 1, spare: -1 });
    expect(look({ sets }).codes).toEqual(["QUORUM_UNREACHABLE"]);
  });
});

test.each([
  [{ code: "RECORD_LOST" }, 'Under Raft and BFT, or if it does not, see "A lost vote record"'],
  [{ code: "AWAITS_PRODUCERS", producers: [B, C] }, "Start node b and node c"],
  [{ code: "AWAITS_QUORUM" }, "Start the other producers"],
  [{ code: "AWAITS_VIEW" }, "Wait"],
  [{ code: "AWAITS_BLOCK", height: 7 }, "Wait"],
])("Only a lost vote record leads to confirm-lost-record: %o", (abstention, action) => {
  const found = look({ replica: recovering(abstention) }).problems.find(({ code }) => code === "NOT_VOTING");
  expect(found).toMatchObject({ action: expect.stringContaining(action), facts: { reason: abstention.code } });
  expect(/no record|confirm-lost-record/.test(found.message + found.action)).toBe(abstention.code === "RECORD_LOST");
});

test("A halt for another result advises to compare the application, whatever the words of its cause", () => {
  const actionOf = (code, detail) =>
    look({ replica: replicaOf({ halted: { code, id: A, cause: { code, detail } } }) }).problems[0].action;
  expect(actionOf("EXECUTION_DIFFERS", "")).toContain("Compare the application");
  expect(actionOf("CERTIFIED_BLOCK_INVALID", "has another result here")).not.toContain("Compare the application");
});

test("A halt for two irreversible blocks leads to the guide for two histories", () => {
  const { problems } = look({ replica: replicaOf({ halted: { code: "FINALITY_CONFLICT", own: A, other: B } }) });
  expect(problems[0].action).toContain('"Two histories"');
});

test("A chain whose producers are reachable and do not vote stands still, and its nodes stay ready for readers", () => {
  const { codes, notReadyBecause } = look({ notVoting: new Map([B, C].map((key) => [key, "recovering"])) });
  expect([codes[0], notReadyBecause]).toEqual(["QUORUM_NOT_VOTING", undefined]);
});

test("A Byzantine producer counts for no majority, although it is up", () => {
  const byzantine: ProducerState = { ...active(C), state: "faulty", because: "twoVotes" };
  const { codes, quorum } = look({ replica: replicaOf({ producers: [active(B), byzantine] }) });
  expect([codes, quorum.up, quorum.voting]).toEqual([["NO_SPARE_PRODUCER", "PRODUCER_LIED"], 3, 2]);
});

test("A node that fetches its first blocks onto a full disk names the disk", () => {
  const joining = { height: 90, parts: 3, held: 3, peers: 1 };
  const replica = replicaOf({ sync: { state: "syncing", target: 100, joining } });
  expect(look({ replica, quietMs: 60_000 }).stalledBecause).toBeUndefined();
  expect(look({ replica, diskFault: "the disk is full" }).stalledBecause).toBe("the disk is full");
});

test.each([
  ["is valid for long", 90, 60, []],
  ["ends soon", 90, 13, ["CERTIFICATE_EXPIRES"]],
  ["lives for six days, and has four left", 6, 4, []],
  ["lives for six days, and has one left", 6, 1, ["CERTIFICATE_EXPIRES"]],
  ["has expired", 90, -1, ["CERTIFICATE_EXPIRED"]],
])("A certificate that %s", (_, days, left, codes) => {
  const validTo = NOW + left * DAY_MS;
  expect(look({ certificate: { validFrom: validTo - days * DAY_MS, validTo } }).codes).toEqual(codes);
});

test("A node that waits long for a CPU tells its operator and its peers, and stays healthy and ready", () => {
  expect(look({ cpuWaitShare: 0.24 }).codes).toEqual([]);
  expect(look({ cpuWaitShare: 0.6 })).toMatchObject({
    problems: [{ code: "CPU_STARVED", action: expect.stringContaining("CPU limit"), facts: { waitPercent: 60 } }],
    own: ["CPU_STARVED"],
    summary: { state: "healthy" },
    notReadyBecause: undefined,
    staleBecause: undefined,
  });
});

test("Clock, disk and free space are problems beyond their limits", () => {
  const found = look({
    replica: replicaOf({ clockAheadMs: -2_500 }),
    diskMs: 1_200,
    disk: { freeBytes: 1e9, totalBytes: 100e9 },
  });
  expect(found.problems.map(({ message }) => message)).toEqual([
    "the disk is nearly full: 1000 MB are free",
    "the disk is slow: up to 1.2 s for a write",
    "this machine's clock is 2.5 s behind the other producers'",
  ]);
  expect(look({ disk: { freeBytes: 50e9, totalBytes: 2_000e9 } }).codes).toEqual([]);
});

test("A saturated chain names its heaviest member, and only a node with a backlog reports it to others", () => {
  const members = [{ key: C, name: "carrier", steps: 90, outsideSteps: 0 }];
  const usage = { windowMs: 60_000, steps: 100, members, authors: [], operations: [] };
  const { summary, own, notReadyBecause } = look({ saturation: { at: [C], usage } });
  expect(summary.text).toContain("saturated: carrier causes 90 % of its work, and transactions queue up at node c");
  expect([own, notReadyBecause]).toEqual([[], undefined]);
  expect(look({ saturation: { at: [A], usage } }).own).toEqual(["SATURATED"]);
});

describe("One sentence sums the health up", () => {
  const sets = makeSingleSet(makeConfiguration([A, B, C, D]));
  const bft = { engine: "bft", sets, quietMs: 46_000 } as const;
  const producers = [active(B), silent(C), silent(D)];

  test("with the age of the last block, and how many producers take part", () => {
    expect(look({ now: NOW + 400 }).summary).toEqual({
      state: "healthy",
      text: "Healthy: the last block was committed 0.4 s ago, 3 of 3 producers are voting",
    });
    expect(look({ now: NOW + 3 * 3_600_000 }).summary.text).toContain("committed 3 h ago");
  });

  test("with who is missing, what is needed, and what to do, when nothing is committed", () => {
    const { summary } = look({ ...bft, replica: replicaOf({ producers }), uncommittedMs: 46_000 });
    expect(summary).toEqual({
      state: "stalled",
      text: "Nothing has been committed for 46 s: 2 of 4 producers are unreachable, 3 are needed",
      action: "Start node c and node d, or repair the network.",
      code: "QUORUM_UNREACHABLE",
    });
  });

  test("without a time, when nothing waits to be committed", () => {
    const { summary } = look({ ...bft, replica: replicaOf({ producers }) });
    expect(summary.text).toMatch(/^Nothing can be committed: 2 of 4/);
  });

  test("with the worst problem, and a notice is none", () => {
    expect(look({ diskFault: "the disk is full" }).summary).toMatchObject({ state: "failing", code: "DISK_FAULT" });
    expect(look({ diskMs: 300 }).summary.state).toBe("attention");
    const stopped: ProducerState = { ...active(D), state: "stopped" };
    const replica = replicaOf({ producers: [active(B), active(C), stopped, active(E)] });
    const five = makeSingleSet(makeConfiguration([A, B, C, D, E]));
    expect(look({ sets: five, reached: new Set([B, C, E]), replica }).summary.state).toBe("healthy");
  });
});

test("Transactions that wait for 10 s are a problem, even if nobody can say why", () => {
  expect(look({ uncommittedMs: 9_000 }).codes).toEqual([]);
  expect(look({ uncommittedMs: 10_000 }).codes).toEqual(["UNDECIDED"]);
});

test("A change that waits names its newcomers, and a follower without a vote record says that it can be none", () => {
  const waiting = look({ awaited: [{ key: "d".repeat(64), name: "node3" }] });
  expect([waiting.summary.state, waiting.own]).toEqual(["healthy", []]);
  expect(waiting.problems).toMatchObject([
    { code: "CHANGE_WAITS", message: expect.stringContaining("until node3 has") },
  ]);
  const follower = look({
    self: "d".repeat(64),
    reached: new Set([A, B, C]),
    replica: replicaOf({ knowsPromises: false }),
  });
  expect(follower.own).toEqual(["NO_VOTE_RECORD"]);
});

describe("Having no news is not being up to date", () => {
  const follower = { self: D, reached: new Set([A, B, C]), replica: replicaOf({ producers: [A, B, C].map(active) }) };
  const reported = (height: number, lackingMs = 0) =>
    look({ ...follower, news: { height, isCutOff: false }, lackingMs, quietMs: 60_000 });

  test("A follower is behind a height that producers report, although its neighbours show no more blocks", () => {
    const { codes, sync, notReadyBecause, stalledBecause } = reported(579);
    expect([codes, notReadyBecause]).toEqual([["STALLED", "BEHIND"], "479 blocks behind"]);
    expect(sync).toMatchObject({ state: "syncing", target: 579 });
    expect(stalledBecause).toContain("producers report blocks");
  });

  test("A follower that executes blocks has not stalled, and names both rates if it loses ground", () => {
    const behind = (isExecuting: boolean, losing?: HealthFacts["losing"]) => {
      const replica = { ...follower.replica, isExecuting, sync: { state: "syncing", target: 579 } } as const;
      return look({ ...follower, replica, losing, quietMs: 60_000 });
    };
    const rates = { rate: 2.5, chainRate: 40 };
    expect([behind(true).codes, behind(false, rates).codes]).toEqual([["BEHIND"], ["STALLED", "BEHIND"]]);
    expect(behind(true, rates)).toMatchObject({
      stalledBecause: undefined,
      summary: { text: expect.stringContaining("it takes 2.5 blocks a second, and the chain makes 40") },
      problems: [{ code: "TOO_SLOW", facts: rates }, { code: "BEHIND" }],
    });
  });

  test("A node that gets the pages of a long proof has not stalled", () => {
    const replica = { ...follower.replica, sync: { state: "syncing", target: 579, isPaging: true } } as const;
    expect(look({ ...follower, replica, quietMs: 60_000 }).codes).toEqual(["BEHIND"]);
  });

  test("A report that overtakes a block is not a problem, unless the block does not come", () => {
    expect([reported(100, 0).codes, reported(101, 1_000).codes]).toEqual([[], []]);
    expect(reported(101, 5_000)).toMatchObject({ codes: ["STALLED"], sync: { state: "syncing" } });
  });

  test("A follower whose neighbours are all behind is neither synced nor ready", () => {
    const { codes, sync, notReadyBecause } = look({ ...follower, news: { height: 0, isCutOff: true } });
    expect([codes, sync.state, notReadyBecause]).toEqual([["NO_NEWS"], "searching", expect.any(String)]);
  });

  test("One sound neighbour is enough, also of a release without reports, and a single Byzantine node raises no alarm", () => {
    const said = (height: number, ...problems: string[]) =>
      ({ report: { height, problems } }) as unknown as KnownReport;
    const reports = new Map([
      [A, said(9_999)],
      [B, said(7)],
      [E, said(2, "STALLED")],
    ]);
    const news = (byzantineCount: number, ...keys: string[]) =>
      estimateChainHeight(
        reports,
        [A, B, C],
        byzantineCount,
        keys.map((key) => ({ key, isNew: false })),
      );
    expect([news(0, E), news(1, E, D), news(1, E, A)]).toEqual([
      { height: 9_999, isCutOff: true },
      { height: 7, isCutOff: false },
      { height: 7, isCutOff: false },
    ]);
    expect(estimateChainHeight(reports, [A], 0, [{ key: D, isNew: true }]).isCutOff).toBe(true);
  });
});

test("A leader that is silent or cannot be reached is not named", () => {
  const led = (producers: ProducerState[]) => replicaOf({ engine: { leader: B }, producers });
  expect(look({ replica: led([active(B), active(C)]) }).leader).toBe(B);
  expect(look({ replica: led([silent(B), active(C)]) }).leader).toBeUndefined();
  expect(look({ replica: led([active(B), active(C)]), reached: new Set([C]) }).leader).toBeUndefined();
});

describe("A migration in one step", () => {
  const status = { version: 2, serving: 1, phase: "blocking", entries: 0 } as const;
  const waiting = { quietMs: 60_000, uncommittedMs: 60_000, migration: { status } };

  test.each([A, undefined])("explains why nothing is committed, with the leader %s", (leader) => {
    const replica = replicaOf({ engine: { leader }, mempool: { count: 1, bytes: 1 } });
    const { codes, summary, notReadyBecause } = look({ ...waiting, replica });
    expect([codes, summary.state, notReadyBecause]).toEqual([["MIGRATION_STOPS_WRITES"], "attention", undefined]);
  });

  test("does not hide a lost quorum", () => {
    expect(look({ ...waiting, reached: new Set() }).summary.code).toBe("QUORUM_UNREACHABLE");
  });

  test("is reported to others only by the nodes that execute it", () => {
    expect(look(waiting).own).toEqual([]);
    expect(look({ migration: { status, runsHere: true } }).own).toEqual(["MIGRATION_STOPS_WRITES"]);
  });
});

describe("A scheduled call", () => {
  const sets = makeSingleSet(makeConfiguration([A, B, C], {}, undefined, { clauses: `cap/${B}=3,1,\n` }));
  const capped = { cause: "cap", until: NOW + DAY_MS };
  function findProblem(call, changes) {
    const overdueCall = toOverdueCall(
      { key: "fee", dueAt: NOW - OVERDUE_MS, blockTime: NOW, account: 3, ...call },
      NOW,
    );
    return look({ sets, overdueCall, ...changes }).problems.find(({ code }) => code === "SCHEDULED_CALL_OVERDUE");
  }

  test.each([
    ["more calls are due", "backlog", {}, {}],
    ["the cap of node b", "cap", { dueAt: NOW, hold: capped }, {}],
    ["jobs rest", "rest", { hold: { cause: "rest", until: NOW } }, {}],
    ["no irreversible block", "noBlocks", { blockTime: NOW - DAY_MS }, {}],
    ["too few producers vote", "noBlocks", {}, { notVoting: new Map([B, C].map((key) => [key, "recovering"])) }],
  ])("is overdue with its cause: %s", (words, cause, call, changes) => {
    expect(findProblem(call, changes)).toMatchObject({
      message: expect.stringContaining(words),
      facts: { key: "fee", cause },
    });
  });

  test.each([
    ["before its time", { dueAt: NOW + 1, hold: capped }, {}],
    ["after a short delay", { dueAt: NOW - OVERDUE_MS + 1 }, {}],
    ["at a node that is behind", {}, { replica: replicaOf({ sync: { state: "syncing", target: 1_000 } }) }],
  ])("is not overdue %s", (_, call, changes) => {
    expect(findProblem(call, changes)).toBeUndefined();
  });
});
