/** A node finds a committed transaction wherever its block is on the way from memory to the index. */
import { expect, test } from "vitest";
import { ChainQueryService } from "../../src/node/reads/chainQueryService.ts";
import { makeLedger, settle } from "../fixtures/memoryLedger.ts";
import { idOf, makeTransaction, naiveChild, naiveGenesis, START_TIME, testGenesis } from "../fixtures/naiveChain.ts";

test("A transaction that has left the duplicate window is found before and during its flush", async () => {
  const genesis = testGenesis();
  const { ledger } = makeLedger(genesis);
  const root = naiveGenesis(genesis);
  const transactions = [1, 2].map((n) => makeTransaction(`put a ${n}`, n));
  const old = naiveChild(genesis, root, { transactions });
  const dayLater = naiveChild(genesis, old, { time: START_TIME + 86_400_000 });
  for (const { block } of [old, dayLater]) ledger.add(block);
  settle(ledger);
  ledger.commit(ledger.head);
  settle(ledger);
  ledger.pruneBelow(ledger.head);
  expect(ledger.sizes.windowCount).toBe(0);

  const emptyIndex = { lookupTransaction: () => [], getIndexedHeight: () => 0, readAppliedHeight: () => 0 };
  const stores = { derived: emptyIndex, archive: emptyIndex };
  const engines = () => [{ engine: "raft", from: 0 }];
  const reads = new ChainQueryService(
    { ledger, mempool: new Map() },
    {},
    stores,
    root.block,
    genesis.limits,
    undefined,
    engines,
  );
  Object.assign(reads, { readCertificate: () => undefined, firstHeight: () => 1 });
  const findAll = () => Promise.all(transactions.map((each) => reads.findTransaction(idOf(each))));
  const found = [0, 1].map((index) => ({ status: "irreversible", place: { height: 1, index } }));
  expect(await findAll()).toMatchObject(found);
  ledger.beginFlush();
  expect(await findAll()).toMatchObject(found);
});
