/**
 * Lets a release from 0.4.0 on found a private BFT chain with isolated code, and kills its nodes. The chain has accounts,
 * requests, sealed values, scheduled calls, a history and a governance key. Beside it are the files that users keep.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { DEFAULT_LIMITS } from "../../src/directory/genesisFile.ts";
import { newEncryptionKey } from "../../src/client/sealed/index.ts";
import { NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import { linkPackage } from "./makeApplication.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

/** The first port of these chains. */
export const AGREEMENTS_PORT = 31_900;
export const PRODUCERS = ["north", "south", "west", "east"];

const portOf = (name: string): number => AGREEMENTS_PORT + 10 * [...PRODUCERS, "auditor"].indexOf(name);
const urlOf = (name: string): string => `http://127.0.0.1:${portOf(name) + 1}`;

/** Requests and calls that are to wait do so for a thousand years, so no test depends on the date. */
const LONG_MS = 1_000 * 365 * 86_400_000;

const SOURCE = `import { accounts, allow, approvedBy, disclosed, requireSealed } from "cairn-ledger/accounts/v2";
import { application, collection, onlyScheduled } from "cairn-ledger/application";
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
const both = ({ id, fee }) => {
  requireSealed(fee, { by: "north", about: id, to: ["south"] });
  return [{ organisation: "north" }, { organisation: "south" }];
};
export default application("orders", { orders: collection({ key: "id" }).index("state", (order) => order.state).versioned() })
  .use(accounts())
  .operation("order", any, approvedBy(both, { withinMs: ${LONG_MS} }), ({ id, fee, termMs }, { orders }, { time, schedule }) => {
    orders.set(id, { fee, state: "open" });
    schedule("lapse/" + id, time + termMs, "lapse", { id });
  })
  .operation("accept", any, allow(), ({ id }, { orders }, { cancel }) => {
    orders.set(id, { ...orders.get(id), state: "accepted" });
    return cancel("lapse/" + id);
  })
  .operation("lapse", any, onlyScheduled, ({ id }, { orders }) => orders.set(id, { ...orders.get(id), state: "lapsed" }))
  .operation("disclose", any, allow(), ({ id, ...opened }, { orders }) => disclosed(orders.get(id).fee, opened))
  .query("histories", any, (_, { orders }) => [...orders.keys()].map((id) => [id, [...orders.history(id)]]));
`;

/** The order `roof` lapses at once, `wall` stays open, and `door` waits for the approval of South. */
const OFFERS = `import { seal } from "cairn-ledger/client/sealed";
export default async (chain) => {
  const requests = {};
  for (const [id, value, termMs] of [["roof", 1200, 1], ["wall", 800, ${LONG_MS}], ["door", 300, 1]]) {
    const fee = await seal(chain, value, { by: "north", about: id, to: ["south"] });
    requests[id] = (await chain.as("north-a").order({ id, fee, termMs })).result.request;
  }
  console.log(JSON.stringify(requests));
};
`;

/** Returns the process of a producer, or of the follower `auditor`, whose directory is in `dir`. */
export function nodeIn(dir: string, name: string): NodeProcess {
  const role = PRODUCERS.includes(name) ? "producer" : "follower";
  return new NodeProcess({ name, role, dir: join(dir, name), url: urlOf(name), key: "", address: "" });
}

/** These flags give a restored directory the genesis, and the ports of the follower `auditor`. */
export const AS_AUDITOR = `--genesis genesis.json --listen 127.0.0.1:${portOf("auditor")} --http 127.0.0.1:${portOf("auditor") + 1}`;

/** With these variables, a command asks the node of North and can open its governance key. */
export const COMMAND_VARIABLES = { CAIRN_URL: urlOf("north"), CAIRN_PASSPHRASE_FILE: "passphrase" };

/** Returns a function that runs a line with `command` in `dir`, against the node of North. */
function commandIn(command: string, dir: string): (line: string) => Promise<string> {
  return (line) =>
    runProgram(process.execPath, [command, ...line.split(" ")], {
      cwd: dir,
      env: COMMAND_VARIABLES,
      withinMs: 120_000,
    });
}

/** Has North propose a change with its encrypted governance key, and two others approve it with their node keys. */
export async function decide(cairn: (line: string) => Promise<string>, change: string): Promise<void> {
  const proposed = await cairn(`producers propose north --key officer.key --yes ${change}`);
  const id = /cairn producers approve (\w+)/.exec(proposed)?.[1];
  for (const name of ["south", "west"]) await cairn(`producers approve ${id} ${name} --yes`);
}

