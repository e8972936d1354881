// Links between honest nodes over real sockets on loopback (docs/design/network.md, "Links").

import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import type { AddressInfo } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { LANES, LinkError, LinkLayer } from "../../../net/link/index.ts";
import { toHex } from "../../../base/bytes.ts";
import { FRAME } from "../../../net/link/frame.ts";
import { encodeInit, decodeCloseReason } from "../../../net/link/handshakeMessages.ts";
import { reserveAddress } from "../../fixtures/resources.ts";
import { initOf, linkedPair, RawHost, startNode, stopAll } from "./nodes.ts";
import type { Node, RawClient } from "./nodes.ts";

afterEach(stopAll);

/** Public key of the seed of 32 nines. */
const OTHER_KEY = "fd1724385aa0c75b64fb78cd602fa1d991fdebf76b13c58ed702eac835e9f618";

const downsOf = (...nodes: Node[]): unknown[] => nodes.flatMap(({ seen }) => seen.of("down"));

describe("a link", () => {
  test("The link comes up on both sides with the other's key and Init", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2, init: { irreversibleHeight: 77 } });
    expect(a.seen.of("up")).toMatchObject([{ peer: b.links.key, init: { name: "node2", irreversibleHeight: 77 } }]);
    expect(b.seen.of("up")).toMatchObject([{ peer: a.links.key, init: { name: "node1" } }]);
    expect(a.links.listPeers()).toMatchObject([{ key: b.links.key, direction: "outbound", address: b.address }]);
    expect(b.links.listPeers()).toMatchObject([{ key: a.links.key, direction: "inbound" }]);
  });

  test("A paused lane delivers only its window while other lanes go on, and loses nothing", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    const count = (lane: string): number => b.seen.of("message").filter((each) => each.lane === lane).length;
    b.links.pauseLane(a.links.key, "urgent", true);
    for (let i = 0; i < 20; i++) a.links.send(b.links.key, "urgent", [new Uint8Array(100_000)]);
    for (let sent = 1; sent <= 50; sent++) {
      a.links.send(b.links.key, "bulk", [new Uint8Array(1)]);
      while (count("bulk") < sent) await b.seen.change();
    }
    expect(count("urgent")).toBeLessThan(10);
    b.links.pauseLane(a.links.key, "urgent", false);
    while (count("urgent") < 20) await b.seen.change();
    expect(downsOf(a, b)).toEqual([]);
  });

  test("Messages of all sizes arrive in order on every lane, in both directions", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    const sizes = { urgent: [0, 1, 200, 256 * 1024], chain: [0, 70_000, 6 << 20], bulk: [5, 1 << 20, 3] };
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      for (const lane of LANES) {
        for (const size of sizes[lane]) {
          const half = new Uint8Array(size >> 1).fill(size & 0xff);
          expect(from.links.send(to.links.key, lane, [half, new Uint8Array(size - half.length).fill(7)])).toBe(true);
        }
      }
      for (const lane of LANES) {
        await to.seen.first("message", (m) => m.lane === lane, 0);
        const wanted = sizes[lane];
        while (to.seen.of("message").filter((m) => m.lane === lane).length < wanted.length) await to.seen.change();
        const got = to.seen.of("message").filter((m) => m.lane === lane);
        expect(got.map((m) => m.payload.length)).toEqual(wanted);
        for (const { payload } of got) {
          const half = payload.length >> 1;
          expect(payload.subarray(0, half).every((byte) => byte === (payload.length & 0xff))).toBe(true);
          expect(payload.subarray(half).every((byte) => byte === 7)).toBe(true);
        }
      }
    }
  });

  test("`drained` reports the payload bytes that were sent", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    for (let i = 0; i < 50; i++) a.links.send(b.links.key, "bulk", [new Uint8Array(100_000)]);
    const drained = (): number => a.seen.of("drained").reduce((sum, event) => sum + event.bytes, 0);
    while (drained() < 5_000_000) await a.seen.change();
    expect(drained()).toBe(5_000_000);
    expect(a.links.listPeers()[0]?.lanes.bulk).toMatchObject({ queuedBytes: 0, framesOut: 50, bytesOut: 50 * 100_005 });
    while (b.seen.of("message").length < 50) await b.seen.change();
    expect(b.links.getStats().lanes.bulk).toMatchObject({ framesIn: 50, bytesIn: 50 * 100_005 });
  });

  test("A link carries many small messages in both directions", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    const total = 20_000;
    let sent = 0;
    const burst = (): void => {
      for (let i = 0; i < 2_000 && sent < total; i++, sent++) {
        for (const [from, to] of [
          [a, b],
          [b, a],
        ] as const)
          from.links.send(to.links.key, "urgent", [new Uint8Array(200)]);
      }
      if (sent < total) setImmediate(burst);
    };
    burst();
    const got = ({ links }: Node): number => links.listPeers()[0]?.lanes.urgent.framesIn ?? 0;
    await expect.poll(() => Math.min(got(a), got(b)), { timeout: 60_000 }).toBeGreaterThanOrEqual(total);
    expect(downsOf(a, b)).toEqual([]);
  });

  test("A link measures its round trip", async () => {
    const began = performance.now();
    const [a] = await linkedPair({ seed: 1, limits: { pingIntervalMs: 10 } }, { seed: 2 });
    await expect.poll(() => a.links.listPeers()[0]?.rttMs).toBeGreaterThan(0);
    expect(a.seen.roundTrips.size).toBe(1);
    expect(a.links.listPeers()[0]?.rttMs).toBeLessThanOrEqual(performance.now() - began);
  });

  test("Both sides report the reason of the side that closes the link", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    a.links.removeDialTarget(b.address);
    a.links.close(b.links.key, "finalityConflict", "block 7 differs");
    expect(a.links.send(b.links.key, "urgent", [new Uint8Array(1)])).toBe(false);
    expect(downsOf(a)).toEqual([]); // told outside the call
    const expected = { reason: "finalityConflict", detail: "block 7 differs" };
    expect(await a.seen.first("down")).toMatchObject(expected);
    expect(await b.seen.first("down")).toMatchObject(expected);
    expect(a.links.getStats().downs.finalityConflict).toBe(1);
  });

  test("The reason arrives even if the link closes within a large message", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    for (const lane of LANES) a.links.send(b.links.key, lane, [new Uint8Array(256 * 1024)]);
    for (let i = 0; i < 3; i++) a.links.send(b.links.key, "bulk", [new Uint8Array(5 << 20)]);
    await a.seen.first("drained", (event) => event.lane === "urgent");
    a.links.close(b.links.key, "misbehaviour", "enough");
    expect(await b.seen.first("down")).toMatchObject({ reason: "misbehaviour", detail: "enough" });
  });

  test("The reason is `shutdown` when a node stops", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    await a.links.stop();
    expect(a.seen.of("down")).toMatchObject([{ reason: "shutdown" }]);
    expect(await b.seen.first("down")).toMatchObject({ peer: a.links.key, reason: "shutdown" });
  });

  test("Sending fails without a link, and throws for a message that no link could carry", async () => {
    const a = await startNode({ seed: 1 });
    expect(a.links.send("00".repeat(32), "urgent", [new Uint8Array(1)])).toBe(false);
    expect(() => a.links.send("00".repeat(32), "urgent", [new Uint8Array(256 * 1024 + 1)])).toThrow(LinkError);
  });
});

