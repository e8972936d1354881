/** BFT with a Byzantine producer. The others go on, hold one chain, and name it by evidence, and nobody else. */
import { fileURLToPath } from "node:url";
import { checkProducerEvidence, type ProducerEvidence } from "../../consensus/proofs/producerEvidence.ts";
import { parseGenesis, toGenesis } from "../../src/directory/genesisFile.ts";
import { ChainDirectory } from "../../src/inspect/chainDirectory.ts";
import type { ProducerView } from "../../src/api/node.ts";
import { verifySignature } from "../../src/system/signatureThreadPool.ts";
import { type NetworkProcesses, type NodeProcess, poll } from "../../tools/network/processes.ts";
import { BEHAVIOUR_NAMES } from "../../tools/sim/byzantine/producer.ts";
import { crashUnderLoad, type SoakOptions, type SoakReport } from "./underLoad.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const BYZANTINE_PRODUCER = fileURLToPath(new URL("./byzantineProducer.ts", import.meta.url));
/** The producer that leads the first view, and every fourth one after it. */
const BYZANTINE_INDEX = 1;
/** Blocks of a view. A view takes some seconds, so the Byzantine producer leads again soon. */
const TENURE_BLOCKS = 50;
/** A Byzantine behaviour is found out within this time, also on a busy machine. */
const NAMED_WITHIN_MS = 60_000;
/** Finds the Byzantine behaviour that began last, in lines such as `behaviour: twoBlocks`. */
const BEHAVIOUR = /behaviour: (\w+)(?![\s\S]*behaviour: )/;

const NETWORK = { engine: "bft", producers: 4, followers: 1 } as const;

function byzantineOf({ nodes }: NetworkProcesses): NodeProcess {
  return nodes[BYZANTINE_INDEX] as NodeProcess;
}

/** Starts the network with a Byzantine producer that shows one behaviour after the other. Returns the honest nodes. */
async function startWithByzantine(
  network: NetworkProcesses,
  secondsEach: number,
  behaviours: readonly string[],
): Promise<readonly NodeProcess[]> {
  const byzantine = byzantineOf(network);
  const honest = network.nodes.filter((node) => node !== byzantine);
  const tenure = ["--set", `consensus.tenureBlocks=${TENURE_BLOCKS}`];
  const flags = ["--each", `${secondsEach}`, "--tenure", `${TENURE_BLOCKS}`, "--behaviours", behaviours.join()];
  const [first, ...others] = honest as [NodeProcess, ...NodeProcess[]];
  await first.start(tenure);
  flags.push("--genesis", (await ask<{ readonly id: string }>(first, "/v1/blocks/0")).id);
  await Promise.all([...others.map((node) => node.start(tenure)), byzantine.start(flags, BYZANTINE_PRODUCER)]);
  return honest;
}

/**
 * The Byzantine producer shows every behaviour it knows, each for some seconds. The others have to commit transactions
 * all the time.
 */
export function surviveEveryBehaviour({ seconds, port, note }: SoakOptions): Promise<SoakReport> {
  const start = (network: NetworkProcesses): Promise<readonly NodeProcess[]> =>
    startWithByzantine(network, seconds, BEHAVIOUR_NAMES);
  return crashUnderLoad({ ...NETWORK, basePort: port, start }, async ({ network, nodes, load, figures, faults }) => {
    const byzantine = byzantineOf(network);
    const patienceMs = (seconds + 30) * 1000;
    const current = (): string | undefined => BEHAVIOUR.exec(byzantine.stderr)?.[1];
    const after = (name: string | undefined): Promise<string> =>
      poll(`the end of ${name}`, patienceMs, async () => (current() === name ? undefined : current()));
    // The behaviours take turns since the producer's start, so the first whole turn can be that of any.
    const unseen = new Set<string>(BEHAVIOUR_NAMES);
    for (let next = await after(current()); unseen.size > 0;) {
      const [name, before] = [next, load.acknowledged.size];
      unseen.delete(name);
      next = await after(name);
      const committed = load.acknowledged.size - before;
      figures[`irreversible during ${name}`] = committed;
      note(`${name}: ${committed} transactions became irreversible`);
      if (committed === 0) faults.push(`nothing was committed during ${name}`);
    }
    await awaitNamed(nodes, byzantine.node.key);
    faults.push(...(await accusationFaults(nodes, byzantine.node.key)));
    // The three honest producers are a quorum without the Byzantine producer.
    await byzantine.stop("SIGKILL");
  });
}