/** Writes the chain into `dir`. */
export async function makeAgreements(checkout: string, dir: string): Promise<void> {
  const command = join(checkout, "bin", "cairn.js");
  const cairn = commandIn(command, dir);
  const write = (file: string, text: string) => writeFileSync(join(dir, file), text, { mode: 0o600 });

  linkPackage(dir, checkout);
  write("package.json", '{"type":"module"}');
  write("orders.js", SOURCE);
  write("offers.js", OFFERS);
  write("passphrase", "only for this test\n");
  await cairn("pack ./orders.js --out orders.cairn");
  await cairn("keys generate officer.key --encrypt");
  for (const name of PRODUCERS) {
    const { identity, encryptionKey } = await newEncryptionKey();
    write(`${name}.agekey`, identity);
    const keys = `--admin ${name}-a --admin ${name}-b --encryption-key ${encryptionKey}`;
    const governed = name === "north" ? " --governance-key officer.key" : "";
    const address = `127.0.0.1:${portOf(name)}`;
    await cairn(`member ${name} --address ${address} --listen ${address} ${keys}${governed}`);
  }
  const members = PRODUCERS.map((name) => `${name}/${name}.member.json`).join(" ");
  await cairn(`found ${members} --name orders --application ./orders.cairn`);
  for (const name of PRODUCERS) await cairn(`join ${name} genesis.json --yes --application ./orders.cairn`);

  const producers = PRODUCERS.map((name) => nodeIn(dir, name));
  const [north] = producers as [NodeProcess];
  const auditor = nodeIn(dir, "auditor");
  try {
    await Promise.all(producers.map((node) => node.start(["--set", "storage.snapshotSeconds=2"], command)));
    const requests = JSON.parse(await cairn("console offers.js")) as Record<string, string>;
    write("requests.json", JSON.stringify(requests));
    const approve = async (id: string): Promise<string> =>
      JSON.parse(await cairn(`call approve {"request":"${requests[id]}"} --key south-a --json`)).id;
    // A snapshot carries the blocks of the duplicate window. The first blocks must leave it, or no node would lack them.
    await sleep(DEFAULT_LIMITS.expiryAheadMs + 1_000);
    write("transaction-proof.json", await cairn(`tx show ${await approve("wall")} --proof`));
    await cairn("follow --to follow.sqlite --once");
    const { height } = (await north.fetchStatus()).irreversible;
    await decide(cairn, `--bar ${"ba".repeat(32)} --limit signaturesRequired=true`);
    await poll(
      "a signed snapshot",
      60_000,
      async () => ((await north.fetchStatus()).snapshot?.height ?? 0) > height || undefined,
    );
    await cairn(`snapshot create ${north.url} --out signed.snapshot`);

    // An auditor of 0.4.0 lacks the first blocks, so its backup begins with a snapshot. The second run adds later blocks.
    await cairn(`snapshot restore signed.snapshot auditor ${AS_AUDITOR}`);
    await cairn(`followers admit north ${JSON.parse(await cairn("keys show auditor --json")).key} --name auditor`);
    await auditor.start([], command);
    await cairn(`backup create ${auditor.url} backup --genesis genesis.json`);
    const { time } = (await north.fetchStatus()).irreversible;
    await approve("roof");
    await poll("the lapse", 60_000, async () => (await cairn("query histories")).includes("lapsed") || undefined);
    await auditor.awaitHeight((await north.fetchStatus()).head.height);
    await cairn(`backup create ${auditor.url} backup --genesis genesis.json`);

    await cairn("inspect north proof key wall --collection orders --out value-proof.json");
    if (/^ +collections /m.test(await cairn("--help"))) {
      write("past-time.txt", new Date(time).toISOString());
      await cairn(`collections prove north orders --time ${new Date(time).toISOString()} --out past.proof`);
      await cairn("collections prove north orders --index state --value lapsed --out index.proof");
    }
    write("histories.json", await cairn("query histories --json"));
    write("scheduled.json", await (await fetchAsOwner(`${north.url}/v1/scheduled`)).text());
  } finally {
    await Promise.all([...producers, auditor].map((node) => node.stop("SIGKILL")));
  }
  const logs = [...PRODUCERS, "auditor"].map((name) => `${name}.log`);
  for (const name of ["node_modules", "auditor", "offers.js", "proposal.json", ...logs])
    rmSync(join(dir, name), { recursive: true });
}
