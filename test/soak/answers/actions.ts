/**
 * The actions of operators and accidents on a chain, one row each. An action follows the guide, and ends when it has
 * been undone or has taken effect.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CALL_RECORD_RULES } from "../../../chain/versions.ts";
import { type NodeProcess, poll } from "../../../tools/network/processes.ts";
import type { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import type { Callers } from "./callers.ts";
import { type Chain, type ChainPlan, SIGNERS, STEP_MS } from "./chain.ts";
import { restartGateway } from "./gateway.ts";
import type { ActionFacts } from "./history.ts";
import { type Code, packOrders } from "./orders.ts";
import { RELAY_FAULTS } from "./relay.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

export interface Scene {
  readonly chain: Chain;
  readonly callers: Callers;
  readonly random: SeededRandom;
  readonly now: () => number;
}

interface ActionRow {
  /** Two actions can overlap unless they use the same thing. */
  readonly uses: readonly ("processes" | "proposals" | "relays" | "signers")[];
  /** The terms that the action needs of the chain. */
  readonly needs?: Partial<ChainPlan>;
  readonly run: (scene: Scene) => Promise<ActionFacts | void>;
}

const WHOLE_CHAIN = ["processes", "proposals"] as const;
const [OWN_CODE, FOLLOWER] = [{ application: "orders" }, { hasFollower: true }] as const;
const DAY_MS = 86_400_000;
/** The lowest lifetime of a transaction that a proposal can set, and a size of blocks that a burst exceeds. */
const LOWERED_LIMITS = { expiryAheadMs: 40_000, blockTransactions: 10 };

export const ACTIONS = {
  kill: { uses: ["processes"], run: (scene) => restart(scene, "SIGKILL") },
  restart: { uses: ["processes"], run: (scene) => restart(scene, "SIGTERM") },
  pause: { uses: ["processes"], run: pause },
  disconnect: { uses: ["relays"], run: disconnect },
  signer: { uses: ["signers"], run: troubleSigner },
  upgrade: { uses: ["proposals"], needs: OWN_CODE, run: upgradeInput },
  "go-back": { uses: ["proposals"], needs: OWN_CODE, run: goBack },
  migration: { uses: ["proposals"], needs: OWN_CODE, run: migrate },
  vote: { uses: ["proposals"], needs: { ...OWN_CODE, rules: CALL_RECORD_RULES - 1 }, run: vote },
  "lower-limit": { uses: ["proposals"], run: lowerLimit },
  "rotate-key": { uses: WHOLE_CHAIN, run: rotateKey },
  clock: { uses: WHOLE_CHAIN, run: jumpAhead },
  prune: { uses: WHOLE_CHAIN, needs: { hasShortExpiry: true }, run: prune },
  snapshot: { uses: WHOLE_CHAIN, needs: FOLLOWER, run: (scene) => restoreFollower(scene, "snapshot") },
  restore: { uses: WHOLE_CHAIN, needs: FOLLOWER, run: (scene) => restoreFollower(scene, "backup") },
  "lost-disk": { uses: WHOLE_CHAIN, run: loseDisk },
  recover: { uses: WHOLE_CHAIN, run: loseMajority },
  "reset-time": { uses: WHOLE_CHAIN, run: resetTime },
} satisfies Record<string, ActionRow>;

export type ActionName = keyof typeof ACTIONS;

export const getAction = (name: ActionName): ActionRow => ACTIONS[name];

const waitAWhile = ({ random }: Scene): Promise<void> => sleep(random.pick([500, 2_000, 5_000]));
const isDaysAhead = (time: number): boolean => time > Date.now() + DAY_MS;

async function restart(scene: Scene, signal: "SIGKILL" | "SIGTERM"): Promise<ActionFacts> {
  const node = scene.random.pick(scene.chain.nodes);
  await node.stop(signal);
  await waitAWhile(scene);
  await scene.chain.start(node);
  return { detail: node.node.name };
}

async function pause(scene: Scene): Promise<ActionFacts> {
  const node = scene.random.pick(scene.chain.nodes);
  node.signal("SIGSTOP");
  await waitAWhile(scene);
  node.signal("SIGCONT");
  return { detail: node.node.name };
}

