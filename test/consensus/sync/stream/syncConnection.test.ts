import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Block } from "../../../../chain/block/block.ts";
import type { BlockNode } from "../../../../chain/blockNode.ts";
import { type BlockRef, compareBlockRefs } from "../../../../chain/block/header.ts";
import type { Hello } from "../../../../consensus/sync/streamMessages.ts";
import { BestChain, type BlockLog, type RawBlock } from "../../../../consensus/sync/bestChain.ts";
import { SyncConnection } from "../../../../consensus/sync/stream/syncConnection.ts";
import {
  IDLE_HELLO_MS,
  PUSH_BLOCKS_MAX,
  SEARCH_STALL_MS,
  SEND_BUDGET_BYTES,
  SYNC_LIMITS,
} from "../../../../consensus/sync/constants.ts";
import { fromUtf8, utf8 } from "../../../../base/bytes.ts";
import { makeLedger, settle } from "../../../fixtures/memoryLedger.ts";
import { lineOf, type NaiveBlock, naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";
import { cases } from "../../../fixtures/cases.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);

type Message = { readonly hello: Hello } | { readonly block: RawBlock };

/** Node with one connection. It does the work of the replica around the connection, without disk and signatures. */
class Peer {
  readonly ledger = makeLedger(genesis).ledger;
  /** Irreversible blocks by height, like chain.db. */
  readonly stored: Block[] = [root.block];
  readonly limits = { ...SYNC_LIMITS };
  /** Height of the newest certificate. Peers that are much lower count as far behind. */
  anchorHeight = 0;
  /** Height up to which the node has a certificate, while it pulls ranges. */
  provableHeight = Number.POSITIVE_INFINITY;
  readonly chain = new BestChain(this.ledger, this.#log(), () => this.anchorHeight, this.limits, {
    getHighestPrepared: () => undefined,
    isCertifiedFinal: true,
    readPrepareQcFinalizedHeight: () => undefined,
    getProvableHeight: () => this.provableHeight,
  });
  readonly outgoing: Message[] = [];
  readonly blocksSent: string[] = [];
  /** Whether the link is active at this end. */
  isActive = true;
  readonly announced: string[] = [];
  conflicts = 0;
  answerBytes = 1;
  certified: string | undefined;
  connection = this.#connect();

  #connect(): SyncConnection {
    const output = {
      sendHello: (hello: Hello) => void this.outgoing.push({ hello }),
      sendBlock: (block: RawBlock, requested: boolean) => {
        if (requested) return this.answerBytes;
        this.outgoing.push({ block });
        this.blocksSent.push(block.id);
        return 1;
      },
      announce: ({ id }: BlockRef) => void this.announced.push(id),
      getNewestCertificate: () => (this.certified === this.ledger.committed.id ? utf8(this.certified) : undefined),
      isStreamingLink: () => this.isActive,
      isBlockKnown: (id: string) => this.ledger.get(id) !== undefined,
      wouldDropStreamedBlocks: () => false,
      onFinalityConflict: () => {
        this.conflicts++;
      },
    };
    return new SyncConnection(this.chain, output, 0);
  }

  /** Takes bytes from the budget, by an answer to a request. */
  spend(bytes: number): void {
    this.answerBytes = bytes;
    this.connection.onBlockRequest(this.ledger.head.id);
  }

  hold(block: NaiveBlock): void {
    const outcome = this.ledger.add(block.block);
    expect(["added", "known"]).toContain(outcome.kind);
    this.#settle();
  }

  /** Takes a certificate of a block. It has an effect as soon as the block is here. */
  certify(id: string): void {
    if (id === root.id) return;
    this.certified = id;
    this.#settle();
  }

  /** Produces a block on the head. */
  produce(view: number): NaiveBlock | undefined {
    return view < this.ledger.head.view ? undefined : this.#producedOn(view);
  }

  receive(message: Message, now: number): void {
    if ("hello" in message) {
      const certificate = message.hello.certificate && fromUtf8(message.hello.certificate);
      if (certificate !== undefined && message.hello.certified.height > this.ledger.oldest.height)
        this.certify(certificate);
      return this.connection.onHello(message.hello, now);
    }
    const { id, view, height } = message.block;
    this.connection.onBlock({ id, view, height }, now);
    const outcome = this.ledger.add(naiveOf(id).block);
    // A block of a branch that lost while the block was on its way is useless, but the peer made no mistake.
    const isLate = !lineOf(naiveOf(id)).some((each) => each.id === this.ledger.oldest.id);
    const expected = isLate ? ["stale", "orphan"] : ["added", "known"];
    expect(expected, "a block sent by a correct node is of use, its parent is there").toContain(outcome.kind);
    this.#settle();
  }

  #settle(): void {
    const node = this.certified === undefined ? undefined : this.ledger.get(this.certified);
    if (node !== undefined) expect(this.ledger.commit(node).ok).toBe(true);
    for (const event of settle(this.ledger)) {
      if (event.kind === "head") this.connection?.onHeadMoved(0);
      if (event.kind === "executed") this.#release(event.nodes);
    }
  }
  #release(nodes: readonly BlockNode[]): void {
    const last = nodes.at(-1) as BlockNode;
    for (const each of nodes) this.stored[each.height] = each.block;
    this.connection?.onBeforePrune(last);
    this.ledger.pruneBelow(last);
  }
  #producedOn(view: number): NaiveBlock {
    const parent = naiveOf(this.ledger.head.id);
    const block = remember(naiveChild(genesis, parent, { view, time: parent.block.header.time + 1 + (view % 7) }));
    this.hold(block);
    return block;
  }
  #log(): BlockLog {
    const rawAt = (height: number): RawBlock | undefined => {
      const block = this.stored[height];
      return block && { ...block, height, view: block.header.view };
    };
    const heightOf = (id: string): number | undefined => {
      const height = this.stored.findIndex((block) => block.id === id);
      return height === -1 ? undefined : height;
    };
    return {
      getIdAt: (height) => this.stored[height]?.id,
      getHeight: heightOf,
      getBlockAt: rawAt,
      findChangeProof: () => undefined,
      getById: (id) => rawAt(heightOf(id) ?? -1),
    };
  }
}

