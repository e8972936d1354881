/** Tracks the other chains that a stream's nodes run, to find the successor of the stream's chain after a recovery. */
import { ClientError } from "../errors.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { WITHOUT_INITIAL_STATE } from "../request/failoverReads.ts";
import { isNonNegativeInteger, isHexId, isObject, parseJson } from "../../../base/jsonGuards.ts";
import { formatCursor, isSameChain, type Position } from "./cursor.ts";

const GENESIS_TIMEOUT_MS = 10_000;
const GENESIS_BYTES = 64 * 1024 * 1024;
/** Maximum number of cached chains. Only a faulty node reports more. */
const CHAINS_MAX = 100;

/** A chain created by a recovery, with the height and id of the last block that it inherits from the old chain. */
export interface Successor {
  readonly chainId: string;
  readonly height: number;
  readonly id: string | undefined;
}

export class SuccessorChainTracker {
  /** Maps a chain id to its predecessor (`of`) and recovery point, or to undefined if the chain has no predecessor. */
  readonly #known = new Map<string, { readonly of: string; readonly successor: Successor } | undefined>();

  has(chainId: string): boolean {
    return this.#known.has(chainId);
  }

  /** Fetches the genesis of a node's chain, unless it is cached. Resolves with false if the fetch fails. */
  async loadGenesis(
    node: PooledNode,
    chainId: string,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
    caller: HttpCaller,
  ): Promise<boolean> {
    if (this.has(chainId)) return true;
    const asking = {
      path: "/v1/genesis",
      accept: WITHOUT_INITIAL_STATE,
      timeoutMs: Math.min(timeoutMs, GENESIS_TIMEOUT_MS),
      maxBytes: GENESIS_BYTES,
      signal,
    };
    const answer = await caller.exchange(node, asking);
    // Check the chain id, because behind a load balancer a node of a different chain may answer.
    const isOfIt = answer.kind === "answer" && answer.status === 200 && answer.chainId === chainId;
    const genesis = isOfIt ? parseJson(answer.text) : undefined;
    if (!isObject(genesis)) return false;
    const { chainId: of, height, id } = isObject(genesis["continues"]) ? genesis["continues"] : {};
    if (this.#known.size >= CHAINS_MAX) this.#known.clear();
    const continues = isHexId(of) &&
      isNonNegativeInteger(height) && { of, successor: { chainId, height, id: isHexId(id) ? id : undefined } };
    this.#known.set(chainId, continues || undefined);
    return true;
  }

  findSuccessor(chainId: string | undefined): Successor | undefined {
    if (chainId === undefined) return undefined;
    for (const each of this.#known.values())
      if (each !== undefined && isSameChain(each.of, chainId)) return each.successor;
    return undefined;
  }
}

/** Creates the error for a stream that cannot fetch the remaining blocks before a recovery point. */
export function createRecoveryGapError(successor: Successor, at: Position): ClientError {
  const gap = `no node gives blocks ${at.height + 1} to ${successor.height} of the old chain`;
  return createRecoveryError(
    successor,
    at,
    `${gap}. Add the URL of a node that has them, such as one restored from a backup, or skip them`,
  );
}

/** Creates the error for a stream that has already read blocks which a recovery discarded. */
export function createDroppedBlocksError(successor: Successor, at: Position): ClientError {
  const dropped = `it has dropped blocks ${Math.min(successor.height + 1, at.height)} to ${at.height}, which the stream has passed`;
  return createRecoveryError(successor, at, `${dropped}. Undo what you did for these blocks, and go on`);
}

function createRecoveryError({ chainId, height }: Successor, at: Position, problem: string): ClientError {
  const cursor = formatCursor({ chainId, height: 0 });
  const what = `chain ${at.chainId} was recovered as ${chainId} after block ${height}`;
  const details = { chainId, height: at.height, cursor };
  return new ClientError("STREAM_OTHER_CHAIN", `${what}, and ${problem} with after: "${cursor}"`, details);
}

/** Creates the error for a node whose chain is neither the stream's chain nor its successor after a recovery. */
export function createChainMismatchError(url: string, chainId: string, at: Position): ClientError {
  const cursor = formatCursor({ chainId, height: 0 });
  const what = `the stream is after block ${at.height} of chain ${at.chainId}, but ${url} is of chain ${chainId}, which does not continue it`;
  const remedy = `Give the URL of a node of the stream's chain, or read this chain from its start with after: "${cursor}"`;
  return new ClientError("STREAM_OTHER_CHAIN", `${what}. ${remedy}`, { url, chainId, height: at.height, cursor });
}
