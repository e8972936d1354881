/**
 * Makes calls as the client does, and checks that none fails. A call is signed once, and sent again while its node has no
 * room. It fails if it is refused until its expiry, if it expires, or if its outcome is unknown at its time limit.
 */
import { toHex } from "../../../base/bytes.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import type { SubmitAnswer, TransactionOutcome } from "../../../consensus/mempool/context.ts";
import { computeDefaultLifetimeMs, computeDefaultTimeoutMs } from "../../../src/client/submit/lifetime.ts";
import type { Simulation } from "../simulation.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";

/** Pause after a refusal that names none, ms. */
const RETRY_MS = 1_000;

interface CallHandlers {
  readonly onAccepted?: (id: string, bytes: number) => void;
  readonly onIrreversible?: () => void;
}

interface Call extends CallHandlers {
  readonly node: SimulatedNode;
  readonly bytes: Uint8Array;
  readonly calledAtMs: number;
}

export class ClientCalls {
  readonly #simulation: Simulation;
  readonly #lifetimeMs: number;
  readonly #timeoutMs: number;
  /** Calls without an outcome, by the id of their transaction, the oldest first. */
  readonly #open = new Map<string, Call>();

  /** @param waitMs the time that the caller allows, if that is longer than the default lifetime */
  constructor(simulation: Simulation, waitMs = 0) {
    const { expiryAheadMs } = simulation.genesis.limits;
    const defaultMs = computeDefaultLifetimeMs(expiryAheadMs);
    this.#simulation = simulation;
    this.#lifetimeMs = Math.max(defaultMs, waitMs);
    this.#timeoutMs = computeDefaultTimeoutMs(expiryAheadMs) + this.#lifetimeMs - defaultMs;
    simulation.listeners.push({
      onStep: (_node, _input, effects) => {
        for (const effect of effects) {
          if (effect.kind === "submitted") for (const answer of effect.answers) this.#onAnswer(answer);
          else if (effect.kind === "outcomes") for (const outcome of effect.outcomes) this.#onAnswer(outcome);
        }
        const [oldest] = this.#open.values();
        if (oldest !== undefined && simulation.nowMs > oldest.calledAtMs + this.#timeoutMs)
          this.#fail(oldest, "has an unknown outcome");
      },
    });
  }

  get isIdle(): boolean {
    return this.#open.size === 0;
  }

  /** Begins a call at a node that stays up until its outcome. */
  begin(node: SimulatedNode, payload: Uint8Array, author: number, handlers: CallHandlers = {}): void {
    const { workload, nowMs } = this.#simulation;
    const bytes = workload.makeSignedTransaction(node, payload, author, this.#lifetimeMs);
    const call = { ...handlers, node, bytes, calledAtMs: nowMs };
    this.#open.set(toHex(computeTransactionId(bytes)), call);
    this.#send(call, 0);
  }

  #send(call: Call, afterMs: number): void {
    const { queue, workload } = this.#simulation;
    const send = (): void => {
      // A real node asks its replica for room before it verifies a signature.
      const retryAfterMs = call.node.replica.estimateRetryAfterMs(call.bytes);
      if (retryAfterMs > 0) this.#send(call, retryAfterMs);
      else workload.submit(call.node, [call.bytes]);
    };
    queue.schedule(queue.now + 1_000 * afterMs, send, call.node);
  }

  #onAnswer(answer: SubmitAnswer | TransactionOutcome): void {
    const call = this.#open.get(answer.id);
    if (call === undefined) return;
    switch (answer.status) {
      case "accepted":
        return call.onAccepted?.(answer.id, call.bytes.length);
      case "included":
        return;
      case "full":
        return this.#send(call, answer.retryAfterMs ?? RETRY_MS);
      case "invalid":
        return this.#fail(call, `is refused with ${answer.code}`);
      case "expired":
        return this.#fail(call, "has expired");
      case "inChain":
      case "irreversible":
        this.#open.delete(answer.id);
        return call.onIrreversible?.();
    }
  }

  #fail({ node, calledAtMs }: Call, what: string): never {
    const detail = `a call at node ${node.index} ${what} after ${Math.round(this.#simulation.nowMs - calledAtMs)} ms`;
    throw new RuleBroken("liveness", "no call fails", detail, [node.index]);
  }
}
