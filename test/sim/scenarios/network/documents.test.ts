/** Private documents in whole replicas. Nodes 0 to 3 hold for north, south, east and west, and node 4 for north. */
import { expect, test } from "vitest";
import { NODES_MAX, PART_BYTES } from "../../../../chain/documents/records.ts";
import { OPEN_REQUEST_LIMITS } from "../../../../consensus/documents/exchange.ts";
import { FILE_OVERHEAD_BYTES } from "../../../../consensus/documents/types.ts";
import { encodeDocumentMessage } from "../../../../consensus/documents/messages.ts";
import { readDocumentFrame } from "../../../../tools/sim/documents/oracle.ts";
import { DocumentWorkload } from "../../../../tools/sim/documents/documentWorkload.ts";
import { DocumentEdit } from "../../../../tools/sim/documents/state.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const LARGE = 2 * PART_BYTES + 1;
const linking = (pairs: string) => (a: number, b: number) => pairs.includes(`${a}${b}`) || pairs.includes(`${b}${a}`);

function open(options = {}, prepare = (_cluster: Cluster): unknown => undefined) {
  const cluster = Cluster.closed(4, { engine: "bft", ...options });
  const { simulation } = cluster;
  const parties = new DocumentWorkload(simulation);
  prepare(cluster);
  cluster.startAll();
  cluster.advance(3_000);
  const commit = <T>(change: (edit: DocumentEdit) => T): T => {
    const edit = new DocumentEdit(cluster.node(0).replica.ledger);
    const result = change(edit);
    const id = simulation.workload.submitProposal(cluster.node(0), edit.encode());
    cluster.runUntil(
      "the edit is committed",
      () => cluster.height(0) >= cluster.findTransactionPosition(id)?.height,
      20_000,
    );
    return result;
  };
  commit((edit) => parties.assignDocumentNodes(edit));
  const listStates = (index: number, id: string): string[] =>
    cluster
      .node(0)
      .replica.documents.readState()
      .findRecord(id)
      .files.map(({ root }) => cluster.node(index).documentFiles.findFileState(id, root));
  const askHolders = (id: string) => {
    const found = [];
    simulation.listeners.push({
      onStep: (_node, _input, effects) => found.push(...effects.filter(({ kind }) => kind === "documentCopies")),
    });
    cluster.node(0).step({ kind: "findDocumentCopies", request: 1, id });
    cluster.runUntil("the search ends", () => found.length > 0, 3_000);
    return found[0];
  };
  return {
    cluster,
    parties,
    commit,
    listStates,
    /** Lists the states of a document's files, with "absent" for those that no holder of the node's organisation has. */
    listVerdicts: (index: number, id: string): string[] => {
      const { files } = cluster.node(0).replica.documents.readState().findRecord(id);
      const rows = files.map(({ root }) => cluster.node(index).documentFiles.findRow(id, root));
      return rows.map((row) => (row?.state !== "held" && row?.isAbsent ? "absent" : row?.state));
    },
    attach: (to: string[], size = 100) => commit((edit) => parties.attach(edit, cluster.node(0), "north", to, size)),
    listHolders: (id: string) =>
      cluster.listOtherNodes().filter((index) => cluster.node(index).documentFiles?.hasAnyFileOfDocument(id)),
    /** No client asks meanwhile, so the nodes act by themselves. */
    settle: (ms = 2_000) => {
      cluster.advance(ms);
      const violation = parties.oracle.findPendingFetchOrErasure(simulation.nodes);
      if (violation !== undefined) throw violation;
    },
    findCopies: (id: string) => askHolders(id).copies.map(({ organisation }) => organisation),
    findErasures: (id: string) => new Set(askHolders(id).erasedAt.map((key) => simulation.indexOf(key))),
  };
}

test("A holder without work needs no timer beside those of an idle BFT producer", () => {
  const { cluster, attach, settle } = open();
  attach(["south"]);
  settle();
  let ticks = 0;
  cluster.simulation.listeners.push({ onStep: (_, { kind }) => void (ticks += Number(kind === "tick")) });
  cluster.advance(5_000);
  expect(ticks / 4 / 5).toBeLessThan(3);
});

