import { describe, expect, it } from "vitest";
import { type Block, encodeBlockParts } from "../../../../chain/block/block.ts";
import { encodeList } from "../../../../chain/block/byteList.ts";
import { encodeProducerChange } from "../../../../chain/producers/producerChange.ts";
import { type SignatureClaim, computeSigningDigest } from "../../../../chain/block/signing.ts";
import { encodeTransaction } from "../../../../chain/block/transaction.ts";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import { ENGINE_RULES, RULES_VERSION } from "../../../../chain/versions.ts";
import { certificateMessage } from "../../../../consensus/certificate.ts";
import { createEngineAdapter } from "../../../../consensus/engines/engineAdapters.ts";
import { encodeTransactionForward } from "../../../../consensus/mempool/messages.ts";
import { encodeSigned, encodeVotes } from "../../../../consensus/messages/engineMessages.ts";
import { encodeReadIndexReply, READ_MESSAGES } from "../../../../consensus/reads/messages.ts";
import {
  encodeCertificatePayload,
  encodeRangeResponsePayload,
  SYNC_MESSAGES,
} from "../../../../consensus/sync/messages.ts";
import {
  BLOCK_PREFIX,
  BLOCK_RESPONSE_PREFIX,
  type Hello,
  STREAM_MESSAGES,
} from "../../../../consensus/sync/streamMessages.ts";
import { PROOF_STEPS_MAX } from "../../../../consensus/sync/catchUpProof.ts";
import { PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import type { Lane, PeerKey } from "../../../../net/types.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { encodeAddressRecords, makeAddressRecord } from "../../../../net/transport/addressMessages.ts";
import { encodeRouteUpdates, encodeSeqno } from "../../../../net/transport/routeMessages.ts";
import { RoutedTransport } from "../../../../net/transport/routedTransport.ts";
import { concatBytes, EMPTY_BYTES, utf8 } from "../../../../base/bytes.ts";
import { err } from "../../../../base/result.ts";
import type { FaultClass } from "../../../../consensus/protocol/faults.ts";
import { STEPS_PER_MS } from "../../../../chain/execution/isolationLimits.ts";
import { WORK_FEES, PeerWorkLimiter } from "../../../../consensus/peers/peerWorkLimiter.ts";
import { VerifiedSignatures } from "../../../../consensus/protocol/verifiedSignatures.ts";
import { Inbox, SIGNATURE_QUEUE_LIMITS } from "../../../../consensus/replica/inbox/inbox.ts";
import {
  fakeSignature,
  idOf,
  KEYS,
  makeTransaction,
  type NaiveBlock,
  naiveChild,
  naiveGenesis,
  START_TIME,
  testGenesis,
} from "../../../fixtures/naiveChain.ts";
import { VerifiedTransactions } from "../../../../consensus/mempool/verifiedTransactions.ts";
import { StreamValidator } from "../../../../consensus/sync/streamValidator.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
/** The first three are producers. */
const [SELF, A, B, STRANGER] = KEYS as [string, string, string, string];
const LANES: Lane[] = ["urgent", "bulk"];

type Content = { readonly kind: string } & Record<string, unknown>;

/** An inbox, and as much of the parts around it as it asks. */
class Node {
  /** Ids of blocks that the node has, of those that are in the ledger, and of those that it has asked for. */
  readonly known = new Set<string>();
  readonly inLedger = new Set<string>();
  readonly requested = new Set<string>();
  readonly knownTransactions = new Set<string>();
  /** Peers that have sent no hello. */
  readonly strangers = new Set<string>();
  /** The last block that each peer has streamed. */
  readonly lastReceived = new Map<PeerKey, { readonly id: string; readonly height: number }>();
  /** Peers that were asked for a range. */
  readonly rangesOwed = new Set<string>([STRANGER]);
  isProofDue = true;
  certifiedHeight = 0;
  addressesAt = 0;
  duplicates = 0;
  readonly faults: [PeerKey, FaultClass][] = [];
  /** Blocks whose attachments could not be checked when they came. */
  readonly unchecked: string[] = [];
  readonly batches: { readonly batch: number; readonly claims: readonly SignatureClaim[] }[] = [];
  /** The messages that the parts were given, with their senders. */
  readonly delivered: { readonly from: PeerKey; readonly content: Content }[] = [];
  readonly disconnected: [PeerKey, string][] = [];
  /** Blocks that were dropped unchecked, with their senders. */
  readonly dropped: [PeerKey, string][] = [];
  /** Messages that were passed on to others. */
  readonly forwarded: {
    readonly to: PeerKey;
    readonly source: PeerKey;
    readonly destinations: readonly PeerKey[];
    readonly payload: Uint8Array;
  }[] = [];

  readonly adapter = { ...createEngineAdapter(genesis, "00".repeat(32)) };
  readonly ledger = {
    oldest: { height: 0 },
    committed: { height: 0 },
    head: { setsAfter: { current: {}, members: [SELF, A, B] } },
    isProducer: (key) => genesis.configuration.producers.includes(key),
    get: (id) => (this.inLedger.has(id) ? {} : undefined),
    producerSets: { findProducerSets: () => undefined, findKnownProducerSets: () => undefined },
    nextVersions: { rules: RULES_VERSION, application: 1 },
    findTransaction: () => undefined,
    isVoter: () => true,
  };
  readonly effects = {
    isDiskBehind: false,
    sentFrames: 0,
    sentBytes: 0,
    add: ({ batch, claims }) => void this.batches.push({ batch, claims }),
    disconnect: (peer, reason) => void this.disconnected.push([peer, reason]),
  };
  readonly engine = {
    state: { status: "leader", leader: undefined },
    bft: {
      isNewVote: (_, { vote }) => vote.height > this.ledger.oldest.height,
      isVoteBeyondQuorum: () => false,
      onVotes: (votes) => this.#got(votes.signer, "votes", { votes }),
    },
    onMessage: (message) => this.#got(message.signer, "consensus", { message }),
  };
  readonly transport = new RoutedTransport({
    self: SELF,
    now: () => START_TIME,
    isRoutedDestination: this.ledger.isProducer,
    isVoter: this.ledger.isProducer,
    signSeqno: () => fakeSignature(SELF),
    onRouteLost: () => undefined,
    takesRouteDigests: () => true,
    onLinkStateChanged: () => undefined,
    isLeaderBroadcast: () => true,
    needsRedundantRoutes: () => false,
    send: (to, _, parts) => {
      const decoded = decodeEnvelope(concatBytes(...parts));
      if (decoded !== undefined) this.forwarded.push({ to, ...decoded.envelope, payload: decoded.payload });
    },
  });
  #now = 0;
  /** A minute passes at each look at the clock, so no account is ever empty. */
  readonly workLimiter = new PeerWorkLimiter(
    {
      ledger: this.ledger,
      effects: this.effects,
      options: {},
      stepTime: { lastedMs: 0 },
      now: () => (this.#now += 60_000),
    },
    () => false,
  );
  readonly #parts = {
    gossip: {},
    verifiedTransactions: new VerifiedTransactions(),
    getEngine: () => this.engine,
    isInboxIdle: () => this.inbox.waiting === 0,
    workLimiter: this.workLimiter,
    verified: new VerifiedSignatures(),
    options: { self: SELF, genesis },
    getEngineAdapter: () => this.adapter,
    ledger: this.ledger,
    effects: this.effects,
    mempool: { count: 1, get: (id) => (this.knownTransactions.has(id) ? {} : undefined) },
    commonTime: { hasNewerClockReading: () => false },
    engine: this.engine,
    transport: this.transport,
    deferredChecks: { markUnchecked: ({ id }) => void this.unchecked.push(id) },
    peerScore: {
      reportFault: (peer, what) => void this.faults.push([peer, what]),
      onNewMessage: () => undefined,
      onDuplicate: () => {
        this.duplicates++;
      },
    },
    blockIntake: {
      isKnown: (id) => this.known.has(id),
      certificates: {
        apply: (certificate) => {
          this.#adopted = certificate;
          return true;
        },
        isNew: ({ height }) => height > this.certifiedHeight,
      },
      onBlockDropped: (peer, { id }) => void this.dropped.push([peer, id]),
    },
    sync: {
      onVote: () => undefined,
      wasRequested: (id) => this.requested.has(id),
      onMessage: (from, message, certificate) => this.#got(from, message.kind, { message, certificate }),
      getConnections: () => ({
        has: () => true,
        get: (peer) => ({
          peerCertified: this.strangers.has(peer) ? undefined : {},
          lastReceived: this.lastReceived.get(peer),
        }),
      }),
      onMessageDropped: (peer, { block: { id, header } }) =>
        void this.lastReceived.set(peer, { id, height: header.height }),
      onUnverifiableMessage: (_, { block }) => void this.requested.add(block.id),
    },
    staleRecordDetector: { onCertificate: () => undefined },
    catchUp: {
      isChoosing: false,
      producersSince: 0,
      isFarAhead: () => false,
      isViewTooHigh: () => false,
      awaitsProof: (peer) => this.isProofDue && [A, B].includes(peer),
      getPeerChain: () => undefined,
      awaitsRange: (peer, { from, anchorHeight }) => this.rangesOwed.has(peer) && from === 1 && anchorHeight === 9,
      onProofRequest: (from, above) => this.#got(from, "proofRequest", { above }),
      onChainProof: (from, chain) => this.#got(from, "proofResponse", { chain }),
      onRangeResponse: (from, response) => this.#got(from, "rangeResponse", { response }),
      snapshotSync: {
        awaitsResponse: (peer, { piece }) => this.rangesOwed.has(peer) && piece === PIECE_INDEX.offer,
        onOffer: (from) => this.#got(from, "snapshotOffer"),
      },
    },
    evidence: { isNew: () => true },
    discovery: {
      selectRecordsToVerify: (_, records) => records.filter(({ sequence }) => sequence > this.addressesAt),
      onAddressRecords: (from, records) => this.#got(from, "addresses", { records }),
    },
    snapshotRoots: { mismatchLocator: { awaitsPartHashes: () => false } },
    producerMonitor: { onSignedMessage: () => undefined },
    certificates: { sendToPeers: (_, from) => this.#got(from, "certificate", { certificate: this.#adopted }) },
    intake: { onForwardedTransactions: (from, transactions) => this.#got(from, "transactions", { transactions }) },
    reads: { onReadIndexReply: (from) => this.#got(from, "readIndexReply") },
  };
  readonly streamValidator = new StreamValidator(this.#parts);
  readonly inbox = new Inbox({ ...this.#parts, streamValidator: this.streamValidator });
  #adopted: unknown;

  constructor() {
    const receiveRouting = this.transport.onRoutingMessage.bind(this.transport);
    this.transport.onRoutingMessage = (from, message) => {
      this.#got(from, "routing", { message });
      receiveRouting(from, message);
    };
  }

  #got(from: PeerKey, kind: string, fields: object = {}): void {
    this.delivered.push({ from, content: { kind, ...fields } });
  }

  /** Receives a frame on the chain lane. */
  sync(from: PeerKey, frame: Uint8Array): void {
    this.inbox.onFrame(from, "chain", frame);
  }
  unicast(from: PeerKey, payload: Uint8Array, lane: Lane = "bulk"): void {
    this.inbox.onFrame(from, lane, enveloped(from, payload, false));
  }
  broadcast(from: PeerKey, payload: Uint8Array): void {
    this.inbox.onFrame(from, "urgent", enveloped(from, payload, true));
  }
  /** Answers all checks of signatures, also those that follow. @returns the keys of the signers */
  check(valid = true): string[] {
    const checked: string[] = [];
    for (let next = this.batches.shift(); next !== undefined; next = this.batches.shift()) {
      checked.push(...next.claims.map(({ key }) => key));
      this.inbox.onSignaturesChecked(next.batch, valid);
    }
    return checked;
  }
  /** Signers whose signatures are being checked. */
  get signers(): string[] {
    return this.batches.flatMap(({ claims }) => claims.map(({ key }) => key));
  }
  /** Kinds of the messages that passed. */
  get kinds(): string[] {
    return this.delivered.map(({ content }) => content.kind);
  }
  expectNothing(): void {
    expect([this.delivered, this.batches, this.faults, this.disconnected, this.inbox.waiting]).toEqual([
      [],
      [],
      [],
      [],
      0,
    ]);
  }
}

function enveloped(source: PeerKey, payload: Uint8Array, broadcast: boolean): Uint8Array {
  const destinations = broadcast ? [] : [SELF];
  return concatBytes(...encodeEnvelope({ source, destinations, ttl: 1, broadcast }, payload));
}

function blockFrame(block: Block, prefix = BLOCK_PREFIX): Uint8Array {
  return concatBytes(prefix, ...encodeBlockParts(block));
}
const responseFrame = (block: Block): Uint8Array => blockFrame(block, BLOCK_RESPONSE_PREFIX);

function signedTransaction(n: number, author: string, payload = utf8(`put k ${n}`)): Uint8Array {
  const nonce = fakeSignature(`nonce ${n}`).subarray(0, 16);
  return encodeTransaction({ payload, nonce, expiresAt: START_TIME + 1_000, author, signature: fakeSignature(author) });
}

/** A change of the producers that A approves. One with an engine can be read by later rules only. */
function changeOfEngine(engine: number | undefined): Uint8Array {
  const proposal = { base: root.id, changesBefore: 0, producers: [{ key: A, name: "", address: "" }], engine };
  const payload = encodeProducerChange({ proposal, approvals: [{ producer: A, signature: fakeSignature(A) }] });
  return encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: START_TIME + 1_000 });
}

const child = (parent: NaiveBlock, transactions: readonly Uint8Array[] = []): NaiveBlock =>
  naiveChild(genesis, parent, { view: 1, producer: A, transactions });
const first = child(root);
const second = child(first);
const third = child(second);

/** Certificate of a block by acks of these signers, valid in shape only. */
function certificateOf({ block }: NaiveBlock, signers = [A, B]): Uint8Array {
  const acks = signers.map((signer) => ({ signer, position: 0, signature: fakeSignature(signer) }));
  return certificateMessage.encode({ view: block.header.view, path: [block.headerBytes], acks });
}

function helloOf({ view, height, id }: NaiveBlock, certificate?: Uint8Array): Uint8Array {
  const hello: Hello = {
    seq: 1,
    echo: 0,
    head: { view, height, id },
    certified: { view, height, id },
    ...(certificate && { certificate }),
    locator: [{ height, id }],
  };
  return STREAM_MESSAGES.hello.encode(hello);
}

function signedBy(signer: string): Uint8Array {
  const content = { view: 1, head: { view: 0, height: 0, id: root.id }, preVote: false, transfer: false };
  return encodeSigned(genesis.chainId, signer, { kind: "requestVote", content }, () => fakeSignature(signer));
}
function readIndexReplyOf(signer: string, reader = SELF): Uint8Array {
  return encodeReadIndexReply(genesis.chainId, signer, { reader, number: 3, height: 8 }, () => fakeSignature(signer));
}
const READ_INDEX_REPLY = readIndexReplyOf(A);
const forwardOf = (...transactions: readonly Uint8Array[]): Uint8Array =>
  encodeTransactionForward(encodeList(transactions));

describe("Blocks in the inbox", () => {
  it("A block of any neighbour passes when the signatures of its producer and of its transactions' authors are valid", () => {
    const block = child(root, [signedTransaction(1, STRANGER), makeTransaction("put k v", 2)]);
    const node = new Node();
    node.sync(STRANGER, blockFrame(block.block));
    expect([node.kinds, node.inbox.waiting]).toEqual([[], 1]);
    expect(node.check()).toEqual([A, STRANGER]);
    expect([node.kinds, node.delivered[0]?.from]).toEqual([["block"], STRANGER]);
  });

  it("A transaction of the mempool is not checked again in a block, unless it changes the producers or has another signature", () => {
    const [pooled, other] = [signedTransaction(1, STRANGER), signedTransaction(2, B)];
    const change = changeOfEngine(undefined);
    const forged = pooled.with(-1, (pooled.at(-1) as number) ^ 1);
    for (const [transactions, signers] of [
      [
        [makeTransaction("put k v", 3), pooled, other],
        [A, B],
      ],
      [
        [other, forged],
        [A, B, STRANGER],
      ],
      [[change], [A, A]],
    ] as const) {
      const node = new Node();
      node.knownTransactions.add(idOf(pooled)).add(idOf(change));
      node.sync(A, blockFrame(child(root, transactions).block));
      expect(node.check()).toEqual(signers);
    }
  });

  it("A block with an invalid signature is dropped, and counts against its sender", () => {
    const node = new Node();
    node.sync(B, blockFrame(first.block));
    node.check(false);
    expect([node.kinds, node.faults]).toEqual([[], [[B, "badSignature"]]]);
  });

  it("The approvals of a forwarded change are checked under any rules", () => {
    for (const rules of [ENGINE_RULES - 1, ENGINE_RULES]) {
      const node = new Node();
      node.ledger.nextVersions.rules = rules;
      node.unicast(B, forwardOf(makeTransaction("put k v", 1), changeOfEngine(0)));
      expect(node.check(false)).toEqual([A]);
      expect([node.delivered, node.faults]).toEqual([[], [[B, "badSignature"]]]);
    }
  });

  it("While the rules of a block are unknown, a signature that only later rules ask for is not a fault of its sender", () => {
    for (const [engine, fault] of [
      [0, "unrequested"],
      [undefined, "badSignature"],
    ] as const) {
      const { block } = child(root, [changeOfEngine(engine)]);
      const node = new Node();
      node.sync(STRANGER, blockFrame(block));
      node.check(false);
      expect([node.kinds, node.faults]).toEqual([[], [[STRANGER, fault]]]);
      expect([...node.requested]).toEqual(fault === "unrequested" ? [block.id] : []);
    }
  });

  it.each(["block", "blockResponse"])(
    "A %s message with a block of a non-producer counts against its sender, and no signature is checked",
    (kind) => {
      const { block } = naiveChild(genesis, root, { producer: STRANGER });
      const node = new Node();
      node.inLedger.add(root.id);
      if (kind === "blockResponse") node.requested.add(block.id);
      node.sync(A, kind === "block" ? blockFrame(block) : responseFrame(block));
      expect(node.faults.splice(0)).toEqual([[A, "invalidBlock"]]);
      node.expectNothing();
    },
  );

  it.each<[string, boolean, (node: Node) => unknown]>([
    ["waits for its parent", true, (node) => node.known.add(first.id)],
    ["was dropped here after the same peer had sent it", true, (node) => node.lastReceived.set(A, first)],
    ["came from another peer and was dropped", false, (node) => node.lastReceived.set(B, first)],
    ["was too low to be checked", false, (node) => node.lastReceived.set(A, { id: first.id, height: 0 })],
    ["is in the ledger, which does not know the producer", false, (node) => node.inLedger.add(first.id)],
  ])("A block of an unknown producer is judged after earlier ones: its parent %s", (_, passes, happens) => {
    const { block } = naiveChild(genesis, first, { producer: STRANGER });
    const node = new Node();
    node.sync(A, blockFrame(first.block));
    node.sync(A, blockFrame(block));
    expect([node.inbox.waiting, node.faults]).toEqual([2, []]);
    happens(node);
    node.check();
    // The attachment is checked when the block enters the ledger.
    expect(node.unchecked).toEqual(passes ? [block.id] : []);
    expect(node.kinds).toEqual(passes ? ["block", "block"] : ["block"]);
    const fault = node.inLedger.has(first.id) ? "invalidBlock" : "unrequested";
    expect(node.faults).toEqual(passes ? [] : [[A, fault]]);
  });

  it("A block response that nobody asked for is dropped, and no signature is checked", () => {
    const node = new Node();
    node.sync(A, responseFrame(first.block));
    expect(node.faults.splice(0)).toEqual([[A, "unrequested"]]);
    node.expectNothing();
    node.requested.add(first.id);
    node.sync(A, responseFrame(first.block));
    expect(node.signers).toEqual([A]);
    node.check();
    expect(node.kinds).toEqual(["blockResponse"]);
  });

  it("A known or irreversible block passes without a check, because it shows what its sender has", () => {
    const node = new Node();
    node.ledger.oldest.height = 2;
    node.known.add(third.id);
    for (const { block } of [first, second, third]) node.sync(A, blockFrame(block));
    expect([node.kinds, node.batches]).toEqual([["block", "block", "block"], []]);
    node.sync(A, blockFrame(child(third).block));
    expect([node.kinds.length, node.signers]).toEqual([3, [A]]);
  });
});

describe("Messages that need no check because their content is known", () => {
  it("A known block waits behind messages of its lane that are being checked", () => {
    const node = new Node();
    node.known.add(first.id);
    node.sync(A, blockFrame(second.block));
    node.sync(A, blockFrame(first.block));
    node.sync(A, STREAM_MESSAGES.blockRequest.encode({ id: third.id }));
    node.sync(B, blockFrame(first.block));
    expect(node.delivered.map(({ from }) => from)).toEqual([B]);
    node.check();
    expect(node.kinds).toEqual(["block", "block", "block", "blockRequest"]);
  });

  it("A block that was known when it came, and forgotten since, is dropped, and the next one may continue it [H4]", () => {
    const node = new Node();
    const next = naiveChild(genesis, first, { producer: STRANGER });
    node.known.add(first.id);
    node.sync(A, blockFrame(second.block));
    node.sync(A, blockFrame({ ...first.block, signature: fakeSignature("forged") }));
    node.sync(A, blockFrame(next.block));
    node.known.clear();
    node.check();
    expect(node.delivered.map(({ content }) => content)).toMatchObject([
      { message: { block: { id: second.id } } },
      { message: { block: { id: next.id } } },
    ]);
    expect(node.dropped).toEqual([[A, first.id]]);
    expect([node.faults, node.inbox.waiting]).toEqual([[], 0]);
  });

  it("A block that was known when it came, and is irreversible since, passes", () => {
    const node = new Node();
    node.known.add(first.id);
    node.sync(A, blockFrame(second.block));
    node.sync(A, blockFrame(first.block));
    node.known.clear();
    node.ledger.oldest.height = 1;
    node.check();
    expect(node.kinds).toEqual(["block", "block"]);
  });

  it("Forwarded transactions that were known when they came, and forgotten since, are dropped", () => {
    const node = new Node();
    const transaction = signedTransaction(1, STRANGER);
    node.knownTransactions.add(idOf(transaction));
    node.unicast(A, forwardOf(signedTransaction(2, STRANGER)));
    node.unicast(A, forwardOf(transaction));
    node.unicast(A, READ_INDEX_REPLY);
    node.knownTransactions.clear();
    node.check();
    expect(node.kinds).toEqual(["transactions", "readIndexReply"]);
  });
});

describe("Hellos in the inbox", () => {
  it("Signatures of a hello's certificate are checked only when it proves something new", () => {
    const node = new Node();
    node.certifiedHeight = 1;
    node.sync(A, helloOf(first));
    node.sync(A, helloOf(first, certificateOf(first)));
    expect(node.delivered.map(({ content }) => content)).toMatchObject([
      { certificate: undefined },
      { certificate: undefined },
    ]);
    node.sync(A, helloOf(second, certificateOf(second)));
    expect(node.check()).toEqual([A, B]);
    expect(node.delivered[2]?.content).toMatchObject({ message: { kind: "hello" }, certificate: { id: second.id } });
  });

  it("A hello with an invalid certificate counts against its sender", () => {
    const node = new Node();
    node.sync(A, helloOf(first, certificateOf(first, [A])));
    expect([node.faults, node.batches]).toEqual([[[A, "invalidCertificate"]], []]);
    node.sync(A, helloOf(first, certificateOf(first)));
    node.check(false);
    expect([node.faults[1], node.kinds]).toEqual([[A, "badSignature"], []]);
  });
});

describe("Consensus messages in the inbox", () => {
  it("A consensus message passes when its signature is valid", () => {
    const node = new Node();
    node.unicast(A, signedBy(A));
    expect([node.signers, node.kinds]).toEqual([[A], []]);
    node.check();
    expect(node.delivered).toMatchObject([{ from: A, content: { kind: "consensus", message: { signer: A } } }]);
  });

  it("An ack over its signer's own link passes unchecked, and one that others pass on does not [S14]", () => {
    const node = new Node();
    const ack = (signer: string): Uint8Array =>
      encodeSigned(genesis.chainId, signer, { kind: "ack", content: { view: 1, height: 1, id: first.id } }, () =>
        fakeSignature(signer),
      );
    node.unicast(A, ack(A));
    expect([node.signers, node.kinds]).toEqual([[], ["consensus"]]);
    const relayed = encodeEnvelope({ source: A, destinations: [SELF], ttl: 1, broadcast: false }, ack(A));
    node.inbox.onFrame(B, "urgent", concatBytes(...relayed));
    expect([node.signers, node.kinds]).toEqual([[A], ["consensus"]]);
    // A neighbour gives back what this node once signed.
    node.unicast(B, ack(SELF));
    expect(node.signers).toEqual([A, SELF]);
  });

  it("Where producers may be Byzantine, the signature of every message is checked [S14]", () => {
    const node = new Node();
    Object.assign(node.adapter, { trustsProducers: false });
    const content = { view: 1, round: 1 };
    const reply = encodeSigned(genesis.chainId, A, { kind: "heartbeatReply", content }, () => fakeSignature(A));
    node.unicast(A, reply);
    expect([node.signers, node.kinds]).toEqual([[A], []]);
  });

  it("A consensus message in another node's envelope, or of a non-producer, is dropped without a check", () => {
    const node = new Node();
    node.unicast(B, signedBy(A));
    node.unicast(STRANGER, signedBy(A));
    node.unicast(STRANGER, signedBy(STRANGER));
    expect(node.faults.splice(0)).toEqual([[B, "refusedMessage"]]);
    node.expectNothing();
  });

  it("A consensus message that comes by broadcast counts against its sender", () => {
    const node = new Node();
    node.broadcast(A, signedBy(A));
    expect(node.faults.splice(0)).toEqual([[A, "refusedMessage"]]);
    node.expectNothing();
  });
});

describe("Certificates in the inbox", () => {
  it("A certificate of any neighbour passes when its signatures are valid, by broadcast or not", () => {
    const node = new Node();
    node.broadcast(STRANGER, encodeCertificatePayload(certificateOf(first)));
    node.unicast(STRANGER, encodeCertificatePayload(certificateOf(second)), "urgent");
    expect(node.check().sort()).toEqual([A, A, B, B].sort());
    expect(node.delivered.map(({ content }) => content)).toMatchObject([
      { kind: "certificate", certificate: { id: first.id } },
      { kind: "certificate", certificate: { id: second.id } },
    ]);
  });

  it("The last certificate of a neighbour waits until its producers are known", () => {
    const node = new Node();
    const { decodeCertificate } = node.adapter;
    const send = (from: PeerKey, block: NaiveBlock): void =>
      node.unicast(from, encodeCertificatePayload(certificateOf(block)), "urgent");
    node.adapter.decodeCertificate = () => err({ code: "PRODUCERS_UNKNOWN", detail: "" });
    for (const block of [first, second]) send(A, block);
    send(B, first);
    node.inbox.onProducersChanged();
    expect(node.streamValidator.earlyCertificates).toBe(2);
    node.expectNothing();
    for (const part of [node.streamValidator, node.inbox]) part.onPeerDown(B);
    node.adapter.decodeCertificate = decodeCertificate;
    node.inbox.onProducersChanged();
    expect(node.check()).toEqual([A, B]);
    expect(node.delivered).toMatchObject([
      { from: A, content: { kind: "certificate", certificate: { id: second.id } } },
    ]);
    expect(node.streamValidator.earlyCertificates).toBe(0);
  });

  it("A certificate that proves nothing new is dropped without a check", () => {
    const node = new Node();
    node.certifiedHeight = 2;
    node.broadcast(A, encodeCertificatePayload(certificateOf(first)));
    node.unicast(A, encodeCertificatePayload(certificateOf(second)));
    node.expectNothing();
  });

  it.each([
    ["without a majority", [A]],
    ["with the ack of a non-producer", [A, STRANGER]],
    ["with one ack twice", [A, A]],
  ])("A certificate %s counts against its sender, and no signature is checked", (_, signers) => {
    const node = new Node();
    node.unicast(B, encodeCertificatePayload(certificateOf(first, signers)));
    expect([node.faults, node.batches, node.kinds]).toEqual([[[B, "invalidCertificate"]], [], []]);
  });
});

describe("Ranges of blocks in the inbox", () => {
  const range = (): Uint8Array =>
    encodeRangeResponsePayload([first.block, second.block], { from: 1, anchorHeight: 9, path: [] });

  it("In a range the signature of every block is checked", () => {
    const node = new Node();
    node.unicast(STRANGER, range());
    expect([node.signers, node.kinds]).toEqual([[first, second].map(({ block }) => block.header.producer), []]);
    node.check();
    expect(node.kinds).toEqual(["rangeResponse"]);
  });

  it("A range with an invalid signature is marked, and is not a fault", () => {
    const node = new Node();
    node.unicast(STRANGER, range());
    node.check(false);
    expect([node.faults, node.kinds]).toEqual([[], ["rangeResponse"]]);
    expect(node.delivered).toMatchObject([{ content: { response: { hasSpoiled: true, proof: { from: 1 } } } }]);
  });

  it("A range that nobody asked for counts against its sender, and no signature is checked", () => {
    const node = new Node();
    node.unicast(B, range());
    node.unicast(STRANGER, encodeRangeResponsePayload([second.block], { from: 2, anchorHeight: 9, path: [] }));
    expect([node.batches, node.kinds]).toEqual([[], []]);
    expect(node.faults).toEqual([
      [B, "unrequested"],
      [STRANGER, "unrequested"],
    ]);
  });
});

describe("Pieces of snapshots in the inbox", () => {
  const piece = SYNC_MESSAGES.snapshotPiece.encode({ height: 0, piece: PIECE_INDEX.offer, content: new Uint8Array(0) });

  it("A requested piece of a snapshot passes before the hello of its sender was read", () => {
    const node = new Node();
    node.strangers.add(STRANGER);
    node.unicast(STRANGER, piece);
    expect([node.faults, node.kinds]).toEqual([[], ["snapshotOffer"]]);
  });

  it("A piece of a snapshot that nobody asked for counts against its sender", () => {
    const node = new Node();
    node.unicast(B, piece);
    expect([node.faults, node.kinds]).toEqual([[[B, "unrequested"]], []]);
  });
});

describe("Proofs of chains in the inbox", () => {
  it("A request for a proof counts as many requests as a proof has certificates at most", () => {
    const node = new Node();
    node.unicast(STRANGER, SYNC_MESSAGES.proofRequest.encode({ above: 7 }));
    expect(node.delivered).toMatchObject([{ from: STRANGER, content: { kind: "proofRequest", above: 7 } }]);
    expect(node.workLimiter.usage[0].ms).toBeCloseTo((PROOF_STEPS_MAX * WORK_FEES.request) / STEPS_PER_MS, 1);
  });

  const proof = (...certificates: Uint8Array[]): Uint8Array =>
    SYNC_MESSAGES.proofResponse.encode({
      steps: certificates.map((certificate) => ({ certificate, producers: undefined })),
    });

  it("A proof with valid signatures passes as the chain that it shows", () => {
    const node = new Node();
    node.unicast(B, proof(certificateOf(first), certificateOf(second)));
    expect(node.kinds).toEqual([]);
    expect(node.check()).toEqual([A, B, A, B]);
    expect(node.delivered).toMatchObject([
      { from: B, content: { kind: "proofResponse", chain: { ends: [], newest: { id: second.id } } } },
    ]);
  });

  it("A proof with an invalid signature or certificate counts against its sender", () => {
    const node = new Node();
    node.unicast(B, proof(certificateOf(first), certificateOf(second)));
    node.check(false);
    node.unicast(A, proof(certificateOf(first), certificateOf(second, [A])));
    expect([node.faults, node.kinds]).toEqual([
      [
        [B, "badSignature"],
        [A, "invalidCertificate"],
      ],
      [],
    ]);
  });

  it("A proof by unknown producers, or one that nobody asked for, is ignored and is not a fault", () => {
    const node = new Node();
    const ofOthers = naiveChild(genesis, first, { wrong: { configuration: "12".repeat(32) } });
    node.unicast(B, proof(certificateOf(ofOthers)));
    node.isProofDue = false;
    node.unicast(B, proof(certificateOf(second)));
    node.expectNothing();
  });
});

describe("Forwarded transactions in the inbox", () => {
  it("Forwarded transactions pass at the leader only, and never by broadcast", () => {
    const node = new Node();
    const forward = forwardOf(makeTransaction("put k v", 1));
    node.engine.state.status = "follower";
    node.unicast(STRANGER, forward);
    node.expectNothing();
    node.engine.state.status = "leader";
    node.broadcast(STRANGER, forward);
    expect(node.faults.splice(0)).toEqual([[STRANGER, "refusedMessage"]]);
    node.expectNothing();
    node.unicast(STRANGER, forward);
    expect(node.delivered).toMatchObject([{ from: STRANGER, content: { kind: "transactions" } }]);
  });

  it("Only signatures of unknown forwarded transactions are checked", () => {
    const node = new Node();
    const [known, unknown] = [signedTransaction(1, A), signedTransaction(2, B)];
    node.knownTransactions.add(idOf(known));
    node.unicast(STRANGER, forwardOf(known, makeTransaction("put k v", 3)));
    expect([node.kinds, node.batches]).toEqual([["transactions"], []]);
    node.unicast(STRANGER, forwardOf(known, unknown));
    expect([node.kinds.length, node.signers]).toEqual([1, [B]]);
    node.check();
    expect(node.kinds).toEqual(["transactions", "transactions"]);
  });
});

describe("Read index replies in the inbox", () => {
  it("A read index reply passes by unicast, at the node that it names, when the leader's signature is valid", () => {
    const node = new Node();
    const of = readIndexReplyOf;
    node.broadcast(A, of(A));
    node.unicast(B, of(A));
    node.unicast(STRANGER, of(STRANGER));
    expect(node.faults.splice(0)).toEqual([A, B].map((peer) => [peer, "refusedMessage"]));
    node.unicast(A, of(A, B));
    node.expectNothing();
    node.unicast(A, of(A));
    expect([node.signers, node.kinds]).toEqual([[A], []]);
    node.check();
    expect(node.delivered).toMatchObject([{ from: A, content: { kind: "readIndexReply" } }]);
  });
});

describe("Messages for other nodes", () => {
  const VOTE = { commit: false, vote: { view: 1, height: 1, id: first.id }, signature: fakeSignature(B) };
  const ANSWER = { asker: B, question: 1, votes: [VOTE] };
  const onward = (from: PeerKey, source: PeerKey, destinations: readonly PeerKey[], payload: Uint8Array, ttl = 5) =>
    [from, "urgent", concatBytes(...encodeEnvelope({ source, destinations, ttl, broadcast: false }, payload))] as const;
  const relay = (): Node => {
    const node = new Node();
    for (const peer of [A, B, STRANGER]) node.transport.onPeerUp(peer);
    node.engine.state.status = "follower";
    return node;
  };

  it("A valid message for several nodes is relayed, and delivered here if this node is one of them", () => {
    const node = relay();
    node.inbox.onFrame(...onward(STRANGER, A, [B, SELF], signedBy(A)));
    expect([node.forwarded, node.kinds]).toEqual([[], []]);
    node.check();
    expect(node.forwarded).toMatchObject([{ to: B, source: A, destinations: [B], ttl: 4 }]);
    expect(node.delivered).toMatchObject([{ from: A, content: { kind: "consensus" } }]);
  });

  it.each([
    ["A forwarded transaction", forwardOf(makeTransaction("put k v", 1)), STRANGER, []],
    ["A forwarded transaction with a signature", forwardOf(signedTransaction(1, STRANGER)), STRANGER, [STRANGER]],
    ["A read index request", READ_MESSAGES.readIndex.encode({ number: 3 }), STRANGER, []],
    ["A read index reply", readIndexReplyOf(A, B), A, [A]],
    ["A consensus message", signedBy(A), A, [A]],
  ])("%s is relayed by a node that does not lead, after its signatures were checked", (_, payload, source, signers) => {
    const node = relay();
    node.inbox.onFrame(...onward(STRANGER, source, [B], payload));
    expect([node.forwarded.length, node.check()]).toEqual([signers.length === 0 ? 1 : 0, signers]);
    expect([node.forwarded, node.kinds]).toMatchObject([[{ to: B, source }], []]);
  });

  it("Votes that are not news here are checked only when they are relayed, and then all of them", () => {
    const votes = [1, 2].map((height) => ({
      commit: height === 1,
      vote: { view: 1, height, id: first.id },
      signature: fakeSignature(`${height}`),
    }));
    const payload = encodeVotes({ signer: A, votes });
    const node = relay();
    node.ledger.oldest.height = 1;
    node.unicast(A, payload);
    expect([node.check(), node.delivered[0]?.content]).toEqual([
      [A],
      { kind: "votes", votes: { signer: A, votes: votes.slice(1) } },
    ]);
    node.inbox.onFrame(...onward(STRANGER, A, [B, SELF], encodeVotes({ signer: A, votes: votes.slice(0, 1) })));
    expect([node.check(), node.forwarded.length]).toEqual([[A], 1]);
    node.ledger.oldest.height = 2;
    node.unicast(A, payload);
    expect([node.check(), node.delivered.length, node.faults]).toEqual([[], 2, []]);
  });

  // A relay and the next node may be on different sides of a change of the engine or of the rules.
  it.each([
    ["a certificate", { kind: "viewChange", content: { view: 2, highQc: { view: 1, height: 1, id: first.id } } }, 9],
    ["votes of the asker", { kind: "summary", content: { view: 1, irreversibleHeight: 0, answer: ANSWER } }, 0],
  ] as const)("A Raft node does not relay a message with %s, which only BFT checks", (_, content, attached) => {
    const node = relay();
    const payload = encodeSigned(genesis.chainId, A, content, () => fakeSignature(A), new Uint8Array(attached));
    node.inbox.onFrame(...onward(A, A, [B], payload));
    expect([node.check(), node.forwarded, node.faults]).toEqual([[], [], []]);
  });

  it("A known change with false approvals is not relayed, since the next node may not know it", () => {
    const node = relay();
    const change = changeOfEngine(0);
    node.knownTransactions.add(idOf(change));
    node.inbox.onFrame(...onward(STRANGER, STRANGER, [B], forwardOf(change)));
    expect([node.check(false), node.forwarded]).toEqual([[A], []]);
  });

  it("A message with an invalid signature is not relayed, and counts against the neighbour that sent it", () => {
    const node = relay();
    node.inbox.onFrame(...onward(STRANGER, A, [B], signedBy(A)));
    node.check(false);
    expect([node.forwarded, node.faults]).toEqual([[], [[STRANGER, "badSignature"]]]);
  });

  it.each([
    ["that has used up its hops", onward(A, A, [B], signedBy(A), 1)],
    ["whose source is not its signer", onward(B, STRANGER, [B], signedBy(A))],
    [
      "with a range of blocks",
      onward(A, A, [B], encodeRangeResponsePayload([], { from: 1, anchorHeight: 9, path: [] })),
    ],
    ["with routes", onward(A, A, [B], encodeRouteUpdates([]))],
  ])("A message %s is not relayed", (_, received) => {
    const node = relay();
    node.inbox.onFrame(...received);
    node.check();
    expect([node.forwarded, node.kinds]).toEqual([[], []]);
  });
});

describe("Routes in the inbox", () => {
  const route = { producer: B, seqno: 7n, metric: 5, signature: fakeSignature(B) };
  const update = encodeRouteUpdates([{ producer: B, route }]);

  it("Routes pass when the producer's signature of the sequence number is valid, which is checked once", () => {
    const node = new Node();
    for (const peer of [A, STRANGER]) node.transport.onPeerUp(peer);
    node.unicast(STRANGER, update, "urgent");
    expect(node.kinds).toEqual([]);
    const [claim] = node.batches.flatMap(({ claims }) => claims);
    expect(claim).toEqual({
      key: B,
      digest: computeSigningDigest("seqno", genesis.chainId, encodeSeqno(7n)),
      signature: route.signature,
    });
    node.check();
    expect(node.kinds).toEqual(["routing"]);
    node.unicast(A, update, "urgent");
    expect([node.batches, node.kinds]).toEqual([[], ["routing", "routing"]]);
  });

  it("A route whose sequence number its producer did not sign counts against the sender", () => {
    const node = new Node();
    node.transport.onPeerUp(STRANGER);
    node.unicast(STRANGER, update, "urgent");
    node.check(false);
    expect([node.kinds, node.faults]).toEqual([[], [[STRANGER, "badSignature"]]]);
  });
});

describe("Frames in the inbox", () => {
  const frame = blockFrame(child(root, [makeTransaction("put k v", 1)]).block);
  const wrongBody = frame.slice();
  wrongBody[frame.length - 1] = (frame[frame.length - 1] as number) ^ 1;
  it.each<[string, Lane, Uint8Array]>([
    ["an empty frame", "chain", new Uint8Array(0)],
    ["an unknown kind on the chain lane", "chain", Uint8Array.of(99, 1)],
    ["a block cut short", "chain", frame.subarray(0, frame.length - 1)],
    ["a body that does not match its header", "chain", wrongBody],
    ["no envelope", "urgent", Uint8Array.of(1)],
    ["an unknown kind in an envelope", "bulk", enveloped(A, Uint8Array.of(99, 1), false)],
    ["a forward that is not a list", "bulk", enveloped(A, Uint8Array.of(33, 1), false)],
  ])("A frame that does not decode counts against its sender: %s", (_, lane, bytes) => {
    const node = new Node();
    node.inbox.onFrame(A, lane, bytes);
    expect([node.faults, node.kinds, node.batches]).toEqual([[[A, "undecodable"]], [], []]);
  });

  it("A frame for nobody, and a repeated broadcast, are dropped", () => {
    const node = new Node();
    const elsewhere = encodeEnvelope({ source: A, destinations: [], ttl: 1, broadcast: false }, READ_INDEX_REPLY);
    node.inbox.onFrame(A, "urgent", concatBytes(...elsewhere));
    node.expectNothing();
    for (const from of [A, B]) node.broadcast(from, encodeCertificatePayload(certificateOf(first)));
    expect([node.batches.length, node.duplicates]).toEqual([1, 1]);
  });
});

describe("Address records in the inbox", () => {
  const record = (node: PeerKey, sequence: number) =>
    makeAddressRecord(node, sequence, ["/ip4/192.0.2.1/tcp/1"], () => fakeSignature(node));
  const payload = encodeAddressRecords([record(B, 5), record(STRANGER, 2)]);

  it("Address records of any neighbour pass when each is signed by the node that it describes", () => {
    const node = new Node();
    node.strangers.add(STRANGER);
    node.unicast(STRANGER, payload);
    expect(node.check()).toEqual([B, STRANGER]);
    expect(node.delivered).toMatchObject([
      { from: STRANGER, content: { kind: "addresses", records: [{ node: B, sequence: 5 }, { node: STRANGER }] } },
    ]);
  });

  it("Address records with an invalid signature count against their sender, and known ones are not checked", () => {
    const node = new Node();
    node.unicast(A, payload);
    node.check(false);
    expect([node.delivered, node.faults]).toEqual([[], [[A, "badSignature"]]]);
    node.addressesAt = 4;
    node.unicast(A, payload);
    expect(node.check()).toEqual([B]);
    node.addressesAt = 5;
    node.unicast(A, payload);
    expect(node.check()).toEqual([]);
    expect(node.delivered).toHaveLength(1);
  });

  it("Address records that come by broadcast, from another source, or do not decode count against their sender", () => {
    const node = new Node();
    node.broadcast(A, payload);
    node.inbox.onFrame(A, "bulk", enveloped(B, payload, false));
    node.unicast(A, payload.subarray(0, -1));
    expect(node.faults).toEqual([
      [A, "refusedMessage"],
      [A, "refusedMessage"],
      [A, "undecodable"],
    ]);
    expect(node.check()).toEqual([]);
  });
});

describe("A disk that does not keep up", () => {
  it("A new block closes the link while the disk does not keep up, and a known one does not", () => {
    const { block } = first;
    const node = new Node();
    node.effects.isDiskBehind = true;
    node.sync(A, blockFrame(block));
    expect([node.inbox.waiting, node.disconnected]).toEqual([0, [[A, "overloaded"]]]);
    node.known.add(block.id);
    node.sync(B, blockFrame(block));
    expect([node.kinds, node.disconnected]).toEqual([["block"], [[A, "overloaded"]]]);
  });
});

describe("A full queue of checks", () => {
  const large = Array.from({ length: 4 }, (_, n) => signedTransaction(n, STRANGER, new Uint8Array(1_040_000)));
  const fill = Math.floor(SIGNATURE_QUEUE_LIMITS.maxBytes / 4_160_000);

  it("A block of empty transactions takes as much of the queue as of the memory", { tags: ["slow"] }, () => {
    const { block } = child(root, Array(HARD_LIMITS.blockTransactions).fill(EMPTY_BYTES));
    const most = Math.floor(SIGNATURE_QUEUE_LIMITS.maxBytes / block.transactionIds.length);
    const node = new Node();
    for (let i = 0; i <= most && node.disconnected.length === 0; i++) node.sync(A, blockFrame(block));
    expect(node.disconnected).toEqual([[A, "overloaded"]]);
  });

  it(
    "A block that finds the queue full closes the link, because a stream that lacks a block is useless",
    { tags: ["slow"] },
    () => {
      const bytes = blockFrame(child(root, large).block);
      const node = new Node();
      for (let i = 0; i < fill; i++) node.sync(A, bytes);
      expect([node.inbox.waiting, node.disconnected]).toEqual([fill, []]);
      node.sync(A, bytes);
      expect([node.inbox.waiting, node.disconnected]).toEqual([fill, [[A, "overloaded"]]]);
      // Each peer has a bound of its own, which ends with its link.
      node.sync(B, blockFrame(first.block));
      expect(node.disconnected).toHaveLength(1);
      node.inbox.onPeerDown(A);
      expect(node.inbox.waiting).toBe(1);
      node.check();
      expect(node.delivered.map(({ from }) => from)).toEqual([B]);
    },
  );

  it.each(LANES)("A message of the %s lane that finds the queue full is dropped", { tags: ["slow"] }, (lane) => {
    const bytes = forwardOf(...large);
    const node = new Node();
    for (let i = 0; i <= fill; i++) node.unicast(A, bytes, lane);
    expect(node.inbox.waiting).toBe(fill);
    expect([node.disconnected, node.faults]).toEqual([[], [[A, "overload"]]]);
    node.check();
    expect(node.kinds).toHaveLength(fill);
  });
});