/**
 * The Byzantine producer makes two blocks at each place. Evidence against it survives `kill -9` of one node, and of
 * all.
 */
export function keepEvidence({ port, note }: SoakOptions): Promise<SoakReport> {
  const start = (network: NetworkProcesses): Promise<readonly NodeProcess[]> =>
    startWithByzantine(network, 3_600, ["bothBlocks"]);
  const began = performance.now();
  return crashUnderLoad({ ...NETWORK, basePort: port, start }, async ({ network, nodes, figures, faults }) => {
    const { key } = byzantineOf(network).node;
    const [alone, ...others] = nodes as [NodeProcess, ...NodeProcess[]];
    await awaitNamed(nodes, key);
    figures["named everywhere after ms"] = Math.round(performance.now() - began);
    await alone.stop("SIGKILL");
    await alone.start();
    faults.push(...(await accusationFaults(nodes, key)));
    note("kills all nodes; one comes back with nobody to tell it");
    await network.stopAll("SIGKILL");
    await alone.start();
    figures["pieces of evidence kept"] = (await heldAt(alone)).length;
    faults.push(...(await accusationFaults([alone], key)));
    await Promise.all(others.map((node) => node.start()));
    await awaitNamed(nodes, key);
    faults.push(...(await accusationFaults(nodes, key)));
    return async () => {
      for (const { node } of nodes) {
        const chain = ChainDirectory.open(node.dir);
        if (chain.listEvidence().length === 0) faults.push(`no evidence in the directory of ${node.name}`);
        chain.close();
      }
    };
  });
}

async function ask<T>(node: NodeProcess, path: string): Promise<T> {
  const response = await fetchAsOwner(`${node.url}${path}`, { signal: AbortSignal.timeout(NAMED_WITHIN_MS) });
  return (await response.json()) as T;
}

async function heldAt(node: NodeProcess): Promise<readonly ProducerEvidence[]> {
  return (await ask<{ readonly evidence: readonly ProducerEvidence[] }>(node, "/v1/evidence")).evidence;
}

/** Waits until each of these nodes holds evidence against a producer. */
async function awaitNamed(nodes: readonly NodeProcess[], producer: string): Promise<void> {
  await poll("all name the Byzantine producer", NAMED_WITHIN_MS, async () => {
    const held = await Promise.all(nodes.map(heldAt));
    return held.every((pieces) => pieces.some((piece) => piece.producer === producer)) || undefined;
  });
}

/** Checks what these nodes say of producers when only `byzantine` is Byzantine. */
async function accusationFaults(nodes: readonly NodeProcess[], byzantine: string): Promise<string[]> {
  const faults: string[] = [];
  for (const node of nodes) {
    const { name } = node.node;
    const genesis = parseGenesis(await ask(node, "/v1/genesis"));
    if (!genesis.ok) throw new Error(genesis.error.message);
    const pieces = await heldAt(node);
    if (pieces.length === 0) faults.push(`${name} names nobody`);
    for (const piece of pieces) {
      const checked = checkProducerEvidence(piece, toGenesis(genesis.value));
      if (!checked.ok || !checked.value.claims.every(verifySignature))
        faults.push(`${name} holds invalid evidence: ${checked.ok ? "a signature" : checked.error.field}`);
      if (piece.producer !== byzantine) faults.push(`${name} names ${piece.producer}, which is honest: ${piece.kind}`);
    }
    const { producers } = await ask<{ readonly producers: readonly ProducerView[] }>(node, "/v1/producers");
    const shown = producers.find(({ key }) => key === byzantine);
    if (shown?.state !== "faulty" || shown.because === "silent")
      faults.push(`${name} shows the Byzantine producer as ${shown?.state}`);
  }
  return faults;
}