/** Replaces the frames about documents that a node sends. */
function tamper(cluster: Cluster, index: number, change): void {
  cluster.interceptFrames(index, (lane, parts) => {
    const message = readDocumentFrame(lane, parts[0]);
    return message === undefined ? [parts] : change(message).map((each) => [encodeDocumentMessage(each)]);
  });
}

test("A document crosses relays that keep nothing, reaches a follower and a later recipient, and is erased everywhere", () => {
  const { cluster, parties, attach, commit, settle, listHolders, findCopies } = open({
    followers: 1,
    wired: linking("01 12 23 24"),
  });
  const id = attach(["west"], LARGE);
  settle();
  expect(listHolders(id)).toEqual([0, 3, 4]);
  expect(findCopies(id)).toContain("west");
  commit((edit) => parties.share(edit, cluster.node(4), id, "north", "south"));
  settle(10_000);
  expect(listHolders(id)).toEqual([0, 1, 3, 4]);
  commit((edit) => edit.erase(id));
  settle();
  expect(listHolders(id)).toEqual([]);
});

test.each(["drops", "garbles", "lacks the feature"])("A document passes a relay that %s", (fault) => {
  for (const relay of [1, 3]) {
    const { attach, settle, listHolders } = open({ wired: linking("01 12 23 30") }, (cluster) => {
      if (fault === "lacks the feature") cluster.node(relay).documentFiles = undefined;
      else
        tamper(cluster, relay, (sent) =>
          fault === "drops" ? [] : [{ ...sent, data: sent.data?.map((byte) => ~byte) }],
        );
    });
    const id = attach(["east"]);
    settle(fault === "drops" ? 60_000 : 5_000);
    expect(listHolders(id)).toEqual([0, 2]);
  }
});

test("A node that has lost its disk fetches its documents, although the author gives wrong pieces", () => {
  const { cluster, attach, settle, listStates } = open();
  const id = attach(["south", "east"], LARGE);
  settle();
  cluster.simulation.corrupt(cluster.node(0));
  cluster.node(0).documentFiles.misconduct = "wrongPieces";
  cluster.crash(1);
  cluster.loseDisk(1);
  cluster.start(1);
  settle(10_000);
  expect(listStates(1, id)).toEqual(["held", "held"]);
  expect(cluster.status(1).faults.refusedMessage).toBeGreaterThan(0);
});

test.each(["was down", "has lost its disk", "is restored"])(
  "A holder that %s, and installs a snapshot of pruned peers, keeps, fetches and erases as if it had seen the blocks",
  (fate) => {
    const { cluster, attach, commit, settle, listHolders } = open({
      followers: 1,
      snapshots: true,
      prunes: () => 1,
      joinBlocks: 8,
      syncLimits: { farBehindBlocks: 4, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 4 },
    });
    const [kept, erased] = [attach([]), attach([])];
    settle();
    expect(listHolders(erased)).toEqual([0, 4]);
    const { documentFiles } = cluster.node(4);
    documentFiles.makeBackup();
    cluster.crash(4);
    if (fate === "has lost its disk") cluster.loseDisk(4);
    if (fate === "is restored") documentFiles.replaceWithBackupOrEmpty("backup");
    commit((edit) => edit.erase(erased));
    const added = attach([]);
    const height = cluster.height(0);
    // The others prune these blocks once their transactions have expired.
    for (let rounds = 0; rounds < 4; rounds++) {
      cluster.advance(9_000);
      cluster.growChain(0, 20);
    }
    for (const index of cluster.listOtherNodes(4)) expect(cluster.node(index).disk.firstHeight).toBeGreaterThan(height);
    cluster.start(4);
    cluster.runUntil("it has joined", () => cluster.simulation.oracles.snapshots.joined === 1, 30_000);
    settle(10_000);
    expect(cluster.node(4).disk.firstHeight).toBeGreaterThan(height);
    expect([kept, erased, added].map(listHolders)).toEqual([[0, 4], [], [0, 4]]);
  },
);

