/** Pins the steps of the examples. Any change of the packed library moves them a little; `npm run generate steps` writes them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { sha256 } from "../../../src/application/index.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { decodeJson, encodePayload } from "../../../src/application/json.ts";
import { packIsolated } from "../../../src/runtime/packing/packIsolated.ts";
import { makeOrder, ORDERS } from "../../../tools/bench/orders.ts";
import { BLOCK, newState, openScheduler, packModules, packSource, QUERY } from "./guests.ts";

const EXAMPLES = join(import.meta.dirname, "../../../examples");

function readExample(name: string): Record<string, string> {
  const files = ["src/upgrade.ts", "src/application.ts", "frozen/1/src/application.ts"];
  return Object.fromEntries(files.map((file) => [file, readFileSync(join(EXAMPLES, name, file), "utf8")]));
}

const organisations = {
  bank: { title: "Bank", admins: { ann: sha256("ann"), bob: sha256("bob") } },
  firm: { title: "Firm", admins: { eve: sha256("eve"), fay: sha256("fay") } },
};

/** Starts an application, and notes the steps of each call as a line. A call that fails throws. */
function start(packed: Parameters<typeof loadIsolatedApplication>[0], lines: string[], version = packed.version) {
  const [application, state] = [loadIsolatedApplication(packed), newState()];
  application.initialize({ organisations }, state, version);
  const count = <T>(what: string, call: () => T): T => {
    const before = application.usedSteps?.() ?? 0;
    const result = call();
    expect(result, what).toMatchObject({ ok: true });
    lines.push(`${application.name} ${what} ${(application.usedSteps?.() ?? 0) - before}`);
    return result;
  };
  return {
    submit: (signer: string, operations: object): unknown => {
      const name = [operations].flat().flatMap(Object.keys).join("+");
      const [payload, id] = [encodePayload(operations), sha256(String(lines.length))];
      const context = {
        ...BLOCK,
        version,
        author: sha256(signer),
        transactionId: () => id,
        scheduler: openScheduler(state),
      };
      count(
        `check ${name}`,
        () => application.screen?.(payload, state, context) ?? application.check(payload, state, version),
      );
      const receipt = count(`execute ${name}`, () => decodeJson(application.execute(payload, state, context)));
      return (receipt as { result?: { request?: string } }).result?.request;
    },
    ask: (name: string, input: object) =>
      count(`query ${name}`, () => application.ask?.(name, input, state, { ...QUERY, version })),
  };
}

type Chain = ReturnType<typeof start>;

function runTrade({ submit, ask }: Chain): void {
  for (const name of ["cat", "dan"]) {
    const roles = ["trader", "treasurer"];
    submit("ann", { addAccount: { name, roles, key: sha256(name) } });
    submit("bob", { confirmRoles: { account: `bank/${name}`, roles } });
  }
  submit("dan", { approve: { request: submit("cat", { mint: { to: "bank", amount: "100000" } }) } });
  // Only the first request schedules the call that watches the deadlines.
  submit("cat", { mint: { to: "bank", amount: "200000" } });
  const pay = { to: "firm", amount: "250" };
  submit("cat", { pay });
  submit("cat", [{ pay }, { pay }]);
  submit("cat", { register: { name: "tea", title: "Ten chests of tea" } });
  ask("balance", { holder: "firm" });
  ask("lot", { lot: "bank/tea" });
}

function runSupply({ submit, ask }: Chain): void {
  for (const name of ["ann", "bob"]) submit("ann", { admit: { company: sha256(name), name } });
  const to = sha256("bob");
  for (const id of ["s-1", "s-2"]) submit("ann", { create: { id, goods: "green tea", quantity: 5, to, carrier: to } });
  submit("bob", { accept: { id: "s-1" } });
  submit("ann", { handOver: { id: "s-1", to } });
  submit("bob", { dispute: { id: "s-1", note: "wet" } });
  submit("ann", { cancel: { id: "s-2" } });
  ask("shipment", { id: "s-1" });
  ask("ofParty", { party: to });
  ask("inState", { state: "disputed" });
  ask("ofGoods", { goods: "green tea" });
  ask("month", { month: "2027-01" });
}

function runRegistry({ submit, ask }: Chain): void {
  const [id, hash, expiresAt] = ["bank/1", sha256("document"), 2 * BLOCK.time];
  submit("ann", { addAccount: { name: "cat", roles: ["issuer"], key: sha256("cat") } });
  submit("bob", { confirmRoles: { account: "bank/cat", roles: ["issuer"] } });
  submit("cat", { issue: { serial: "1", title: "Diploma", documentHash: hash, holderHash: hash, expiresAt } });
  submit("ann", { suspend: { id, suspended: true } });
  submit("ann", { approve: { request: submit("cat", { revoke: { id, reason: "error" } }) } });
  ask("certificate", { id });
  ask("newest", {});
  ask("ofDocument", { hash });
  ask("expiring", { before: expiresAt + 1 });
}

const trade = packIsolated({ file: join(EXAMPLES, "trade/src/application.ts") });
if (!trade.ok) throw new Error(trade.error.message);
const { modules } = trade.value.packed;

