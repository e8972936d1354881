/** BFT with a producer that lies. The others go on, hold one chain, and name the liar by evidence, and nobody else. */
import { fileURLToPath } from "node:url";
import { checkProducerEvidence, type ProducerEvidence } from "../../consensus/proofs/producerEvidence.ts";
import { parseGenesis, toGenesis } from "../../src/directory/genesisFile.ts";
import { ChainDirectory } from "../../src/inspect/chainDirectory.ts";
import type { ProducerView } from "../../src/api/node.ts";
import { verifySignature } from "../../src/system/signatures.ts";
import { type NetworkProcesses, type NodeProcess, poll } from "../../tools/network/processes.ts";
import { LIE_NAMES } from "../../tools/sim/byzantine/producer.ts";
import { type SoakOptions, type SoakReport, underLoad } from "./underLoad.ts";

const LYING_PRODUCER = fileURLToPath(new URL("./lyingProducer.ts", import.meta.url));
/** The producer that leads the first view, and every fourth one after it. */
const LIAR_INDEX = 1;
/** Blocks of a view. A view takes some seconds, so the liar leads again soon. */
const TENURE_BLOCKS = 50;
/** A lie is found out within this time, also on a busy machine. */
const NAMED_WITHIN_MS = 60_000;
/** Finds the lie that was told last, in lines such as `lies: twoBlocks`. */
const LIE = /lies: (\w+)(?![\s\S]*lies: )/;

const NETWORK = { engine: "bft", producers: 4, followers: 1 } as const;

function liarOf({ nodes }: NetworkProcesses): NodeProcess {
  return nodes[LIAR_INDEX] as NodeProcess;
}

/** Starts the network with a liar that tells one lie after the other. Returns the honest nodes. */
async function startWithLiar(
  network: NetworkProcesses,
  secondsEach: number,
  lies: readonly string[],
): Promise<readonly NodeProcess[]> {
  const liar = liarOf(network);
  const honest = network.nodes.filter((node) => node !== liar);
  const tenure = ["--set", `consensus.tenureBlocks=${TENURE_BLOCKS}`];
  const flags = ["--each", `${secondsEach}`, "--tenure", `${TENURE_BLOCKS}`, "--lies", lies.join()];
  await Promise.all([...honest.map((node) => node.start(tenure)), liar.start(flags, LYING_PRODUCER)]);
  return honest;
}

/** The liar lies in every way it knows, each for some seconds. The others have to decide transactions all the time. */
export function hearEveryLie({ seconds, port, note }: SoakOptions): Promise<SoakReport> {
  const start = (network: NetworkProcesses): Promise<readonly NodeProcess[]> =>
    startWithLiar(network, seconds, LIE_NAMES);
  return underLoad({ ...NETWORK, basePort: port, start }, async ({ network, nodes, load, figures, faults }) => {
    const liar = liarOf(network);
    const patienceMs = (seconds + 30) * 1000;
    for (const name of LIE_NAMES) {
      const isTold = (): boolean => LIE.exec(liar.stderr)?.[1] === name;
      await poll(`the lie ${name}`, patienceMs, async () => isTold() || undefined);
      const before = load.acknowledged.size;
      await poll(`the end of ${name}`, patienceMs, async () => !isTold() || undefined);
      const decided = load.acknowledged.size - before;
      figures[`irreversible during ${name}`] = decided;
      note(`${name}: ${decided} transactions became irreversible`);
      if (decided === 0) faults.push(`nothing was decided during ${name}`);
    }
    await awaitNamed(nodes, liar.node.key);
    faults.push(...(await accusationFaults(nodes, liar.node.key)));
    // The three honest producers are a quorum without the liar.
    await liar.end("SIGKILL");
  });
}

/** The liar makes two blocks at each place. Evidence against it survives `kill -9` of one node, and of all. */
export function keepEvidence({ port, note }: SoakOptions): Promise<SoakReport> {
  const start = (network: NetworkProcesses): Promise<readonly NodeProcess[]> =>
    startWithLiar(network, 3_600, ["bothBlocks"]);
  const began = performance.now();
  return underLoad({ ...NETWORK, basePort: port, start }, async ({ network, nodes, figures, faults }) => {
    const { key } = liarOf(network).node;
    const [alone, ...others] = nodes as [NodeProcess, ...NodeProcess[]];
    await awaitNamed(nodes, key);
    figures["named everywhere after ms"] = Math.round(performance.now() - began);
    await alone.end("SIGKILL");
    await alone.start();
    faults.push(...(await accusationFaults(nodes, key)));
    note("kills all nodes; one comes back with nobody to tell it");
    await network.endAll("SIGKILL");
    await alone.start();
    figures["pieces of evidence kept"] = (await heldAt(alone)).length;
    faults.push(...(await accusationFaults([alone], key)));
    await Promise.all(others.map((node) => node.start()));
    await awaitNamed(nodes, key);
    faults.push(...(await accusationFaults(nodes, key)));
    return async () => {
      for (const { node } of nodes) {
        const chain = ChainDirectory.open(node.dir);
        if (chain.evidence().length === 0) faults.push(`no evidence in the directory of ${node.name}`);
        chain.close();
      }
    };
  });
}

async function ask<T>(node: NodeProcess, path: string): Promise<T> {
  const response = await fetch(`${node.url}${path}`, { signal: AbortSignal.timeout(NAMED_WITHIN_MS) });
  return (await response.json()) as T;
}

async function heldAt(node: NodeProcess): Promise<readonly ProducerEvidence[]> {
  return (await ask<{ readonly evidence: readonly ProducerEvidence[] }>(node, "/v1/evidence")).evidence;
}

/** Waits until each of these nodes holds evidence against a producer. */
async function awaitNamed(nodes: readonly NodeProcess[], producer: string): Promise<void> {
  await poll("all name the liar", NAMED_WITHIN_MS, async () => {
    const held = await Promise.all(nodes.map(heldAt));
    return held.every((pieces) => pieces.some((piece) => piece.producer === producer)) || undefined;
  });
}

/** Checks what these nodes say of producers when only `liar` has lied. */
async function accusationFaults(nodes: readonly NodeProcess[], liar: string): Promise<string[]> {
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
      if (piece.producer !== liar) faults.push(`${name} names ${piece.producer}, which is honest: ${piece.kind}`);
    }
    const { producers } = await ask<{ readonly producers: readonly ProducerView[] }>(node, "/v1/producers");
    const shown = producers.find(({ key }) => key === liar);
    if (shown?.state !== "faulty" || shown.because === "silent")
      faults.push(`${name} shows the liar as ${shown?.state}`);
  }
  return faults;
}