test("A holder refuses non-parties, removed organisations, and requests that are old or forged", () => {
  const { cluster, parties, attach, commit, settle } = open();
  const id = attach(["south", "east"]);
  commit((edit) => edit.removeOrganisation("east"));
  settle();
  cluster.simulation.corrupt(cluster.node(3));
  const isServed = (from: number, query): boolean => {
    const { served } = parties.oracle.counts;
    parties.request(cluster.node(from), 0, { id, organisation: "south", ...query });
    cluster.advance(600);
    return parties.oracle.counts.served > served;
  };
  expect(isServed(1, {})).toBe(true);
  expect(isServed(3, {})).toBe(false);
  expect(isServed(3, { organisation: "west" })).toBe(false);
  expect(isServed(3, { asker: cluster.node(1).key })).toBe(false);
  expect(isServed(2, { organisation: "east" })).toBe(false);
  expect(isServed(1, { time: cluster.node(1).timeMs - 61_000 })).toBe(false);
});

test("A node stores nothing without both its listing and its consent, but keeps and erases what it has", () => {
  const { cluster, attach, commit, settle, listHolders } = open();
  const earlier = attach(["south"]);
  settle();
  commit((edit) => edit.setDocumentNodes("south", [cluster.node(3).key]));
  const later = attach(["south"]);
  settle();
  expect([listHolders(earlier), listHolders(later)]).toEqual([[0, 1], [0]]);
  commit((edit) => edit.erase(earlier));
  settle();
  expect(listHolders(earlier)).toEqual([]);
});

test("A node that is restored from before an erasure serves nothing while it is behind, and then erases", () => {
  const { cluster, parties, attach, commit, settle, listHolders } = open({ followers: 1, backsUp: true });
  const id = attach(["south"]);
  settle(10_000);
  cluster.simulation.restart(4);
  commit((edit) => edit.erase(id));
  settle();
  cluster.crash(4);
  cluster.damageDisk(4, "backup");
  for (const index of cluster.listOtherNodes(4))
    cluster.interceptFrames(index, (lane, parts, to) => (to === 4 ? [] : [parts]));
  cluster.start(4);
  cluster.advance(2_000);
  parties.request(cluster.node(1), 4, { id, organisation: "south" });
  cluster.advance(1_000);
  expect(listHolders(id)).toEqual([4]);
  for (const index of cluster.listOtherNodes(4)) cluster.node(index).hostile = undefined;
  cluster.simulation.restart(4);
  settle(5_000);
  expect(listHolders(id)).toEqual([]);
});

test("A holder confirms an erasure only once it has deleted the files, and no relay confirms for it", () => {
  const { cluster, attach, commit, settle, findErasures } = open({ followers: 1, wired: linking("01 12 23 14") });
  const id = attach(["south", "east"]);
  settle(5_000);
  expect(findErasures(id)).toEqual(new Set());
  cluster.crash(4);
  cluster.node(2).documentFiles.failingShare = 1;
  commit((edit) => (edit.erase(id), edit.removeOrganisation("east")));
  cluster.advance(2_000);
  expect(findErasures(id)).toEqual(new Set([0, 1]));
  tamper(cluster, 1, (sent) => [{ ...sent, data: sent.data?.map(() => 2) }]);
  expect(findErasures(id)).toEqual(new Set([0, 1]));
  cluster.node(1).hostile = undefined;
  cluster.node(2).documentFiles.failingShare = 0;
  cluster.start(4);
  settle(10_000);
  expect(findErasures(id)).toEqual(new Set([0, 1, 2, 4]));
});

test("A random run has requests that outlast uploads, expired uploads and a full disk", () => {
  const { cluster, parties } = open({}, (closed) => (closed.node(1).documentFiles.diskBytes = 40_000));
  parties.begin();
  cluster.advance(15_000);
  for (const event of ["outlasted", "expired", "erasures"]) expect(parties.oracle.counts[event]).toBeGreaterThan(0);
  expect(cluster.node(1).documentFiles.hasSpace(FILE_OVERHEAD_BYTES)).toBe(false);
});