async function disconnect(scene: Scene): Promise<ActionFacts> {
  const relays = [...scene.chain.relays.values()];
  const fault = scene.random.pick(RELAY_FAULTS);
  for (const relay of relays) relay.fault = fault;
  await waitAWhile(scene);
  for (const relay of relays) relay.mend();
  return { detail: fault };
}

async function troubleSigner(scene: Scene): Promise<ActionFacts> {
  const [signer, delayMs] = [scene.random.pick(SIGNERS), scene.random.pick([4_000, Infinity, Infinity])];
  const troublesUntil = await scene.callers.delaySignatures(signer, delayMs, waitAWhile(scene));
  return { signer, troublesUntil, detail: `${delayMs} ms` };
}

/** Lets all producers approve a change, and waits until every node has it. A node may be down, so the command is repeated. */
async function decide({ chain }: Scene, words: string[], isInForce: (node: NodeProcess) => Promise<boolean>) {
  const dirs = chain.producers.map(({ node }) => node.name);
  const hasTakenEffect = () => isInForce(chain.producers[0]).catch(() => false);
  for (let attempt = 1; !(await hasTakenEffect()); attempt++) {
    await chain.awaitReady();
    await chain.run("producers", ...words, ...dirs, "--yes", "--force").catch((error: unknown) => {
      if (attempt === 4) throw error;
    });
  }
  for (const node of chain.nodes)
    await poll("the change", STEP_MS, async () => (await isInForce(node).catch(() => false)) || undefined, 500);
}

async function changeCode(scene: Scene, code: Code): Promise<ActionFacts> {
  const { chain } = scene;
  const file = await packOrders(chain.checkout, code, chain.rules);
  const before = await chain.awaitReady().then(() => fetchCodeHash(chain.producers[0]).catch(() => undefined));
  if (before === undefined) return changeCode(scene, code);
  chain.codes = [chain.codes[0], code];
  await decide(scene, ["propose", "--application", file], async (node) => (await fetchCodeHash(node)) !== before);
  chain.codes = [code];
  return { detail: `${code.variant}, version ${code.version}` };
}

const fetchJson = async ({ url }: NodeProcess, path: string) => (await fetchAsOwner(`${url}/v1/${path}`)).json();
const fetchCodeHash = async (node: NodeProcess): Promise<string> => (await fetchJson(node, "producers")).terms.code;

/** Moves the chain to the rules that record calls, while callers make and repeat calls without a pause. */
async function vote(scene: Scene): Promise<ActionFacts> {
  const { chain, callers } = scene;
  if (chain.rules >= CALL_RECORD_RULES) return lowerLimit(scene);
  const isInForce = async (node: NodeProcess) => (await fetchJson(node, "producers")).versions.rules > chain.rules;
  await callers.makeTwinCallsDuring(decide(scene, ["propose", "--upgrade"], isInForce));
  chain.rules = CALL_RECORD_RULES;
  const { continues } = JSON.parse(readFileSync(join(chain.dir, chain.genesis), "utf8"));
  const fetchProducers = () => fetchJson(chain.producers[0], "producers").catch(() => undefined);
  const { activeFrom } = await poll("the block of the vote", STEP_MS, fetchProducers, 500);
  return { recordsFrom: (continues?.applicationHeight ?? 0) + activeFrom };
}

/** Shortens the lifetime of transactions, so that stored ones expire too late. If it is short already, shrinks the blocks. */
async function lowerLimit(scene: Scene): Promise<ActionFacts> {
  const { chain } = scene;
  const name = chain.expiryAheadMs > LOWERED_LIMITS.expiryAheadMs ? "expiryAheadMs" : "blockTransactions";
  const value = LOWERED_LIMITS[name];
  if (name === "expiryAheadMs") chain.expiryAheadMs = value;
  const isInForce = async (node: NodeProcess) => (await fetchJson(node, "producers")).limits[name] === value;
  await decide(scene, ["propose", "--limit", `${name}=${value}`], isInForce);
  return { lowered: name };
}

function upgradeInput(scene: Scene): Promise<ActionFacts> {
  const [{ variant, version }] = scene.chain.codes;
  return changeCode(scene, { variant: variant === "demanding" ? "defaulted" : "demanding", version });
}

function goBack(scene: Scene): Promise<ActionFacts> {
  const [{ variant, version }] = scene.chain.codes;
  return changeCode(scene, { variant: variant === "keyless" ? "plain" : "keyless", version });
}