describe("refused links", () => {
  test("A peer without required features is refused, whichever side dials, and learns what it lacks", async () => {
    const lacking = ({ name, features }) => (features.includes("x") ? undefined : `"${name}" lacks x`);
    const able = await startNode({ seed: 1, init: { features: ["x"] }, lacking });
    const unable = await startNode({ seed: 2, init: { name: "old" } });
    const other = await startNode({ seed: 3, init: { features: ["x", "y"] } });
    unable.links.setDialTarget(able.address);
    expect(await unable.seen.first("refused")).toMatchObject({ reason: "wrongVersion", detail: '"old" lacks x' });
    able.links.setDialTarget(unable.address);
    expect(await able.seen.first("refused")).toMatchObject({ reason: "wrongVersion", detail: '"old" lacks x' });
    able.links.setDialTarget(other.address);
    await able.seen.first("up");
    expect(able.links.listPeers().map(({ key }) => key)).toEqual([other.links.key]);
  });

  test.each([
    ["wrongChain", { chainId: "d".repeat(64) }, ["c".repeat(64), "d".repeat(64)]],
    ["wrongVersion", { versionMajor: 2 }, ["1", "2"]],
  ] as const)("A peer is refused with the reason %s, which both sides learn", async (reason, init, names) => {
    const logs: string[] = [];
    const a = await startNode({
      seed: 1,
      log: (_level, message, fields) => logs.push(`${message} ${JSON.stringify(fields)}`),
    });
    const b = await startNode({ seed: 2, init });
    a.links.setDialTarget(b.address);
    for (const [node, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const refused = await node.seen.first("refused");
      expect(refused).toMatchObject({ peer: other.links.key, reason });
      for (const name of names) expect(refused.detail).toContain(name);
      expect(node.seen.of("up")).toEqual([]);
      expect(node.links.getStats().refused[reason]).toBe(1);
    }
    expect(logs.some((line) => line.includes(reason))).toBe(true);
    expect(a.links.getStats().targets).toMatchObject([{ breaker: "open", failures: 1 }]);
  });

  test("A node gets no link to itself", async () => {
    const a = await startNode({ seed: 1 });
    a.links.setDialTarget(a.address);
    expect(await a.seen.first("refused")).toMatchObject({ peer: a.links.key, reason: "selfLink" });
    expect(a.links.listPeers()).toEqual([]);
  });

  test("A peer that is switched off gets no link from either side, until it is switched on", async () => {
    const [a, b] = await linkedPair({ seed: 1, limits: { breakerOpenMs: 20 } }, { seed: 2 });
    b.links.setBanned(a.links.key, true);
    for (const { seen } of [a, b]) expect(await seen.first("down")).toMatchObject({ reason: "switchedOff" });
    expect(await a.seen.first("refused")).toMatchObject({ reason: "switchedOff" });
    b.links.setDialTarget(a.address, a.links.key);
    a.links.removeDialTarget(b.address);
    b.links.setBanned(a.links.key, false);
    await b.seen.first("up", () => true, 1);
  });

  test("A peer that was switched off before the start gets no link", async () => {
    const a = await startNode({ seed: 1 });
    const b = await startNode({ seed: 2, off: [a.links.key] });
    expect(b.links.getStats().off).toBe(1);
    a.links.setDialTarget(b.address);
    expect(await a.seen.first("refused")).toMatchObject({ reason: "switchedOff" });
    expect(b.seen.of("up")).toEqual([]);
  });

  test("A peer above maxPeers gets no link, and both sides learn why", async () => {
    const hub = await startNode({ seed: 1, maxPeers: 1 });
    const first = await startNode({ seed: 2 });
    first.links.setDialTarget(hub.address);
    await hub.seen.first("up");
    const second = await startNode({ seed: 3 });
    second.links.setDialTarget(hub.address);
    expect(await second.seen.first("refused")).toMatchObject({ peer: hub.links.key, reason: "tooManyPeers" });
    expect(await hub.seen.first("refused")).toMatchObject({ peer: second.links.key, reason: "tooManyPeers" });
    expect(hub.links.listPeers().map(({ key }) => key)).toEqual([first.links.key]);
    expect(downsOf(hub, first)).toEqual([]);
  });

  test("The last links are kept for nodes that need them", async () => {
    const [first, second, third] = await Promise.all([2, 3, 4].map((seed) => startNode({ seed })));
    const reserved = (peer) => (peer === second.links.key ? 1 : 0);
    const hub = await startNode({ seed: 1, maxPeers: 2, reserved });
    first.links.setDialTarget(hub.address);
    await hub.seen.first("up");
    second.links.setDialTarget(hub.address);
    const { detail, reason } = await second.seen.first("refused");
    expect([reason, detail]).toEqual(["tooManyPeers", expect.stringContaining("has 1 links already, and keeps")]);
    third.links.setDialTarget(hub.address);
    await hub.seen.first("up", () => true, 1);
    expect(hub.links.listPeers().map(({ key }) => key)).toEqual([first.links.key, third.links.key]);
  });

  test("A peer with another identity than expected gets no link", async () => {
    const [a, b] = await Promise.all([startNode({ seed: 1 }), startNode({ seed: 2 })]);
    a.links.setDialTarget(b.address, OTHER_KEY);
    await expect.poll(() => a.links.getStats().targets[0]?.failures).toBeGreaterThan(0);
    expect(a.seen.of("up")).toEqual([]);
  });

  test("Impossible settings are refused with a code", async () => {
    const base = {
      privateKeySeed: new Uint8Array(32),
      listen: "127.0.0.1:0",
      getInit: () => initOf(),
      maxPeers: 1,
      log: () => undefined,
    };
    const { events } = (await startNode({ seed: 1 })).seen;
    const codeOf = async (over: object): Promise<unknown> => {
      const started = LinkLayer.start({ ...base, ...over }, events);
      return started.then(
        async (links) => links.stop(),
        (error: unknown) => (error instanceof LinkError ? error.code : error),
      );
    };
    const taken = await startNode({ seed: 2 });
    expect(await codeOf({ listen: "nowhere" })).toBe("BAD_ADDRESS");
    expect(await codeOf({ listen: taken.address })).toBe("LISTEN_FAILED");
    expect(await codeOf({ privateKeySeed: new Uint8Array(31) })).toBe("BAD_OPTIONS");
    expect(await codeOf({ getInit: () => initOf({ name: "a\nb" }) })).toBe("BAD_OPTIONS");
    expect(await codeOf({ limits: { queueBytes: { urgent: 1, chain: 1, bulk: 1 } } })).toBe("BAD_OPTIONS");
    expect(() => taken.links.setDialTarget("/ip4/127.0.0.1/udp/1")).toThrow(LinkError);
  });
});

describe("two connections between two nodes", () => {
  test("Simultaneous dials give one link, which is the same on both sides", async () => {
    for (let round = 0; round < 6; round++) {
      const [a, b] = await Promise.all([startNode({ seed: 2 * round + 1 }), startNode({ seed: 2 * round + 2 })]);
      a.links.setDialTarget(b.address);
      b.links.setDialTarget(a.address);
      await Promise.all([a, b].map(({ seen }) => seen.first("refused", (r) => r.reason === "duplicateLink")));
      await Promise.all([a, b].map(({ seen }) => seen.first("up")));
      expect([a.seen.of("up").length, b.seen.of("up").length]).toEqual([1, 1]);
      expect(downsOf(a, b)).toEqual([]);
      const directions = [a, b].map(({ links }) => links.listPeers().map(({ direction }) => direction));
      expect(directions.flat().sort()).toEqual(["inbound", "outbound"]);
      a.links.send(b.links.key, "chain", [new Uint8Array([round])]);
      await b.seen.first("message");
      await stopAll();
    }
  });

  describe("two connections in the handshake", () => {
    /** A node and a raw host that dial each other. The side with the smaller key decides which connection stays. */
    async function crossing(nodeDecides = true): Promise<{ node: Node; dialed: RawClient; dialing: RawClient }> {
      const [seed, rawSeed] = nodeDecides ? [1, 9] : [9, 1];
      const [node, raw] = await Promise.all([startNode({ seed }), RawHost.start(rawSeed)]);
      const key = toHex(raw.host.peerId.publicKey!.raw);
      expect(node.links.key < key).toBe(nodeDecides);
      const dialing = await raw.dial(node.address);
      const accepted = raw.accept();
      node.links.setDialTarget(raw.address, key);
      const dialed = await accepted;
      await dialed.until(() => LANES.every((lane) => dialed.lanes[lane] !== undefined));
      await dialing.openAll();
      return { node, dialed, dialing };
    }
    const init = initOf({ name: "raw" });

    test("The connection that the smaller key dialed is preferred, even if the other one is ready first", async () => {
      const { node, dialed, dialing } = await crossing();
      dialing.greet(init);
      await dialing.frame(FRAME.init);
      // The answer to a ping shows that the node has read everything before it.
      dialing.send("urgent", FRAME.ping, new Uint8Array(4));
      await dialing.frame(FRAME.pong);
      expect(dialing.has(FRAME.ready)).toBe(false);
      dialed.greet(init);
      await dialed.frame(FRAME.ready);
      expect(decodeCloseReason(await dialing.frame(FRAME.close))).toMatchObject({ value: { reason: "duplicateLink" } });
      expect(node.links.listPeers()).toMatchObject([{ direction: "outbound" }]);
      expect(node.seen.of("up")).toHaveLength(1);
      expect(downsOf(node)).toEqual([]);
    });

    test("The node with the greater key waits for the other's choice", async () => {
      const { dialed, dialing } = await crossing(false);
      for (const each of [dialed, dialing]) each.send("urgent", FRAME.init, encodeInit(init));
      for (const each of [dialed, dialing]) {
        each.send("urgent", FRAME.ping, new Uint8Array(4));
        await each.frame(FRAME.pong);
      }
      expect([dialed, dialing].map((each) => each.has(FRAME.ready))).toEqual([false, false]);
      dialing.send("urgent", FRAME.ready, new Uint8Array(0));
      await dialing.frame(FRAME.ready);
    });

    test("The other connection is used when the preferred one fails", async () => {
      const { node, dialed, dialing } = await crossing();
      dialing.greet(init);
      await dialing.frame(FRAME.init);
      await dialed.connection.close();
      await dialing.frame(FRAME.ready);
      await node.seen.first("up");
      expect(node.links.listPeers()).toMatchObject([{ direction: "inbound" }]);
    });

    test("Only the dialer opens lanes, and those of the other side are ignored", async () => {
      const [node, raw] = await Promise.all([startNode({ seed: 1 }), RawHost.start(9)]);
      const accepted = raw.accept();
      node.links.setDialTarget(raw.address);
      const dialed = await accepted;
      const own = await dialed.connection.newStream("/cairn/1/bulk").catch(() => undefined);
      if (own?.status === "open") await new Promise<void>((resolve) => own.addEventListener("close", () => resolve()));
      await dialed.until(() => LANES.every((lane) => dialed.lanes[lane] !== undefined));
      dialed.greet(init);
      await node.seen.first("up");
    });
  });

  test("A second connection of the same process is refused", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    b.links.setDialTarget(a.address);
    for (const { seen } of [a, b]) expect(await seen.first("refused")).toMatchObject({ reason: "duplicateLink" });
    expect(downsOf(a, b)).toEqual([]);
    expect([...a.links.listPeers(), ...b.links.listPeers()]).toHaveLength(2);
  });

  // The test runs with both orders of keys, because the rule must not depend on the side that decides between
  // connections.
  test.each([[1], [2]])("A second process with a copied key is refused while the first one runs (%i)", async (seed) => {
    const [a, first] = await linkedPair({ seed: 3 - seed }, { seed });
    const copy = await startNode({ seed });
    copy.links.setDialTarget(a.address);
    for (const { seen } of [a, copy])
      expect(await seen.first("refused")).toMatchObject({ reason: "duplicateIdentity" });
    expect(copy.seen.of("up")).toEqual([]);
    expect(downsOf(a, first)).toEqual([]);
  });
});

