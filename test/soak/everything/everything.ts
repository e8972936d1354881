/** Four producers take orders, imports, jobs, upgrades and documents at once, while they prune, are backed up and are killed. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { decodeJson } from "../../../src/application/json.ts";
import { StateReader, toCoreStateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { getErrorMessage } from "../../../src/system/systemError.ts";
import { medianBy } from "../../../tools/bench/statistics.ts";
import { OrderWorkload } from "../../../tools/consortium/orderWorkload.ts";
import { type Consortium, withConsortium } from "../../../tools/consortium/consortium.ts";
import { startNodesWithDocumentStorage } from "../../../tools/consortium/documents.ts";
import { hashState, readStoppedNode } from "../../../tools/network/compareStoppedNodes.ts";
import { readResidentMegabytes } from "../../../tools/network/resourceUsage.ts";
import { limitCpu } from "../cpuQuota.ts";
import { readRows } from "../migration/finalState.ts";
import { listMemoryFaults } from "../memoryCheck.ts";
import type { SoakOptions, SoakReport } from "../underLoad.ts";
import { chooseFlags, Members } from "./members.ts";
import { writeSource } from "./versions.ts";

const MAY_GROW = 1.25;
/** A node keeps at least 512 blocks, and those of its snapshots. So a short run may prune none. */
const PRUNED_HEIGHT = 3_000;
const CATCH_UP_TIMEOUT_MS = 900_000;
/** Each round has an import, a job and an upgrade. Nodes cache several versions, which the first half has to fill. */
const ROUNDS = 12;
/** A run that is too short for all rounds has fewer of them. */
const ROUND_MIN_SECONDS = 150;
/** An import has this many signed orders without an outcome. The client's own window shrinks to 16 on a slow chain. */
const IMPORT_WINDOW = { usual: 250, starved: 16 };

export async function runEverything(options: SoakOptions): Promise<SoakReport> {
  options.note("  founding the chain");
  const shape = { producers: 4, followers: 0, basePort: options.port, source: writeSource(0) };
  return withConsortium(shape, (consortium) => runAndCheck(consortium, options));
}

async function runAndCheck(consortium: Consortium, options: SoakOptions): Promise<SoakReport> {
  const { nodes } = consortium;
  await startNodesWithDocumentStorage(consortium, chooseFlags);
  const buyers = await OrderWorkload.register(consortium);
  const members = new Members(consortium, buyers);
  const liftLimit = options.cpu > 0 ? limitCpu(nodes, options.cpu) : undefined;
  const { counts, faults, megabytes } = await keepBusy(consortium, members, options);
  const shares = await liftLimit?.();

  const figures: SoakReport["figures"] = { ...counts, orders: members.acknowledged.length };
  figures["failed orders"] = members.failed.length;
  if (members.failed.length > 0) faults.push(`orders have failed: ${members.failed.slice(0, 5).join("; ")}`);
  if (shares !== undefined) figures["% of a core used"] = shares.map((share) => share.toFixed(1)).join(" ");
  figures["most MB"] = nodes.map((_, index) => Math.max(...megabytes.map((sample) => sample[index]))).join(" ");
  faults.push(...listMemoryFaults(megabytes));
  // A restart frees memory, so only the producers that are never killed count.
  for (const [index, { node }] of nodes.slice(0, 2).entries()) {
    const quarters = [0, 1, 2, 3].map((quarter) => {
      const samples = megabytes.slice((quarter * megabytes.length) / 4, ((quarter + 1) * megabytes.length) / 4);
      return medianBy(samples, (sample) => sample[index]);
    });
    figures[`MB of ${node.name} by quarter`] = quarters.join(" ");
    if (quarters[3] > MAY_GROW * quarters[1])
      faults.push(`${node.name} grows from ${quarters[1]} to ${quarters[3]} MB`);
  }

  options.note("  checking the nodes");
  try {
    for (const { running, node, stderr } of nodes) assert.ok(running, `${node.name} has ended:\n${stderr}`);
    const { height } = await consortium.awaitConvergence(CATCH_UP_TIMEOUT_MS);
    const firstHeights = await Promise.all(nodes.map(async (node) => (await node.fetchStatus()).firstHeight));
    figures["first blocks"] = `${firstHeights.join(" ")} of ${height}`;
    if (height > PRUNED_HEIGHT && !firstHeights.slice(1).every((first) => first > 1))
      faults.push("a producer has not pruned");
    faults.push(...(await buyers.findStateMismatches(nodes.slice(0, 1), members.acknowledged.length)));
    await members.checkDocuments();
    await members.checkBackup();
    await consortium.stopAll();
    checkFiles(consortium, members, counts.upgrades);
  } catch (error) {
    faults.push(error.stack);
  }
  if (faults.length > 0) for (const { node, stderr } of nodes) options.note(`${node.name}:\n${stderr.slice(-2_000)}`);
  return { figures, faults };
}