test("A piece that arrives after the erasure is not stored", () => {
  const { cluster, attach, commit, settle, listHolders } = open();
  const delayed = [];
  tamper(cluster, 0, (answer) => (answer.data?.length > 0 && delayed.push(answer) ? [] : [answer]));
  const id = attach(["south"]);
  cluster.runUntil("both files are on their way", () => delayed.length === 2, 3_000);
  commit((edit) => edit.erase(id));
  cluster.advance(1_000);
  for (const answer of delayed) cluster.node(0).sendFrame(1, "bulk", [encodeDocumentMessage(answer)]);
  settle();
  expect(listHolders(id)).toEqual([]);
});

test("A sender fills only its own quota, also by sharing, and a file beyond it is no copy", () => {
  const { cluster, parties, attach, commit, settle, listStates, findCopies } = open(
    {},
    (closed) => (closed.node(1).documentFiles.quotaBytes = 30_000),
  );
  const [large, shared] = [attach(["south"], 30_000), attach(["east"])];
  commit((edit) => parties.share(edit, cluster.node(2), shared, "east", "south"));
  settle();
  expect(listStates(1, large)).toEqual(["overQuota", "held"]);
  expect(listStates(1, shared)).toEqual(["held", "held", "held"]);
  expect(findCopies(large)).toEqual(["north"]);
  expect(findCopies(shared)).toEqual(["north", "east", "south"]);
});

test("The search for an undelivered file puts no other file over quota", () => {
  const roomForOneFile = FILE_OVERHEAD_BYTES + 200;
  const { parties, commit, settle, listStates } = open(
    {},
    (closed) => (closed.node(1).documentFiles.quotaBytes = roomForOneFile),
  );
  const id = commit((edit) => parties.attach(edit, undefined, "north", ["south"], 100));
  settle(8_000);
  expect(listStates(1, id)).toEqual(["missing", "missing"]);
});

test("On a nearly full disk, a file that its silent sender never delivers keeps out no other", () => {
  const { cluster, parties, attach, commit, listStates } = open(
    {},
    (closed) => (closed.node(1).documentFiles.hasSpace = (bytes) => bytes <= 300_000),
  );
  tamper(cluster, 3, () => []);
  commit((edit) => parties.attach(edit, undefined, "west", ["south"], 100_000));
  cluster.advance(500);
  const large = attach(["south"], 240_000);
  const small = attach(["south"], 100);
  cluster.advance(2_000);
  for (const id of [large, small]) expect(listStates(1, id)).toEqual(["held", "held"]);
});

test("A relay cannot confirm a copy of a document that was never delivered, which is missing", () => {
  const { cluster, parties, commit, settle, listStates, findCopies } = open({ wired: linking("01 12 23") });
  const id = commit((edit) => parties.attach(edit, undefined, "north", ["east"], 100));
  settle(8_000);
  expect(listStates(2, id)).toEqual(["missing", "missing"]);
  tamper(cluster, 1, (sent) => [{ ...sent, data: sent.data?.map(() => 1) }]);
  expect(findCopies(id)).toEqual([]);
});

test("A new holder soon tells the files that its organisation has from those that a silent member never delivered", () => {
  const { cluster, parties, commit, settle, listVerdicts } = open({ followers: 1 });
  commit((edit) => edit.setDocumentNodes("north", [cluster.node(0).key]));
  const announce = (at, count: number) =>
    commit((edit) => Array.from({ length: count }, () => parties.attach(edit, at, "west", ["north"], 100)));
  const [undelivered, delivered] = [announce(undefined, 30), announce(cluster.node(3), 3)];
  settle();
  const invented = Array.from({ length: NODES_MAX }, (_, at) => `${at + 1}`.repeat(64));
  commit((edit) => edit.setDocumentNodes("west", invented));
  tamper(cluster, 4, (sent) => (invented.includes(sent.query?.holder) ? [] : [sent]));
  commit((edit) => edit.setDocumentNodes("north", [cluster.node(0).key, cluster.node(4).key]));
  for (const ms of [30_000, 120_000]) {
    cluster.advance(ms);
    expect(new Set(undelivered.flatMap((id) => listVerdicts(4, id)))).toEqual(new Set(["absent"]));
    expect(new Set(delivered.flatMap((id) => listVerdicts(4, id)))).toEqual(new Set(["held"]));
  }
});