/** Migrates in one go, or, with more than 500 entries, in the background. */
async function migrate(scene: Scene): Promise<ActionFacts> {
  const { chain, random } = scene;
  const [{ variant, version }] = chain.codes;
  if (version > 1) return upgradeInput(scene);
  const app = new chain.library.CairnClient(chain.nodes.map(({ url }) => url)).for("orders");
  const count = random.pick([10, 600]);
  await poll("the stock", STEP_MS, () => app.submit.fill({ count }, { timeoutMs: STEP_MS }).catch(() => undefined));
  return changeCode(scene, { variant, version: 2 });
}

async function rotateKey(scene: Scene): Promise<ActionFacts> {
  const { chain, random } = scene;
  const { node } = random.pick(chain.producers);
  const readKey = () => readFileSync(join(node.dir, "node.key"), "utf8");
  const before = readKey();
  const isRotated = () => readKey() !== before && !existsSync(join(node.dir, "previous.key"));
  const file = `${chain.nameFile("proposal")}.json`;
  const [, id] = /producers approve (\w+) DIR/.exec(await chain.run("keys", "rotate", node.name, "--out", file)) ?? [];
  for (const other of chain.producers.filter((each) => each.node !== node)) {
    if (id === undefined || isRotated()) break;
    if (/active from/.test(await chain.run("producers", "approve", id, other.node.name, "--yes"))) break;
  }
  await poll("the new key", STEP_MS, async () => isRotated() || undefined, 500);
  await sleep(1_000);
  return { detail: node.name };
}

/** Sets all clocks ahead until a block has that time, corrects them, and waits until all nodes know that. */
async function jumpAhead({ chain, random }: Scene): Promise<ActionFacts> {
  const [first] = chain.producers;
  const days = random.pick([2, 6, 9, 20]);
  const jumpedTo = Date.now() + days * DAY_MS;
  chain.setClocks(days * DAY_MS);
  const hasJumped = async () => (await first.fetchStatus()).irreversible.time >= jumpedTo || undefined;
  await poll("a block with the false time", STEP_MS, hasJumped, 500);
  await sleep(1_000);
  chain.setClocks(0);
  chain.aheadUntil = jumpedTo;
  // A node keeps the other producers' false clock readings for some seconds.
  const hasNoticed = async (node: NodeProcess) =>
    (await node.fetchStatus()).problems.some(({ code }) => code === "CHAIN_TIME_AHEAD") || undefined;
  for (const node of chain.nodes) await poll("the corrected clocks", STEP_MS, () => hasNoticed(node), 500);
  return { jumpedTo: Date.now() + days * DAY_MS, detail: `${days} days` };
}

/** Lets some or all nodes delete the blocks so far. They keep 512 in any case, so each block gets one transaction. */
async function prune({ chain, random }: Scene): Promise<ActionFacts> {
  // Blocks leave the duplicate window only as the chain's time passes.
  if (chain.aheadUntil > Date.now()) return { detail: "nothing can be pruned" };
  await chain.stopAll();
  const pruned = random.shuffled(chain.nodes).slice(0, random.integer(1, chain.nodes.length));
  // A node prunes only behind a snapshot that a quorum has signed, so the others make the same snapshots.
  const common = ["production.blockTransactions=1", "storage.snapshotSeconds=10"];
  for (const node of chain.nodes)
    chain.settings.set(node, pruned.includes(node) ? [...common, "storage.keepBlocks=2"] : common);
  await Promise.all(chain.nodes.map((node) => chain.start(node)));
  await chain.awaitReady();
  const [first] = chain.producers;
  const { height } = (await first.fetchStatus()).irreversible;
  const client = new chain.library.CairnClient(first.url);
  const write = () =>
    chain.plan.application === "kv"
      ? client.submit({ put: { key: "fill", value: "" } })
      : client.for("orders").submit.fill({ count: 0 });
  const isGone = async ({ url }: NodeProcess) =>
    (await fetchAsOwner(`${url}/v1/blocks/${height}`, { method: "HEAD" })).status === 410;
  const isPruned = async () => {
    const count = (await first.fetchStatus()).irreversible.height < height + 540 ? 30 : 1;
    await Promise.allSettled(Array.from({ length: count }, write));
    return (await Promise.all(pruned.map(isGone))).every(Boolean) || undefined;
  };
  await poll("the pruning", 3 * STEP_MS, isPruned, 500);
  return { hasPruned: true, detail: `block ${height} at ${pruned.map(({ node }) => node.name).join(", ")}` };
}

