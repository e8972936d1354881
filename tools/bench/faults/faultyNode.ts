/**
 * `node faultyNode.ts start DIR STRATEGY CLOSE_AFTER_MS` runs a node as `cairn start DIR` does. From the signal SIGUSR2 on it
 * follows the strategy. Only the interface of its engine and the frames of its replica are changed.
 */
import { concatBytes } from "../../../base/bytes.ts";
import { Bft } from "../../../consensus/bft/bft.ts";
import type { Engine } from "../../../consensus/engine.ts";
import { decodePayload, type Payload } from "../../../consensus/messages.ts";
import { Replica } from "../../../consensus/replica/replica.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import { decodeEnvelope } from "../../../net/transport/envelope.ts";
import { readDirectory, serveNode } from "../../network/serveNode.ts";
import { FaultyProducer, STRATEGIES, type StrategyName } from "./strategies.ts";

const [dir = "", name, closeAfterMs] = process.argv.slice(3);
const directory = readDirectory(dir);
let faulty: FaultyProducer | undefined;
/** Time of the replica's current step, ms. */
let now = 0;

function payloadOf(frame: Uint8Array): Payload | undefined {
  const opened = decodeEnvelope(frame);
  const decoded = opened && decodePayload(directory.genesis.chainId, opened.payload);
  return decoded?.ok === true ? decoded.value : undefined;
}

function isIgnored(input: Input): boolean {
  const payload = input.kind === "received" && input.lane !== "chain" ? payloadOf(input.frame) : undefined;
  return payload !== undefined && faulty?.ignores(payload) === true;
}

function isWithheld(effect: Effect): boolean {
  const isUrgent = effect.kind === "send" && effect.lane === "urgent";
  const payload = isUrgent ? payloadOf(concatBytes(...effect.parts)) : undefined;
  return payload !== undefined && faulty?.withholds(payload) === true;
}

/** Lets the strategy decide about the engine's blocks, and wakes the replica when one is due. */
function takeOver(engine: Engine): void {
  const { lead } = engine;
  const [nextBlock, produced] = [lead.nextBlock.bind(lead), lead.produced.bind(lead)];
  lead.nextBlock = () => (faulty === undefined ? nextBlock() : faulty.nextBlock(nextBlock(), now));
  lead.produced = (node) => {
    faulty?.produced(now);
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
  takeOver(this);
  start.call(this);
};

const step: Replica["step"] = Reflect.get(Replica.prototype, "step");
Replica.prototype.step = function (this: Replica, input, at, clock) {
  now = at;
  if (faulty === undefined) return step.call(this, input, at, clock);
  return isIgnored(input) ? [] : step.call(this, input, at, clock).filter((effect) => !isWithheld(effect));
};

process.once("SIGUSR2", () => (faulty = new FaultyProducer(STRATEGIES[name as StrategyName], Number(closeAfterMs))));
await serveNode(directory);
