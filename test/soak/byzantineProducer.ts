/**
 * `node byzantineProducer.ts start DIR --genesis ID_OF_BLOCK_0 --each SECONDS --tenure BLOCKS [--behaviours NAME,...]` runs a producer with the
 * product's replica, disk and links, and misbehaves between replica and links. It shows one behaviour after the other,
 * over and over: those that are named, or all that the simulator knows. Standard error says which.
 */
import { performance } from "node:perf_hooks";
import { parseArgs } from "node:util";
import { LinkLayer } from "../../net/link/linkLayer.ts";
import type { Lane } from "../../net/types.ts";
import { concatBytes } from "../../base/bytes.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { toGenesis } from "../../src/directory/genesisFile.ts";
import { Replica } from "../../consensus/replica/replica.ts";
import { ByzantineProducer, BEHAVIOUR_NAMES, type BehaviourName } from "../../tools/sim/byzantine/producer.ts";
import { ByzantineToolkit } from "../../tools/sim/byzantine/toolkit.ts";
import { SeededRandom } from "../../tools/sim/world/seededRandom.ts";
import { readDirectory, serveNode } from "../../tools/network/serveNode.ts";
import { TEST_SEED } from "../fixtures/seed.ts";

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    each: { type: "string", default: "8" },
    tenure: { type: "string", default: "100" },
    genesis: { type: "string", default: "" },
    behaviours: { type: "string" },
  },
});
const flags = { "consensus.tenureBlocks": { flag: "--tenure", value: Number(values.tenure) } };
const directory = readDirectory(positionals[1] ?? "", { flags });
const { key } = directory;
const genesis = toGenesis(directory.genesis);
const { producers } = genesis.configuration;

/** Producers in their order, then other nodes that frames went to. */
const nodes = producers.map((each, index) => ({ index, key: each, isProducer: true }));

function indexOf(peer: string): number {
  const known = nodes.find((each) => each.key === peer);
  if (known !== undefined) return known.index;
  nodes.push({ index: nodes.length, key: peer, isProducer: false });
  return nodes.length - 1;
}

// The Byzantine node stands between the product's replica and its links.

const send = Reflect.get(LinkLayer.prototype, "send") as LinkLayer["send"];
const step = Reflect.get(Replica.prototype, "step") as Replica["step"];
const running: { links?: LinkLayer; replica?: Replica } = {};

LinkLayer.prototype.send = function (this: LinkLayer, to: string, lane: Lane, parts: readonly Uint8Array[]): boolean {
  running.links = this;
  let sent = true;
  for (const each of byzantine.rewriteFrame(lane, parts, indexOf(to))) sent = send.call(this, to, lane, each) && sent;
  return sent;
};

Replica.prototype.step = function (this: Replica, input, now) {
  running.replica = this;
  if (!byzantine.acceptsInput(input)) return [];
  const effects = step.call(this, input, now);
  byzantine.onStep(input, effects);
  return effects;
};

const byzantine = new ByzantineProducer(
  new ByzantineToolkit(
    {
      sign: (digest) => key.sign(digest),
      createFakeKey: () => {
        const invented = generateNodeKey();
        return { key: invented.publicKey, sign: (digest) => invented.sign(digest) };
      },
      chainId: genesis.chainId,
      nodes,
      producers,
      genesis: { view: 0, height: 0, id: values.genesis },
    },
    {
      index: indexOf(key.publicKey),
      key: key.publicKey,
      get isUp() {
        return running.replica !== undefined;
      },
      get timeMs() {
        return Date.now();
      },
      get replica() {
        return running.replica as Replica;
      },
      sendFrame: (to, lane, parts) => {
        const peer = nodes[to]?.key;
        if (peer !== undefined && running.links !== undefined)
          send.call(running.links, peer, lane, [concatBytes(...parts)]);
      },
    },
    new SeededRandom(TEST_SEED),
  ),
  {
    get now() {
      return performance.now() * 1000;
    },
    schedule: (at, run) => void setTimeout(run, Math.max(0, at / 1000 - performance.now())),
  },
);

await serveNode(directory);

const eachMs = Number(values.each) * 1000;
const behaviours = BEHAVIOUR_NAMES.filter(
  (name) => values.behaviours === undefined || values.behaviours.split(",").includes(name),
);
function beginTurn(turn: number): void {
  const name = behaviours[turn % behaviours.length] as BehaviourName;
  process.stderr.write(`behaviour: ${name}\n`);
  byzantine.begin(name, eachMs);
  setTimeout(() => beginTurn(turn + 1), eachMs);
}
beginTurn(0);
