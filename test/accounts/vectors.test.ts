/**
 * Both versions of accounts execute the blocks of users' chains: version 1 since 0.3.0, and version 2 since 0.4.0.
 * Documents do since 0.5.0. If a figure here changes, nodes with the new release refuse those blocks: make a new
 * version instead.
 */
import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { z } from "zod";
import { fromUtf8, utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import { encodeTransaction, computeTransactionId } from "../../chain/block/transaction.ts";
import type { Application } from "../../chain/execution/application.ts";
import { DuplicateWindow } from "../../chain/execution/duplicateWindow.ts";
import { BlockExecution } from "../../chain/execution/execution.ts";
import { decodeFailure } from "../../chain/execution/failureReceipt.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../chain/producers/producerSets.ts";
import { State } from "../../chain/state/state.ts";
import { FAILURES as DOCUMENT_FAILURES } from "../../src/accounts/documents/changes.ts";
import { attachDocument, documents, eraseDocument, shareDocument } from "../../src/accounts/documents/index.ts";
import { accounts, approvedBy } from "../../src/accounts/v1/index.ts";
import { FAILURES } from "../../src/accounts/v1/state.ts";
import * as v2 from "../../src/accounts/v2/index.ts";
import { FAILURES as V2_FAILURES } from "../../src/accounts/v2/state.ts";
import { application, collection } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { DEFAULT_LIMITS } from "../../src/directory/genesisFile.ts";

const key = (name: string): string => sha256Hex(utf8(name));
const founding = (title: string, ...admins: string[]) => ({
  title,
  admins: Object.fromEntries(admins.map((admin) => [admin, key(admin)])),
});
const bank = application("bank", {})
  .use(accounts({ roles: ["clerk"], outsideWitness: true }))
  .operation("pay", z.unknown(), approvedBy(3, "admin", { proposers: "clerk", withinMs: 50 }), (input, _, context) => [
    input,
    context.caller,
    context.approvedBy,
  ]);

const market = application("bank", { buyers: collection<string>() })
  .use(v2.accounts({ roles: ["clerk", "auditor"], protectedRoles: ["auditor"], outsideWitness: true }))
  .operation(
    "pay",
    z.unknown(),
    v2.approvedBy([{ role: "clerk" }, { role: "admin", count: 2 }], { withinMs: 50 }),
    (input, _, context) => [input, context.caller, context.approvedBy],
  )
  .operation("nested", z.null(), (_, __, { call }) => call("pay", 0))
  .operation("name", z.string(), v2.allow("admin", { organisation: () => "north" }), (name, { buyers }) =>
    buyers.set("lot", name),
  )
  .operation(
    "sell",
    z.unknown(),
    v2.approvedBy((_, { buyers }) => [{}, { organisation: buyers.get("lot")! }]),
    () => "sold",
  )
  .operation("open", z.any(), ({ sealed, to, ...opened }) => {
    v2.requireSealed(sealed, { by: "north", about: "lot", to });
    return v2.disclosed(sealed, opened);
  });

/** Executes each operation in a block of its own, without the checks before a block. */
class Chain {
  readonly codes = new Set<string>();
  stateHash = "00".repeat(32);
  receipts = "";
  /** Reads and writes, which count against the budget of a transaction. */
  accesses = 0;
  time = 0;
  /** The request of the last successful operation that has one. */
  request = "";
  #height = 0;
  readonly #state = new State({ get: () => undefined, range: () => [] }, -1);

  readonly #application: Application;
  readonly #rules: number;

  constructor(organisations: object, executed: Application = bank, rules = 1) {
    this.#application = executed;
    this.#rules = rules;
    this.#state.beginBlock(0);
    executed.initialize({ organisations }, this.#state, 1);
    this.#state.commitTransaction();
    this.#state.endBlock();
  }

  send(author: string, operation: object): this {
    const counted: Application = {
      name: "bank",
      version: 1,
      initialize: () => undefined,
      check: (...given) => this.#application.check(...given),
      execute: (payload, state, context) => {
        const count = <T>(value: T): T => (this.accesses++, value);
        const access: typeof state = {
          get: (...given) => count(state.get(...given)),
          range: (...given) => count(state.range(...given)),
          put: (...given) => count(state.put(...given)),
          delete: (...given) => count(state.delete(...given)),
        };
        return this.#application.execute(payload, access, context);
      },
    };
    const versions = { rules: this.#rules, application: 1 };
    const sets = makeSingleSet(makeConfiguration([key("producer")], versions));
    const setting = {
      application: counted,
      engine: "raft",
      limits: DEFAULT_LIMITS,
      versions,
      terms: undefined,
    } as const;
    const place = { height: ++this.#height, time: ++this.time, view: 1, sets, setsBefore: sets };
    const block = new BlockExecution({ ...setting, state: this.#state, duplicates: new DuplicateWindow(0) }, place);
    const signed = { author: key(author), signature: new Uint8Array(64), nonce: new Uint8Array(16) };
    const bytes = encodeTransaction({ payload: encodePayload(operation), expiresAt: this.time + 1, ...signed });
    const receipt = block.apply(bytes, computeTransactionId(bytes), 0);
    if (!receipt.ok) throw new Error(receipt.error.code);
    const failure = decodeFailure(receipt.value);
    if (failure !== undefined) this.codes.add(failure.message.split(":")[0]!);
    else this.request = JSON.parse(fromUtf8(receipt.value)!).result?.request ?? this.request;
    const { stateHash, receiptRoot } = block.finish(this.stateHash);
    this.stateHash = stateHash;
    this.receipts = sha256Hex(utf8(this.receipts + receiptRoot));
    return this;
  }

  approve(...authors: string[]): this {
    for (const author of authors) this.send(author, { approve: { request: this.request } });
    return this;
  }

  get vector(): string {
    return `receipts ${this.receipts.slice(0, 16)}, state ${this.stateHash.slice(0, 16)}, ${this.accesses} accesses`;
  }
}

it("Version 1 of accounts gives the same receipts and states in every release", () => {
  const chain = new Chain({ north: founding("North", "ann", "bob", "cat"), south: founding("South", "sam", "sue") });
  const vectors: string[] = [];
  const eve = { name: "eve", roles: ["clerk"], key: key("eve") };
  for (const author of ["stranger", "ann", "bob", "eve"]) chain.send(author, { addAccount: eve });
  for (const wrong of [{ name: "Eve" }, { roles: ["boss"] }, { roles: ["clerk", "clerk"] }, { x: 1 }, { name: "x" }])
    chain.send("ann", { addAccount: { ...eve, ...wrong } });
  for (let i = 0; i < 8; i++) chain.send("eve", { addKey: { key: key(`eve${i}`) } });
  for (const removed of ["eve", "ann", "eve1"]) chain.send("eve", { removeKey: { key: key(removed) } });
  vectors.push(chain.vector);

  chain.send("eve", { pay: { b: 1, a: [null] } }).approve("eve0", "eve1", "sam", "ann", "ann");
  for (const author of ["bob", "ann"]) chain.send(author, { withdrawApproval: { request: chain.request } });
  chain.approve("bob", "cat", "ann").send("eve", { pay: "x".repeat(16_383) });
  for (let i = 0; i < 21; i++) chain.send("eve", { pay: i });
  chain.time += 50;
  chain.approve("ann").send("eve", { pay: 0 });
  chain.send("eve", { withdrawApproval: { request: chain.request } }).send("eve", { pay: 0 });
  const { request } = chain;
  chain.send("ann", { setRoles: { account: "north/eve", roles: [] } }).send("bob", { approve: { request } });
  vectors.push(chain.vector);

  for (const author of ["sam", "ann"]) chain.send(author, { removeAccount: { account: "north/eve" } });
  chain.send("eve", { pay: 0 }).send("ann", { removeAccount: { account: "north/nobody" } });
  chain.send("ann", { replaceKeys: { account: "north/bob", key: key("new") } }).approve("sam");
  chain.send("ann", { setRoles: { account: "north/ann", roles: [] } }).approve("bob", "new");
  chain.send("sam", { removeAccount: { account: "south/sue" } }).approve("sue");
  for (const name of ["south", "west"])
    chain.send("ann", { addOrganisation: { name, ...founding("West", "wes", "win") } }).approve("cat", "sue");
  vectors.push(chain.vector);

  const names = Array.from({ length: 100 }, (_, i) => `o${i}`);
  const full = new Chain(Object.fromEntries(names.map((name) => [name, founding(name, `${name}a`, `${name}b`)])));
  full.send("o0a", { addOrganisation: { name: "more", ...founding("More", "x", "y") } });
  vectors.push(full.approve(...names.slice(1, 51).map((name) => `${name}a`)).vector);

  expect(new Set([...chain.codes, ...full.codes])).toEqual(new Set([...FAILURES, "INVALID_INPUT"]));
  expect(vectors).toEqual([
    "receipts 60477b36ce14fcad, state 53173b17218657f6, 115 accesses",
    "receipts a331c23de56f0234, state cff1ef06dce41b42, 1225 accesses",
    "receipts 4e3c55bd38a1a6f2, state 3232f43e6d1ecc5d, 1467 accesses",
    "receipts 784cc3069c1b1e99, state 294d2cd7bd336693, 3484 accesses",
  ]);
});

it("Version 2 of accounts gives the same receipts and states in every release", () => {
  const [north, south] = [founding("North", "ann", "bob", "cat"), founding("South", "sam", "sue")];
  const chain = new Chain({ north, south, west: founding("West", "wes", "win") }, market, 6);
  const vectors: string[] = [];
  const eve = { name: "eve", roles: ["clerk"], key: key("eve") };
  for (const author of ["stranger", "ann", "bob", "eve"]) chain.send(author, { addAccount: eve });
  for (const wrong of [{ name: "Eve" }, { roles: ["boss"] }, { name: "x" }])
    chain.send("ann", { addAccount: { ...eve, ...wrong } });
  for (let i = 0; i < 8; i++) chain.send("eve", { addKey: { key: key(`eve${i}`) } });
  for (const removed of ["eve", "ann", "eve1"]) chain.send("eve", { removeKey: { key: key(removed) } });
  chain.send("ann", { setRoles: { account: "north/eve", roles: ["clerk", "auditor"] } }).approve("bob");
  vectors.push(chain.vector);

  chain.send("eve", { pay: { b: 1, a: [null] } }).approve("eve0", "eve1", "sam", "ann", "ann");
  for (const author of ["bob", "ann"]) chain.send(author, { withdrawApproval: { request: chain.request } });
  chain.approve("bob", "cat", "ann").send("ann", { approve: { request: key("none") } });
  chain.send("eve", { pay: "x".repeat(16_383) }).send("eve", { nested: null });
  for (let i = 0; i < 21; i++) chain.send("eve", { pay: i });
  chain.time += 50;
  chain.approve("ann").send("eve", { pay: 0 });
  chain.send("eve", { withdrawApproval: { request: chain.request } }).send("eve", { pay: 0 });
  const { request } = chain;
  chain.send("ann", { setRoles: { account: "north/eve", roles: ["auditor"] } }).send("bob", { approve: { request } });
  vectors.push(chain.vector);

  for (const author of ["sam", "ann"]) chain.send(author, { name: "south" });
  chain.send("eve", { sell: 1 }).approve("sam").send("eve", { sell: 2 });
  chain.send("sam", { decline: { request: chain.request } }).send("eve", { sell: 3 });
  chain
    .send("ann", { name: "west" })
    .send("sam", [{ approve: { request: chain.request } }, { sell: 4 }])
    .approve("sam");
  const [subject, opened] = [
    { by: "north", about: "lot" },
    { value: { b: 1, a: "ä" }, salt: "5a".repeat(16) },
  ];
  const age = "-----BEGIN AGE ENCRYPTED FILE-----\nAAAA\n-----END AGE ENCRYPTED FILE-----\n";
  const sealed = {
    ...subject,
    to: ["south"],
    hash: "886dc2b7eada3c94b2a3bbdafcad094cb30837da8f1398e0a591feb8bd4cfb29",
    age,
  };
  for (const other of [{}, { to: ["west"] }, { sealed: 0 }, { sealed: { ...sealed, by: "west" } }, { value: 0 }])
    chain.send("sam", { open: { sealed, ...opened, ...other } });
  vectors.push(chain.vector);

  for (const account of ["north/ann", "north/nobody", "north/eve"]) chain.send("ann", { removeAccount: { account } });
  chain
    .approve("bob")
    .send("ann", { replaceKeys: { account: "north/bob", key: key("new") } })
    .approve("sam");
  chain.send("ann", { setEncryptionKey: { encryptionKey: `age1${"q".repeat(58)}` } }).approve("new");
  chain.send("ann", { addOrganisation: { name: "east", ...founding("East", "x") } }).approve("sue");
  chain.send("ann", { addOrganisation: { name: "east", ...founding("East", "y", "z") } }).approve("sue");
  for (const name of ["nowhere", "west", "east", "south", "north"])
    chain.send("ann", { removeOrganisation: { name } }).approve("sam", "y");
  vectors.push(chain.vector);

  const names = Array.from({ length: 100 }, (_, i) => `o${i}`);
  const all = Object.fromEntries(names.map((name) => [name, founding(name, `${name}a`, `${name}b`)]));
  const full = new Chain(all, market, 6);
  full.send("o0a", { addOrganisation: { name: "more", ...founding("More", "x", "y") } });
  vectors.push(full.approve(...names.slice(1, 51).map((name) => `${name}a`)).vector);

  const ofRules9 = ["DEADLINE_PASSED", "NO_RELEASE", "NOT_SUSPENDED", "SUSPENDED", "UNCONFIRMED"];
  expect(new Set([...chain.codes, ...full.codes, ...ofRules9])).toEqual(new Set([...V2_FAILURES, "INVALID_INPUT"]));
  expect(vectors).toEqual([
    "receipts f4ea7bbd4f2bec7d, state 78ca9617ad154cef, 214 accesses",
    "receipts 9bf3e266c8181d36, state bead9368d786790d, 2873 accesses",
    "receipts a9c1e85462998a59, state 619857e84f70eed1, 3055 accesses",
    "receipts 24044e8e8bfc2453, state 781a8890136f3e48, 3764 accesses",
    "receipts bf1608ac1ac8f94e, state 38bd208197c93001, 27818 accesses",
  ]);
});

it("Logins without the option loginRoles give the receipts and states of release 0.6.0", () => {
  const office = application("bank", {})
    .use(v2.accounts({ roles: ["clerk", "boss"], protectedRoles: ["boss"], inbox: true, logins: true }))
    .operation(
      "pay",
      z.unknown(),
      v2.approvedBy({ role: ["clerk", "admin"], count: 3 }),
      (_, __, { caller }) => caller,
    );
  const chain = new Chain({ north: founding("North", "ann", "bob") }, office, 8);
  const setService = (name: string, roles = ["clerk"]) =>
    chain.send("ann", { setLoginService: { key: key(name), roles } }).approve("bob");
  const logIn = (name: string, roles = ["clerk"], service = "service") =>
    chain.send(service, { registerLogin: { pseudonym: name.repeat(32), roles, key: key(name), expiresAt: 1_000 } });
  for (const roles of [["boss"], ["clerk"], []]) setService("service", roles);
  for (const name of "abcc") logIn(name);
  chain.send("a", { pay: 1 }).approve("b", "ann", "bob").send("a", { pay: 2 });
  logIn("a", []).approve("ann").send("b", { pay: 3 });
  chain.send("ann", { removeAccount: { account: `north/${"b".repeat(32)}` } });
  chain.send("ann", { pay: 4 }).approve("b", "c").send("c", { pay: 5 });
  setService("next").send("bob", { pay: 4 }).approve("c");
  logIn("c", ["clerk"], "next").approve("c").send("c", { pay: 5 });
  chain.send("ann", { removeLoginService: {} }).approve("bob");
  expect([...chain.codes]).toEqual(
    expect.arrayContaining(["INVALID_INPUT", "KEY_TAKEN", "ALREADY_APPROVED", "LOGIN_ENDED"]),
  );
  expect(chain.vector).toBe("receipts 6daba0b5c3614996, state 8704c38f3df0edeb, 758 accesses");
});

it("Version 1 of documents gives the same receipts and states in every release", () => {
  const letters = application("bank", {})
    .use(v2.accounts())
    .use(documents())
    .operation("attach", z.any(), ([reference, terms], state) => attachDocument(state, reference, terms))
    .operation("share", z.any(), ([grant, terms], state) => shareDocument(state, grant, terms))
    .operation("erase", z.any(), ([id, by], state) => eraseDocument(state, id, { by }));
  const others = Array.from({ length: 30 }, (_, i) => `o${i}`);
  const all = ["north", "south", "west", ...others].map((name) => [name, founding(name, name, `${name}b`)]);
  const chain = new Chain(Object.fromEntries(all), letters, 6);
  const vectors: string[] = [];
  for (const nodes of [["x"], [key("a"), key("a")], others.slice(0, 9).map(key), others.slice(0, 8).map(key)])
    chain.send("north", { setDocumentNodes: { nodes } });
  vectors.push(chain.approve("northb").vector);

  const file = (name: string, bytes = 8_192) => ({ root: key(name), bytes });
  const [hash, terms] = [key("letter"), { by: "north", about: "ä", to: ["north", "south"] }];
  const id = `north-${hash}`;
  const letter = { ...terms, id, hash, size: 4_096, body: file("body", 6_145), key: file("key") };
  const sizes = [{ size: 4_095 }, { size: 5_122 }, { key: file("key", 8_193) }];
  for (const other of [...sizes, { x: 1 }, { about: "" }, { to: ["north"] }, { to: [...terms.to, "east"] }, {}, {}])
    chain.send("north", { attach: [{ ...letter, ...other }, terms] });
  vectors.push(chain.vector);

  const grant = (to: string[], name = to.join()) => ({
    document: id,
    by: "south",
    to,
    key: file(name),
    audience: "0".repeat(16),
  });
  for (const wrong of [null, grant(["west"]), grant([], "key")]) chain.send("south", { share: [wrong, grant([])] });
  for (const to of [["north"], ["east"], others, ["west"]]) chain.send("south", { share: [grant(to), grant(to)] });
  for (let i = 0; i < 9; i++) chain.send("south", { renewDocumentKeys: { grants: [grant([], `${i}`)] } });
  vectors.push(chain.vector);

  chain.send("north", { erase: ["", "north"] });
  for (const by of ["west", "south", "north"]) chain.send(by, { erase: [id, by] });
  chain.send("north", { attach: [letter, terms] }).send("south", { share: [grant([]), grant([])] });
  vectors.push(chain.send("south", { renewDocumentKeys: { grants: [grant([])] } }).vector);

  expect(chain.codes).toEqual(new Set([...DOCUMENT_FAILURES, "INVALID_INPUT"]));
  expect(vectors).toEqual([
    "receipts 2a2f1be2ecde5bbf, state 289e5a9fc271f68f, 45 accesses",
    "receipts efc7b7a60bf69b00, state 97ebdf282700fab8, 59 accesses",
    "receipts 7947fe4f04a0217f, state adf2dbc415cac73d, 745 accesses",
    "receipts 98b4cd662adcfc60, state d80f8c39b3ed521e, 823 accesses",
  ]);
});

it("Version 1 of accounts imports only the public interface of applications", () => {
  const folder = new URL("../../src/accounts/v1/", import.meta.url);
  const sources = readdirSync(folder).map((file) => readFileSync(new URL(file, folder), "utf8"));
  const imported = sources.flatMap((source) => source.match(/(?<=from ")[^"]+(?=";$)/gm) ?? []);
  expect(new Set(imported.filter((path) => !path.startsWith("./")))).toEqual(new Set(["../../application/index.ts"]));
});