/** Blocks of these tests by id, with one object for each id. */
const made = new Map<string, NaiveBlock>([[root.id, root]]);
function naiveOf(id: string): NaiveBlock {
  return made.get(id) as NaiveBlock;
}
function remember(block: NaiveBlock): NaiveBlock {
  const known = made.get(block.id) ?? block;
  made.set(known.id, known);
  return known;
}

/** Both ends of one link, which delivers messages in order. */
class Pair {
  readonly left = new Peer();
  readonly right = new Peer();
  now = 0;
  delivered = 0;
  committed = root;

  open(): void {
    this.left.connection.open();
    this.right.connection.open();
  }
  deliver(from: Peer): boolean {
    const message = from.outgoing.shift();
    if (message === undefined) return false;
    this.delivered++;
    (from === this.left ? this.right : this.left).receive(message, this.now);
    return true;
  }
  /** Continues an interrupted push, like the next step of a replica. */
  pushOn(peer: Peer): boolean {
    const { hasMore } = peer.connection;
    if (hasMore) peer.connection.pushBlocks();
    return hasMore;
  }
  /** Delivers messages until none is left. */
  run(): void {
    const { left, right } = this;
    while (this.deliver(left) || this.deliver(right) || this.pushOn(left) || this.pushOn(right))
      expect(this.delivered, "the two talk for ever").toBeLessThan(3_000);
  }
  expectSame(): void {
    const { left, right } = this;
    expect(left.ledger.head.id).toBe(right.ledger.head.id);
    expect([left.connection.phase, right.connection.phase]).toEqual(["idle", "idle"]);
    expect([left.conflicts, right.conflicts]).toEqual([0, 0]);
    for (const peer of [left, right])
      expect(new Set(peer.blocksSent).size, "each block crosses a link once").toBe(peer.blocksSent.length);
  }
}