test("A file over quota is absent only if the other holder lacks it too", () => {
  const { cluster, parties, commit, settle, listVerdicts } = open(
    { followers: 1 },
    (closed) => (closed.node(4).documentFiles.quotaBytes = 30_000),
  );
  const ids = commit((edit) =>
    [cluster.node(3), undefined].map((at) => parties.attach(edit, at, "west", ["north"], 30_000)),
  );
  settle(8_000);
  expect(ids.map((id) => listVerdicts(4, id)[0])).toEqual(["overQuota", "absent"]);
});

test.each(["is silent", "refuses", "has a forged signature"])("No file is absent while another holder %s", (fault) => {
  const { cluster, attach, listVerdicts } = open({ followers: 1 });
  const signature = new Uint8Array(fault === "refuses" ? 0 : 64);
  tamper(cluster, 0, (sent) => (fault === "is silent" ? [] : [{ ...sent, data: new Uint8Array(), signature }]));
  const id = attach([]);
  cluster.advance(120_000);
  expect(listVerdicts(4, id)).toEqual(["missing", "missing"]);
});

test("A member that floods a relay and announces documents without answering delays no other document", () => {
  const { cluster, parties, attach, commit, listStates } = open({ wired: linking("01 12 13") });
  tamper(cluster, 3, () => []);
  commit((edit) => Array.from({ length: 20 }, () => parties.attach(edit, undefined, "west", ["east"], 100)));
  cluster.advance(500);
  const before = cluster.status(1).sizes.documentRequests;
  for (let i = 0; i < 100; i++)
    parties.request(cluster.node(0), 1, { id: "", organisation: "", holder: cluster.node(3).key });
  const id = attach(["east"]);
  cluster.advance(1_500);
  expect(cluster.status(1).sizes.documentRequests).toBe(before + OPEN_REQUEST_LIMITS.perMember);
  expect(listStates(2, id)).toEqual(["held", "held"]);
});

test("A node that holds for nobody reads no state and takes no step for documents", () => {
  const countSteps = (hasFolders: boolean): number => {
    const cluster = Cluster.closed(1);
    const start = { organisations: [], index: { readCursors: () => new Map() }, readState: expect.unreachable };
    if (hasFolders) cluster.node(0).documentFiles = { open: () => start, makeBackup: () => {} };
    cluster.startAll();
    cluster.commit(cluster.awaitLeader());
    cluster.advance(5_000);
    return cluster.simulation.oracles.steps;
  };
  expect(countSteps(true)).toBe(countSteps(false));
});

test("A holder on a busy chain sends a large file without a burst", () => {
  const { cluster, attach, listStates } = open();
  const times: number[] = [];
  tamper(cluster, 0, (sent) => (sent.data?.length === PART_BYTES && times.push(cluster.simulation.nowMs), [sent]));
  // The asker's own disk must not set the pace.
  for (const { documentFiles: files } of cluster.simulation.nodes) {
    const enqueue = files.enqueue.bind(files);
    files.enqueue = (...task) => (enqueue(...task), 1);
  }
  const id = attach(["south"], 40 * PART_BYTES);
  cluster.runUntil("the file is held", () => listStates(1, id)[0] === "held", 5_000);
  expect(times.filter((time) => time < times[0] + 100).length).toBeLessThanOrEqual(20);
});

test("Requests beyond the work account wait, but pause no lane and throttle no member", () => {
  const { cluster, parties } = open();
  const kinds = new Set<string>();
  cluster.simulation.listeners.push({
    onStep: (_node, _input, effects) => effects.map(({ kind }) => kinds.add(kind)),
  });
  for (let i = 0; i < 3_000; i++) parties.request(cluster.node(1), 0, { id: "", organisation: "" });
  cluster.runUntil("requests wait", () => cluster.node(0).replica.sizes.backlogBytes > 0, 1_000);
  expect(cluster.status(0).peerWork.filter(({ isThrottled }) => isThrottled)).toEqual([]);
  expect(kinds).not.toContain("pauseLane");
});

