/** A node that has begun with a snapshot fetches the older blocks and their receipts. The oracles judge every page. */
import { expect, test } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { historyPageMessage } from "../../../../chain/history/historyPage.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { PAGE_FORGERIES } from "../../../../tools/sim/byzantine/forgedHistoryPages.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 2, rangeBytes: 16 * 1024, pullRanges: 8 };

/** Makes a chain whose last node has just installed a snapshot. @param answer replaces the pieces of producer 0 */
function join(producers: number, answer?, options = {}) {
  const cluster = Cluster.open(producers, { followers: 1, syncLimits: LIMITS, snapshots: true, ...options });
  cluster.crash(producers);
  cluster.growChain(cluster.leader, 60);
  for (const ms of [61_000, 5_000, 5_000]) {
    cluster.advance(ms);
    cluster.growChain(cluster.leader, 2);
  }
  const { oracles } = cluster.simulation;
  const asked = [];
  oracles.markFaulty(cluster.node(0).key);
  cluster.interceptFrames(0, (lane, parts) => {
    const opened = lane === "bulk" ? decodeEnvelope(concatBytes(...parts)) : undefined;
    const piece = opened && decodePayload("", opened.payload).value?.piece;
    if (piece?.pageBytes === undefined) return [parts];
    asked.push(piece);
    const said = answer === undefined ? piece : answer(piece, asked.length);
    return said === undefined ? [] : [encodeEnvelope(opened.envelope, SYNC_MESSAGES.historyPiece.encode(said))];
  });
  cluster.start(producers);
  cluster.runUntil("it has joined", () => oracles.snapshots.joined === 1, 30_000);
  const node = cluster.node(producers);
  const complete = (boundMs) =>
    cluster.runUntil("it has its history", () => node.isUp && node.backfill.isComplete, boundMs);
  return { cluster, node, complete, asked };
}

function changePage(piece, change) {
  const content = historyPageMessage.encode(change(historyPageMessage.decode(piece.content).value));
  return { ...piece, pageBytes: content.length, content };
}

test("A node gets all blocks and receipts, although it crashes after every page", () => {
  const { cluster, node } = join(3);
  let crashes = 0;
  for (; !node.backfill.isComplete; crashes++) {
    const { firstCompleteHeight: firstWhole } = node.backfill;
    cluster.runUntil("a page is stored", () => node.backfill.firstCompleteHeight < firstWhole, 10_000);
    cluster.crash(3);
    cluster.start(3);
  }
  expect([node.disk.firstHeight, crashes > 3]).toEqual([1, true]);
  cluster.awaitConvergence();
});

test.for(Object.keys(PAGE_FORGERIES))("A page with %s is refused, in any place", (name) => {
  const places = [0, 3, 7];
  const { complete, asked } = join(1, (piece, count) =>
    count > places.length ? piece : changePage(piece, (page) => PAGE_FORGERIES[name](page, places[count - 1])),
  );
  complete(240_000);
  expect(asked.filter(({ to }) => to === asked[0].to)).toHaveLength(places.length + 1);
});

test("The next page is requested before the last one is stored, and no page twice", () => {
  let stored = () => 0;
  const gaps = [];
  const { node, complete, asked } = join(1, (piece) => (gaps.push(stored() - 1 - piece.to), piece), {
    faults: { ...NO_FAULTS, disk: { typicalMs: 50, capMs: 50 } },
  });
  stored = () => node.backfill.firstCompleteHeight;
  complete(30_000);
  expect([Math.max(...gaps) > 0, new Set(asked.map(({ to }) => to)).size]).toEqual([true, asked.length]);
});

test("A true page of other heights is refused", () => {
  let first;
  const { complete, asked } = join(1, (piece, count) => (count === 2 ? { ...first, to: piece.to } : (first = piece)));
  complete(90_000);
  expect(asked[2].to).toBe(asked[1].to);
});

test.for([
  ["is silent", () => undefined],
  ["refuses", (piece) => ({ ...piece, pageBytes: 0, content: new Uint8Array(0) })],
  ["never ends its page", (piece) => ({ ...piece, pageBytes: 2 ** 28, content: new Uint8Array(LIMITS.rangeBytes) })],
])("A neighbour that %s costs at most one timeout", ([, answer]) => {
  const { cluster, complete, asked } = join(3, answer);
  for (const other of [1, 2]) cluster.crash(other);
  cluster.runUntil("it is asked", () => asked.length > 0, 10_000);
  for (const other of [1, 2]) cluster.start(other);
  complete(8_000);
  expect(asked.filter(({ offset }) => offset === 0).length).toBeLessThanOrEqual(2);
});

test("A block that is larger than a piece comes in several", () => {
  const { complete, asked } = join(1, undefined, { syncLimits: { ...LIMITS, rangeBytes: 20 } });
  complete(10_000);
  expect(asked.some(({ offset }) => offset > 0)).toBe(true);
});

test("A pruning node fetches only the page that its settings need", () => {
  const { cluster, node, complete } = join(1, undefined, { prunes: (index) => (index === 1 ? 30 : undefined) });
  complete(10_000);
  const kept = cluster.height(1) + 1 - node.backfill.firstCompleteHeight;
  expect(kept >= 30 && kept < 38).toBe(true);
});