/** Makes `length` blocks of one view on `from`. */
function grow(from: NaiveBlock, length: number, view: number): NaiveBlock[] {
  const line: NaiveBlock[] = [];
  for (let parent = from; line.length < length; parent = line.at(-1) as NaiveBlock)
    line.push(remember(naiveChild(genesis, parent, { view })));
  return line;
}
function pairOf(left: readonly NaiveBlock[], right: readonly NaiveBlock[]): Pair {
  const pair = new Pair();
  for (const each of left) pair.left.hold(each);
  for (const each of right) pair.right.hold(each);
  return pair;
}

const EVENTS = [
  "deliverLeft",
  "deliverLeft",
  "deliverRight",
  "deliverRight",
  "produceLeft",
  "produceRight",
  "certify",
] as const;
interface Branch {
  readonly from: number;
  readonly length: number;
  readonly step: number;
  readonly holders: number;
}
interface Event {
  readonly kind: (typeof EVENTS)[number];
  readonly n: number;
}

describe("two nodes with different chains (docs/design/protocol.md, section 3)", () => {
  const event = fc.record({
    kind: fc.constantFrom(...EVENTS),
    n: fc.nat(100),
  });
  const branches = fc.array(
    fc.record({
      from: fc.nat(100),
      length: fc.integer({ min: 1, max: 40 }),
      step: fc.nat(2),
      holders: fc.integer({ min: 1, max: 3 }),
    }),
    { minLength: 1, maxLength: 4 },
  );

  /** Gives both nodes the blocks of `shape`, and then applies the events in order. */
  function play(shape: readonly Branch[], events: readonly Event[]): Pair {
    const pair = new Pair();
    const blocks: NaiveBlock[] = [root];
    let view = 1;
    for (const { from, length, step, holders } of shape) {
      const parent = blocks[from % blocks.length] as NaiveBlock;
      view = Math.max(view, parent.view) + step;
      const line = grow(parent, length, view);
      blocks.push(...line);
      const whole = lineOf(line.at(-1) as NaiveBlock)
        .reverse()
        .slice(1);
      if (holders & 1) for (const each of whole) pair.left.hold(each);
      if (holders & 2) for (const each of whole) pair.right.hold(each);
    }
    pair.open();
    for (const { kind, n } of events) {
      if (kind === "deliverLeft") pair.deliver(pair.left);
      else if (kind === "deliverRight") pair.deliver(pair.right);
      else if (kind === "certify") certifyOne(pair, n);
      else (kind === "produceLeft" ? pair.left : pair.right).produce(++view);
    }
    pair.run();
    return pair;
  }

  it("Both nodes reach the same head without a timeout, and no block is sent twice", async () => {
    const events = fc.array(
      event.filter(({ kind }) => kind !== "certify"),
      { maxLength: 60 },
    );
    await fc.assert(
      fc.property(branches, events, (shape, chosen) => play(shape, chosen).expectSame()),
      { numRuns: cases(100) },
    );
  });

  it("Both nodes reach the same head if only one knows that a block is irreversible [H2]", async () => {
    const learns = fc.property(branches, fc.array(event, { maxLength: 60 }), (shape, chosen) => {
      const pair = play(shape, chosen);
      pair.now += IDLE_HELLO_MS;
      for (const peer of [pair.left, pair.right]) peer.connection.tick(pair.now);
      pair.run();
      pair.expectSame();
      expect(lineOf(naiveOf(pair.left.ledger.head.id))).toContain(pair.committed);
    });
    // The right node has the better head, but the left node knows that its own branch is irreversible. The right node
    // must wait for that branch.
    const outranked: [Branch[], Event[]] = [
      [
        { from: 0, length: 1, step: 0, holders: 1 },
        { from: 1, length: 3, step: 0, holders: 2 },
      ],
      ["deliverRight", "produceLeft", "certify", "produceRight"].map((kind) => ({ kind, n: 0 }) as Event),
    ];
    // The right node streams a block of a later view, and then leaves that branch. The left node must not wait for it.
    const abandoned: [Branch[], Event[]] = [
      [
        { from: 0, length: 5, step: 0, holders: 3 },
        { from: 0, length: 1, step: 1, holders: 2 },
      ],
      ["deliverRight", "deliverLeft", "deliverLeft", 8, "deliverRight", "deliverLeft", 5].map(
        (each) => (typeof each === "number" ? { kind: "certify", n: each } : { kind: each, n: 0 }) as Event,
      ),
    ];
    await fc.assert(learns, { numRuns: cases(100), examples: [outranked, abandoned] });
  });

  /** Tells one node that a block of its chain is irreversible. The block descends from the last one that was chosen. */
  function certifyOne(pair: Pair, n: number): void {
    const peer = n % 2 === 0 ? pair.left : pair.right;
    const line = lineOf(naiveOf(peer.ledger.head.id));
    const candidates = line.slice(0, line.indexOf(pair.committed) + 1);
    const chosen = candidates[(n >> 1) % candidates.length];
    if (chosen === undefined) return;
    pair.committed = chosen;
    peer.certify(chosen.id);
  }

  it("An announced block counts as the peer's head also after a hello that does not have it yet", () => {
    const line = grow(root, 25, 1);
    const pair = pairOf(line.slice(0, 5), line.slice(0, 5));
    pair.open();
    pair.run();
    pair.left.connection.onAnnouncement({ id: line[24].id, view: 1, height: 25 }, 0);
    pair.right.connection.tick(IDLE_HELLO_MS);
    pair.run();
    expect(pair.left.connection.peerHeight).toBe(25);
  });

  it("Two nodes with the same chain become idle after one matched pair of hellos [H1]", () => {
    const line = grow(root, 5, 1);
    const pair = pairOf(line, line);
    pair.open();
    pair.run();
    pair.expectSame();
    expect([pair.left.blocksSent, pair.right.blocksSent]).toEqual([[], []]);
  });

  it("A node that is ahead on the same chain streams exactly the missing blocks in order", () => {
    const line = grow(root, 30, 1);
    const pair = pairOf(line, line.slice(0, 12));
    pair.open();
    pair.run();
    pair.expectSame();
    expect(pair.left.blocksSent).toEqual(line.slice(12).map((each) => each.id));
    expect(pair.right.blocksSent).toEqual([]);
  });

  it("Of two forks only the better one is streamed, from the child of the nearest common ancestor", () => {
    const trunk = grow(root, 20, 1);
    const worse = grow(trunk[9] as NaiveBlock, 25, 2);
    const better = grow(trunk[13] as NaiveBlock, 3, 3);
    const pair = pairOf([...trunk.slice(0, 10), ...worse], [...trunk, ...better]);
    pair.open();
    pair.run();
    pair.expectSame();
    expect(pair.left.blocksSent).toEqual([]);
    expect(pair.right.blocksSent).toEqual([...trunk.slice(10, 14), ...better].map((each) => each.id));
  });

  it("A chain with a higher certified block is better than one with a higher head [H2]", () => {
    const committed = grow(root, 3, 1);
    const stray = grow(root, 8, 2);
    const pair = pairOf(committed, stray);
    pair.left.certify((committed[1] as NaiveBlock).id);
    pair.open();
    pair.run();
    pair.expectSame();
    expect(pair.right.ledger.head.id).toBe(committed[2]?.id);
  });

  it("New blocks are pushed to an idle peer at once, even across a fork switch [H3]", () => {
    const trunk = grow(root, 4, 1);
    const pair = pairOf(trunk, trunk);
    pair.open();
    pair.run();
    const pushed = pair.left.produce(2) as NaiveBlock;
    expect(pair.left.outgoing).toMatchObject([{ block: { id: pushed.id } }]);
    pair.run();
    expect(pair.right.blocksSent, "what was received is not sent back").toEqual([]);
    for (const each of grow(trunk[1] as NaiveBlock, 3, 3)) pair.right.hold(each);
    // The new head does not descend from the head of the last hello, so that a new hello precedes its blocks.
    expect(pair.right.outgoing.map((message) => Object.keys(message)[0])).toEqual(["hello", "block", "block", "block"]);
    pair.run();
    pair.expectSame();
    expect(pair.left.ledger.head.view).toBe(3);
  });

  it("Blocks of the peer that arrive here late are known to be there, with all later ones [H3]", () => {
    const trunk = grow(root, 2, 1);
    const pair = pairOf(trunk, trunk);
    pair.open();
    pair.run();
    const { left } = pair;
    const line = grow(trunk[1] as NaiveBlock, 4, 2);
    const [first, ...orphans] = line as [NaiveBlock, ...NaiveBlock[]];
    for (const { block, id, view, height } of orphans) {
      expect(left.ledger.add(block).kind).toBe("orphan");
      left.connection.onBlock({ id, view, height }, 0);
    }
    // The message that the peer has this lower block arrives late.
    const { id, view, height } = orphans[0] as NaiveBlock;
    left.connection.onBlockAcceptedLate({ id, view, height }, 0);
    left.hold(first);
    expect([left.ledger.head.id, left.blocksSent]).toEqual([orphans.at(-1)?.id, []]);
  });
});