/** Repeats all kinds of work side by side. Each quarter has the same ones, so that their memory can be compared. */
async function keepBusy({ nodes }: Consortium, members: Members, options: SoakOptions) {
  const { seconds, entries, transactions, note } = options;
  const [counts, faults, megabytes] = [{} as Record<string, number>, [] as string[], [] as number[][]];
  const began = performance.now();
  const readSeconds = (): number => (performance.now() - began) / 1_000;
  const print = (text: string): void => note(`  ${Math.round(readSeconds())} s: ${text}`);
  const onFault = (name: string, error: unknown): void => {
    const fault = `${name}: ${getErrorMessage(error)}`;
    // Only the first fault of each kind counts, because a stalled chain fails many orders.
    if (faults.some((each) => each.startsWith(name))) return;
    faults.push(fault);
    print(`FAULT ${fault}`);
  };
  const inFlight = options.cpu > 0 ? IMPORT_WINDOW.starved : IMPORT_WINDOW.usual;
  const roundSeconds = Math.max(seconds / ROUNDS, ROUND_MIN_SECONDS);
  const repeat = async (name: string, everySeconds: number, work: (turn: number) => Promise<void>): Promise<void> => {
    counts[name] = 0;
    for (let turn = 0; Math.max(readSeconds(), turn * everySeconds) < seconds; turn++) {
      await sleep(Math.max(0, 1_000 * (turn * everySeconds - readSeconds())));
      await work(turn);
      counts[name]++;
      if (everySeconds === roundSeconds) print(`${name}: ${counts[name]}; MB ${megabytes.at(-1)?.join(" ")}`);
    }
  };
  const works: [name: string, everySeconds: number, work: (turn: number) => Promise<void>][] = [
    ["imports", roundSeconds, (turn) => members.importOrders(entries, inFlight, turn)],
    ["jobs", roundSeconds, (turn) => members.runJob(turn)],
    ["upgrades", roundSeconds, (turn) => members.upgrade(turn)],
    ["documents", 10, (turn) => members.sendDocument(turn)],
    ["backups", 60, () => members.backUp()],
    ["kills", 45, (turn) => members.killProducer(turn)],
  ];

  const pending = new Set<Promise<unknown>>();
  let [writes, longestMs] = [0, 0];
  const write = (): void => {
    const at = performance.now();
    const ordered = members.order(writes++).catch((error) => onFault("an order", error));
    pending.add(ordered);
    void ordered.then(() => {
      pending.delete(ordered);
      longestMs = Math.max(longestMs, Math.round(performance.now() - at));
    });
  };
  const timers = [
    setInterval(write, 1_000 / transactions),
    setInterval(() => megabytes.push(nodes.map(({ pid }) => readResidentMegabytes(pid))), 1_000),
  ];
  const repeated = works.map((work) => repeat(...work).catch((error) => onFault(work[0], error)));
  await Promise.all([sleep(1_000 * seconds), ...repeated]);
  for (const timer of timers) clearInterval(timer);
  await Promise.all(pending);
  return { counts: { ...counts, "longest wait of an order, ms": longestMs }, faults, megabytes };
}

function checkFiles({ nodes }: Consortium, { acknowledged, lastAudit }: Members, upgrades: number): void {
  const { name, dir } = nodes[0].node;
  const { transactions } = readStoppedNode(name, dir);
  assert.equal(transactions.repeated, 0, "transactions are in the chain twice");
  assert.equal(acknowledged.filter((id) => !transactions.has(id)).length, 0, "acknowledged orders are missing");
  assert.equal(new Set(nodes.map(({ node }) => hashState(node.dir).digest)).size, 1, "the states differ");
  const reader = StateReader.open(dir);
  try {
    let [orders, audited] = [0, 0];
    for (const { key, value } of readRows(toCoreStateReader(reader))) {
      if (!key.startsWith("orders\0")) continue;
      const order = Object(decodeJson(value));
      assert.equal(order.upgrades, upgrades, `${JSON.stringify([key, order])} is not converted ${upgrades} times`);
      orders++;
      if (order.audit === lastAudit.id) audited++;
    }
    assert.equal(orders, acknowledged.length, `the state has ${orders} of ${acknowledged.length} orders`);
    assert.ok(audited >= lastAudit.orders, `the last job has visited ${audited} of ${lastAudit.orders} orders`);
  } finally {
    reader.close();
  }
}
