import { beforeEach, describe, expect, it } from "vitest";
import type { Lane, PeerKey } from "../../../net/types.ts";
import { decodeEnvelope, encodeEnvelope, type Envelope } from "../../../net/transport/envelope.ts";
import { encodeSeqno, isRoutingMessage } from "../../../net/transport/routeMessages.ts";
import { RoutedTransport } from "../../../net/transport/routedTransport.ts";
import { encodeGraft } from "../../../net/transport/plumtreeMessages.ts";
import type { Delivery } from "../../../net/transport/types.ts";
import { concatBytes, utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { KEYS } from "../../fixtures/naiveChain.ts";

const [SELF, A, B, C, D] = KEYS as [string, string, string, string, string];
const PAYLOAD = utf8("payload");

interface Sent {
  readonly to: PeerKey;
  readonly lane: Lane;
  readonly envelope: Envelope;
  readonly payload: Uint8Array;
  readonly durable: boolean;
}

let sent: Sent[];
let now: number;
let transport: RoutedTransport;
let producers: readonly PeerKey[];
/** A producer that votes no more. */
let former: PeerKey | undefined;
/** The node whose messages take detours. */
let detoured: PeerKey | undefined;
beforeEach(() => {
  detoured = undefined;
  sent = [];
  now = 1_000;
  producers = [SELF, A, B, D];
  former = undefined;
  transport = new RoutedTransport({
    self: SELF,
    now: () => now,
    isRoutedDestination: (key) => producers.includes(key),
    isVoter: (key) => producers.includes(key) && key !== former,
    signSeqno: () => new Uint8Array(64),
    onRouteLost: () => undefined,
    takesRouteDigests: () => true,
    onLinkStateChanged: () => undefined,
    isLeaderBroadcast: () => true,
    needsRedundantRoutes: (source) => source === detoured,
    send: (to, lane, parts, { durable }) => {
      const opened = decodeEnvelope(concatBytes(...parts));
      if (opened === undefined) throw new Error("not an envelope");
      if (!isRoutingMessage(opened.payload)) sent.push({ to, lane, ...opened, durable });
    },
  });
  for (const peer of [A, B, C]) transport.onPeerUp(peer);
});

/** Delivers a neighbour's announcement of its route to a producer. */
function told(from: PeerKey, producer: PeerKey, metric = 20, seqno = 1n): void {
  const signature = encodeSeqno(seqno);
  const update = { producer, route: { producer, seqno, metric, signature } };
  transport.onRoutingMessage(from, { kind: "updates", updates: [update] });
}

const relayed = (source: string, destinations: readonly string[], ttl = 5): Uint8Array =>
  concatBytes(...encodeEnvelope({ source, destinations, ttl, broadcast: false }, PAYLOAD));

const unicastFrom = (source: string, destinations = [SELF], payload = PAYLOAD): Uint8Array =>
  concatBytes(...encodeEnvelope({ source, destinations, ttl: 1, broadcast: false }, payload));
const broadcastFrom = (source: string, payload = PAYLOAD): Uint8Array =>
  concatBytes(...encodeEnvelope({ source, destinations: [], ttl: 16, broadcast: true }, payload));
const recipients = (): string[] => sent.map(({ to }) => to);

describe("messages to one node (docs/design/network.md, Routes)", () => {
  /** Sends a message, and returns the neighbour to which it went. */
  function viaTo(destination: PeerKey): PeerKey | undefined {
    sent = [];
    transport.unicast(destination, "urgent", PAYLOAD, { durable: false });
    return recipients()[0];
  }

  it("A neighbour is reached over its own link while that answers, however near another one claims to be", () => {
    transport.onRoundTrip(A, 1);
    told(A, B, 0);
    expect(viaTo(B)).toBe(A);
    told(B, B, 0);
    expect(viaTo(B)).toBe(B);
    transport.onRoundTrip(B, 900);
    expect(viaTo(B)).toBe(B);
    transport.onRoundTrip(B, 1_000);
    expect(viaTo(B)).toBe(A);
    transport.onRoundTrip(B, 900);
    expect(viaTo(B)).toBe(B);
  });

  it("A message goes over a follower only if no producer knows a way, or if the way over producers is silent", () => {
    told(C, D, 0);
    expect(viaTo(D)).toBe(C);
    for (const peer of [A, C]) transport.onRoundTrip(peer, 1);
    told(A, D, 1_000);
    expect(viaTo(D)).toBe(A);
    transport.onRoundTrip(A, 1_000);
    expect(viaTo(D)).toBe(C);
  });

  it("A message that needs detours also goes to each neighbour that may have a link with its destination, and no further", () => {
    detoured = SELF;
    told(A, D, 0);
    told(B, D, 200);
    told(C, D, 2_400);
    const ways = (send: () => void) => ((sent = []), send(), sent.map(({ to, envelope }) => [to, envelope.ttl]));
    expect(ways(() => transport.unicast(D, "urgent", PAYLOAD, { durable: false }))).toEqual([
      [A, 64],
      [B, 2],
    ]);
    expect(ways(() => transport.forward({ source: SELF, payload: PAYLOAD, onward: [D], ttl: 1 }, "urgent"))).toEqual([
      [A, 1],
    ]);
    expect(ways(() => transport.forward({ source: C, payload: PAYLOAD, onward: [D], ttl: 9 }, "urgent"))).toEqual([
      [A, 9],
    ]);
    transport.onPeerUp(D);
    told(D, D, 0);
    expect(ways(() => transport.unicast(D, "urgent", PAYLOAD, { durable: false }))).toEqual([[D, 1]]);
  });

  it("A message in this node's own name is neither delivered nor relayed", () => {
    expect(transport.onFrame(C, relayed(SELF, [SELF, A]))).toBe("taken");
  });

  it("A way over a former producer is no better than one over a follower", () => {
    former = B;
    told(B, D, 0);
    told(A, D, 1_000);
    expect(viaTo(D)).toBe(A);
  });

  it("A new neighbour without measurements does not look near", () => {
    transport.onRoundTrip(A, 400);
    told(A, D, 150);
    told(B, D, 150);
    expect(viaTo(D)).toBe(A);
    transport.onRoundTrip(B, 1);
    expect(viaTo(D)).toBe(B);
  });

  it("A message to a neighbour uses its link, and one to an unknown node is dropped", () => {
    expect(transport.unicast(B, "urgent", PAYLOAD, { durable: true })).toBe(true);
    expect(sent).toEqual([
      {
        to: B,
        lane: "urgent",
        envelope: { source: SELF, destinations: [B], ttl: 1, broadcast: false },
        payload: PAYLOAD,
        durable: true,
      },
    ]);
    transport.onPeerDown(B);
    expect([transport.unicast(B, "urgent", PAYLOAD, { durable: true }), sent.length]).toEqual([false, 1]);
    expect(transport.unicast(D, "urgent", PAYLOAD, { durable: true })).toBe(false);
  });

  it("A message for this node is not passed on, and keeps the source that it names", () => {
    const mine = { payload: PAYLOAD, broadcast: false, isMine: true, onward: [], ttl: 0 };
    expect(transport.onFrame(A, unicastFrom(A))).toEqual({ ...mine, source: A });
    expect(transport.onFrame(A, unicastFrom(B))).toEqual({ ...mine, source: B });
  });

  it("A message for several nodes is also for this one if it is among them", () => {
    expect(transport.onFrame(A, relayed(A, [B]))).toMatchObject({ isMine: false, onward: [B], ttl: 4 });
    expect(transport.onFrame(A, relayed(A, []))).toMatchObject({ isMine: false, onward: [] });
    expect(transport.onFrame(A, relayed(A, [B, SELF, B]))).toMatchObject({ isMine: true, onward: [B] });
  });

  it("A message crosses at most its number of links", () => {
    expect(transport.onFrame(A, relayed(A, [B], 1))).toMatchObject({ onward: [] });
    for (const ttl of [0, 65]) expect(transport.onFrame(A, relayed(A, [B], ttl))).toBe("undecodable");
  });

  it("A message uses a neighbour with a known route, and otherwise the direct link", () => {
    expect([transport.canReach(D), transport.canReach(B)]).toEqual([false, true]);
    told(C, D);
    expect([transport.canReach(D), transport.unicast(D, "bulk", PAYLOAD, { durable: false })]).toEqual([true, true]);
    expect(sent).toMatchObject([{ to: C, lane: "bulk", envelope: { source: SELF, destinations: [D], ttl: 64 } }]);
    transport.onPeerDown(C);
    expect(transport.unicast(D, "bulk", PAYLOAD, { durable: false })).toBe(false);
  });

  it("A message about the link to a neighbour uses that link, regardless of routes", () => {
    told(B, A, 0, 9n);
    transport.unicast(A, "bulk", PAYLOAD, { durable: false });
    transport.sendToNeighbour(A, "bulk", PAYLOAD);
    transport.sendToNeighbour(D, "bulk", PAYLOAD);
    expect(recipients()).toEqual([B, A]);
  });

  it("A message is passed on unchanged, in one frame for each next hop", () => {
    told(C, D);
    const delivery = transport.onFrame(A, relayed(A, [D, C, B])) as Delivery;
    transport.forward(delivery, "urgent");
    expect(sent).toMatchObject([
      { to: C, envelope: { source: A, destinations: [D, C], ttl: 4 }, payload: PAYLOAD },
      { to: B, envelope: { source: A, destinations: [B], ttl: 4 } },
    ]);
  });

  it("An answer to a node that is not a producer returns over the link by which its message came", () => {
    const reader = "77".repeat(32);
    const producer = D;
    for (const source of [reader, producer]) transport.onFrame(B, relayed(source, [SELF]));
    expect([transport.canReach(reader), transport.canReach(producer)]).toEqual([true, false]);
    transport.unicast(reader, "urgent", PAYLOAD, { durable: false });
    expect(recipients()).toEqual([B]);
    transport.onFrame(C, relayed(reader, [A]));
    transport.unicast(reader, "urgent", PAYLOAD, { durable: false });
    expect(recipients()).toEqual([B, C]);
    now += 120_001;
    expect(transport.canReach(reader)).toBe(false);
    transport.onFrame(C, relayed(reader, [A]));
    transport.onPeerDown(C);
    expect(transport.canReach(reader)).toBe(false);
  });

  it("The number of return paths is bounded, and the newest are kept", () => {
    const key = (n: number): string => n.toString(16).padStart(64, "0");
    for (let n = 0; n < 4_100; n++) transport.onFrame(B, relayed(key(n), [SELF]));
    expect(transport.sizes["returnPaths"]).toBe(4_096);
    expect([transport.canReach(key(0)), transport.canReach(key(4_099))]).toEqual([false, true]);
  });

  it("New producers are reached by routes only, and former ones by return paths only", () => {
    const changing = "e".repeat(64);
    transport.onFrame(B, relayed(changing, [SELF]));
    producers = [...producers, changing];
    transport.onProducersChanged();
    expect(transport.canReach(changing)).toBe(false);
    told(A, changing);
    transport.unicast(changing, "urgent", PAYLOAD, { durable: false });
    producers = [SELF, A, B, D];
    transport.onProducersChanged();
    transport.unicast(changing, "urgent", PAYLOAD, { durable: false });
    expect(recipients()).toEqual([A, B]);
  });

  it("A repeated message to one node is not a duplicate", () => {
    for (let i = 0; i < 2; i++) expect(transport.onFrame(A, unicastFrom(A))).toMatchObject({ source: A });
  });

  it("A frame without a valid envelope is refused", () => {
    const frame = unicastFrom(A);
    for (const broken of [new Uint8Array(0), frame.subarray(0, 1), frame.subarray(0, frame.length - PAYLOAD.length)])
      expect(transport.onFrame(A, broken)).toBe("undecodable");
    const wrong = frame.slice();
    wrong[2] = 0xff;
    expect(transport.onFrame(A, wrong)).toBe("undecodable");
  });
});

it("A multicast reaches each destination except this node, in one frame for each next hop", () => {
  transport.multicast([A, SELF, C, D], "urgent", PAYLOAD, { durable: false });
  expect(recipients()).toEqual([A, C]);
  told(A, D);
  transport.multicast([A, SELF, B, D], "urgent", PAYLOAD, { durable: true });
  expect(sent.slice(2)).toMatchObject([
    { to: A, envelope: { destinations: [A, D], ttl: 64 }, durable: true },
    { to: B, envelope: { destinations: [B], ttl: 1 }, durable: true },
  ]);
});

describe("broadcasts (docs/design/network.md, Broadcast)", () => {
  it("A broadcast in a new network is sent to every neighbour once, except its sender", () => {
    transport.broadcast("urgent", PAYLOAD);
    expect(recipients()).toEqual([A, B, C]);
    expect(sent[0]).toMatchObject({ lane: "urgent", envelope: { source: SELF, destinations: [], broadcast: true } });
    sent.length = 0;
    const other = utf8("other");
    expect(transport.onFrame(B, broadcastFrom(D, other))).toMatchObject({ source: D, payload: other, broadcast: true });
    transport.broadcast("urgent", other, B);
    expect(recipients()).toEqual([A, C]);
  });

  it("A broadcast counts once, whichever neighbour sends it, and own ones are duplicates", () => {
    expect(transport.onFrame(A, broadcastFrom(A))).toMatchObject({ broadcast: true });
    expect(transport.onFrame(A, broadcastFrom(A))).toBe("duplicate");
    expect(transport.onFrame(B, broadcastFrom(A))).toBe("duplicate");
    const own = utf8("own");
    transport.broadcast("urgent", own);
    expect(transport.onFrame(C, broadcastFrom(C, own))).toBe("duplicate");
  });

  it("A neighbour can request a broadcast again", () => {
    transport.broadcast("urgent", PAYLOAD);
    sent.length = 0;
    const graft = encodeGraft(sha256Hex(PAYLOAD));
    expect(transport.onFrame(A, unicastFrom(A, [SELF], graft))).toBe("taken");
    expect(sent).toMatchObject([{ to: A, payload: PAYLOAD }]);
  });

  it("Only the newest thousands of broadcasts are remembered", () => {
    const remembered = 4096;
    const payloads = Array.from({ length: 3 * remembered + 1 }, (_, i) => utf8(`broadcast ${i}`));
    for (const payload of payloads) transport.onFrame(A, broadcastFrom(A, payload));
    const again = payloads.slice(-remembered).map((payload) => transport.onFrame(B, broadcastFrom(A, payload)));
    expect(new Set(again)).toEqual(new Set(["duplicate"]));
    expect(transport.onFrame(B, broadcastFrom(A, payloads[0]))).toMatchObject({ broadcast: true });
  });
});