/** Packs an application with the Zod of the trade example, because packing Zod takes seconds. Its first file is the entry. */
function pack(name: string, version: number, files = readExample(name)) {
  const zod = modules.flatMap(({ imports }) => imports["zod"] ?? [])[0] as string;
  const own = Object.entries(files).map(([path, text]) => ({ path, text, imports: { zod } }));
  return packModules({
    name,
    version,
    entry: own[0].path,
    modules: [...own, ...modules.filter(({ path }) => path === zod)],
  });
}

it("The examples take their pinned steps; npm run generate steps writes them", async () => {
  const lines: string[] = [];
  runTrade(start(trade.value.packed, lines));
  runSupply(start(await pack("supply", 2), lines));
  runRegistry(start(await pack("registry", 2), lines));
  start(await pack("orders", 1, { "application.ts": ORDERS }), lines).submit("ann", makeOrder(1, sha256("bob")));
  await expect(`${lines.join("\n")}\n`).toMatchFileSnapshot("steps.txt");
});

it(
  "The previous version, which serves while a migration builds, is warmed up, too",
  { tags: ["release"] },
  async () => {
    const first = "frozen/1/src/application.ts";
    const files = [await pack("registry", 1, { [first]: readExample("registry")[first] }), await pack("registry", 2)];
    const [own, frozen] = files.map((packed) => {
      const [lines, hash] = [[], sha256("document")];
      const { submit } = start(packed, lines, 1);
      submit("ann", { addAccount: { name: "cat", roles: ["issuer"], key: sha256("cat") } });
      submit("cat", {
        issue: { serial: "1", title: "A", documentHash: hash, holderHash: hash, expiresAt: 2 * BLOCK.time },
      });
      return Number(lines.at(-1).split(" ").at(-1));
    });
    expect(frozen).toBeLessThan(3 * own);
  },
);

it("An application with too many schemas to compile is still warmed up", { tags: ["release"] }, async () => {
  const source = `import { application } from "cairn-ledger/application";
    import { z } from "zod";
    const make = () => z.object(Object.fromEntries([..."abcdefghij"].map((name) => [name, z.int().min(2).max(9).default(3)])));
    const large = application("large", {});
    for (let i = 0; i < 55; i++) large.operation("set" + i, make(), () => {}).query("get" + i, make(), () => 1);
    export default large;`;
  const lines: string[] = [];
  start(await pack("large", 1, { "application.ts": source }), lines).submit("ann", { set54: {} });
  expect(Math.max(...lines.map((line) => Number(line.split(" ").at(-1))))).toBeLessThan(30_000);
});

it("The steps for checking how a text ends grow only with its length", async () => {
  const source = `import { application } from "cairn-ledger/application";
    import { z } from "zod";
    export default application("files", {}).operation("add", z.string().endsWith(".pdf"), () => {});`;
  const lines: string[] = [];
  start(await pack("files", 1, { "application.ts": source }), lines).submit("ann", {
    add: `${"a".repeat(10_000)}\n.pdf`,
  });
  expect(Math.max(...lines.map((line) => Number(line.split(" ").at(-1))))).toBeLessThan(1_000_000);
});

it("Collections, operations and versions that a call does not use add no steps", { tags: ["release"] }, async () => {
  const [few = [], many = []] = await Promise.all(
    [1, 30].map(async (count) => {
      const source = `let odd = application("odd", { rows: collection() }).strict()
        .operation("set", any, (key, { rows }) => rows.set(key, 1)).query("get", any, ({ key }, { rows }) => rows.get(key));
      for (let i = 0; i < ${count}; i++) odd = odd.nextVersion({ ["more" + i]: collection() }).operation("more" + i, any, () => {});
      export default odd;`;
      const lines: string[] = [];
      const { submit, ask } = start(await packSource(source, count + 1), lines);
      submit("ann", { set: "a" });
      ask("get", { key: "a" });
      return lines.map((line) => Number(line.split(" ").at(-1)));
    }),
  );
  expect(many).toHaveLength(3);
  for (const [index, steps] of many.entries()) expect(steps).toBeLessThan(1.1 * (few[index] as number));
});

it("A policy that changes a part of the input which a compiled schema passes on leaves the request as it was sent", async () => {
  const source = `import { accounts, approvedBy } from "cairn-ledger/accounts/v2";
import { application } from "cairn-ledger/application";
import { z } from "zod";
const policy = ({ terms }) => ((terms.cents *= 100), { role: "admin", count: 2 });
export default application("odd", {}).use(accounts())
  .operation("pay", z.object({ terms: z.any() }), approvedBy(policy), ({ terms }) => terms.cents);`;
  const [application, state] = [loadIsolatedApplication(await pack("odd", 1, { "main.ts": source })), newState()];
  application.initialize({ organisations }, state, 1);
  const call = (signer: string, json: object) =>
    decodeJson(application.execute(encodePayload(json), state, { ...BLOCK, version: 1, author: sha256(signer) }));
  const { request } = call("ann", { pay: { terms: { cents: 7 } } }).result;
  expect(call("bob", { approve: { request } }).result).toMatchObject({ status: "executed", result: 700 });
});
