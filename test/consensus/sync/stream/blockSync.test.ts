import { beforeEach, describe, expect, it } from "vitest";
import type { Hello, SyncMessage } from "../../../../consensus/sync/streamMessages.ts";
import { BestChain, type BlockLog, type RawBlock } from "../../../../consensus/sync/bestChain.ts";
import {
  ANNOUNCED_BLOCKS_MAX,
  REQUEST_HISTORY_MAX,
  GRAFT_AFTER_MS,
  PUSH_BLOCKS_MAX,
  REQUEST_RETRY_MS,
  REQUESTS_PER_PEER,
  SEARCH_STALL_MS,
  SEND_BUDGET_BYTES,
  ENGINE_REQUESTS_MAX,
} from "../../../../consensus/sync/constants.ts";
import { BlockSync } from "../../../../consensus/sync/stream/blockSync.ts";
import { makeLedger, settle } from "../../../fixtures/memoryLedger.ts";
import { KEYS, type NaiveBlock, naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const [A, B, C] = KEYS as [string, string, string];
/** Block that only the disk holds. */
const STORED: RawBlock = { ...root.block, id: "stored", height: 0, view: 0 };

/** Sync part of a node with a real ledger. The test plays the peers. */
class Node {
  readonly ledger = makeLedger(genesis).ledger;
  now = 0;
  readonly requests: [to: string, id: string][] = [];
  readonly blocks: { to: string; id: string; requested: boolean }[] = [];
  readonly faults: string[] = [];
  readonly announcements: [to: string, id: string][] = [];
  /** Peers with backup links, over which no blocks are pushed. */
  readonly backups = new Set<string>();
  readonly arrivals: [from: string, id: string][] = [];
  /** Whether a block that arrives over a backup link makes the link active. */
  activates = false;
  readonly grafts: string[] = [];
  /** Peers that are BFT producers, like this node. */
  voters: readonly string[] = [];
  diskReads = 0;
  bytesABlock = 1;
  readonly sync = new BlockSync({
    chain: new BestChain(this.ledger, this.#log()),
    links: {
      isActive: (peer) => !this.backups.has(peer),
      onBlockArrived: (id, from) => {
        this.arrivals.push([from, id]);
        if (this.activates && this.backups.delete(from)) this.sync.onLinkChanged(from);
      },
      preferLink: () => undefined,
      graft: (peer) => void this.grafts.push(peer),
    },
    now: () => this.now,
    sendHello: () => undefined,
    sendBlock: (to, { id }, requested) => {
      this.blocks.push({ to, id, requested });
      return this.bytesABlock;
    },
    sendBlockRequest: (to, id) => void this.requests.push([to, id]),
    sendBlockAnnouncement: (to, { id }) => void this.announcements.push([to, id]),
    applyCertificate: () => undefined,
    addBlock: (_from, block) => {
      const outcome = this.ledger.add(block);
      settle(this.ledger);
      return outcome;
    },
    isBlockKnown: (id) => this.ledger.get(id) !== undefined || this.ledger.isOrphan(id),
    areBothBftProducers: (peer) => this.voters.includes(peer),
    votesServeAsAnnouncements: () => false,
    wouldDropStreamedBlocks: () => false,
    findMissingAncestor: (id) => this.ledger.findMissingAncestor(id),
    getNewestCertificate: () => undefined,
    reportFault: (_, what) => void this.faults.push(what),
    onFinalityConflict: () => undefined,
  });

  #log(): BlockLog {
    const byId = (id: string): RawBlock | undefined => {
      this.diskReads++;
      return id === STORED.id ? STORED : undefined;
    };
    return {
      getIdAt: () => undefined,
      getHeight: () => undefined,
      getBlockAt: () => undefined,
      findChangeProof: () => undefined,
      getById: byId,
    };
  }
  hold(blocks: readonly NaiveBlock[]): void {
    for (const { block } of blocks) this.ledger.add(block);
    settle(this.ledger);
  }
  hello(from: string, { view, height, id }: NaiveBlock): void {
    const rootRef = { view: 0, height: 0, id: root.id };
    const locator = [{ height, id }, ...(height > 0 ? [{ height: 0, id: root.id }] : [])];
    const described = { head: { view, height, id }, certified: rootRef, locator };
    const hello: Hello = { seq: 1, echo: 1, ...described };
    this.sync.onMessage(from, { kind: "hello", hello });
  }
  block(from: string, { block }: NaiveBlock): void {
    this.sync.onMessage(from, { kind: "block", block });
  }
  announce(from: string, { view, height, id }: NaiveBlock): void {
    this.sync.onMessage(from, { kind: "blockAnnouncement", announced: { view, height, id } });
  }
  respond(from: string, { block }: NaiveBlock): void {
    this.sync.onMessage(from, { kind: "blockResponse", block });
  }
  pass(ms: number): void {
    this.now += ms;
    this.sync.tick();
  }
}

function grow(length: number, view = 1): NaiveBlock[] {
  const line: NaiveBlock[] = [];
  while (line.length < length) line.push(naiveChild(genesis, line.at(-1) ?? root, { view }));
  return line;
}

let node: Node;
beforeEach(() => {
  node = new Node();
  for (const peer of [A, B, C]) node.sync.onPeerUp(peer);
});

describe("a request for a single block (docs/design/protocol.md, section 3)", () => {
  it("A request without budget causes no read from the disk, and is answered when the link has room", () => {
    const request: SyncMessage = { kind: "blockRequest", id: STORED.id };
    node.bytesABlock = SEND_BUDGET_BYTES;
    for (let i = 0; i < 3; i++) node.sync.onMessage(A, request);
    expect([node.blocks, node.diskReads]).toEqual([[{ to: A, id: STORED.id, requested: true }], 1]);
    node.sync.onMessage(B, request);
    expect(node.blocks.map(({ to }) => to)).toEqual([A, B]);
    for (let i = 0; i < 2; i++) node.sync.onDrained(A, SEND_BUDGET_BYTES);
    expect(node.blocks.map(({ to }) => to)).toEqual([A, B, A]);
  });

  it("A bounded number of requests wait for the send budget, and later ones do not displace them", () => {
    node.bytesABlock = SEND_BUDGET_BYTES;
    const ids = [STORED.id, STORED.id, ...Array.from({ length: 2 * ANNOUNCED_BLOCKS_MAX }, (_, index) => `${index}`)];
    for (const id of ids) node.sync.onMessage(A, { kind: "blockRequest", id });
    for (let i = 0; i < 2; i++) node.sync.onDrained(A, SEND_BUDGET_BYTES);
    expect([node.blocks.length, node.diskReads]).toEqual([2, 1 + ANNOUNCED_BLOCKS_MAX]);
  });

  it("A request for an unknown block gets no answer", () => {
    node.sync.onMessage(A, { kind: "blockRequest", id: root.id.replace(/./g, "0") });
    expect(node.blocks).toEqual([]);
  });
});

it("A block that all others wait for is asked for again when the only peer did not give it", () => {
  for (const peer of [B, C]) node.sync.onPeerDown(peer);
  const [, second, third] = grow(3) as [NaiveBlock, NaiveBlock, NaiveBlock];
  node.hello(A, third);
  node.block(A, third);
  node.pass(REQUEST_RETRY_MS);
  expect(node.requests).toEqual([[A, second.id]]);
  node.pass(SEARCH_STALL_MS);
  expect(node.requests).toEqual([
    [A, second.id],
    [A, second.id],
  ]);
});

describe("backup links (docs/design/network.md, Broadcast)", () => {
  const line = grow(3);
  const [first, second, third] = line as [NaiveBlock, NaiveBlock, NaiveBlock];
  const announce = (from: string, { view, height, id }: NaiveBlock): void =>
    node.sync.onMessage(from, { kind: "blockAnnouncement", announced: { view, height, id } });
  beforeEach(() => {
    for (const peer of [A, B, C]) node.hello(peer, root);
    for (const peer of [B, C]) node.backups.add(peer);
  });

  it("A new block is announced once over a backup link, and streamed over an active one", () => {
    node.hold([first, second]);
    node.sync.onHeadMoved();
    node.sync.onHeadMoved();
    expect(node.blocks.map(({ to, id }) => [to, id])).toEqual([
      [A, first.id],
      [A, second.id],
    ]);
    expect(node.announcements).toEqual([
      [B, second.id],
      [C, second.id],
    ]);
  });

  it("Announced blocks count as not sent, so a graft brings all of them [H3]", () => {
    node.hold([first, second]);
    node.sync.onHeadMoved();
    node.backups.delete(B);
    node.blocks.length = 0;
    node.sync.onLinkChanged(B);
    expect(node.blocks.map(({ to, id }) => [to, id])).toEqual([
      [B, first.id],
      [B, second.id],
    ]);
  });

  it("A peer that announces a block gets neither this block nor its ancestors", () => {
    announce(B, second);
    node.hold([first, second]);
    node.sync.onHeadMoved();
    expect(node.announcements).toEqual([[C, second.id]]);
    node.hold([third]);
    node.backups.delete(B);
    node.sync.onHeadMoved();
    expect(node.blocks.filter(({ to }) => to === B).map(({ id }) => id)).toEqual([third.id]);
  });

  it("A peer that sends a block, and so makes the link active, does not get its ancestors", () => {
    node.activates = true;
    for (const each of [first, second]) node.block(A, each);
    node.sync.onHeadMoved();
    node.block(B, third);
    node.sync.onHeadMoved();
    expect(node.backups).toEqual(new Set([C]));
    expect(node.blocks.filter(({ to }) => to === B)).toEqual([]);
  });

  it("A missing announced block is requested by a graft from one announcer after the other", () => {
    for (const peer of [B, C]) announce(peer, first);
    node.pass(GRAFT_AFTER_MS - 1);
    expect(node.grafts).toEqual([]);
    node.pass(1);
    expect(node.grafts).toEqual([B]);
    node.pass(2 * GRAFT_AFTER_MS);
    expect(node.grafts).toEqual([B, C]);
  });

  it("Only announced blocks that are still missing are requested by a graft", () => {
    announce(B, first);
    node.block(A, first);
    node.hold([second]);
    node.pass(2 * GRAFT_AFTER_MS);
    expect(node.grafts).toEqual([]);
    announce(C, naiveChild(genesis, root, { time: first.block.header.time + 1 }));
    node.pass(2 * GRAFT_AFTER_MS);
    expect(node.grafts).toEqual([C]);
    expect(node.arrivals).toEqual([[A, first.id]]);
  });

  it("A peer that announces blocks without sending them is asked less and less often", () => {
    announce(B, first);
    const asked: number[] = [];
    for (let at = 0; at < 20_000; at += GRAFT_AFTER_MS) {
      node.pass(GRAFT_AFTER_MS);
      if (node.grafts.length > asked.length) asked.push(node.now);
    }
    expect(asked.length).toBeLessThan(9);
    expect(asked.length).toBeGreaterThan(3);
  });
});

describe("orphans", () => {
  const line = grow(6);
  const [, second, third, fourth, fifth, sixth] = line as [
    NaiveBlock,
    NaiveBlock,
    NaiveBlock,
    NaiveBlock,
    NaiveBlock,
    NaiveBlock,
  ];

  it("Each sender of an orphan is asked for its lowest missing ancestor, only once", () => {
    for (const each of [fourth, fifth, sixth]) node.block(A, each);
    node.block(B, fifth);
    expect(node.requests).toEqual([A, B].map((peer) => [peer, third.id]));
    expect([
      node.sync.requests,
      node.sync.getOpenRequests().has(third.id),
      node.sync.getOpenRequests().has(fourth.id),
    ]).toEqual([1, true, false]);
  });

  it("Missing ancestors are requested one after the other until all are here", () => {
    for (const each of [fourth, fifth, sixth]) node.block(A, each);
    node.respond(A, third);
    expect(node.requests.slice(1)).toEqual([[A, second.id]]);
    node.hold(line.slice(0, 1));
    node.respond(A, second);
    expect([node.ledger.head.id, node.requests.length, node.sync.requests]).toEqual([sixth.id, 2, 0]);
    expect(node.faults).toEqual([]);
  });

  it("Each other peer is asked once if the block does not arrive", () => {
    node.block(A, fourth);
    node.pass(REQUEST_RETRY_MS - 1);
    expect(node.requests).toHaveLength(1);
    node.pass(1);
    node.pass(REQUEST_RETRY_MS);
    expect(node.requests).toEqual([A, B, C].map((peer) => [peer, third.id]));
    node.pass(REQUEST_RETRY_MS);
    expect([node.requests.length, node.sync.requests]).toEqual([3, 0]);
  });

  it("A block that arrived in another way is not requested again", () => {
    node.block(A, fourth);
    node.hold(line.slice(0, 3));
    node.pass(REQUEST_RETRY_MS);
    expect([node.requests.length, node.sync.requests]).toEqual([1, 0]);
  });

  /** Block number `n` with an unknown parent of its own. */
  const lone = (n: number): NaiveBlock =>
    naiveChild(genesis, naiveChild(genesis, root, { view: 2, time: root.block.header.time + 1 + n }));

  it("A peer that causes too many requests loses its own oldest ones", () => {
    node.block(B, fourth);
    for (let i = 0; i <= REQUESTS_PER_PEER; i++) node.block(A, lone(i));
    expect([node.requests.length, node.sync.requests]).toEqual([REQUESTS_PER_PEER + 2, REQUESTS_PER_PEER + 1]);
    const asked = [third.id, lone(0).block.header.parent, lone(1).block.header.parent].map((id) =>
      node.sync.getOpenRequests().has(id),
    );
    expect(asked).toEqual([true, false, true]);
  });

  it("A request that two peers have caused stays when one of them loses it", () => {
    node.block(A, fourth);
    node.block(B, fifth);
    for (let i = 0; i <= REQUESTS_PER_PEER; i++) node.block(A, lone(i));
    expect(node.sync.getOpenRequests().has(third.id)).toBe(true);
    for (let i = 0; i <= REQUESTS_PER_PEER; i++) node.block(B, lone(i + 100));
    expect(node.sync.getOpenRequests().has(third.id)).toBe(false);
  });

  it("Each time that the engine wants a block, one more producer is asked, whoever was asked before", () => {
    node.voters = [B, C];
    node.block(A, fourth);
    for (let i = 0; i < 3; i++) node.sync.requestBlock(fourth.id);
    expect(node.requests).toEqual([A, B, C].map((peer) => [peer, third.id]));
  });

  it("Each uncommitted block of a slow branch is announced once to the other producers", () => {
    node.voters = [B];
    node.hold(line.slice(0, 4));
    node.announcements.length = 0;
    for (const { id } of [third, third, fourth]) node.sync.announceExecutingBlocks(node.ledger.get(id), 1);
    expect(node.announcements).toEqual(line.slice(1, 4).map(({ id }) => [B, id]));
  });

  it("Overdue blocks are requested together from two announcers, from the third one later, and from nobody twice", () => {
    node.voters = [A, B, C];
    const blocks = grow(2 * REQUESTS_PER_PEER, 2);
    for (const peer of [A, ...node.voters]) for (const block of blocks) node.announce(peer, block);
    const of = (...peers: string[]) => peers.flatMap((peer) => blocks.map(({ id }) => [peer, id]));
    const passing = (ms: number) => (node.pass(ms), node.requests.splice(0));
    expect(passing(GRAFT_AFTER_MS - 1)).toEqual([]);
    expect(passing(1)).toEqual(of(A, B));
    expect(passing(GRAFT_AFTER_MS)).toEqual(of(C));
    expect(passing(REQUEST_RETRY_MS)).toEqual([]);
  });

  it("Announced blocks that never come do not keep the same announcer from being asked for others", () => {
    node.voters = [B];
    for (const block of grow(ANNOUNCED_BLOCKS_MAX, 2)) node.announce(B, block);
    node.pass(GRAFT_AFTER_MS);
    node.announce(B, third);
    node.pass(GRAFT_AFTER_MS);
    expect(node.requests.slice(ANNOUNCED_BLOCKS_MAX)).toEqual([[B, third.id]]);
  });

  it("Only the newest announcements of a producer are remembered, and none of a follower or of a peer that has left", () => {
    node.voters = [A, B];
    const blocks = grow(ANNOUNCED_BLOCKS_MAX + 1, 2);
    for (const peer of [A, B, C]) for (const block of blocks) node.announce(peer, block);
    node.sync.onPeerDown(A);
    node.pass(GRAFT_AFTER_MS);
    expect(node.requests).toEqual(blocks.slice(1).map(({ id }) => [B, id]));
  });

  it("An announced block is requested although it is here as an orphan, which its sender could evict", () => {
    node.voters = [B];
    node.block(A, fourth);
    node.announce(B, fourth);
    node.pass(GRAFT_AFTER_MS);
    expect(node.requests).toContainEqual([B, fourth.id]);
  });

  it("An announcer's answer is taken, however many other requests it has got since", () => {
    node.voters = [B];
    node.announce(B, third);
    node.pass(GRAFT_AFTER_MS);
    for (let i = 0; i <= REQUEST_HISTORY_MAX + REQUESTS_PER_PEER; i++) node.block(B, lone(i));
    expect(node.sync.wasRequested(third.id)).toBe(true);
  });

  it("An announced block is requested when it is overdue, although the first and the last one have arrived", () => {
    node.voters = [B];
    for (const block of line.slice(0, 4)) node.announce(B, block);
    node.pass(GRAFT_AFTER_MS - 1);
    for (const block of [fourth, ...line.slice(0, 1)]) node.block(A, block);
    node.sync.onHeadMoved();
    expect(node.sync.deadline).toBe(GRAFT_AFTER_MS);
    node.pass(1);
    expect(node.requests.filter(([to]) => to === B)).toEqual(line.slice(1, 4).map(({ id }) => [B, id]));
  });

  it("An answer causes no request for an announced block that is not overdue", () => {
    node.voters = [B];
    const [first, second] = line as [NaiveBlock, NaiveBlock];
    node.announce(B, first);
    node.pass(GRAFT_AFTER_MS);
    node.announce(B, second);
    node.respond(B, first);
    expect(node.requests).toEqual([[B, first.id]]);
  });

  it("Followers that were asked for a block do not count as producers that announced it", () => {
    node.voters = [C];
    for (const peer of [A, B]) node.block(peer, fourth);
    for (const block of line.slice(1, 3)) node.announce(C, block);
    node.pass(GRAFT_AFTER_MS);
    expect(node.requests).toContainEqual([C, third.id]);
  });

  it("A late answer is no fault, however many requests another peer has caused since", () => {
    for (const peer of [A, B]) node.block(peer, fourth);
    node.respond(A, third);
    for (let i = 0; i <= REQUEST_HISTORY_MAX + REQUESTS_PER_PEER; i++) node.block(A, lone(i));
    expect(node.sync.wasRequested(third.id)).toBe(true);
  });

  it("The engine's block requests have a quota of their own", () => {
    for (const peer of [A, B, C]) for (let i = 0; i < REQUESTS_PER_PEER; i++) node.block(peer, lone(i));
    node.sync.requestBlock(third.id);
    for (let i = 0; i <= REQUESTS_PER_PEER; i++) node.block(A, lone(i + 100));
    expect(node.sync.getOpenRequests().has(third.id)).toBe(true);
    for (let i = 0; i < ENGINE_REQUESTS_MAX; i++) node.sync.requestBlock(`wanted ${i}`);
    // The last one has to wait until others have arrived.
    const last = `wanted ${ENGINE_REQUESTS_MAX - 1}`;
    expect([third.id, "wanted 0", last].map((id) => node.sync.getOpenRequests().has(id))).toEqual([true, true, false]);
    expect(node.requests.at(-1)).toEqual([A, `wanted ${ENGINE_REQUESTS_MAX - 2}`]);
  });

  it("The answer to a request that was given up is still taken, and those of other peers may follow", () => {
    node.block(A, fourth);
    for (let i = 0; i < 3; i++) node.pass(REQUEST_RETRY_MS);
    expect([node.sync.requests, node.sync.wasRequested(third.id)]).toEqual([0, true]);
    node.hold(line.slice(0, 2));
    node.respond(C, third);
    expect([node.ledger.head.id, node.sync.wasRequested(third.id)]).toEqual([fourth.id, true]);
  });

  it("Requests that disconnected peers have caused continue, under one shared quota", () => {
    node.block(A, fourth);
    node.sync.onPeerDown(A);
    node.pass(REQUEST_RETRY_MS);
    expect(node.requests.slice(1)).toEqual([[B, third.id]]);
    for (let life = 0; life < 3; life++) {
      const fresh = `fresh key ${life}`;
      node.sync.onPeerUp(fresh);
      for (let i = 0; i < REQUESTS_PER_PEER; i++) node.block(fresh, lone(life * 100 + i));
      node.sync.onPeerDown(fresh);
    }
    expect([node.sync.requests, node.sync.getOpenRequests().has(third.id)]).toEqual([REQUESTS_PER_PEER, false]);
  });

  it("A response that nobody requested is ignored", () => {
    node.respond(A, line[0] as NaiveBlock);
    expect(node.ledger.head.height).toBe(0);
  });
});

describe("waiting for a peer's better chain", () => {
  const theirs = grow(2, 5);
  const head = theirs[1] as NaiveBlock;

  it("After a timeout the peer is asked for its head, although other blocks arrived", () => {
    node.hello(A, head);
    expect(node.sync.getConnections().get(A)?.phase).toBe("initLow");
    node.now = SEARCH_STALL_MS - 1;
    node.hold(grow(1));
    node.sync.onHeadMoved();
    node.sync.tick();
    expect(node.requests).toEqual([]);
    node.pass(1);
    expect(node.requests).toEqual([[A, head.id]]);
    // After the peer's head has arrived, its missing parent is requested.
    node.respond(A, head);
    expect(node.requests.slice(1)).toEqual([[A, theirs[0]?.id]]);
    node.respond(A, theirs[0] as NaiveBlock);
    expect(node.ledger.head.id).toBe(head.id);
  });

  it("No block is requested that is here already, for example as an orphan", () => {
    node.hello(A, head);
    node.block(B, head);
    node.requests.length = 0;
    node.pass(SEARCH_STALL_MS);
    expect(node.requests.filter(([, id]) => id === head.id)).toEqual([]);
  });
});

/** Node with a chain of `length` blocks, to which three peers connect. */
function nodeWith(length: number): Node {
  const made = new Node();
  made.hold(grow(length));
  for (const peer of [A, B, C]) made.sync.onPeerUp(peer);
  return made;
}

it("Interrupted pushes continue for every peer, as long as the budget allows", () => {
  node = nodeWith(2 * PUSH_BLOCKS_MAX + 1);
  for (const peer of [A, B]) node.hello(peer, root);
  const sentTo = (): number[] => [A, B, C].map((peer) => node.blocks.filter(({ to }) => to === peer).length);
  expect(sentTo()).toEqual([PUSH_BLOCKS_MAX, PUSH_BLOCKS_MAX, 0]);
  // The budgets have room for one more block to A and none to B, after the requested block.
  node.bytesABlock = SEND_BUDGET_BYTES;
  node.sync.onMessage(B, { kind: "blockRequest", id: STORED.id });
  expect([node.sync.resumeBlockStreams(), sentTo()]).toEqual([false, [PUSH_BLOCKS_MAX + 1, PUSH_BLOCKS_MAX + 1, 0]]);
  node.bytesABlock = 1;
  node.sync.onDrained(A, SEND_BUDGET_BYTES);
  expect([node.sync.resumeBlockStreams(), sentTo()]).toEqual([
    false,
    [2 * PUSH_BLOCKS_MAX + 1, PUSH_BLOCKS_MAX + 1, 0],
  ]);
});

it("More work is reported while a peer lacks blocks and has budget", () => {
  node = nodeWith(2 * PUSH_BLOCKS_MAX + 1);
  node.hello(A, root);
  expect([node.sync.resumeBlockStreams(), node.sync.resumeBlockStreams(), node.sync.resumeBlockStreams()]).toEqual([
    true,
    false,
    false,
  ]);
  expect(node.blocks).toHaveLength(2 * PUSH_BLOCKS_MAX + 1);
});
