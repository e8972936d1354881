import { armor, Encrypter } from "age-encryption";
import { expect, test } from "vitest";
import { z } from "zod";
import { accounts, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import { collection, fail } from "../../../src/application/index.ts";
import { requestStepsOf } from "../../../src/application/approvalRequestSteps.ts";
import { newEncryptionKey, seal, unseal } from "../../../src/client/sealed/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { defineOffice } from "./office.ts";

const WEEK_MS = 7 * 86_400_000;
const found = (name: string) => ({ title: name, admins: { one: keyOf(`${name}1`), two: keyOf(`${name}2`) } });
const initialState = { organisations: { north: found("north"), south: found("south"), west: found("west") } };
const failure = (code: string) => expect.objectContaining({ code }) as Error;

function begin(application = defineOffice(true)) {
  const chain = testChain(application, { initialState, trusted: true, transactionBytes: 200_000 });
  for (const name of ["ann", "bob", "eve"]) {
    chain.as("north1").addAccount({ name, roles: ["clerk"], key: keyOf(name) });
    chain.as("north2").confirmRoles({ account: `north/${name}`, roles: ["clerk"] });
  }
  return chain;
}
type Chain = ReturnType<typeof begin>;

function open(chain: Chain, count: number, describe: (at: number) => object = () => ({})): string[] {
  const calls = Array.from({ length: count }, (_, at) => ({ accept: { id: `${at}`, ...describe(at) } }));
  return (chain.submit(calls, "ann").result as { request: string }[]).map(({ request }) => request);
}

const listInbox = (chain: Pick<Chain, "query">, account = "north/bob") =>
  chain.query.pendingApprovals({ account }).requests.map(({ request }) => request);

test("A list for a misspelt organisation or account names the cause, and one for a removed organisation does not fail", () => {
  const chain = begin();
  const { pendingApprovals, listAccounts } = chain.query;
  for (const list of [pendingApprovals, listAccounts])
    expect(() => list({ organisation: "nroth" })).toThrow("there is no organisation nroth");
  expect(() => pendingApprovals({ account: "north/bop" })).toThrow("there is no account north/bop");
  expect(() => pendingApprovals({ account: "nroth/bob" })).toThrow("there is no account nroth/bob");
  const { request } = chain.as("north1").removeOrganisation({ name: "west" }).result;
  chain.as("south1").approve({ request });
  expect(listAccounts({ organisation: "west" })).toMatchObject([{ active: false }, { active: false }]);
  expect(pendingApprovals({ organisation: "west" }).requests).toEqual([]);
});

test(
  "One signature approves a hundred requests, and those that fail leave no entry, version, event or call",
  { tags: ["slow"] },
  () => {
    const chain = begin();
    const requests = open(
      chain,
      100,
      (at) => ({ 0: { note: "fail" }, 50: { note: "throw" }, 60: { count: 3 } })[at] ?? {},
    );
    expect(listInbox(chain)).toHaveLength(100);
    chain.as("eve").dispute({ id: "70" });
    expect(chain.dryRun({ approveEach: { requests } }, "bob").scheduled).toHaveLength(96);
    const { result, events } = chain.as("bob").approveEach({ requests });
    expect(result.map(({ request }) => request)).toEqual(requests);
    expect(result.filter(({ status }) => status !== "executed")).toMatchObject([
      { status: "failed", error: { code: "NO_BUDGET", message: "the budget is used up" } },
      { status: "failed", error: { code: "TRANSACTION_FAILED", message: "RangeError" } },
      { status: "waiting", missing: 1 },
      { status: "void", reason: "NOT_OPEN" },
    ]);
    expect(events.filter((each) => "accepted" in each)).toHaveLength(96);
    expect(chain.state.invoices.by("status", "accepted").count()).toBe(96);
    expect(chain.scheduled).toHaveLength(96);
    expect([...chain.state.invoices.history("0")]).toEqual([]);
    const versions = [...chain.state.invoices.history("last")].sort((a, b) => a.number - b.number);
    expect(versions).toMatchObject(
      result.filter(({ status }) => status === "executed").map(({ request }, at) => ({ number: at + 1, request })),
    );
    expect(new Set(listInbox(chain))).toEqual(new Set([requests[0], requests[50]]));
  },
);

test("Each request of a transaction leaves a version with its approvers, which no later operation replaces", () => {
  const chain = begin();
  const requests = ["ann", "eve"].map((id) => chain.as(id).accept({ id }).result.request);
  chain.submit([{ approveEach: { requests } }, { dispute: { id: "last" } }], "bob");
  const versions = [...chain.state.invoices.history("last")].sort((a, b) => a.number - b.number);
  expect(versions.map((each) => [each.value, each.approvedBy])).toEqual([
    ["ann", ["north/ann", "north/bob"]],
    ["eve", ["north/eve", "north/bob"]],
    ["disputed", undefined],
  ]);
});

test(
  "A failed approval during a migration does not keep the later ones out of a changed index",
  { tags: ["slow"] },
  () => {
    const first = defineOffice(true);
    const before = begin(first);
    for (let at = 0; at < 1_500; at++) before.state.invoices.set(`z${at}`, "old");
    const requests = open(before, 2, (at) => (at === 0 ? { note: "fail" } : {}));
    const invoices = collection<string>()
      .index("status", (status) => (status === "accepted" ? "payable" : status))
      .counted()
      .versioned();
    const chain = before.upgrade(first.nextVersion({ invoices }), { finish: false });
    chain.runPieces(1);
    expect(chain.as("bob").approveEach({ requests }).result).toMatchObject([
      { status: "failed" },
      { status: "executed" },
    ]);
    chain.runPieces();
    expect([...chain.state.invoices.by("status", "payable").keys()]).toEqual(["1"]);
  },
);

test("Approvals for which a receipt has no room are skipped, and succeed when they are sent again", () => {
  const chain = begin();
  const requests = open(chain, 8, () => ({ note: "ä".repeat(6_000) }));
  const approve = (some: string[]) =>
    chain
      .as("bob")
      .approveEach({ requests: some })
      .result.map(({ status }) => status);
  expect(approve(requests).slice(4)).toEqual(["executed", "skipped", "skipped", "skipped"]);
  expect(chain.state.invoices.get("last")).toBe("4");
  expect(approve(requests.slice(4))).toEqual(["failed", "executed", "executed", "executed"]);
});

test("An input of 32 KiB waits and runs, and one of 16 KiB without the option", () => {
  const chain = begin();
  const requests = open(chain, 2, () => ({ note: "a".repeat(32_700) }));
  expect(listInbox(chain)).toHaveLength(2);
  const approve = (ids: string[]) => chain.as("bob").approveEach({ requests: ids }).result;
  expect(approve(requests)).toMatchObject([{ status: "executed" }, { status: "skipped" }]);
  expect(approve(requests.slice(1))).toMatchObject([{ status: "executed" }]);
  const tooLarge = failure("INPUT_TOO_LARGE");
  expect(() => chain.as("ann").accept({ id: "large", note: "a".repeat(32_768) })).toThrow(tooLarge);
  expect(() => open(begin(defineOffice(false)), 1, () => ({ note: "a".repeat(16_384) }))).toThrow(tooLarge);
});

test("Beside another operation, a failed approval fails the transaction", () => {
  const chain = begin();
  const requests = open(chain, 1, () => ({ note: "fail" }));
  expect(() => chain.submit([{ approveEach: { requests } }, { dispute: { id: "a" } }], "bob")).toThrow(
    failure("NO_BUDGET"),
  );
  for (const bad of [[], ["a"], Array<string>(101).fill(keyOf("a"))])
    expect(() => chain.as("bob").approveEach({ requests: bad })).toThrow(failure("INVALID_INPUT"));
});

test("Equal calls of one organisation meet in one request, in which each account counts once", () => {
  const chain = begin();
  const { request } = chain.as("ann").accept({ id: "a", count: 2 }).result;
  expect(() => chain.as("ann").accept({ id: "a", count: 2 })).toThrow(failure("REQUEST_EXISTS"));
  expect(chain.as("bob").accept({ id: "a", note: "other" }).result.status).toBe("waiting");
  expect(chain.as("bob").accept({ count: 2, id: "a" }).result).toMatchObject({
    request,
    status: "executed",
    approvedBy: ["north/ann", "north/bob"],
  });
  const vote = (name: string) => chain.as(name).vote({ id: "v" }).result.request;
  const first = vote("ann");
  expect(() => vote("bob")).toThrow(failure("REQUEST_EXISTS"));
  expect(vote("south1")).not.toBe(first);
  chain.time += WEEK_MS;
  expect(vote("bob")).not.toBe(first);
  const addAdmin = (name: string) =>
    chain.as(name).addAccount({ name: "new", roles: ["admin"], key: keyOf("new") }).result.status;
  expect(["north1", "north2"].map(addAdmin)).toEqual(["waiting", "executed"]);
});

test("An inbox leaves out the requests that cannot succeed, and their status says why", () => {
  const chain = begin();
  const [disputed, good] = open(chain, 2);
  chain.as("eve").dispute({ id: "0" });
  const named = chain.as("north1").addAccount({ name: "new", roles: ["admin"], key: keyOf("a") }).result.request;
  chain.as("north1").addAccount({ name: "new", roles: [], key: keyOf("b") });
  const voted = chain.as("ann").vote({ id: "v" }).result.request;
  chain.as("west1").decline({ request: voted });
  chain.as("north1").removeAccount({ account: "north/eve" });
  expect(chain.query.pendingApprovals().requests).toMatchObject([{ request: good }]);
  expect([disputed as string, named, voted].map((request) => chain.query.requestStatus({ request }))).toMatchObject(
    ["NOT_OPEN", "NAME_TAKEN", "NO_ACCOUNT"].map((blockedBy) => ({ status: "waiting", blockedBy })),
  );
  expect(chain.query.pendingApprovals({ limit: 1 }).next).toBeDefined();
});

test("A dry run shows a request as if all had approved, and no block can do that", () => {
  const chain = begin();
  const { request } = chain.as("ann").acceptNested({ id: "a" }).result;
  const preview = chain.dryRun({ previewRequest: { request } }, "eve");
  expect(preview.result).toMatchObject({ status: "executed", approvedBy: ["north/ann", "north/eve", "north/bob"] });
  expect(preview.changes).toContainEqual({ collection: "invoices", key: "a", after: "accepted" });
  expect(() => chain.as("eve").previewRequest({ request })).toThrow(failure("ONLY_DRY_RUN"));
  expect(chain.state.invoices.has("a")).toBe(false);
  chain.as("eve").dispute({ id: "a" });
  expect(chain.dryRun({ previewRequest: { request } }, "eve").error).toMatchObject({ applicationCode: "NOT_OPEN" });
});

test("Receipt, status and history name who has approved and declined, also for one signature", () => {
  const chain = begin();
  const single = chain.as("ann").accept({ id: "a", count: 1 });
  const { request } = chain.as("ann").vote({ id: "v" }).result;
  chain.as("west1").decline({ request });
  for (const [id, receipt, approvers, declinedBy] of [
    ["a", single, ["north/ann"], []],
    ["v", chain.as("eve").approve({ request }), ["north/ann", "north/eve"], ["west/one"]],
  ] as const) {
    const record = { request: receipt.result.request, approvedBy: approvers, declinedBy };
    expect(requestStepsOf(receipt)).toMatchObject([{ ...record, status: "executed", input: { id } }]);
    expect(chain.query.requestStatus({ request: record.request })).toMatchObject({ ...record, status: "executed" });
    expect([...chain.state.invoices.history(id)]).toMatchObject([record]);
  }
  chain.submit([{ accept: { id: "b", count: 1 } }, { dispute: { id: "c" } }], "ann");
  expect([...chain.state.invoices.history("c")][0]).not.toHaveProperty("approvedBy");
});

function expectNothingOpen({ state }: Pick<Chain, "state">): void {
  const names = ["requestInputs", "requestDigests", "requestCounts"];
  expect(names.flatMap((name) => [...(Reflect.get(state, name) as Map<string, unknown>).keys()])).toEqual([]);
}

test("A lost role makes all requests of an account void at once and for good, and a job records that", () => {
  const chain = begin();
  const requests = open(chain, 100);
  expect(chain.as("north1").setRoles({ account: "north/ann", roles: [] }).events.length).toBeLessThan(10);
  chain.as("north1").setRoles({ account: "north/ann", roles: ["clerk"] });
  expect(listInbox(chain)).toEqual([]);
  expect(chain.as("bob").approveEach({ requests }).result).toMatchObject(
    requests.map(() => ({ error: { code: "REQUEST_ENDED" } })),
  );
  chain.runPieces();
  expectNothingOpen(chain);
});

test("A job records the ends of a removed organisation's requests", () => {
  const chain = begin();
  open(chain, 30);
  const { request } = chain.as("south1").removeOrganisation({ name: "north" }).result;
  chain.as("west1").approve({ request });
  chain.runPieces();
  expectNothingOpen(chain);
});

test("A full quota refuses requests until some expire", () => {
  const chain = begin();
  const ask = (at: number) => chain.as("north1").addAccount({ name: `a${at}`, roles: ["admin"], key: keyOf(`a${at}`) });
  for (let at = 0; at < 20; at++) ask(at);
  expect(() => ask(20)).toThrow(failure("TOO_MANY_REQUESTS"));
  chain.time += WEEK_MS;
  expect(requestStepsOf(ask(20)).map(({ status }) => status)).toEqual(["waiting"]);
});

test("An upgrade turns the option on for kept requests, and later versions inherit it", () => {
  const first = defineOffice(false);
  const before = begin(first);
  const [request] = open(before, 20);
  expect(() => before.as("ann").accept({ id: "a" })).toThrow(failure("TOO_MANY_REQUESTS"));
  const second = first
    .nextVersion()
    .use(accounts({ roles: ["clerk"], inbox: true }))
    .use(keepRequests());
  const chain = before.upgrade(second);
  expect(chain.as("bob").accept({ id: "0" }).result).toMatchObject({ request, status: "executed" });
  const policy = (_: unknown, { invoices }: { invoices: { has(id: string): boolean } }) =>
    invoices.has("stop") ? fail("STOPPED", "no more") : { count: 2 };
  const third = second.nextVersion().use(accounts({ roles: ["clerk"] }));
  const last = chain
    .upgrade(third)
    .upgrade(third.nextVersion().operation("pay", z.object({}), approvedBy(policy), () => 1));
  expectNothingOpen(last);
  last.as("ann").pay();
  expect(listInbox(last)).toHaveLength(1);
  last.as("ann").dispute({ id: "stop" });
  expect(listInbox(last)).toEqual([]);
  expect(() => second.nextVersion().use(accounts({ inbox: false }))).toThrow("stays on");
});

test.for([true, false])(
  "With inbox: %s, replaced and mistyped encryption keys are refused, or pass as ever",
  async (inbox) => {
    const chain = begin(defineOffice(inbox));
    const publish = (name: string, { encryptionKey }: { encryptionKey: string }) =>
      chain
        .as(`${name}2`)
        .approve({ request: chain.as(`${name}1`).setEncryptionKey({ encryptionKey }).result.request });
    const [north, old, next] = await Promise.all([newEncryptionKey(), newEncryptionKey(), newEncryptionKey()]);
    publish("north", north);
    publish("south", old);
    const sealLines = () => seal(chain, 5, { by: "north", about: "1", to: ["south"] });
    const lines = await sealLines();
    const encrypter = new Encrypter();
    encrypter.addRecipient(old.encryptionKey);
    const untagged = { ...lines, age: armor.encode(await encrypter.encrypt("5")) };
    const calls = [lines, untagged].map((each) => () => chain.as("ann").issue({ lines: each }));
    for (const call of calls) call();
    chain.as("ann").offer({ lines });
    publish("south", next);
    const fresh = await sealLines();
    chain.as("ann").issue({ lines: fresh });
    expect((await unseal(fresh, next.identity)).value).toBe(5);
    expect(listInbox(chain)).toHaveLength(inbox ? 0 : 1);
    const mistype = () =>
      publish("south", { encryptionKey: old.encryptionKey.replace(/.$/, (end) => (end === "q" ? "p" : "q")) });
    for (const call of [...calls, mistype])
      if (inbox) expect(call).toThrow(/present key of south|checksum/);
      else call();
  },
);
