/** Each transaction of these tests runs in the runtime and in Node.js, and both must give the same receipt and state. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { library } from "../../../src/application/libraryMode.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { loadTrustedSource } from "../../../src/runtime/trusted/loadTrusted.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { BLOCK, HEAD, newState, packSource } from "../../runtime/isolation/guests.ts";
import { encodeJson, KEYS, OtherChain, withSourceImports } from "./otherChain.ts";

const SOURCE = `import { anybody } from "cairn-ledger/application";
import { accounts } from "cairn-ledger/accounts/v2";
import { acceptEntry, acceptEvents, chainProof, chains } from "cairn-ledger/chains/v1";
export default application("odd", {}).use(accounts({ inbox: true })).use(chains())
  .operation("entry", chainProof, anybody, (input, state) => acceptEntry(state, input, "nets"))
  .operation("closed", chainProof, anybody, (input, state) => acceptEvents(state, input, "closed"))
  .operation("paid", chainProof, anybody, (input, state) => acceptEvents(state, input, "paid"));`;
const PAIR = ["north", "south"];
const CLOSED = { ok: true, events: [{ closed: 1 }, { paid: 2 }, { closed: 3 }] };
const keyOf = (name: string): string => sha256Hex(utf8(name));
const root = scratchDirectory();
let applications: readonly Application[];

beforeAll(async () => {
  writeFileSync(join(root, "odd.mjs"), withSourceImports(HEAD + SOURCE));
  const isolated = loadIsolatedApplication(await packSource(SOURCE));
  const trusted = loadTrustedSource(join(root, "odd.mjs"));
  if (!trusted.ok) throw new Error(trusted.error);
  applications = [isolated, trusted.value];
});

class CommonChain {
  readonly states = [newState(), newState()];
  readonly receipts: string[] = [];
  rules = 8;
  steps = 0;

  constructor() {
    const found = (name: string) => [name, { title: name, admins: { a: keyOf(`${name}/a`), b: keyOf(`${name}/b`) } }];
    const organisations = Object.fromEntries([...PAIR, "east", "west"].map(found));
    applications.forEach((each, index) => each.initialize({ organisations }, this.states[index]!, 1));
  }

  /** Returns the result of an operation, or the code of its failure. */
  call(operation: object, by = "north/a") {
    const before = applications[0]!.usedSteps!();
    const [isolated, trusted] = applications.map((each, index) => {
      const state = newState();
      for (const { key, value } of this.states[index]!.range("", undefined, 1_000)) state.put(key, value);
      // Trusted code stores other fingerprints of inputs, unless the library is told to stand in for isolated code.
      library.isIsolated = library.followsRules9 = true;
      try {
        const receipt = each.execute(encodePayload(operation), state, {
          ...BLOCK,
          author: keyOf(by),
          rules: this.rules,
          // The fingerprints then lack the number of the packed file.
          isCodeUnnamed: true,
        });
        this.states[index] = state;
        return fromUtf8(receipt)!;
      } catch (error) {
        const { code, message } = error as Record<string, string>;
        if (code === undefined) throw error;
        return JSON.stringify({ result: code, message });
      } finally {
        library.isIsolated = false;
      }
    });
    this.steps = applications[0]!.usedSteps!() - before;
    expect([isolated, this.dump(0)]).toEqual([trusted, this.dump(1)]);
    this.receipts.push(isolated!);
    return JSON.parse(isolated!).result;
  }

  dump(index: number): string[] {
    return this.states[index]!.range("", undefined, 1_000).map(({ key, value }) => `${key}=${fromUtf8(value)}`);
  }

  /** Lets all administrators of the members approve. Returns the status of the request, or the code of a failure. */
  register({ genesis }: { genesis: object }, { chain = "pair", members = PAIR, changes = [] as unknown[] } = {}) {
    const [first, ...others] = members.flatMap((name) => [`${name}/a`, `${name}/b`]);
    let result = this.call({ registerChain: { chain, genesis, members, changes } }, first);
    for (const by of others) if (result.request) result = this.call({ approve: { request: result.request } }, by);
    return result.status ?? result;
  }

  accept(proof: unknown, operation = "entry") {
    return this.call({ [operation]: { chain: "pair", proof } });
  }

  follow(changes: readonly unknown[], by?: string) {
    return this.call({ followChain: { chain: "pair", changes } }, by);
  }
}

function open(): [CommonChain, OtherChain] {
  const [common, pair] = [new CommonChain(), new OtherChain()];
  expect(common.register(pair)).toBe("executed");
  return [common, pair];
}

