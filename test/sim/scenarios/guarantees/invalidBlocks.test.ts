/** Under BFT the blocks of a leader that never commit hold up neither transactions nor nodes. */
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { fromTrustedHex } from "../../../../base/bytes.ts";
import { encodeTransaction } from "../../../../chain/block/transaction.ts";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import { appendLeaf, hashLeaf } from "../../../../chain/history/merkle.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { application, collection, fail } from "../../../../src/application/index.ts";
import { encodePayload } from "../../../../src/application/json.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

const door = application("door", { flags: collection<true>() })
  .operation("lock", z.object({}), (_, { flags }) => flags.set("locked", true))
  .operation("enter", z.object({}), () => undefined)
  .admit((_, { flags }) => {
    if (flags.has("locked")) fail("LOCKED", "the door is locked");
  });

describe("blocks that never commit", () => {
  it("Only one invalid block of a view makes its transactions disputed, so they cannot keep the next blocks small", () => {
    const { cluster, honest, toolkit, timeMs, show } = withFaultyLeader();
    const witness = cluster.node(honest[0]);
    const top = cluster.head(witness.index);
    for (let i = 0; i < 5; i++) {
      const transactions = [0, 1].map(() => cluster.simulation.workload.makeSizedTransaction(witness, 0));
      show(forgeBlock(toolkit, top, { time: timeMs() }, { transactions }).block);
    }
    cluster.advance(200);
    expect(witness.replica.mempool.suspected).toBe(2);
  });

  it("A block that is executed but never becomes the head gets no waiting transaction refused", () => {
    const tested = {
      application: () => door,
      initialState: null,
      next: () => ({ payload: encodePayload({ enter: {} }), author: 0 }),
      invariant: () => undefined,
    };
    const { cluster, byzantine, toolkit, timeMs, show } = withFaultyLeader({ tested, heavy: () => 50_000 });
    const next = (byzantine + 1) % 4;
    const id = cluster.write(next, "");
    const [lock, ...slow] = Array.from({ length: 30 }, (_, index) =>
      encodeTransaction({
        payload: encodePayload({ lock: {} }),
        nonce: new Uint8Array(16).fill(index),
        expiresAt: timeMs() + 10_000,
      }),
    ) as [Uint8Array, ...Uint8Array[]];
    const top = cluster.head(next);
    const block = cluster.blockMaker.makeBlock(top.block, top.view, byzantine, [lock]);
    const locked = { block, frontier: appendLeaf(top.frontier, hashLeaf(fromTrustedHex(block.id))) };
    // The child comes first, and takes longer than the turn, so the head never moves.
    show(forgeBlock(toolkit, locked, { time: timeMs() }, { transactions: slow }).block);
    show(block);
    cluster.runUntil("the write commits", () => cluster.findTransactionPosition(id) !== undefined, INCLUSION_MAX_MS);
  });

  it("A node that starts with a slow block on its disk does not execute all of it before it takes part", () => {
    let executed = 0;
    const heavy = (): number => (executed++, 50_000);
    const { cluster, honest, toolkit, timeMs, show } = withFaultyLeader({ heavy, limits: HARD_LIMITS });
    const witness = cluster.node(honest[0]);
    const transactions = Array.from({ length: 200 }, () =>
      cluster.simulation.workload.makeSizedTransaction(witness, 0),
    );
    const { block } = forgeBlock(toolkit, cluster.head(witness.index), { time: timeMs() }, { transactions });
    show(block);
    cluster.advance(300);
    cluster.crash(witness.index);
    executed = 0;
    cluster.start(witness.index);
    expect(witness.replica.ledger.get(block.id)).toBeDefined();
    expect(executed).toBeLessThan(transactions.length / 4);
  });
});
