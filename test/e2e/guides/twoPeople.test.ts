/** Every operation of a guide, template or example that needs two people is tried with each single key of its chain. */
import { cpSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { newEncryptionKey, seal } from "cairn-ledger/client/sealed";
import { keyOf, testChain, testDocument } from "cairn-ledger/testing";
import { expect, onTestFinished, test } from "vitest";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const dir = scratchDirectory();
cpSync(join(PACKAGE, "examples"), join(dir, "examples"), { recursive: true });
mkdirSync(join(dir, "node_modules"));
symlinkSync(PACKAGE, join(dir, "node_modules", "cairn-ledger"));
for (const name of ["zod", "date-fns", "moment-timezone"])
  symlinkSync(join(PACKAGE, "node_modules", name), join(dir, "node_modules", name));
const { encryptionKey } = await newEncryptionKey();
const read = (file: string) => readFileSync(join(PACKAGE, file), "utf8");

/** Imports a module of an example, or a sample of a page. */
async function load(file: string, sample = 1) {
  const path = join(dir, file.endsWith(".md") ? `${file.replaceAll("/", "-")}-${sample}.mts` : file);
  if (file.endsWith(".md")) writeFileSync(path, read(file).split("```ts\n")[sample].split("```")[0]);
  return (await import(pathToFileURL(path).href)).default;
}

function found(names = ["north", "south"]) {
  const describe = (title: string) => ({
    title,
    encryptionKey,
    admins: { ann: keyOf(`${title}-ann`), bob: keyOf(`${title}-bob`) },
  });
  return {
    initialState: { organisations: Object.fromEntries(names.map((name) => [name, describe(name)])) },
    trusted: true,
  };
}

function makeLogin(chain, name: string, roles: string[]) {
  return { pseudonym: keyOf(name).slice(0, 32), key: keyOf(name), roles, expiresAt: chain.time + 3_600_000 };
}

function addClerks(chain): void {
  for (const admin of NORTH) chain.as(admin).setLoginService({ key: keyOf("service"), roles: ["clerk"] });
  chain.as("north-ann").addAccount({ name: "clerk", roles: ["clerk"], key: keyOf("north-clerk") });
  chain.as("north-bob").confirmRoles({ account: "north/clerk", roles: ["clerk"] });
  chain.as("service").registerLogin(makeLogin(chain, "login", ["clerk"]));
}

async function prepareSale(chain) {
  const { about } = await import(pathToFileURL(join(dir, TRADE.file)).href);
  const deal = { lot: chain.as("seller-trader").register({ name: "tea", title: "Tea" }).result, round: 1 };
  const price = await seal(chain, "7", { by: "seller", about: about(deal), to: ["buyer", "bank"] });
  return { ...deal, buyer: "buyer", price, paySeconds: 60 };
}

interface Case {
  readonly file: string;
  /** The number of the page's sample, from 1. */
  readonly sample?: number;
  readonly seed?: string;
  readonly organisations?: string[];
  readonly operation: string;
  /** The keys that can run the operation together. */
  readonly enough: string[];
  /** Returns the operation's input. */
  readonly prepare: (chain) => unknown;
}

const NORTH = ["north-ann", "north-bob"];
const BANK = ["bank-ann", "bank-bob"];
const PAIR = { file: "examples/claims/src/pair.ts", seed: "examples/claims/seeds/pair.ts" };
const TRADE = {
  file: "examples/trade/src/application.ts",
  seed: "examples/trade/seed.ts",
  organisations: ["seller", "buyer", "rival", "bank"],
};
const CASES: Case[] = [
  {
    file: "README.md",
    organisations: ["mint", "north"],
    operation: "transfer",
    enough: ["mint-ann", "north-ann"],
    prepare: () => ({ asset: "gold", to: "north" }),
  },
  {
    file: "docs/guides/accounts.md",
    operation: "pay",
    enough: NORTH,
    prepare(chain) {
      chain.as("north-ann").addAccount({ name: "carl", roles: ["buyer"], key: keyOf("north-carl") });
      chain.as("north-carl").order({ id: "desk" });
      return { id: "desk" };
    },
  },
  {
    file: "docs/guides/accounts.md",
    sample: 3,
    operation: "payOut",
    enough: NORTH,
    prepare: (chain) => (chain.state.free.set("north", 5), { id: "rent", amount: 5, until: chain.time + 60_000 }),
  },
  {
    file: "docs/guides/logins.md",
    organisations: ["north"],
    operation: "refund",
    enough: ["login", "north-ann"],
    prepare: (chain) => (addClerks(chain), { id: "desk" }),
  },
  {
    file: "docs/guides/agreements.md",
    operation: "order",
    enough: ["north-ann", "south-ann"],
    async prepare(chain) {
      const fee = await seal(chain, 1, { by: "north", about: "north/roof", to: ["south"] });
      return { id: "north/roof", supplier: "south", fee, termMs: 60_000 };
    },
  },
  {
    file: "docs/guides/documents.md",
    operation: "setDocumentNodes",
    enough: NORTH,
    prepare: () => ({ nodes: [keyOf("node")] }),
  },
  ...["docs/guides/chains.md", "examples/claims/src/common.ts"].map((file) => ({
    file,
    operation: "registerChain",
    enough: [...NORTH, "south-ann", "south-bob"],
    prepare: async () => ({
      chain: "pair",
      genesis: testChain(await load(PAIR.file), found()).genesis,
      members: ["north", "south"],
    }),
  })),
  {
    ...PAIR,
    operation: "accept",
    enough: ["login", "north-bob"],
    prepare(chain) {
      addClerks(chain);
      return { id: chain.as("south-ann").file({ number: "1", cents: 5, salt: keyOf("salt") }).result };
    },
  },
  {
    ...PAIR,
    operation: "closeMonth",
    enough: ["north-bob", "south-bob"],
    prepare: (chain) => (addClerks(chain), { month: "2026-01" }),
  },
  {
    file: "examples/invoices/src/application.ts",
    seed: "examples/invoices/seed.ts",
    operation: "accept",
    enough: NORTH,
    prepare(chain) {
      const pdf = testDocument({ by: "south", about: "south/1", to: ["north"] });
      return { id: chain.as("south-erp").issue({ number: "1", debtor: "north", cents: 5, pdf }).result };
    },
  },
  {
    file: "examples/registry/src/application.ts",
    seed: "examples/registry/seed.ts",
    organisations: ["north", "south", "west"],
    operation: "revoke",
    enough: ["north-office", "north-ann"],
    prepare: () => ({ id: "north/1", reason: "error" }),
  },
  { ...TRADE, operation: "mint", enough: BANK, prepare: () => ({ to: "bank", amount: "5" }) },
  {
    ...TRADE,
    operation: "redeem",
    enough: ["buyer-trader", "bank-ann"],
    prepare: (chain) => ({ amount: "5", until: chain.time + 60_000 }),
  },
  { ...TRADE, operation: "sell", enough: ["seller-trader", "buyer-trader"], prepare: prepareSale },
  {
    ...TRADE,
    operation: "confirmPayment",
    enough: BANK,
    async prepare(chain) {
      const sale = await prepareSale(chain);
      runWith(chain, ["seller-trader", "buyer-trader"], "sell", sale);
      return { lot: sale.lot, round: sale.round };
    },
  },
];

/** Tells whether these keys suffice to run an operation, whichever of them asks for it. */
function runWith(chain, keys: string[], operation: string, input: unknown): boolean {
  const call = (key: string, name: string, given: unknown) => {
    try {
      return { status: "executed", ...chain.as(key)[name](given).result };
    } catch (error) {
      if (error.code === undefined || ["INVALID_INPUT", "TOO_MANY_REQUESTS"].includes(error.code)) throw error;
      return { status: "refused" };
    }
  };
  return keys.some((requester) => {
    const { status, request } = call(requester, operation, input);
    if (status !== "waiting") return status === "executed";
    if (keys.some((key) => call(key, "approve", { request }).status === "executed")) return true;
    call(requester, "withdrawApproval", { request });
    return false;
  });
}

/** Returns all keys that the holder of one key gets, by each operation of accounts that gives out a key or a role. */
function gatherKeys(chain, application, first: string): string[] {
  const keys = [first];
  const gain = (operation: string, makeInput: (key: string, name: string) => object) => {
    const name = `gained-${keys.length}`;
    if (runWith(chain, keys, operation, makeInput(keyOf(name), name))) keys.push(name);
  };
  const listRoles = (operation: string): string[] =>
    application.findOperation(operation)?.schema.json.properties.roles.items.enum ?? [];
  gain("addKey", (key) => ({ key }));
  gain("addAccount", (key, name) => ({ key, name, roles: [] }));
  for (const role of listRoles("addAccount")) gain("addAccount", (key, name) => ({ key, name, roles: [role] }));
  for (const role of listRoles("setLoginService")) {
    gain("setLoginService", (key) => ({ key, roles: [role] }));
    for (let count = 0; count < 2; count++) gain("registerLogin", (_, name) => makeLogin(chain, name, [role]));
  }
  gain("addOrganisation", (key, name) => ({ name, title: name, admins: { one: key, two: keyOf("unused") } }));
  for (const { name: account } of chain.query.listAccounts({})) gain("replaceKeys", (key) => ({ key, account }));
  for (const key of keys)
    for (const role of listRoles("setRoles")) {
      const own = chain.query.accountOfKey({ key: keyOf(key) });
      if (own?.roles.includes(role) === false)
        runWith(chain, keys, "setRoles", { account: own.name, roles: [...own.roles, role] });
    }
  return keys;
}

test.each(CASES)(
  "No single key runs $operation of $file",
  async ({ file, sample, seed, organisations, operation, enough, prepare }) => {
    // Some seeds write encryption keys into the working directory.
    process.chdir(dir);
    onTestFinished(() => process.chdir(PACKAGE));
    const application = await load(file, sample);
    const begin = async () => {
      const chain = testChain(application, found(organisations));
      if (seed) await (await load(seed))({ as: (name: string) => chain.as(name), keyOf, query: chain.query });
      return { chain, input: await prepare(chain) };
    };
    const together = await begin();
    expect(runWith(together.chain, enough, operation, together.input)).toBe(true);
    for (const [key, { name }] of together.chain.state.authorNames.entries()) {
      const holder = [name.replace("/", "-"), "service", "login"].find((each) => keyOf(each) === key);
      expect(holder, name).toBeDefined();
      const { chain, input } = await begin();
      expect(runWith(chain, gatherKeys(chain, application, holder), operation, input), `${name} alone`).toBe(false);
    }
  },
);

test("Every policy in a guide, template or example has a case", () => {
  const files = globSync(["README.md", "docs/guides/*.md", "{examples,templates}/*/src/*.ts"], { cwd: PACKAGE });
  const countPolicies = (file: string) => read(file).split(" approvedBy(").length - 1;
  expect(files.filter((file) => countPolicies(file) > CASES.filter((each) => each.file === file).length)).toEqual([]);
});