it("A chain counts only after two administrators of each member have approved it", () => {
  const [common, pair] = [new CommonChain(), new OtherChain()];
  const registerChain = { chain: "pair", genesis: pair.genesis, members: PAIR };
  expect(common.call({ registerChain }, "east/a")).toBe("OTHER_ORGANISATION");
  for (const members of [["north"], ["north", "north"]])
    expect(common.register(pair, { members })).toBe("INVALID_INPUT");
  expect(common.register({ genesis: { application: { name: "pair" } } })).toBe("WRONG_CHAIN");
  const { request } = common.call({ registerChain }, "south/a");
  for (const by of ["south/b", "north/a", "north/b"]) {
    expect(common.accept(pair.proveEntry("may", 5))).toBe("NO_CHAIN");
    common.call({ approve: { request } }, by);
  }
  const key = ["März", 2];
  const fact = { chain: "pair", members: PAIR, height: 8, time: 1_000, key, value: "5 €" };
  expect(common.accept(pair.proveEntry(key, "5 €"))).toEqual(fact);
});

it("Under rules 7 no chain can be registered", () => {
  expect(Object.assign(new CommonChain(), { rules: 7 }).register(new OtherChain())).toBe("RULES_TOO_OLD");
});

it.each([
  ["Raft", new OtherChain({ engine: "raft" })],
  ["VSR", new OtherChain({ engine: "vsr" })],
  ["one producer", new OtherChain({}, [0])],
  ["four producers for two members", new OtherChain({}, [0, 1, 2, 3])],
  ["changes that one producer approves", new OtherChain({ limits: { producerApproval: "anyProducer" } })],
  ["the application kv", new OtherChain({ application: { name: "kv" } })],
])("A chain with %s is refused at the first call", (_, chain) => {
  const common = new CommonChain();
  expect([common.register(chain), common.receipts.length]).toEqual(["UNSAFE_CHAIN", 1]);
});

it("An entry counts once, whatever the height, the value and the certificate of its proof", () => {
  const [common, pair] = open();
  expect(common.accept(pair.proveEntry("may", 5)).value).toBe(5);
  pair.historyDepth = 5;
  for (const value of [5, 6]) expect(common.accept(pair.proveEntry("may", value))).toBe("ALREADY_ACCEPTED");
  expect(common.accept(pair.proveEntry("june", 5)).value).toBe(5);
});

it("A transaction's events of one name count once, and leave its other events open", () => {
  const [common, pair] = open();
  expect(common.accept(pair.proveTransaction("a", CLOSED), "closed").events).toEqual([1, 3]);
  pair.historyDepth = 5;
  expect(common.accept(pair.proveTransaction("a", CLOSED), "closed")).toBe("ALREADY_ACCEPTED");
  expect(common.accept(pair.proveTransaction("a", CLOSED), "paid").events).toEqual([2]);
  expect(common.accept(pair.proveTransaction("b", CLOSED), "paid").events).toEqual([2]);
});

it("A receipt of more than 64 KiB proves its events", () => {
  const [common, pair] = open();
  const proof = pair.proveTransaction("a", { ...CLOSED, result: "x".repeat(70_000) });
  expect(common.accept(proof, "paid").events).toEqual([2]);
});

it("A valid proof of a failure, of an empty range or of something else shows no fact", () => {
  const [common, pair] = open();
  for (const receipt of [utf8("\0cairn/failure/1\0"), { ...CLOSED, ok: false }, { ok: true, result: CLOSED }])
    expect(common.accept(pair.proveTransaction("a", receipt), "closed")).toBe("NO_FACT");
  for (const name of ["nets2", "nets.index"]) expect(common.accept(pair.proveEntry("may", 5, name))).toBe("NO_FACT");
  const proof = pair.proveEntry("may", 5);
  expect(common.accept({ ...proof, end: proof.start, entries: [] })).toBe("NO_FACT");
});

it("An altered proof, one in another spelling, and one of another chain are refused", () => {
  const [common, pair] = open();
  pair.historyDepth = 3;
  const proof = pair.proveEntry("may", 5);
  const withValue = (value: string) => ({ ...proof, entries: [{ ...proof.entries[0], value }] });
  const foreign = new OtherChain({ name: "other" }).proveEntry("may", 5);
  for (const wrong of [
    ...[encodeJson(6), "NQ==", "NR", " NQ", "N"].map(withValue),
    { ...proof, block: { ...proof.block, historyPath: proof.block.historyPath.map((hash) => hash.toUpperCase()) } },
    { ...foreign, block: { ...foreign.block, chainId: pair.chainId } },
    pair.proveTransaction("a", CLOSED),
    {},
  ])
    expect(common.accept(wrong)).toBe("WRONG_PROOF");
  expect(common.accept(withValue("NQ")).value).toBe(5);
});

