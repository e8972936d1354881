/** The columns of the table of answers: the situations in which a program can find a chain. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { poll } from "../../tools/network/processes.ts";
import { reserveAddress } from "../fixtures/resources.ts";
import { AUTHORIZATION, type Checkout, SETUP_MS, TOKEN } from "./checkout.ts";

/** The request that the rows of one column make, and the nodes that get it. */
export interface Situation {
  readonly url: string;
  readonly token: string;
  readonly genesis: unknown;
  /** The seat that calls book, and that queries ask for. */
  readonly seat: string;
  /** The transaction that reads ask for, and the height of its block. */
  readonly id: string;
  readonly height: number;
  /** Runs `begin`, which begins this many calls, at the moment that makes the situation. */
  readonly beginCalls?: (count: number, begin: () => void) => Promise<void>;
}

const PRUNING = ["storage.keepBlocks=2", "storage.snapshotSeconds=2", "production.idleBlockSeconds=1"];
/** A node prunes whole segments of blocks, so the chain needs this many. */
const PRUNED_BLOCKS = 600;

export async function makeSituations(checkout: Checkout): Promise<Record<string, Situation>> {
  const { CairnClient } = await checkout.load("./client");
  const shopAt = ({ url }) => new CairnClient(url, { token: TOKEN }).for("shop");
  const ask = (node, path: string) => fetch(node.url + path, { headers: AUTHORIZATION });
  const statusOf = async (node) => (await ask(node, "/v1/status")).json();
  /** Books a seat at `writer`, and returns the situation of a program that asks `node` about that. */
  const book = async (writer, node = writer, options = {}): Promise<Situation> => {
    const { id, height } = await shopAt(writer).submit.book({ seat: "a" }, options);
    const genesis = await (await ask(writer, "/v1/genesis")).json();
    return { url: node.url, token: TOKEN, genesis, seat: "a", id, height };
  };
  const awaitHeight = (node, { height }) =>
    poll(
      "the follower's block",
      SETUP_MS,
      async () => (await statusOf(node)).irreversible.height >= height || undefined,
    );

  /** A node goes on accepting calls for some seconds after it has lost its leader. */
  async function awaitNoLeader({ url }): Promise<void> {
    const headers = { ...AUTHORIZATION, "content-type": "application/json" };
    const request = { method: "POST", headers, body: '{"book": {"seat": "b"}}' };
    const refuses = async () => (await fetch(`${url}/v1/transactions`, request)).status === 503 || undefined;
    await poll(`${url} refuses calls`, SETUP_MS, refuses, 1_000);
  }

  async function makeHealthy(): Promise<Situation> {
    const [node] = await checkout.found(["well"]);
    await checkout.start(node);
    return book(node);
  }

  async function loseQuorum(): Promise<Situation> {
    const [left, lost] = await checkout.found(["left", "lost"]);
    await Promise.all([checkout.start(left), checkout.start(lost)]);
    const situation = await book(left);
    await lost.stop("SIGKILL");
    await awaitNoLeader(left);
    return situation;
  }

  /** The follower accepts the calls, because it does not know yet that the shop has closed. */
  async function refuseAtLeader(): Promise<Situation> {
    const [producer, follower] = await checkout.found(["refusing"], "accepting");
    const link = await openRelay(producer.port, producer.port + 2);
    await checkout.start(producer, `p2p.listen=127.0.0.1:${producer.port + 2}`);
    await checkout.start(follower);
    const situation = await book(producer, follower);
    await awaitHeight(follower, situation);
    const beginCalls = async (count: number, begin: () => void): Promise<void> => {
      link.hold();
      const closed = await shopAt(producer).submit.close({});
      begin();
      const hasAll = async () => (await statusOf(follower)).mempool.count >= count || undefined;
      await poll("the follower accepts all calls", SETUP_MS, hasAll);
      link.release();
      await awaitHeight(follower, closed);
    };
    return { ...situation, beginCalls };
  }

  async function prune(): Promise<Situation> {
    const [node] = await checkout.found(["pruned"], undefined, " --limit expiryAheadMs=5000");
    await checkout.start(node, ...PRUNING);
    const [shop, shortLived] = [shopAt(node), { expiresInMs: 4_500 }];
    const situation = await book(node, node, shortLived);
    for (let block = 0; block < PRUNED_BLOCKS; block++) await shop.outcome({ book: { seat: "b" } }, shortLived);
    const isPruned = async () => (await ask(node, `/v1/blocks/${situation.height}`)).status === 410 || undefined;
    await poll("the first block is pruned", SETUP_MS, isPruned, 500);
    return situation;
  }

  /** The node that the program asks lacks the newest block, and reaches no peer. */
  async function lag(): Promise<Situation> {
    const [producer, follower] = await checkout.found(["ahead"], "behind");
    await Promise.all([checkout.start(producer), checkout.start(follower)]);
    await follower.stop("SIGTERM");
    const situation = await book(producer, follower);
    await producer.stop("SIGKILL");
    await checkout.launch(follower);
    await awaitNoLeader(follower);
    return situation;
  }

  const [well, noQuorum, refusing, pruned, lagging] = await Promise.all([
    makeHealthy(),
    loseQuorum(),
    refuseAtLeader(),
    prune(),
    lag(),
  ]);
  return {
    "all is well": well,
    "no node listens": { ...well, url: `http://${await reserveAddress()}` },
    "no quorum": noQuorum,
    "a wrong token": { ...well, token: `not-${TOKEN}` },
    // A read has no operation, so it asks for what the chain does not have.
    "a refusal by the operation": { ...well, seat: "taken", id: "0".repeat(64), height: 1_000_000 },
    "a refusal at the leader": refusing,
    "a pruned block": pruned,
    "a node that lags": lagging,
  };
}

/** Passes the connections of one port of loopback on to another. */
async function openRelay(from: number, to: number) {
  const sockets = new Set<Socket>();
  const server = createServer((inbound) => {
    const pair = [inbound, connect(to, "127.0.0.1")];
    pair.forEach((socket, side) => {
      sockets.add(socket);
      socket.on("data", (bytes) => pair[1 - side].write(bytes)).on("error", () => undefined);
      socket.on("close", () => (sockets.delete(socket), pair[1 - side].destroy()));
    });
  });
  await once(server.listen(from, "127.0.0.1"), "listening");
  return {
    hold: () => sockets.forEach((socket) => socket.pause()),
    release: () => sockets.forEach((socket) => socket.resume()),
  };
}