describe("a target address", () => {
  test("An address is dialed again after the peer restarted", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2, listen: await reserveAddress() });
    await b.links.stop();
    expect(await a.seen.first("down")).toMatchObject({ reason: "shutdown" });
    const again = await startNode({ seed: 2, listen: b.address });
    await Promise.all([a.seen.first("up", () => true, 1), again.seen.first("up")]);
  });

  test("An address that keeps failing is tried rarely, and found again when the peer is back", async () => {
    const gone = await startNode({ seed: 2, listen: await reserveAddress() });
    await gone.links.stop();
    const a = await startNode({ seed: 1, limits: { redialMinMs: 1, breakerFailures: 3, breakerOpenMs: 30 } });
    a.links.setDialTarget(gone.address, gone.links.key);
    await expect.poll(() => a.links.getStats().targets[0]?.breaker, { interval: 1 }).toBe("open");
    expect(a.links.getStats().targets[0]?.failures).toBeGreaterThanOrEqual(3);
    await startNode({ seed: 2, listen: gone.address });
    await a.seen.first("up");
    expect(a.links.getStats().targets).toMatchObject([{ breaker: "closed", lastError: undefined }]);
  });

  test("An address with a half-open breaker is tried by one dial at a time", async () => {
    // The server accepts connections and never answers.
    const silent = createServer((socket) => socket.resume().on("error", () => undefined));
    await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
    const { port } = silent.address() as AddressInfo;
    const limits = { redialMinMs: 1, breakerFailures: 1, breakerOpenMs: 10, handshakeTimeoutMs: 60 };
    const a = await startNode({ seed: 1, limits });
    a.links.setDialTarget(`127.0.0.1:${port}`);
    for (const breaker of ["open", "halfOpen", "open", "halfOpen"]) {
      await expect.poll(() => a.links.getStats().targets[0]?.breaker, { interval: 1 }).toBe(breaker);
    }
    await a.links.stop();
    await new Promise((resolve) => silent.close(resolve));
  });

  test("A peer that is too slow for the first dial's timeout gets a link by a later dial", async () => {
    const b = await startNode({ seed: 2 });
    const slow = createServer((socket) => {
      const onward = connect(Number(b.address.split("/").at(-1)), "127.0.0.1");
      for (const each of [socket, onward]) each.on("error", () => undefined);
      setTimeout(() => pipeline(socket, onward, socket, () => undefined), 150);
    });
    await new Promise<void>((resolve) => slow.listen(0, "127.0.0.1", resolve));
    const a = await startNode({ seed: 1, limits: { redialMinMs: 1, breakerOpenMs: 10, firstDialTimeoutMs: 100 } });
    a.links.setDialTarget(`127.0.0.1:${(slow.address() as AddressInfo).port}`);
    await a.seen.first("up").finally(() => slow.close());
    expect(a.links.getStats().dialFailures).toBeGreaterThan(0);
  });

  test("A peer with two addresses gets one link when both are dialed at once", async () => {
    const b = await startNode({ seed: 2 });
    const a = await startNode({ seed: 1 });
    const port = b.address.split("/").at(-1);
    a.links.setDialTarget(`/dns4/localhost/tcp/${port}`, b.links.key);
    a.links.setDialTarget(b.address, b.links.key);
    await Promise.all([a.seen.first("up"), b.seen.first("up")]);
    expect(a.links.listPeers()[0]?.address).toBe(b.address);
    expect([...a.seen.of("refused"), ...b.seen.of("refused"), ...a.seen.of("down")]).toEqual([]);
  });

  test("Only one of a peer's addresses is dialed if that one connects", async () => {
    const b = await startNode({ seed: 2 });
    const a = await startNode({ seed: 1 });
    for (const address of [b.address, await reserveAddress()]) a.links.setDialTarget(address, b.links.key);
    await a.seen.first("up");
    expect(a.links.getStats().dials).toBe(1);
  });

  test("A peer answers for its dead address too, also if that is listed first", async () => {
    const [a, b] = [await startNode({ seed: 1 }), await startNode({ seed: 2 })];
    for (const address of [await reserveAddress(), b.address]) a.links.setDialTarget(address, b.links.key);
    await a.seen.first("up");
    expect(a.links.listConfiguredPeers()).toEqual([b.links.key, b.links.key]);
  });

  test("An address is not dialed while its peer has a link that the peer dialed", async () => {
    const [a, b] = await linkedPair({ seed: 1 }, { seed: 2 });
    b.links.setDialTarget(a.address, a.links.key);
    b.links.setDialTarget(a.address, a.links.key);
    await new Promise((resolve) => setTimeout(resolve, 10)); // a later timer than that of the first dial
    expect(b.links.getStats().dials).toBe(0);
    // After the link is gone and a has stopped dialing, b dials.
    a.links.removeDialTarget(b.address);
    a.links.close(b.links.key, "misbehaviour");
    await b.seen.first("up", () => true, 1);
    expect(b.links.listPeers()[0]?.direction).toBe("outbound");
  });
});