it.each([1, 2])("One member that signs %i times proves neither a fact nor a change", (times) => {
  const [common, pair] = open();
  pair.chooseSigners = ([own]) => Array.from({ length: times }, () => own!);
  expect(common.accept(pair.proveEntry("may", 5))).toBe("WRONG_PROOF");
  expect(common.accept(pair.proveTransaction("a", CLOSED), "closed")).toBe("WRONG_PROOF");
  expect(common.follow([pair.change([0, 2])])).toBe("WRONG_PROOF");
});

it("After a change the new keys prove facts, and the retired keys prove nothing at any height", () => {
  const [common, pair] = open();
  pair.height = 10;
  const change = pair.change([0, 2]);
  expect(common.accept(pair.proveEntry("may", 5))).toBe("OTHER_PRODUCERS");
  expect(common.follow([change], "east/a")).toBe("OTHER_ORGANISATION");
  const producers = [KEYS[0]!.publicKey, KEYS[2]!.publicKey];
  for (const by of ["north/a", "south/a"])
    expect(common.follow([change], by)).toMatchObject({ changedAt: 12, producers });
  for (const height of [0, 10, 100]) {
    const retired = Object.assign(new OtherChain(), { height });
    expect(common.accept(retired.proveEntry("may", 6))).toBe("OTHER_PRODUCERS");
    common.follow([retired.change([0, 3])]);
  }
  expect(common.register(pair)).toBe("WRONG_CHAIN");
  expect(common.accept(pair.proveEntry("may", 5)).value).toBe(5);
});

it("The facts of a chain that halts at a change of keys can still be proven", () => {
  const [common, pair] = open();
  const { change, proof } = pair.changeWithEntry([0, 2], "may");
  common.follow([change]);
  expect(common.accept(proof).key).toBe("may");
});

it("A chain is followed through many upgrades without a gap, and its record does not grow", () => {
  const [common, pair] = open();
  pair.height = 100;
  const changes = Array.from({ length: 34 }, (_, index) => pair.change([0, 1], { code: keyOf(`code ${index}`) }));
  expect(common.follow(changes.slice(1, 3))).toBe("WRONG_PROOF");
  common.follow(changes.slice(0, 2));
  const { length } = common.dump(0).join();
  expect(common.follow(changes.slice(2)).code).toBe(keyOf("code 33"));
  expect(common.dump(0).join()).toHaveLength(length);
  expect(common.accept(pair.proveEntry("may", 5)).value).toBe(5);
});

it("An old chain is registered at its last changes, and the keys before them prove nothing", () => {
  const [common, pair] = [new CommonChain(), new OtherChain()];
  const [first, second] = [pair.change([0, 2]), pair.change([2, 3])];
  const last = pair.changeWithEntry([3, 4], "may");
  for (const changes of [[last.change], [first, last.change], [last.change, second]])
    expect(common.register(pair, { changes })).toBe("WRONG_CHAIN");
  expect(common.register(pair, { changes: [second, last.change] })).toBe("executed");
  for (const proof of [last.proof, new OtherChain().proveEntry("may", 6)])
    expect(common.accept(proof)).toBe("OTHER_PRODUCERS");
  expect(common.accept(pair.proveEntry("may", 5)).value).toBe(5);
});

it.each([
  ["Raft", [0, 1], { engine: "raft" }],
  ["one producer", [0], {}],
  ["four producers", [0, 1, 2, 3], {}],
  ["approval by one producer", [0, 1], { clauses: "limit/producerApproval=anyProducer\n" }],
] as const)("A change to %s suspends a chain until its members register it again", (_, producers, terms) => {
  const [common, pair] = open();
  const changes = [pair.change(producers, terms), pair.change([0, 2])];
  expect(common.follow(changes)).toMatchObject({ changedAt: 2, suspended: expect.any(String) });
  expect([common.follow(changes), common.accept(pair.proveEntry("may", 5))]).toEqual(["UNSAFE_CHAIN", "UNSAFE_CHAIN"]);
  expect(common.register(pair, { changes: [changes[1], pair.change([0, 1])] })).toBe("executed");
  expect(common.accept(pair.proveEntry("may", 5)).value).toBe(5);
});

