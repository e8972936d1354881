/**
 * Four producers upgrade the registry under load, to another form of its certificates and a new index. Meanwhile a producer is
 * killed, a backup is restored, and a node joins by a snapshot. A fault is noted, and the soak goes on.
 */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { computeNodePorts } from "../../../src/directory/testnetDirectories.ts";
import { getErrorMessage } from "../../../src/system/systemError.ts";
import { copyChain } from "../../../tools/bench/years/chainCache.ts";
import { type Consortium, readKey } from "../../../tools/consortium/consortium.ts";
import { CAIRN, NetworkProcesses, NodeProcess, poll, runProgram } from "../../../tools/network/processes.ts";
import { hashState } from "../../../tools/network/compareStoppedNodes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import type { SoakOptions, SoakReport } from "../underLoad.ts";
import { checkFinalState } from "./finalState.ts";
import { Issuers } from "./issuers.ts";
import { provideRegistry, SECOND_VERSION } from "./registry.ts";
import { Timeline } from "./timeline.ts";
import { measureTrial } from "./trialCost.ts";

const COMMAND_TIMEOUT_MS = 7_200_000;
const CATCH_UP_TIMEOUT_MS = 900_000;
/** A new node has to execute so many blocks of the producers. Each of them names the hash of the state. */
const FOLLOWED_BLOCKS = 20;
const KILL_AFTER_MS = 3_000;
const PACKED = "registry-2.cairn";
const SWITCHED = ["converting", "after"];

export async function migrateUnderLoad(options: SoakOptions): Promise<SoakReport> {
  const { entries, note } = options;
  const kept = await provideRegistry({ ...options, dir: options.dir || scratchDirectory() });
  const dir = scratchDirectory();
  note(`  copying the chain to ${dir}, and starting it`);
  const consortium = copyChain(kept, dir);
  const operator = new Operator(consortium, options.port);
  try {
    const packedFile = await operator.pack();
    if (!options.isLight) note(`  one trial alone: ${await measureTrial(kept, packedFile, entries)}`);
    await consortium.startAll();
    const issuers = new Issuers(consortium);
    await issuers.register();
    const { figures, faults } = await measureUpgrade(operator, issuers, options);
    note("  checking the state");
    const network = new NetworkProcesses(operator.nodes.filter(({ running }) => running));
    const isEqual = await network.awaitConvergence(CATCH_UP_TIMEOUT_MS).catch(() => false);
    for (const { running, node, stderr } of consortium.nodes)
      if (!running) faults.push(`${node.name} has ended:\n${stderr.slice(-2_000)}`);
    await network.stopAll();
    const digests = new Set(network.nodes.map(({ node }) => hashState(node.dir).digest));
    if (!isEqual || digests.size > 1) faults.push("the nodes end with different chains or states");
    faults.push(...checkFinalState(consortium.nodes[0].node.dir, entries, issuers.writes));
    return { figures, faults };
  } finally {
    await new NetworkProcesses(operator.nodes).stopAll("SIGKILL");
    for (const { node } of operator.nodes.filter(({ pid }) => pid !== undefined))
      cpSync(`${node.dir}.log`, join(kept, "logs", `${node.name}.log`));
  }
}

async function measureUpgrade(operator: Operator, issuers: Issuers, options: SoakOptions) {
  const { seconds, isLight, note } = options;
  const timeline = new Timeline([...operator.nodes], issuers.writes, options);
  const [figures, faults] = [{}, [] as string[]];
  const onFault = (error: unknown): void => {
    faults.push(getErrorMessage(error));
    timeline.print(`FAULT ${getErrorMessage(error)}`);
  };
  const attempt = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    const began = timeline.describeMoment();
    timeline.print(`${name} begins`);
    await work().catch(onFault);
    timeline.print(`${name} has ended`);
    figures[name] = `from ${began} to ${timeline.describeMoment()}`;
  };
  /** The height of the state that each disturbance has killed or copied. */
  const heights = new Map<string, number>();
  const disturb = (name: string, work: () => Promise<number>) =>
    attempt(name, async () => heights.set(name, await work()));
  const disturbBuilding = async (): Promise<void> => {
    await timeline.awaitPhase("building", ...SWITCHED);
    // Otherwise nobody could tell whether the kill or the new code has caused a wait.
    if (!isLight) await sleep(KILL_AFTER_MS);
    const killed = disturb("kill and restart", () => operator.killProducer());
    // A short migration could end before the killed producer is back.
    if (!isLight) await killed;
    await Promise.all([killed, disturb("backup and restore", () => operator.restoreBackup())]);
  };
  const disturbConverting = async (): Promise<void> => {
    await timeline.awaitPhase(...SWITCHED);
    await disturb("join by a snapshot", () => operator.joinBySnapshot());
    await timeline.awaitPhase("after");
  };

  issuers.start(options, () => SWITCHED.includes(timeline.phase));
  await sleep(seconds * 1_000);
  timeline.beginProposal();
  const works = [attempt("propose and approve", () => operator.upgrade(note)), disturbBuilding(), disturbConverting()];
  await Promise.all(works.map((work) => work.catch(onFault)));
  await sleep(seconds * 1_000);
  await issuers.stop();
  const measured = await timeline.stop();
  for (const [name, height] of heights) {
    const isInside = timeline.isMigratingAt(height);
    figures[name] += `, at block ${height} ${isInside ? "during" : "outside"} the migration`;
    if (!isInside) faults.push(`${name} has missed the migration, which needs more entries`);
  }
  return { figures: { ...measured.figures, ...figures }, faults: [...faults, ...measured.faults] };
}