describe("roles", () => {
  it("Roles are taken only when the peer echoes the newest hello [H1]", () => {
    const line = grow(root, 3, 1);
    const { left, right } = pairOf(line, line.slice(0, 1));
    left.connection.open();
    right.connection.open();
    const [hello] = right.outgoing as [{ hello: Hello }];
    left.connection.onHello({ ...hello.hello, echo: 0 }, 0);
    expect([left.connection.phase, left.blocksSent]).toEqual(["start", []]);
    left.connection.onHello({ ...hello.hello, echo: 99 }, 0);
    expect(left.connection.phase).toBe("start");
    left.connection.onHello({ ...hello.hello, echo: 1 }, 0);
    expect(left.blocksSent).toHaveLength(2);
  });

  it("A late older hello has no effect", () => {
    const { left, right } = pairOf(grow(root, 2, 1), []);
    left.connection.open();
    right.connection.open();
    const [hello] = right.outgoing as [{ hello: Hello }];
    left.connection.onHello({ ...hello.hello, seq: 5 }, 0);
    const before = left.outgoing.length;
    left.connection.onHello({ ...hello.hello, seq: 4, echo: 1 }, 0);
    expect([left.connection.phase, left.outgoing.length]).toEqual(["start", before]);
  });
});

describe("finality", () => {
  it("A peer with another irreversible block at the same height is reported and gets no blocks", () => {
    const [mine, theirs] = [grow(root, 3, 1), grow(root, 3, 2)];
    const pair = pairOf(mine, theirs);
    pair.left.certify((mine[1] as NaiveBlock).id);
    pair.right.certify((theirs[1] as NaiveBlock).id);
    pair.open();
    // The hellos contain no certificates, so that only their irreversible blocks show the conflict.
    for (const peer of [pair.left, pair.right]) {
      const [message] = peer.outgoing.splice(0) as [{ hello: Hello }];
      const { certificate: _, ...hello } = message.hello;
      (peer === pair.left ? pair.right : pair.left).connection.onHello({ ...hello, echo: 1 }, 0);
    }
    expect([pair.left.conflicts, pair.right.conflicts]).toEqual([1, 1]);
    expect([pair.left.blocksSent, pair.right.blocksSent]).toEqual([[], []]);
  });
});