/** Replaces the follower's data by a snapshot or a backup that is some seconds old. */
async function restoreFollower(scene: Scene, kind: "snapshot" | "backup"): Promise<void> {
  const { chain } = scene;
  const [follower, file] = [chain.follower!, chain.nameFile(kind)];
  // A backup of a recovered chain needs its first state, which lies beside the genesis.
  const where = kind === "snapshot" ? ["--out", file] : [file, "--genesis", chain.genesis];
  await chain.run(kind, "create", chain.producers[0].url, ...where);
  await follower.stop("SIGKILL");
  const restore = () => chain.run(kind, "restore", file, follower.node.name, "--genesis", chain.genesis);
  await chain.replaceDirectory(follower, restore);
  await chain.start(follower);
}

async function loseDisk({ chain, random }: Scene): Promise<ActionFacts> {
  const { engine, producers } = chain.plan;
  const lost = producers === 1 ? chain.follower! : random.pick(chain.nodes);
  const { name, role } = lost.node;
  await lost.stop("SIGKILL");
  await chain.replaceDirectory(lost);
  await chain.join(lost, "--vote-record", "lost");
  await chain.start(lost);
  if (role === "follower") return { detail: name };
  if (engine !== "vsr" || producers === 2) {
    await lost.awaitHeight(1, STEP_MS);
    await sleep(1_000);
    await lost.stop("SIGTERM");
    await chain.run("producers", "confirm-lost-record", name, "--confirm");
    await chain.start(lost);
  }
  await chain.run("wait", "--until", "votes", "--url", lost.url, "--timeout", `${STEP_MS / 1000}s`);
  await chain.admitFollower(lost);
  return { detail: name };
}

function loseMajority(scene: Scene): Promise<ActionFacts> {
  const { chain, random } = scene;
  const isQuorumAlone = chain.plan.producers === 1;
  return recover(scene, isQuorumAlone ? chain.follower! : random.pick(chain.nodes), false);
}

async function resetTime(scene: Scene): Promise<ActionFacts> {
  const { chain } = scene;
  const jump = isDaysAhead(chain.aheadUntil) ? {} : await jumpAhead(scene);
  await sleep(4_000);
  return { ...jump, ...(await recover(scene, chain.producers[0], true)) };
}

/** Continues the chain from one node. All other producers count as lost, and return with their keys. */
async function recover({ chain, now }: Scene, survivor: NodeProcess, resetsTime: boolean): Promise<ActionFacts> {
  const lost = chain.producers.filter((node) => node !== survivor);
  await Promise.all(lost.map((node) => node.stop("SIGKILL")));
  await sleep(500);
  // Another node may have confirmed a block that is not irreversible here. Under BFT, only a certified one can be such a block.
  const { height } = (await survivor.fetchStatus())[chain.plan.engine === "bft" ? "irreversible" : "head"];
  await chain.stopAll();
  const [stoppedAt, out] = [now(), chain.nameFile("recovered")];
  const report = await chain.run(
    ...`recover ${survivor.node.name} --out ${out} --confirm --json${resetsTime ? " --reset-time" : ""}`.split(" "),
    ...lost.flatMap(({ node }) => ["--lost", node.name]),
    ...chain.producers.flatMap(({ node }) => ["--producer", node.name]),
  );
  const { continues, time } = JSON.parse(report);
  if (continues.height < height) throw new Error(`the recovery has dropped block ${height}, which its node had`);
  for (const node of chain.nodes) await chain.replaceDirectory(node);
  chain.genesis = `${out}/genesis.json`;
  await chain.joinAndStart("--vote-record", "first");
  if (chain.plan.application !== "kv") await restartGateway(chain);
  // The new chain's time stands still until the unsigned transactions of the old one have expired.
  const lead = time > Date.now() && !isDaysAhead(time) && { jumpedTo: time };
  chain.aheadUntil = time;
  return {
    ...lead,
    recovery: { stoppedAt, lastBlock: continues.height, ...(resetsTime && { resetTo: time }) },
    detail: survivor.node.name,
  };
}