test("A member that replays the requests which it gets takes no places from their asker", () => {
  const { cluster, parties, attach, listStates } = open({ followers: 1, wired: linking("01 02 03 13 23 14") });
  const [asker, stranger] = [cluster.node(4), cluster.node(3)];
  const captured = [];
  asker.sendFrame = (...sent) => void captured.push(sent);
  for (let i = 0; i < OPEN_REQUEST_LIMITS.perMember; i++)
    parties.request(asker, 1, { id: "", organisation: "", holder: stranger.key });
  delete asker.sendFrame;
  tamper(cluster, 3, () => []);
  for (const [to, lane, parts] of captured) stranger.sendFrame(to, lane, parts);
  cluster.advance(500);
  expect(cluster.status(0).sizes.documentRequests).toBe(OPEN_REQUEST_LIMITS.perMember);
  const id = attach([]);
  cluster.advance(3_000);
  expect(listStates(4, id)).toEqual(["held", "held"]);
});

test("A new link gives a member no further places at a relay", () => {
  const { cluster, parties } = open({ wired: linking("01 12 13") });
  let passedOn = 0;
  tamper(cluster, 3, () => (passedOn++, []));
  for (let links = 0; links < 2; links++) {
    for (let i = 0; i < OPEN_REQUEST_LIMITS.perMember; i++)
      parties.request(cluster.node(2), 1, { id: "", organisation: "", holder: cluster.node(3).key });
    cluster.advance(500);
    cluster.simulation.restart(2);
    cluster.advance(2_000);
  }
  expect(passedOn).toBe(OPEN_REQUEST_LIMITS.perMember);
});

test("A document passes a relay that holds back each piece almost until the timeout", () => {
  for (const relay of [1, 3]) {
    const { cluster, attach, listStates } = open({ wired: linking("01 12 23 30") });
    const { queue } = cluster.simulation;
    tamper(cluster, relay, (sent) => {
      if (!(sent.data?.length > 0)) return [sent];
      queue.schedule(queue.now + 9e6, () => cluster.node(relay).sendFrame(2, "bulk", [encodeDocumentMessage(sent)]));
      return [];
    });
    // The other relay refuses until a piece has come, or a detour could find it before the slow path is known.
    let isRefusing = true;
    tamper(cluster, 4 - relay, (sent) => [isRefusing && sent.data ? { ...sent, data: new Uint8Array() } : sent]);
    const ids = Array.from({ length: 10 }, () => attach(["east"]));
    cluster.runUntil("a file is held", () => ids.some((id) => listStates(2, id).includes("held")), 20_000);
    isRefusing = false;
    cluster.runUntil("all are held", () => ids.every((id) => listStates(2, id).join() === "held,held"), 45_000);
  }
});

test("A recipient that names silent nodes does not hold up the sender's documents for others", () => {
  const { cluster, attach, commit, listStates } = open();
  const invented = Array.from({ length: NODES_MAX }, (_, at) => `${at + 1}`.repeat(64));
  commit((edit) => edit.setDocumentNodes("west", invented));
  tamper(cluster, 3, () => []);
  // The sender's node refuses a request that comes before it has applied the block.
  let refusals = 2;
  tamper(cluster, 0, (sent) => [sent.data?.length > 0 && refusals-- > 0 ? { ...sent, data: new Uint8Array() } : sent]);
  attach(["south", "west"]);
  const id = attach(["south"]);
  cluster.runUntil("the other document is held", () => listStates(1, id).join() === "held,held", 15_000);
});

test("A document crosses a relay although each piece takes longer than the first timeout", () => {
  const { cluster, attach, listStates } = open({ wired: linking("01 12 13") });
  const { queue } = cluster.simulation;
  tamper(cluster, 0, (sent) => {
    queue.schedule(queue.now + 12e6, () => cluster.node(0).sendFrame(1, "bulk", [encodeDocumentMessage(sent)]));
    return [];
  });
  const id = attach(["east"], LARGE);
  cluster.runUntil("it is held", () => listStates(2, id).join() === "held,held", 90_000);
});