describe("a peer that is far behind", () => {
  it("A node streams only a bounded number of irreversible blocks until it can prove them", () => {
    const chain = grow(root, 30, 1);
    const pair = pairOf([], chain);
    const { right } = pair;
    right.certify(chain[29].id);
    right.limits.farBehindBlocks = 10;
    right.provableHeight = 2;
    pair.open();
    pair.run();
    expect(right.blocksSent).toHaveLength(12);
    right.provableHeight = 30;
    right.connection.onPullFinished(0);
    pair.run();
    pair.expectSame();
  });

  it.each([
    ["", 0],
    [", also when it was nearer than it had told", 25],
  ])("A peer that has pulled from others gets a stream again%s", (_, nearer) => {
    const chain = grow(root, 40, 1);
    const pair = pairOf([], chain.slice(0, 30));
    const { left, right } = pair;
    const haveAll = (peer: Peer, height: number): void => {
      for (const block of chain.slice(peer.ledger.oldest.height, height)) peer.hold(block);
      peer.certify((chain[height - 1] ?? root).id);
    };
    for (const peer of [left, right]) peer.limits.farBehindBlocks = 10;
    haveAll(right, 30);
    right.anchorHeight = 30;
    pair.open();
    haveAll(left, nearer);
    pair.run();
    expect([right.connection.state.isPulled, right.blocksSent]).toEqual([true, []]);
    haveAll(left, 35);
    pair.run();
    expect([left.connection.phase, right.connection.state.isPulled]).toEqual(["idle", false]);
    for (const block of chain.slice(35)) right.hold(block);
    pair.run();
    pair.expectSame();
  });
});

