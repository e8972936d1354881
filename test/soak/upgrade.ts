/** A cluster of the previous release is upgraded under load and made private, by the commands of docs/guides/upgrade.md. */
import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { RULES_VERSION } from "../../chain/versions.ts";
import type { Nodes, Producers } from "../../src/api/node.ts";
import { LightClient } from "../../src/client/light/index.ts";
import { RELEASE } from "../../src/node/release.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";
import { CAIRN, NetworkProcesses, type NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import { blocksOf, commandsOf, readGuide } from "../e2e/guides/page.ts";
import { PREVIOUS, previousRelease, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { verify } from "./producerChanges.ts";
import { loadAndHarm, type LoadOptions, type Scene, type SoakOptions, type SoakReport } from "./underLoad.ts";

type Shape = Pick<SoakOptions, "engine" | "producers" | "followers" | "port">;

interface UpgradeOptions extends Shape, Pick<SoakOptions, "note"> {
  /** True: the last node keeps the previous release until after the vote, which is forced if that lacks the rules. */
  readonly leavesOneBehind?: boolean;
  readonly load?: LoadOptions;
}

const withinMs = 360_000;
const LACKS = `lacks version ${RULES_VERSION} of the rules of the chain, which is in force: install a newer release`;
/** Stands for the previous release in the name of a package. */
const PREVIOUS_PACKAGE = "previous";

/** Makes the directories of a cluster with the command of a release. */
export async function makeWith(
  command: string,
  { engine, producers, followers, port }: Shape,
  more: readonly string[] = [],
) {
  const dir = join(scratchDirectory(), "net");
  const flags = `--engine ${engine} --producers ${producers} --followers ${followers} --base-port ${port}`;
  await runProgram(process.execPath, [command, "testnet", dir, ...flags.split(" "), ...more], { withinMs });
  return NetworkProcesses.openDirectory(dir, port);
}

export async function producersOf({ url }: NodeProcess): Promise<Producers> {
  return (await (await fetchAsOwner(`${url}/v1/producers`)).json()) as Producers;
}

/** Returns the commands of the guide, and of the three sections to which it leads. Throws if no soak types one of them. */
export function readCommands() {
  const linked = blocksOf(readGuide("producers")).filter(({ heading }) =>
    ["Add governance keys", "Make the chain private"].includes(heading),
  );
  const isolation = blocksOf(readGuide("../reference/earlier-releases")).filter(
    ({ heading }) => heading === "Move to isolated code",
  );
  const blocks = [...blocksOf(readGuide("upgrade")), ...isolation, ...linked]
    .map((block) => commandsOf(block).map(({ line }) => line))
    .filter((lines) => lines.length > 0);
  const [restart, propose, approve, isolate, generate, govern, admit, close, ...others] = blocks;
  assert.deepEqual([close?.length, others], [1, []], "The guides have eight shell blocks");
  return { restart, propose, approve, isolate, generate, govern, admit, close };
}

/** The machine of a node. It stands in for systemd and npm, and gives all other commands to a shell. */
export class Machine {
  readonly process: NodeProcess;
  readonly isProducer: boolean;
  readonly home = scratchDirectory();
  readonly #previous: string;
  #installed: string;

  constructor(node: NodeProcess, isProducer: boolean, previous: string) {
    this.process = node;
    this.isProducer = isProducer;
    this.#installed = this.#previous = previous;
    symlinkSync(CAIRN, join(this.home, "cairn"));
    writeFileSync(join(this.home, "passphrase"), "of this machine\n");
  }

  /** Types commands, and returns their output. @param values replace the guide's words in capitals */
  async type(lines: readonly string[], values: Readonly<Record<string, string>> = {}): Promise<string> {
    const all: typeof values = { DIR: this.process.node.dir, ...values };
    let said = "";
    for (const line of lines) said += await this.#run(line.replaceAll(/\b[A-Z]{2,}\b/g, (word) => all[word] ?? word));
    return said;
  }

  async #run(line: string): Promise<string> {
    if (line === "systemctl stop cairn") {
      assert.equal(await this.process.stop("SIGTERM"), 0, "The node stops with status 0");
    } else if (line === "systemctl start cairn") {
      await this.process.start(this.#installed === CAIRN ? [] : ["--with-parent"], this.#installed);
    } else if (line.startsWith("npm ")) {
      const releases = { [RELEASE]: CAIRN, [PREVIOUS_PACKAGE]: this.#previous };
      const release = /^npm install -g \.\/cairn-ledger-(.*)\.tgz$/.exec(line)?.[1] ?? "";
      this.#installed = releases[release] ?? assert.fail(`${line}: there is no such release`);
    } else {
      const PATH = [this.home, dirname(process.execPath), process.env["PATH"]].join(delimiter);
      const command = this.isProducer ? line : line.replace("--until votes", "--until synced");
      const env = { PATH, CAIRN_URL: this.process.url, CAIRN_PASSPHRASE_FILE: "passphrase" };
      return runProgram("sh", ["-ec", command], { cwd: this.home, env, withinMs });
    }
    return "";
  }
}

export async function upgrade(options: UpgradeOptions): Promise<SoakReport> {
  const skipped = whyNoPreviousRelease();
  if (skipped !== undefined) return { figures: {}, faults: [], skipped };
  const previous = await previousRelease();
  // The chain begins below the newest rules, so that there is something to vote on.
  const network = await makeWith(previous, options, ["--rules", String(Math.min(PREVIOUS.rules, RULES_VERSION - 1))]);
  const machines = network.nodes.map((node, index) => new Machine(node, index < options.producers, previous));
  try {
    await Promise.all(machines.map((machine) => machine.type(["systemctl start cairn"])));
    return await loadAndHarm(network, network.nodes, options.load ?? { restMs: 100 }, async (scene) => {
      await followGuide(machines, scene, options);
      return async () => {
        // The previous release opens the files unless it lacks their rules. Either way it must leave them intact.
        const last = network.nodes.at(-1) as NodeProcess;
        const started = last.start(["--with-parent"], previous);
        if (PREVIOUS.rules < RULES_VERSION) await assert.rejects(started, new RegExp(LACKS));
        else assert.equal(await started.then(() => last.stop("SIGTERM")), 0);
        scene.faults.push(...(await verify(last)));
      };
    });
  } finally {
    await network.stopAll("SIGKILL");
  }
}

async function followGuide(machines: readonly Machine[], scene: Scene, options: UpgradeOptions): Promise<void> {
  const { restart, propose, approve, admit, close } = readCommands();
  const downgrade = restart.map((line) => line.replace(RELEASE, PREVIOUS_PACKAGE));
  const { network, load, figures } = scene;
  const [first] = machines as [Machine];
  const behind = options.leavesOneBehind === true ? machines.at(-1) : undefined;
  const upgraded = machines.filter((machine) => machine !== behind);
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    options.note(`  ${name}`);
    figures[`${name}: longest pause ms`] = await load.longestPauseMs(async () => {
      await work();
      await load.someAcknowledged(load.batch);
    });
  };
  /** The first producer proposes, and the others approve until the change is in force. */
  const decide = async (proposal: readonly string[], flag: string, isInForce: RegExp): Promise<void> => {
    const withFlag = (lines: readonly string[]): string[] => lines.map((line) => `${line} --yes ${flag}`);
    let said = await first.type(withFlag(proposal));
    const ID = /producers approve ([0-9a-f]+)/.exec(said)?.[1] ?? assert.fail(`No id in: ${said}`);
    for (const approver of upgraded.filter((each) => each.isProducer && each !== first))
      if (!isInForce.test(said)) said = await approver.type(withFlag(approve), { ID });
    assert.match(said, isInForce);
  };

  await first.type(["cairn kv put old written"]);
  const before = (await producersOf(first.process)).versions;
  await step("upgrade and downgrade of a node", async () => {
    await first.type(restart);
    await expectReleases(network, first);
    await first.type(downgrade);
  });
  await step("rolling restart", async () => {
    const leader = await network.awaitLeader();
    const rank = ({ isProducer, process: node }: Machine): number => Number(isProducer) + Number(node === leader);
    for (const machine of upgraded.toSorted((a, b) => rank(a) - rank(b))) await machine.type(restart);
  });
  assert.deepEqual((await producersOf(first.process)).versions, before, "Restarts change no rules");

  const inForce = new RegExp(`version ${RULES_VERSION} of the rules is in force from block \\d+`);
  if (behind !== undefined) await expectFollowing(behind, first);
  const isLeftOut = behind !== undefined && PREVIOUS.rules < RULES_VERSION;
  if (isLeftOut)
    await assert.rejects(first.type(propose), { message: new RegExp(`would stop: ${behind.process.node.name}\n`) });
  await step("vote on the rules", () => decide(propose, isLeftOut ? "--force" : "", inForce));
  if (behind !== undefined) {
    // A node without the rules halts or loses its links. It is told why in both cases, and delays nobody.
    if (isLeftOut)
      await poll("the old node is told", withinMs, async () => behind.process.stderr.includes(LACKS) || undefined);
    else await expectFollowing(behind, first);
    await behind.process.stop("SIGTERM");
    await step("late upgrade", () => behind.type(restart.slice(1)));
  }

  await step("downgrade after the vote", async () => {
    if (PREVIOUS.rules < RULES_VERSION) await assert.rejects(first.type(downgrade), new RegExp(LACKS));
    else await first.type([...downgrade, ...restart.slice(0, 1)]);
    await first.type(restart.slice(1));
  });

  await step("making it private", async () => {
    for (const follower of machines.filter(({ isProducer }) => !isProducer)) {
      const { name, key } = follower.process.node;
      await first.type(
        admit.map((line) => line.replace("auditor", name)),
        { KEY: key },
      );
    }
    await decide(close, "", /the chain is private from block/);
  });
  for (const node of network.nodes)
    await poll(`${node.node.name} has the new rules and is private`, withinMs, async () => {
      const { versions, terms } = await producersOf(node);
      return (versions?.rules === RULES_VERSION && terms?.private) || undefined;
    });

  const genesis: unknown = JSON.parse(readFileSync(join(first.process.node.dir, "genesis.json"), "utf8"));
  const light = await LightClient.open(
    genesis,
    network.nodes.map(({ url }) => url),
  );
  assert.ok((await light.sync()).nodes.every(({ verdict }) => verdict !== "lying"));
  assert.equal((await light.get("old")).text, "written", "A value of the previous release is proven");
}

/** Waits until a node of the previous release has what is irreversible at an upgraded node. */
async function expectFollowing({ process: old }: Machine, { process: upgraded }: Machine): Promise<void> {
  const { height } = (await upgraded.fetchStatus()).irreversible;
  await old.awaitHeight(height, withinMs);
}

/** Waits until the new node lists the release and the rules of every node, and an old node lists the new node's build. */
async function expectReleases(network: NetworkProcesses, { process: asked }: Machine): Promise<void> {
  const { version: build } = (await asked.fetchStatus()).node;
  const nodesAt = async ({ url }: NodeProcess) =>
    ((await (await fetchAsOwner(`${url}/v1/nodes`)).json()) as Nodes).nodes;
  const old = network.nodes.find((node) => node !== asked) as NodeProcess;
  const { version: oldBuild } = (await old.fetchStatus()).node;
  assert.ok(oldBuild.startsWith(`${PREVIOUS.release}+`) && oldBuild !== build, `${oldBuild} is the previous release`);
  await poll("each release knows the other", withinMs, async () => {
    const listed = (await nodesAt(asked)).map(({ version, understands }) => `${version} ${understands?.rules}`);
    const expected = network.nodes.map((node) =>
      node === asked ? `${build} ${RULES_VERSION}` : `${oldBuild} ${PREVIOUS.rules}`,
    );
    const isKnown = (await nodesAt(old)).some(({ version }) => version === build);
    return (isKnown && listed.join() === expected.join()) || undefined;
  });
}