it("A fact does not count again after a second registration or a recovery", () => {
  const [common, pair] = open();
  const recovered = new OtherChain({ continues: { chainId: pair.chainId } }, [0, 2]);
  common.accept(pair.proveEntry("may", 5));
  for (const chain of [pair, recovered]) {
    expect(common.register(chain, { chain: "again" })).toBe("CHAIN_EXISTS");
    expect(common.register(chain)).toBe("executed");
    expect(common.accept(chain.proveEntry("may", 5))).toBe("ALREADY_ACCEPTED");
  }
  expect([common.accept(pair.proveEntry("june", 5)), common.register(pair)]).toEqual(["WRONG_PROOF", "WRONG_CHAIN"]);
});

it("Strangers can neither block a genesis nor take over a name", () => {
  const [common, pair] = [new CommonChain(), new OtherChain()];
  expect(common.register(pair, { chain: "theirs", members: ["east", "west"] })).toBe("executed");
  expect(common.register(pair)).toBe("executed");
  expect(common.register(new OtherChain({}, [0, 3]), { members: ["north", "east"] })).toBe("CHAIN_EXISTS");
});

it("A member and a stranger cannot use up the keys of a name, and then hand it to the partner", () => {
  const [common, decoy] = [new CommonChain(), new OtherChain({}, [0, 3])];
  common.register(decoy, { members: ["north", "west"] });
  common.accept(decoy.proveEntry("may", 0));
  expect(common.register(new OtherChain())).toBe("CHAIN_EXISTS");
});

it("A chain can gain a member, and loses one only with its approval", () => {
  const [common, pair] = open();
  const changes = [pair.change([0, 1, 2])];
  expect(common.register(pair, { changes, members: [...PAIR, "east"] })).toBe("executed");
  expect(common.register(pair, { changes })).toBe("waiting");
});

it("Approvers can tell a made-up change from the true one with the same keys and height", () => {
  const [honest, forged] = [
    [0, 1],
    [0, 3],
  ].map((signers) => {
    const [common, pair] = [new CommonChain(), new OtherChain()];
    const changes = [pair.change(signers), pair.change([0, 1], { private: signers[1] === 1 })];
    const { request } = common.call({
      registerChain: { chain: "pair", genesis: pair.genesis, members: PAIR, changes },
    });
    const { result } = ["north/b", "south/a", "south/b"].map((by) => common.call({ approve: { request } }, by))[2];
    return { result, id: sha256Hex(Buffer.from(changes[1]!.header, "base64url")) };
  });
  expect(forged.result).not.toEqual(honest.result);
  expect(honest.result.changeId).toBe(honest.id);
});

it("Signed receipts and keys that no application could have written show no fact", () => {
  const [common, pair] = open();
  for (const events of [null, 5, "closed", {}, [null]])
    expect(common.accept(pair.proveTransaction("a", { ok: true, events }), "closed")).toBe("NO_FACT");
  for (const key of ["", "\x02may", "\x02\xc0\0", "\x21a", "\x99"])
    expect(common.accept(pair.proveStored(`nets\0${key}`, utf8("5")))).toBe("NO_FACT");
});

it("A proof from a large and old chain takes less than two million steps", () => {
  const [common, pair] = open();
  for (const [historyDepth, count] of [
    [0, 1],
    [24, 1_000],
  ] as const) {
    pair.historyDepth = historyDepth;
    expect(common.accept(pair.proveEntry(count, 5)).value).toBe(5);
    expect(common.steps).toBeLessThan(2_000_000);
    expect(common.accept(pair.proveTransaction(`${count}`, CLOSED, count), "paid").events).toEqual([2]);
    expect(common.steps).toBeLessThan(2_000_000);
  }
});

// Trusted code takes this library from the node. If the hash changes, nodes refuse its old blocks: make a new version.
it("Receipts and state never change", () => {
  const [common, pair] = open();
  const [entry, transaction] = [pair.proveEntry("may", 5), pair.proveTransaction("a", CLOSED)];
  for (const proof of [entry, entry, {}, pair.proveEntry("may", 5, "other")]) common.accept(proof);
  common.accept(transaction, "closed");
  common.register(pair, { chain: "again" });
  common.follow([pair.change([0, 2])]);
  common.accept(entry);
  common.register(pair);
  common.follow([{}]);
  common.follow([pair.change([0])]);
  common.accept(entry);
  expect(keyOf([...common.receipts, ...common.dump(0)].join())).toMatchInlineSnapshot(
    `"f9aff0051535d93cdd27ed787f3db9af189600ffd1da34fc473cddc242ed60f0"`,
  );
});
