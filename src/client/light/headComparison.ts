/**
 * Compares the verified heads of several nodes, to find the newest head and detect conflicting histories.
 *
 * Two certificates can conflict because current producers are Byzantine, or because former producers sign an
 * alternative history (a long-range attack). A producer set commits nothing after it has signed its own replacement. So
 * if one history replaces the signers of the other, the other is rejected [L1]. If both replace the same producers, or
 * have the same producers, the client cannot decide, and reports a fork.
 */
import {
  BLOCK_PROOF_FORMAT,
  type BlockProof,
  type HeadProof,
  type ProvenBlock,
  type ProvenHead,
} from "../../../consensus/proofs/proofs.ts";
import { toBase64Url } from "../../../base/base64url.ts";
import { LightError, type NodeReport } from "./errors.ts";
import { toBlockProof, type ProofWithTrust, type ForkEvidence, buildForkEvidence } from "./evidence.ts";
import type { LightNode, ProofResult } from "./proofFetcher.ts";
import type { TrustAnchor } from "./trustAnchor.ts";

/** A node's verified head, with the producer changes that are needed to verify its proof. */
export interface NodeHead {
  readonly node: LightNode;
  readonly value: ProvenHead;
  readonly proof: HeadProof;
  readonly trust: TrustAnchor;
}

/** The head and the producer changes that the client trusted before it asked the nodes. */
export interface TrustedState {
  readonly trust: TrustAnchor;
  readonly head: (ProofWithTrust & { readonly height: number; readonly id: string }) | undefined;
}

/**
 * The light client's verdicts on all nodes. A verdict is replaced if comparing the nodes' heads rejects that node's
 * head.
 */
export class NodeReportSet {
  readonly #nodes: readonly LightNode[];
  readonly #reports: NodeReport[];

  constructor(nodes: readonly LightNode[], reports: readonly NodeReport[]) {
    this.#nodes = nodes;
    this.#reports = [...reports];
  }

  get all(): readonly NodeReport[] {
    return this.#reports;
  }

  replace({ node }: NodeHead, report: Omit<NodeReport, "url">): void {
    this.#reports[this.#nodes.indexOf(node)] = { url: node.url, ...report };
  }

