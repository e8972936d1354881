/**
 * `node faultyNode.ts start DIR STRATEGY CLOSE_AFTER_MS` runs a node as `cairn start DIR` does, and follows the faulty
 * strategy after SIGUSR2. Patches only the engine's interface, the node's blocks and the replica's frames.
 */
import { concatBytes, fromTrustedHex } from "../../../base/bytes.ts";
import { Ledger } from "../../../chain/ledger.ts";
import { Bft } from "../../../consensus/bft/bft.ts";
import type { Engine } from "../../../consensus/engine.ts";
import { decodePayload, type Payload } from "../../../consensus/replica/protocols.ts";
import { Replica } from "../../../consensus/replica/replica.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../net/transport/envelope.ts";
import { readAdminKey } from "../../consortium/consortium.ts";
import { readDirectory, serveNode } from "../../network/serveNode.ts";
import { FLOOD_EVERY_MS, makeFloodPayloadFactory, signBulkImport, SLOW_OPERATIONS } from "./floods.ts";
import { FaultyProducer, STRATEGIES, type Strategy, type StrategyName } from "./strategies.ts";

const [dir = "", name, closeAfterMs] = process.argv.slice(3);
const directory = readDirectory(dir);
const { chainId, producers } = directory.genesis;
const strategy: Strategy = STRATEGIES[name as StrategyName];
const admin = readAdminKey(dir);
const flood = strategy.forwards && makeFloodPayloadFactory(strategy.forwards, chainId, admin);
/** Time at which the next batch of flooding transactions is due, ms. */
let floodAt: number | undefined;
let faulty: FaultyProducer | undefined;
/** Time of the replica's current step, ms. */
let now = 0;

function decodeFramePayload(frame: Uint8Array): Payload | undefined {
  const opened = decodeEnvelope(frame);
  const decoded = opened && decodePayload(chainId, opened.payload);
  return decoded?.ok === true ? decoded.value : undefined;
}

function shouldDropInput(input: Input): boolean {
  const payload = input.kind === "received" && input.lane !== "chain" ? decodeFramePayload(input.frame) : undefined;
  return payload !== undefined && faulty?.shouldDropIncoming(payload) === true;
}

function shouldDropOutgoingFrame(effect: Effect): boolean {
  const isUrgent = effect.kind === "send" && effect.lane === "urgent";
  const payload = isUrgent ? decodeFramePayload(concatBytes(...effect.parts)) : undefined;
  return payload !== undefined && faulty?.shouldDropOutgoing(payload) === true;
}

/** Yields the send effects for the batches of flooding transactions that are due. */
function* generateFloodFrames(): Generator<Effect> {
  if (flood === undefined) return;
  const source = directory.key.publicKey;
  for (floodAt ??= now; floodAt <= now; floodAt += FLOOD_EVERY_MS) {
    const payload = flood();
    for (const { key: to } of producers) {
      const parts = encodeEnvelope({ source, destinations: [to], ttl: 1, broadcast: false }, payload);
      if (to !== source) yield { kind: "send", to, lane: "bulk", parts };
    }
  }
}

/** Patches the engine so that the strategy decides on block production, and wakes the replica when a block is due. */
function patchEngine(engine: Engine): void {
  const { lead } = engine;
  const [nextBlock, produced] = [lead.planNextBlock.bind(lead), lead.onBlockProduced.bind(lead)];
  lead.planNextBlock = () => (faulty === undefined ? nextBlock() : faulty.nextBlock(nextBlock(), now));
  lead.onBlockProduced = (node) => {
    faulty?.onBlockProduced(now);
    produced(node);
  };
  Object.defineProperty(engine, "deadline", {
    get(): number {
      const deadline: number = Reflect.get(Bft.prototype, "deadline", engine);
      return faulty !== undefined && faulty.dueAt > now ? Math.min(deadline, faulty.dueAt) : deadline;
    },
  });
}

const start: Engine["start"] = Reflect.get(Bft.prototype, "start");
Bft.prototype.start = function (this: Engine) {
  patchEngine(this);
  start.call(this);
};

const finishBlock: Ledger["finishBlock"] = Reflect.get(Ledger.prototype, "finishBlock");
Ledger.prototype.finishBlock = function (this: Ledger, sign, closing) {
  if (faulty !== undefined && strategy.leads === "slow" && this.blockBuilder?.template.view === this.head.view) {
    const { bytes, id } = signBulkImport(chainId, admin, SLOW_OPERATIONS);
    this.blockBuilder.pushTransaction(bytes, fromTrustedHex(id));
  }
  return finishBlock.call(this, sign, closing);
};

const step: Replica["step"] = Reflect.get(Replica.prototype, "step");
Replica.prototype.step = function (this: Replica, input, at, clock) {
  now = at;
  if (faulty === undefined) return step.call(this, input, at, clock);
  if (shouldDropInput(input)) return [];
  return [
    ...step.call(this, input, at, clock).filter((effect) => !shouldDropOutgoingFrame(effect)),
    ...generateFloodFrames(),
  ];
};

process.once("SIGUSR2", () => (faulty = new FaultyProducer(strategy, Number(closeAfterMs))));
await serveNode(directory);