describe("budget and time", () => {
  it("The bytes on their way never exceed the budget, and sent bytes are returned to it", () => {
    const line = grow(root, 6, 1);
    const { left, right } = pairOf(line, []);
    left.spend(SEND_BUDGET_BYTES - 2);
    left.connection.open();
    right.connection.open();
    const [hello] = right.outgoing as [{ hello: Hello }];
    left.connection.onHello({ ...hello.hello, echo: 1 }, 0);
    expect([left.blocksSent.length, left.connection.state.budgetBytes, left.connection.phase]).toEqual([
      2,
      0,
      "syncing",
    ]);
    left.connection.onDrained(3);
    expect(left.blocksSent).toHaveLength(5);
    left.connection.onDrained(2);
    expect([left.blocksSent.length, left.connection.phase]).toEqual([6, "idle"]);
  });

  /** Pair in which the left node has `length` blocks and has begun to send them to the right node, which has none. */
  function pushing(length: number): Pair & { hello: Hello } {
    const pair = pairOf(grow(root, length, 1), []);
    pair.left.connection.open();
    pair.right.connection.open();
    const [{ hello }] = pair.right.outgoing as [{ hello: Hello }];
    pair.left.connection.onHello({ ...hello, echo: 1 }, 0);
    return Object.assign(pair, { hello });
  }

  it("A push sends at most PUSH_BLOCKS_MAX blocks per step, and continues with the next step", () => {
    const { left } = pushing(2 * PUSH_BLOCKS_MAX + 5);
    const seen = [];
    for (let step = 0; step < 4; step++) {
      seen.push([left.blocksSent.length, left.connection.hasMore, left.connection.phase]);
      left.connection.pushBlocks();
    }
    expect(seen).toEqual([
      [PUSH_BLOCKS_MAX, true, "syncing"],
      [2 * PUSH_BLOCKS_MAX, true, "syncing"],
      [2 * PUSH_BLOCKS_MAX + 5, false, "idle"],
      [2 * PUSH_BLOCKS_MAX + 5, false, "idle"],
    ]);
  });

  it("A push waits when the budget is used up, until the link has sent something", () => {
    const { left } = pushing(2 * PUSH_BLOCKS_MAX);
    left.spend(SEND_BUDGET_BYTES);
    left.connection.pushBlocks();
    expect([left.blocksSent.length, left.connection.hasMore]).toEqual([PUSH_BLOCKS_MAX, false]);
    left.connection.onDrained(SEND_BUDGET_BYTES);
    expect(left.blocksSent).toHaveLength(2 * PUSH_BLOCKS_MAX);
  });

  it("A push has nothing to do if the peer has the better chain by now", () => {
    const { left, hello } = pushing(2 * PUSH_BLOCKS_MAX);
    const head = naiveChild(genesis, root, { view: 9 });
    left.connection.onHello({ ...hello, seq: 2, echo: 1, head: { view: 9, height: 1, id: head.id } }, 0);
    expect([left.connection.phase, left.connection.hasMore]).toEqual(["initLow", false]);
    left.connection.pushBlocks();
    expect(left.blocksSent).toHaveLength(PUSH_BLOCKS_MAX);
  });

  /** Pair in which the left node waits for the better chain of the right node. */
  function waiting(): Pair {
    const pair = pairOf(grow(root, 1, 1), grow(root, 2, 3));
    pair.left.connection.open();
    pair.right.connection.open();
    const [{ hello }] = pair.right.outgoing as [{ hello: Hello }];
    pair.left.connection.onHello({ ...hello, echo: 1 }, 0);
    expect(pair.left.connection.phase).toBe("initLow");
    return pair;
  }

  it("Only a node that waits for a better chain asks for the peer's head after a timeout", () => {
    const { left, right } = waiting();
    expect(left.connection.tick(SEARCH_STALL_MS - 1)).toBeUndefined();
    expect(left.connection.tick(SEARCH_STALL_MS)).toMatchObject({ view: 3, height: 2, id: right.ledger.head.id });
    const pair = pairOf([], []);
    pair.open();
    expect(pair.left.connection.tick(SEARCH_STALL_MS)).toBeUndefined();
    pair.run();
    expect(pair.left.connection.tick(SEARCH_STALL_MS + IDLE_HELLO_MS)).toBeUndefined();
  });

  it("The requested block is the peer's own head, not a block that was sent to the peer", () => {
    const pair = pairOf(grow(root, 1, 1), grow(root, 2, 3));
    const { left, right } = pair;
    left.hold(naiveChild(genesis, naiveOf(left.ledger.head.id), { view: 9 }));
    left.connection.open();
    right.connection.open();
    const [{ hello }] = right.outgoing as [{ hello: Hello }];
    left.connection.onHello({ ...hello, head: hello.certified, locator: [], echo: 1 }, 0);
    expect(left.blocksSent).toContain(left.ledger.head.id);
    // The peer has committed a branch of its own since its first hello.
    const { view, height, id } = right.ledger.head;
    const committed = { view, height: height - 1, id: right.chain.getIdAt(height - 1) as string };
    left.connection.onHello({ ...hello, seq: 2, echo: 1, head: { view, height, id }, certified: committed }, 0);
    expect(left.connection.phase).toBe("initLow");
    expect(left.connection.tick(SEARCH_STALL_MS)).toEqual({ view, height, id });
  });

  it("Blocks from others do not extend the timeout of a waiting node, but that of an idle connection", () => {
    const { left } = waiting();
    left.connection.onHeadMoved(SEARCH_STALL_MS / 2);
    expect([left.connection.phase, left.connection.deadline]).toEqual(["initLow", SEARCH_STALL_MS]);
    const pair = pairOf([], []);
    pair.open();
    pair.run();
    pair.left.connection.onHeadMoved(SEARCH_STALL_MS / 2);
    expect(pair.left.connection.deadline).toBe(SEARCH_STALL_MS / 2 + IDLE_HELLO_MS);
  });

  it("A node that only has to execute the peer's blocks keeps waiting", () => {
    const line = grow(root, 4, 1);
    const { left, right } = pairOf(line.slice(0, 2), line);
    left.connection.open();
    right.connection.open();
    const [{ hello }] = right.outgoing as [{ hello: Hello }];
    left.connection.onHello({ ...hello, echo: 1 }, 0);
    const said = left.outgoing.length;
    for (const { block } of line.slice(2)) {
      left.connection.onBlock({ view: 1, height: block.header.height, id: block.id }, 0);
      expect(left.ledger.add(block).kind).toBe("added");
    }
    const committed = left.ledger.get((line[1] as NaiveBlock).id) as BlockNode;
    expect(left.ledger.commit(committed).ok).toBe(true);
    left.connection.onHeadMoved(0);
    expect([left.connection.phase, left.outgoing.length]).toEqual(["initLow", said]);
    // One more block arrives, and is not executed yet when the peer's head is.
    settle(left.ledger);
    const [next] = grow(line[3] as NaiveBlock, 1, 1) as [NaiveBlock];
    left.connection.onBlock({ view: 1, height: 5, id: next.id }, 0);
    expect(left.ledger.add(next.block).kind).toBe("added");
    left.connection.onHeadMoved(0);
    expect([left.connection.phase, left.outgoing.length]).toEqual(["idle", said]);
  });

  it("A hello that the peer's stream has passed is answered by repeating the last hello", () => {
    const line = grow(root, 20, 1);
    const { left } = pairOf(line.slice(0, 5), []);
    left.connection.open();
    for (const { block } of line.slice(5))
      left.receive({ block: { ...block, height: block.header.height, view: 1 } }, 0);
    const { view, height, id } = { view: 1, height: 12, id: (line[11] as NaiveBlock).id };
    const genesisRef = { view: 0, height: 0, id: root.id };
    const described = { certified: genesisRef, locator: [{ height, id }] };
    const hello: Hello = { seq: 7, echo: 1, head: { view, height, id }, ...described };
    left.connection.onHello(hello, 0);
    const hellos = left.outgoing.flatMap((each) => ("hello" in each ? [each.hello] : []));
    expect(hellos.map(({ seq, echo }) => [seq, echo])).toEqual([
      [1, 0],
      [1, 7],
    ]);
    expect(left.connection.phase).toBe("idle");
  });

  it("A new hello follows after a time without progress, soon while searching and later when idle", () => {
    const { left } = pairOf([], []);
    left.connection.open();
    expect(left.connection.deadline).toBe(SEARCH_STALL_MS);
    left.connection.tick(SEARCH_STALL_MS - 1);
    expect(left.outgoing).toHaveLength(1);
    left.connection.tick(SEARCH_STALL_MS);
    expect(left.outgoing.map((each) => "hello" in each && each.hello.seq)).toEqual([1, 2]);
    const pair = pairOf([], []);
    pair.open();
    pair.run();
    expect(pair.left.connection.deadline).toBe(IDLE_HELLO_MS);
  });

  it("The peer's head is the greatest known one, including announced blocks", () => {
    const line = grow(root, 4, 1);
    const { left, right } = pairOf(line.slice(0, 1), []);
    right.connection.open();
    const [hello] = right.outgoing as [{ hello: Hello }];
    expect(left.connection.peerHeight).toBeUndefined();
    left.connection.onHello(hello.hello, 0);
    expect([left.connection.peerHead?.height, left.connection.peerHeight]).toEqual([0, 0]);
    const refs = line.map(({ id, view, height }) => ({ id, view, height }));
    left.connection.onBlock(refs[2] as (typeof refs)[0], 0);
    expect(left.connection.peerHead).toEqual(refs[2]);
    expect(compareBlockRefs(refs[2] as (typeof refs)[0], refs[0] as (typeof refs)[0])).toBeGreaterThan(0);
    left.connection.onAnnouncement(refs[3] as (typeof refs)[0], 0);
    expect(left.connection.peerHeight).toBe(4);
  });
});