  /**
   * Creates the FORKED error for two conflicting certified histories.
   * @param nodes the nodes that serve either history
   */
  createForkError(first: ProofWithTrust, second: ProofWithTrust, nodes: readonly LightNode[]): LightError {
    const isOne = (url: string): boolean => nodes.some((node) => node.url === url);
    const message = `two histories are certified: they differ at height ${first.proof.height}`;
    return new LightError("FORKED", message, {
      evidence: buildForkEvidence(first, second),
      nodes: Object.fromEntries(this.#reports.map(({ url, verdict }) => [url, isOne(url) ? "forked" : verdict])),
    });
  }
}

/**
 * Selects the heads that descend from the client's trusted block. Conflicting heads signed by former producers are
 * dropped.
 * @throws LightError FORKED
 */
export function selectDescendantHeads(
  proven: readonly NodeHead[],
  before: TrustedState,
  reports: NodeReportSet,
): readonly NodeHead[] {
  const { head, trust } = before;
  if (head === undefined) return proven;
  return proven.filter((each) => {
    if (each.proof.from !== head.height || each.value.fromId === head.id) return true;
    const theirs = { proof: toBlockProof(each.proof), trust: each.trust };
    const end = findKnownSetReplacementHeight(each, trust);
    if (end === undefined) throw reports.createForkError(head, theirs, [each.node]);
    reports.replace(each, rejectHeadOfReplacedSet(head.height, end, buildForkEvidence(head, theirs)));
    return false;
  });
}

/**
 * Finds the newest head that descends from the heads of all other nodes. The node with that head must prove its own
 * block at each other head's height. Otherwise its head is rejected, since it may be hiding a fork, or have pruned the
 * block.
 * @throws LightError FORKED
 */
export async function findNewestHead(
  proven: readonly NodeHead[],
  before: TrustedState,
  reports: NodeReportSet,
): Promise<NodeHead | undefined> {
  const left = proven.toSorted((a, b) => b.value.height - a.value.height);
  const lowest = before.head?.height ?? 0;
  for (let best = left.shift(); best !== undefined && best.value.height >= lowest; best = left.shift()) {
    const fault = await crossCheckHead(best, left, before.trust, reports);
    if (fault === undefined) return best;
    reports.replace(best, fault);
  }
  return undefined;
}

type HeadRejection = Omit<NodeReport, "url">;

/**
 * Checks the highest head against the heads of all other nodes.
 * @returns why the highest head is rejected; undefined if it is accepted
 */
async function crossCheckHead(
  best: NodeHead,
  others: readonly NodeHead[],
  known: TrustAnchor,
  reports: NodeReportSet,
): Promise<HeadRejection | undefined> {
  if (!best.trust.includesChangesOf(known))
    return { verdict: "lying", why: "certificate is signed by producers whom no known change has introduced" };
  const ids = new Map([[best.value.height, { id: best.value.id, ...toProofWithTrust(best) }]]);
  const former: [NodeHead, HeadRejection][] = [];
  for (const other of others) {
    const { height, id } = other.value;
    let mine = ids.get(height);
    if (mine === undefined) {
      const shown = await best.node.fetchBlock(height, best.trust.copy());
      if (shown.kind !== "proven") return toHeadRejection(shown);
      mine = { id: shown.value.id, proof: shown.proof, trust: shown.trust };
      ids.set(height, mine);
    }
    if (mine.id === id) {
      // A Byzantine node may extend the real history with forged blocks. So also verify the highest head against the
      // producer changes that the other node reported.
      const led = other.trust.copyBelowHeight(height);
      const held = best.trust.includesChangesOf(led) ? undefined : await best.node.verifyHeadProof(best.proof, led);
      if (held?.kind === "untrue") return toHeadRejection(held);
      continue;
    }
    const evidence = buildForkEvidence(mine, toProofWithTrust(other));
    const theirEnd = findKnownSetReplacementHeight(other, known) ?? (await fetchSetReplacementHeight(other, best));
    if (theirEnd !== undefined) {
      former.push([other, rejectHeadOfReplacedSet(height, theirEnd, evidence)]);
      continue;
    }
    const myEnd = await fetchSetReplacementHeight(best, other);
    if (myEnd === undefined) throw reports.createForkError(mine, toProofWithTrust(other), [best.node, other.node]);
    return rejectHeadOfReplacedSet(height, myEnd, evidence);
  }
  for (const [other, fault] of former) reports.replace(other, fault);
  return undefined;
}

/**
 * Returns the height at which the head's signers were replaced, according to the producer changes that the client
 * already trusts. Those changes take precedence over a node's reports.
 */
function findKnownSetReplacementHeight({ value, trust }: NodeHead, known: TrustAnchor): number | undefined {
  return known.changes[trust.copyBelowHeight(value.height).countSharedChanges(known)]?.height;
}

/**
 * Returns the height at which a head's signers were replaced, according to the node that sent the head `by`. Undefined
 * if both nodes prove different changes of the same producer set, since the client cannot tell which is valid.
 */
async function fetchSetReplacementHeight({ node, value, trust }: NodeHead, by: NodeHead): Promise<number | undefined> {
  const [own, theirs] = [trust.copyBelowHeight(value.height), by.trust.copyBelowHeight(by.value.height)];
  const end = own.findSetReplacementHeight(theirs);
  if (end === undefined) return undefined;
  // Fetch all of the node's producer changes: if its head's signers were replaced and later reinstated, its head proof
  // can omit the changes in between.
  await node.syncProducerChanges(own);
  return theirs.includesChangesOf(own.copyBelowHeight(value.height)) ? end : undefined;
}

function rejectHeadOfReplacedSet(height: number, end: number, evidence: ForkEvidence): HeadRejection {
  const why = `certificate is by a producer set that block ${end} has replaced, for a block ${height} that is not in the chain`;
  return { verdict: "lying", why, evidence };
}

function toHeadRejection(
  shown: Exclude<ProofResult<ProvenBlock | ProvenHead, unknown>, { readonly kind: "proven" }>,
): HeadRejection {
  const { why } = shown;
  if (shown.kind === "untrue") return { verdict: shown.isTooNew ? "tooNew" : "lying", why };
  const without = lacksCertifiedBlock(shown) ? "wentBack" : "unreachable";
  return { verdict: shown.code === "BLOCKS_GONE" ? "gone" : without, why };
}

/** Whether the node lacks the requested block, or has no certificate at or above its height. */
export function lacksCertifiedBlock(shown: ProofResult<unknown, unknown>): boolean {
  return shown.kind === "none" && (shown.code === "BLOCK_NOT_FOUND" || shown.code === "NO_PROOF");
}

/** Converts a node's verified head to a proof of that block, with the producer changes needed to verify it. */
export function toProofWithTrust({ value, proof: { chainId, certificate }, trust }: NodeHead): ProofWithTrust {
  const { height, headerBytes } = value;
  const header = toBase64Url(headerBytes);
  const proof: BlockProof = { format: BLOCK_PROOF_FORMAT, chainId, height, header, historyPath: [], certificate };
  return { proof, trust };
}