/** Types the commands of all members. */
class Operator {
  /** The producers, and then the nodes that were added. */
  readonly nodes: NodeProcess[];
  readonly #home = scratchDirectory();
  readonly #basePort: number;

  constructor({ nodes }: Consortium, basePort: number) {
    this.nodes = [...nodes];
    this.#basePort = basePort;
  }

  /** @returns the packed file */
  async pack(): Promise<string> {
    await this.#run("pack", SECOND_VERSION, "--out", PACKED);
    return join(this.#home, PACKED);
  }

  async upgrade(note: SoakOptions["note"]): Promise<void> {
    const [first, second, third] = this.nodes.map(({ node: { dir } }) => [
      dir,
      `--key=${join(dir, "..", "governance.key")}`,
      "--yes",
    ]);
    const proposed = await this.#run("producers", "propose", ...first, "--application", PACKED);
    note(proposed);
    const [, id] = /producers approve ([0-9a-f]+)/.exec(proposed);
    await this.#run("producers", "approve", id, ...second);
    note(await this.#run("producers", "approve", id, ...third));
  }

  /** Kills a producer once it has caught up with the first. @returns its height before the kill */
  async killProducer(): Promise<number> {
    const node = this.nodes[3];
    await this.#awaitCatchUp(node);
    const { height } = (await node.fetchStatus()).irreversible;
    await node.stop("SIGKILL");
    await node.start();
    await this.#awaitCatchUp(node);
    return height;
  }

  /** @returns the height of the backup */
  async restoreBackup(): Promise<number> {
    await this.#awaitCatchUp(this.nodes[1]);
    const created = await this.#run("backup", "create", this.nodes[1].node.dir, "backup", "--json");
    await (await this.#addFollower("backup")).stop("SIGTERM");
    return JSON.parse(created).height;
  }

  /** A snapshot of a directory has its newest state, in which only some entries are converted. @returns its height */
  async joinBySnapshot(): Promise<number> {
    const created = await this.#run("snapshot", "create", this.nodes[0].node.dir, "--out", "snapshot", "--json");
    await this.#addFollower("snapshot");
    return JSON.parse(created).height;
  }

  async #awaitCatchUp(node: NodeProcess): Promise<void> {
    await awaitBlock(node, (await this.nodes[0].fetchStatus()).irreversible.height);
  }

  async #addFollower(source: "backup" | "snapshot"): Promise<NodeProcess> {
    const producer = this.nodes[source === "backup" ? 1 : 0].node;
    const { peers, http } = computeNodePorts(this.#basePort, this.nodes.length);
    const name = `from-${source}`;
    const dir = join(this.#home, name);
    const node = new NodeProcess({ name, dir, url: `http://127.0.0.1:${http}` });
    this.nodes.push(node);
    const addresses = ["--listen", `127.0.0.1:${peers}`, "--http", `127.0.0.1:${http}`];
    await this.#run(source, "restore", source, dir, "--genesis", join(producer.dir, "genesis.json"), ...addresses);
    await this.#run("followers", "admit", producer.dir, readKey(join(dir, "node.key")).publicKey, "--name", name);
    await node.start();
    await awaitBlock(node, (await node.fetchStatus()).irreversible.height + FOLLOWED_BLOCKS);
    return node;
  }

  #run(...words: string[]): Promise<string> {
    return runProgram(process.execPath, [CAIRN, ...words], { cwd: this.#home, withinMs: COMMAND_TIMEOUT_MS });
  }
}

/** Asks rarely, to leave the processors to the nodes. A node has no status while it installs a snapshot. */
async function awaitBlock(node: NodeProcess, height: number): Promise<void> {
  await poll(`block ${height} at ${node.node.name}`, CATCH_UP_TIMEOUT_MS, async () => {
    await sleep(500);
    if (!node.running) throw new Error(`${node.node.name} has ended:\n${node.stderr}`);
    return (await node.fetchStatus().catch(() => undefined))?.irreversible?.height >= height || undefined;
  });
}
