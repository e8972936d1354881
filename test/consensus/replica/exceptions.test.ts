/** An exception in an uncommitted block costs that block, and not the node. */
import { expect, it, vi } from "vitest";
import { fromUtf8 } from "../../../base/bytes.ts";
import { Ledger } from "../../../chain/ledger.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { makeInitialSetsHistory } from "../../../chain/producers/producerSets.ts";
import { StateReadError } from "../../../chain/state/tree/leafCache.ts";
import { makeSetting, settle } from "../../fixtures/memoryLedger.ts";
import { KEYS, makeTransaction, naiveChild, naiveGenesis, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";
import { makeLoneProducer, makeReplica } from "../../fixtures/replica.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const [first, poison, last] = ["put a 1", "put b poison", "put c 3"].map((text, n) => makeTransaction(text, n));
const poisoned = naiveChild(genesis, root, { view: 2, transactions: [first, poison] });
const sound = naiveChild(genesis, root, { view: 1, transactions: [first, last] });

function fail(): never {
  throw new RangeError("a bug");
}

/** Makes a setting whose application throws `error` after it has executed the poison. */
function makePoisonable(error?: Error, chain = genesis) {
  const { setting } = makeSetting(chain);
  const execute = (payload, ...rest) => {
    const receipt = setting.application.execute(payload, ...rest);
    if (error !== undefined && fromUtf8(payload).endsWith("poison")) throw error;
    return receipt;
  };
  return { ...setting, application: { ...setting.application, execute }, onException: vi.fn() };
}

function openLedger(setting, headerRule = () => undefined) {
  return new Ledger(setting, { ...root, producerSets: makeInitialSetsHistory(genesis.configuration) }, headerRule);
}

it.each([
  ["begins", ({ duplicates }) => vi.spyOn(duplicates, "beginBlock")],
  ["executes", ({ state }) => vi.spyOn(state, "commitTransaction")],
  ["ends", ({ state }) => vi.spyOn(state, "endBlock")],
])("After an exception while a block %s, its sibling is executed on a clean state", (_, spy) => {
  const setting = makePoisonable();
  spy(setting).mockImplementationOnce(fail);
  const ledger = openLedger(setting);
  for (const { block } of [poisoned, sound]) ledger.add(block);
  expect(settle(ledger)[0]).toMatchObject({ kind: "invalid", reason: { code: "PROCESSING_FAILED" } });
  expect([ledger.head.id, ledger.state.read("b", "head")]).toEqual([sound.id, undefined]);
  expect(setting.onException).toHaveBeenCalledOnce();
});

it("A block whose header makes a rule throw is rejected", () => {
  const outcome = openLedger(makePoisonable(), fail).add(sound.block);
  expect(outcome).toMatchObject({ kind: "rejected", reason: { code: "PROCESSING_FAILED" } });
});

it("A node starts although a stored block causes an exception", () => {
  const execution = makePoisonable(new NodeFault("no stack"));
  const { ledger } = makeReplica(genesis, KEYS[0], START_TIME, { execution, blocks: [poisoned.block, sound.block] });
  expect(ledger.head.id).toBe(sound.id);
});

it("An exception in a committed block is the node's own fault", () => {
  const ledger = openLedger(makePoisonable(new NodeFault("no stack")));
  ledger.add(poisoned.block);
  ledger.commit(ledger.get(poisoned.id));
  expect(() => settle(ledger)).toThrow("no stack");
});

it("A disk that cannot be read makes no block invalid", () => {
  const ledger = openLedger(makePoisonable(new StateReadError("no disk")));
  ledger.add(poisoned.block);
  expect(() => settle(ledger)).toThrow("no disk");
});

it("A leader commits the transactions around one that causes an exception", () => {
  const chain = { ...testGenesis({}, [KEYS[0]]), engine: "bft" };
  const { replica, step, turn } = makeLoneProducer(chain, makePoisonable(new NodeFault("no stack"), chain));
  for (let i = 0; i < 100; i++) turn();
  step({ kind: "submit", request: 1, transactions: [first, poison, last], isAwaited: false });
  for (let i = 0; i < 100; i++) turn();
  expect(["a", "b", "c"].filter((key) => replica.ledger.state.read(key, "irreversible"))).toEqual(["a", "c"]);
});

it("A transaction whose check causes an exception is refused", () => {
  const execution = makePoisonable();
  const application = { ...execution.application, check: fail };
  const replica = makeReplica(genesis, KEYS[0], START_TIME, { execution, application });
  const effects = replica.step({ kind: "submit", request: 1, transactions: [poison], isAwaited: false }, START_TIME);
  expect(JSON.stringify(effects.find(({ kind }) => kind === "submitted"))).toContain("PROCESSING_FAILED");
  expect(execution.onException).toHaveBeenCalledOnce();
});
