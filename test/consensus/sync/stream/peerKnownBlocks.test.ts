import { expect, it } from "vitest";
import { FinalityTracker } from "../../../../consensus/finalityTracker.ts";
import { BestChain } from "../../../../consensus/sync/bestChain.ts";
import { PeerKnownBlocks } from "../../../../consensus/sync/stream/peerKnownBlocks.ts";
import { utf8 } from "../../../../base/bytes.ts";
import { makeLedger, settle } from "../../../fixtures/memoryLedger.ts";
import { type NaiveBlock, naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const left1 = naiveChild(genesis, root, { view: 1 });
const right1 = naiveChild(genesis, root, { view: 2 });
const left2 = naiveChild(genesis, left1, { view: 3 });
const NO_LOG = {
  getIdAt: () => undefined,
  getHeight: () => undefined,
  getBlockAt: () => undefined,
  findChangeProof: () => undefined,
  getById: () => undefined,
};

it("Blocks that a peer has on another branch are remembered", () => {
  const { ledger } = makeLedger(genesis);
  const chain = new BestChain(ledger, NO_LOG);
  const known = new PeerKnownBlocks(chain);
  for (const { block } of [left1, right1, left2]) {
    ledger.add(block);
    settle(ledger);
    if (block !== left2.block) known.addHeight(1);
  }
  expect([chain.head.id, known.getKnownHeight(), known.tips.length]).toEqual([left2.id, 1, 2]);
  known.addHeight(2);
  expect(known.tips.map(({ id }) => id)).toEqual([right1.id, left2.id]);
  ledger.commit(ledger.get(left1.id) as NonNullable<ReturnType<typeof ledger.get>>);
  known.onBeforePrune(left1);
  expect([known.sharedHeight, known.tips.map(({ id }) => id)]).toEqual([1, [left2.id]]);
});

it("The block log is read for a block only if that can give new information", () => {
  const { ledger } = makeLedger(genesis);
  const asked: string[] = [];
  const heightOf = (id: string) => asked.push(id) && (id === root.id ? 0 : undefined);
  const known = new PeerKnownBlocks(new BestChain(ledger, { ...NO_LOG, getHeight: heightOf }));
  ledger.add(left1.block);
  settle(ledger);
  const node = ledger.get(left1.id) as NonNullable<ReturnType<typeof ledger.get>>;
  ledger.commit(node);
  settle(ledger);
  ledger.pruneBelow(node);
  for (let times = 0; times < 3; times++) {
    known.addBlock({ view: 0, height: 0, id: root.id });
    known.addBlock({ view: 9, height: 9, id: "ff".repeat(32) });
  }
  expect([known.getKnownHeight(), asked]).toEqual([0, [root.id]]);
});

it("A certificate of a known block counts after a newer one of a missing block", () => {
  const { ledger } = makeLedger(genesis);
  const finality = new FinalityTracker(ledger, undefined);
  const certificate = ({ id, height, block }: NaiveBlock) => ({
    id,
    height,
    historyRoot: block.header.historyRoot,
    bytes: utf8(id),
  });
  ledger.add(left1.block);
  finality.addCertificate(certificate(left2));
  expect(finality.isNewCertificate(1, left1.id)).toBe(true);
  finality.addCertificate(certificate(left1));
  expect([ledger.committed.id, finality.newest?.id, finality.shown]).toEqual([left1.id, left2.id, utf8(left1.id)]);
  expect([finality.isNewCertificate(1, left1.id), finality.isNewCertificate(2, left2.id)]).toEqual([false, false]);
});
