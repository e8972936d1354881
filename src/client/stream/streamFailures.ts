/** Collects the failures of nodes since a stream last made progress, and creates the stream's final error. */
import { ClientError } from "../errors.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { isNonNegativeInteger, isObject, parseJson } from "../../../base/jsonGuards.ts";
import { formatCursor, type Position } from "./cursor.ts";

const CAUSES_MAX = 8;

export class StreamFailures {
  readonly #nodes: number;
  readonly #messages: string[] = [];
  /** Nodes that respond but cannot supply the next block, each with its error. */
  readonly #unusableNodes = new Map<PooledNode, ClientError>();
  /** Nodes that the stream has failed over from because they were stale. */
  readonly left = new Set<PooledNode>();
  #systemCode: string | undefined;
  count = 0;

  constructor(nodes: number) {
    this.#nodes = nodes;
  }

  clear(): void {
    if (this.count === 0) return;
    this.count = 0;
    this.#messages.length = 0;
    this.#unusableNodes.clear();
    this.left.clear();
  }

  record(message: string, systemCode?: string): void {
    this.#systemCode = systemCode;
    this.#messages.push(message);
    if (this.#messages.length > CAUSES_MAX) this.#messages.shift();
  }

  isNodeUnusable(node: PooledNode): boolean {
    return this.#unusableNodes.has(node);
  }

  markNodeUsable(node: PooledNode): void {
    this.#unusableNodes.delete(node);
  }

  /** Records that a node cannot supply the next block. Throws once this is true of every node. */
  markNodeUnusable(node: PooledNode, error: ClientError): void {
    this.#unusableNodes.set(node, error);
    this.record(error.message);
    if (this.#unusableNodes.size < this.#nodes) return;
    const { code, message, details } = this.#selectBestError() as ClientError;
    throw new ClientError(code, message, { ...details, causes: [...this.#messages] });
  }

  /** Picks the error whose suggested cursor skips the fewest blocks, and prefers nodes of the stream's chain. */
  #selectBestError(): ClientError | undefined {
    const loss = ({ code, details: { cursor, url } }: ClientError): number => {
      if (cursor === undefined) return Number.MAX_SAFE_INTEGER - 1;
      if (code !== "STREAM_OTHER_CHAIN") return Number.parseInt(cursor, 10);
      return Number.MAX_SAFE_INTEGER - (url === undefined ? 2 : 0);
    };
    return [...this.#unusableNodes.values()].sort((a, b) => loss(a) - loss(b))[0];
  }

  createFinalError(signal: AbortSignal | undefined): ClientError {
    if (signal?.aborted) return createAbortError();
    const causes = [...this.#messages];
    const gap = this.#selectBestError()?.message;
    const message =
      gap === undefined
        ? (causes.at(-1) ?? "no node could be read from")
        : `some nodes do not answer; by the others, ${gap}`;
    return new ClientError("UNREACHABLE", message, { causes, systemCode: this.#systemCode });
  }
}

export function createAbortError(): ClientError {
  return new ClientError("ABORTED", "the stream was aborted");
}

/**
 * Creates the error for a node that has pruned the block after a position.
 * @param text the node's response body
 */
export function createBlockPrunedError(url: string, { chainId, height: last }: Position, text: string): ClientError {
  const body = parseJson(text);
  const nodeDetails = isObject(body) && isObject(body["error"]) ? body["error"]["details"] : undefined;
  const height = last + 1;
  const first = isObject(nodeDetails) && isNonNegativeInteger(nodeDetails["first"]) ? nodeDetails["first"] : height + 1;
  const cursor = formatCursor({ chainId, height: first - 1 });
  const remedy = `ask a node that has all blocks, or skip them with after: "${cursor}"`;
  const message = `no node keeps blocks ${height} to ${first - 1} any more; ${remedy}`;
  return new ClientError("STREAM_PRUNED", message, { url, height, nodeDetails, cursor });
}

/** Creates the error for a node that has a block but not its receipts. */
export function createNoReceiptsError(url: string, at: Position): ClientError {
  const { height } = at;
  const cursor = formatCursor(at);
  const remedy = `ask a node that has all blocks, or skip the block with after: "${cursor}"`;
  const message = `no node has the receipts of block ${height}, so its events and changes are unknown; ${remedy}`;
  return new ClientError("RECEIPTS_MISSING", message, { url, height, cursor });
}
