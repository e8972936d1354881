/**
 * Oracles 4 and 5 for BFT, which compare persisted vote records with sent messages:
 * - Records never regress, even across restarts.
 * - All votes of one producer in one view are on one chain.
 * - No message is sent before its vote or view change is on disk, nor a certificate before the sender's own vote in it
 *   is.
 * - No producer sends a commit vote in a view below its last view change, and its view changes report its commit votes.
 */
import { RuleBroken } from "../violation.ts";
import {
  decodeWireCertificate,
  type WireBftRecord,
  type WireCertificate,
  type WireMessage,
  type WireRef,
  type WireVote,
} from "./wireDecoders.ts";
import type { DurableBlocks } from "./voteRecords.ts";

const DURABLE_FIRST_RULE = "no message leaves before its promise is on disk [B5]";
const COUNTED_VOTE_RULE = "a producer's own vote counts only when it is on its disk [S5]";
const MONOTONIC_RULE = "vote records are monotone, also across restarts";
const NO_COMMIT_BELOW_RULE = "no producer commits below a view change that it has sent [B6]";
const ONE_CHAIN_RULE = "all votes of a producer in one view are on one chain [B4]";

/** A producer's highest prepare vote and highest commit vote, by view. */
interface Votes {
  readonly prepared: Map<number, WireRef>;
  readonly committed: Map<number, WireRef>;
}

interface PromiseHistory extends Votes {
  viewChangeSent: number;
}

interface DurableVotes extends Votes {
  record: WireBftRecord;
}

export class BftVoteRecordOracle {
  readonly #keys: readonly string[];
  readonly #parentOf: (id: string) => { readonly parent: string; readonly height: number } | undefined;
  /** Returns the public keys of a block's producers, in the order that the signer indices of its certificates use. */
  readonly #getMembers: (id: string) => readonly string[] | undefined;
  /** Returns whether a different block is irreversible at this block's height. */
  readonly #isRefuted: (block: WireRef) => boolean;
  readonly #issued: (WireBftRecord | undefined)[] = [];
  readonly #kept: (DurableVotes | undefined)[] = [];
  /**
   * For each node, all votes that were ever on its disk, including lost disks. Other nodes' certificates may still
   * contain these votes.
   */
  readonly #everDurableVotes: PromiseHistory[];
  /**
   * For each node, the votes that were on its disk when it first sent them. Resending these votes needs no new check.
   */
  readonly #sentVotes: Set<string>[];
  /** Each node's votes and view changes that other nodes have received. Undefined until the first delivery. */
  #deliveredPromises: PromiseHistory[] | undefined;

  constructor(
    keys: readonly string[],
    parentOf: (id: string) => { readonly parent: string; readonly height: number } | undefined,
    membersOf: (id: string) => readonly string[] | undefined = () => keys,
    isRefuted: (block: WireRef) => boolean = () => false,
  ) {
    this.#isRefuted = isRefuted;
    this.#keys = keys;
    this.#getMembers = membersOf;
    this.#parentOf = parentOf;
    this.#everDurableVotes = keys.map(createEmptyVoteHistory);
    this.#sentVotes = keys.map(() => new Set());
  }

  onRecordWriteRequested(node: number, record: WireBftRecord): void {
    const before = this.#issued[node];
    if (before !== undefined) this.#assertRecordMonotonic(node, before, record);
    this.#issued[node] = record;
  }

  onRecordDurable(node: number, record: WireBftRecord): void {
    const known = this.#kept[node];
    if (known !== undefined) this.#assertRecordMonotonic(node, known.record, record);
    const kept = known ?? { record, prepared: new Map(), committed: new Map() };
    kept.record = record;
    this.#assertNoContradiction(node, record);
    recordVotes(kept, record);
    recordVotes(this.#everDurableVotes[node] as Votes, record);
    this.#kept[node] = kept;
  }

  onRestart(node: number): void {
    this.#issued[node] = this.#kept[node]?.record;
  }

  /** Records that node `to` continues with the disk and vote history of node `from`. */
  onKeyRotation(from: number, to: number): void {
    this.#kept[to] = this.#kept[from];
    this.#everDurableVotes[to] = this.#everDurableVotes[from] as PromiseHistory;
    this.#sentVotes[to] = this.#sentVotes[from] as Set<string>;
  }

  onDiskLost(node: number): void {
    this.#kept[node] = this.#issued[node] = undefined;
  }

  /**
   * Records that a node's disk was replaced by an older copy. The node must still not contradict later votes that other
   * nodes have received; votes that were never delivered are forgotten.
   */
  onDiskRestored(node: number, record: WireBftRecord | undefined): void {
    const kept = this.#kept[node];
    this.#issued[node] = record;
    if (kept === undefined || record === undefined) return void (this.#kept[node] = undefined);
    kept.record = record;
    const heard = this.#deliveredPromises?.[node];
    if (heard === undefined) return;
    recordVotes(heard, record);
    this.#kept[node] = { record, prepared: new Map(heard.prepared), committed: new Map(heard.committed) };
    this.#everDurableVotes[node] = { ...heard, prepared: new Map(heard.prepared), committed: new Map(heard.committed) };
  }

  /** Records the votes and view changes in a message that another node has received. */
  onDeliver(message: WireMessage): void {
    this.#deliveredPromises ??= this.#keys.map(createEmptyVoteHistory);
    const certificate = findCertificate(message);
    const members = certificate && this.#getMembers(certificate.id);
    for (const place of certificate?.signers ?? []) {
      const signer = this.#deliveredPromises[this.#keys.indexOf(members?.[place] ?? "")];
      if (certificate !== undefined && signer !== undefined) recordVote(signer, certificate);
    }
    if (message.kind !== "votes" && message.kind !== "viewChange") return;
    const signer = this.#deliveredPromises[this.#keys.indexOf(message.signer)];
    if (signer === undefined) return;
    if (message.kind === "viewChange") signer.viewChangeSent = Math.max(signer.viewChangeSent, message.view);
    else for (const vote of message.votes) recordVote(signer, vote);
  }

  onSend(node: number, message: WireMessage, disk: DurableBlocks): void {
    const certificate = findCertificate(message);
    if (certificate !== undefined) this.#assertOwnVoteDurable(node, certificate);
    if (message.kind !== "votes" && message.kind !== "viewChange") return;
    if (message.signer !== this.#keys[node]) return;
    if (message.kind === "votes") for (const vote of message.votes) this.#assertVoteDurable(node, vote, disk);
    else this.#assertViewChangeDurable(node, message.view, message.reported);
  }

  /** Checks that the sender's own vote in an outgoing certificate was either sent before or persisted. */
  #assertOwnVoteDurable(node: number, certificate: WireCertificate): void {
    const place = this.#getMembers(certificate.id)?.indexOf(this.#keys[node] as string);
    if (place === undefined || !certificate.signers.includes(place)) return;
    const name = formatVote(certificate);
    const said = this.#sentVotes[node] as Set<string>;
    if (said.has(name)) return;
    const { prepared, committed } = this.#everDurableVotes[node] as Votes;
    const votes = certificate.commit ? committed : prepared;
    const top = votes.get(certificate.view);
    // Accept a persisted vote of a later view too: one step may vote in two views, and only the later vote reaches the
    // disk.
    const isPast = [...votes.keys()].some((view) => view > certificate.view);
    if (!isPast && (top === undefined || !this.#isAncestor(certificate, top)))
      throw new RuleBroken("promises", COUNTED_VOTE_RULE, `${name} in a certificate that leaves`, [node]);
    said.add(name);
  }

  #assertVoteDurable(node: number, vote: WireVote, disk: DurableBlocks): void {
    const name = formatVote(vote);
    const said = this.#sentVotes[node] as Set<string>;
    if (said.has(name)) return;
    const kept = this.#kept[node];
    const top = (vote.commit ? kept?.committed : kept?.prepared)?.get(vote.view);
    // Also accept a persisted vote of a later view: one step may vote in a view and then enter the next, so that only
    // the later vote reaches the disk. The node then cannot vote for anything else in the earlier view.
    const last = vote.commit ? kept?.record.committed : kept?.record.prepared;
    const isPast = last !== undefined && last.view > vote.view && !hasLowerViewOrHeight(last, vote);
    if (!isPast && (top === undefined || !this.#isAncestor(vote, top))) {
      const detail = `${name}; on disk ${top === undefined ? "none of that view" : `${top.height} ${top.id}`}`;
      throw new RuleBroken("promises", DURABLE_FIRST_RULE, detail, [node]);
    }
    if (!disk.wasEverStored(vote.id))
      throw new RuleBroken("promises", DURABLE_FIRST_RULE, `${name}: the block`, [node]);
    said.add(name);
  }

  #assertViewChangeDurable(node: number, view: number, reported: WireRef): void {
    const kept = this.#kept[node];
    if (kept === undefined || kept.record.viewChangeSent < view)
      throw new RuleBroken("promises", DURABLE_FIRST_RULE, `a view change to ${view}`, [node]);
    for (const committed of kept.committed.values()) {
      if (committed.view >= view || !hasLowerViewOrHeight(reported, committed)) continue;
      const detail = `to ${view} reports ${reported.view}/${reported.height}, committed ${committed.view}/${committed.height}`;
      throw new RuleBroken("promises", "a view change reports what its sender has committed [B7]", detail, [node]);
    }
  }

  /**
   * Checks a vote record against all earlier votes of the node, even if its last record was lost or replaced by an
   * older one.
   */
  #assertNoContradiction(node: number, { prepared, committed, viewChangeSent }: WireBftRecord): void {
    const ever = this.#everDurableVotes[node] as PromiseHistory;
    for (const [votes, vote] of [
      [ever.prepared, prepared],
      [ever.committed, committed],
    ] as const) {
      const other = vote && votes.get(vote.view);
      if (!vote || !other || this.#isAncestor(vote, other) || this.#isAncestor(other, vote)) continue;
      const detail = `view ${vote.view}: ${other.height} ${other.id} and ${vote.height} ${vote.id}`;
      throw new RuleBroken("promises", ONE_CHAIN_RULE, detail, [node]);
    }
    const top = committed && ever.committed.get(committed.view);
    if (committed && committed.view < ever.viewChangeSent && !(top && this.#isAncestor(committed, top)))
      throw new RuleBroken(
        "promises",
        NO_COMMIT_BELOW_RULE,
        `view ${committed.view}, asked for ${ever.viewChangeSent}`,
        [node],
      );
    ever.viewChangeSent = Math.max(ever.viewChangeSent, viewChangeSent);
  }

  #assertRecordMonotonic(node: number, before: WireBftRecord, after: WireBftRecord): void {
    const fail = (rule: string, detail: string): never => {
      throw new RuleBroken("promises", rule, detail, [node]);
    };
    if (after.view < before.view) fail(MONOTONIC_RULE, `view ${after.view} after ${before.view}`);
    if (after.viewChangeSent < before.viewChangeSent)
      fail(MONOTONIC_RULE, `view change ${after.viewChangeSent} after ${before.viewChangeSent}`);
    // Allow `highQc` to regress if a different block is irreversible at its height: a node without blocks trusts
    // certificates of the genesis producers until it learns that they were replaced.
    if (hasLowerViewOrHeight(after.highQc, before.highQc) && !this.#isRefuted(before.highQc))
      fail(MONOTONIC_RULE, `highQc ${after.highQc.height} after ${before.highQc.height}`);
    if (hasLowerViewOrHeight(after.acked, before.acked))
      fail(MONOTONIC_RULE, `acked ${after.acked.height} after ${before.acked.height}`);
    for (const [was, is] of [
      [before.prepared, after.prepared],
      [before.committed, after.committed],
    ]) {
      if (was === undefined) continue;
      if (is === undefined || is.view < was.view) fail(MONOTONIC_RULE, `a vote of view ${was.view} is forgotten`);
      else if (is.view === was.view && !this.#isAncestor(was, is))
        fail(ONE_CHAIN_RULE, `view ${is.view}: ${was.height} ${was.id} and ${is.height} ${is.id}`);
    }
    if (after.prepared !== undefined && after.prepared.view > after.view)
      fail(MONOTONIC_RULE, `prepared in view ${after.prepared.view}, is in ${after.view}`);
    const { committed } = after;
    if (committed !== undefined && committed.id !== before.committed?.id && committed.view < before.viewChangeSent)
      fail(NO_COMMIT_BELOW_RULE, `view ${committed.view}, asked for ${before.viewChangeSent}`);
  }

  #isAncestor(ancestor: WireRef, block: WireRef): boolean {
    let at = block.id;
    for (let height = block.height; height > ancestor.height; height--) {
      const parent = this.#parentOf(at)?.parent;
      if (parent === undefined) return false;
      at = parent;
    }
    return at === ancestor.id;
  }
}

function createEmptyVoteHistory(): PromiseHistory {
  return { prepared: new Map(), committed: new Map(), viewChangeSent: 0 };
}

function recordVotes(votes: Votes, { prepared, committed }: WireBftRecord): void {
  if (prepared !== undefined) recordVote(votes, { ...prepared, commit: false });
  if (committed !== undefined) recordVote(votes, { ...committed, commit: true });
}

function recordVote({ prepared, committed }: Votes, vote: WireVote): void {
  const votes = vote.commit ? committed : prepared;
  const { view, height, id } = vote;
  if ((votes.get(view)?.height ?? -1) < height) votes.set(view, { view, height, id });
}

/** Returns the BFT quorum certificate in a message, if any. Ignores Raft certificates, which have another format. */
function findCertificate(message: WireMessage): WireCertificate | undefined {
  if (message.kind === "quorum" || message.kind === "viewChange") return message.certificate;
  const shown =
    message.kind === "hello" && message.certificate ? decodeWireCertificate(message.certificate) : undefined;
  return shown?.kind === "quorum" ? shown.certificate : undefined;
}

function formatVote({ commit, view, height, id }: WireVote): string {
  return `${commit ? "commit" : "prepare"} ${view}/${height} ${id}`;
}

function hasLowerViewOrHeight(a: WireRef, b: WireRef): boolean {
  return a.view !== b.view ? a.view < b.view : a.height < b.height;
}

const NO_EVIDENCE_RULE = "no honest producer signs evidence against itself";

interface SentPromises {
  /** Highest vote sent, keyed by vote kind (prepare or commit) and view. */
  readonly votes: Map<string, WireRef>;
  /** Highest commit vote in each view, and the block reported in the view change to each view. */
  readonly commits: Map<number, WireRef>;
  readonly reports: Map<number, WireRef>;
}

/**
 * Oracle 4 for BFT, based on sent messages: an honest producer never sends contradictory messages, even across
 * restarts. Its votes of one kind in one view are on one chain [B4]. Its view changes report a block at least as high
 * as its commit votes of earlier views, whichever it signed first [B6, B7].
 */
export class NoEquivocationOracle {
  readonly #parentOf: (id: string) => { readonly parent: string } | undefined;
  readonly #said = new Map<string, SentPromises>();

  constructor(parentOf: (id: string) => { readonly parent: string } | undefined) {
    this.#parentOf = parentOf;
  }

  /** Checks a message of an honest node. Messages that others have signed are skipped. */
  onSend(node: number, key: string, message: WireMessage): void {
    if ((message.kind !== "votes" && message.kind !== "viewChange") || message.signer !== key) return;
    const said = this.#said.get(key) ?? { votes: new Map(), commits: new Map(), reports: new Map() };
    this.#said.set(key, said);
    if (message.kind === "viewChange") return this.#checkViewChange(node, said, message.view, message.reported);
    for (const vote of message.votes) {
      this.#checkVote(node, said, vote.commit ? "commit" : "prepare", vote);
      if (vote.commit) this.#checkCommitVote(node, said, vote);
    }
  }

  #checkVote(node: number, said: SentPromises, kind: string, vote: WireRef): void {
    const place = `${kind} ${vote.view}`;
    const top = said.votes.get(place) ?? vote;
    const [low, high] = vote.height <= top.height ? [vote, top] : [top, vote];
    if (!this.#isAncestor(low, high))
      fail(node, `${place}: ${top.height} ${top.id} and ${vote.height} ${vote.id} are on two branches`);
    said.votes.set(place, high);
  }

  #checkCommitVote(node: number, said: SentPromises, vote: WireRef): void {
    for (const [view, reported] of said.reports)
      if (view > vote.view && hasLowerViewOrHeight(reported, vote))
        fail(node, describeStaleViewChange(view, reported, vote));
    const top = said.commits.get(vote.view);
    if (top === undefined || top.height < vote.height) said.commits.set(vote.view, vote);
  }

  #checkViewChange(node: number, said: SentPromises, view: number, reported: WireRef): void {
    for (const commit of said.commits.values())
      if (view > commit.view && hasLowerViewOrHeight(reported, commit))
        fail(node, describeStaleViewChange(view, reported, commit));
    const least = said.reports.get(view);
    if (least === undefined || hasLowerViewOrHeight(reported, least)) said.reports.set(view, reported);
  }

  #isAncestor(ancestor: WireRef, block: WireRef): boolean {
    let at: string | undefined = block.id;
    for (let height = block.height; height > ancestor.height && at !== undefined; height--)
      at = this.#parentOf(at)?.parent;
    return at === ancestor.id;
  }
}

function describeStaleViewChange(view: number, reported: WireRef, committed: WireRef): string {
  return `a view change to ${view} reports ${reported.view}/${reported.height}, committed ${committed.view}/${committed.height}`;
}

function fail(node: number, detail: string): never {
  throw new RuleBroken("promises", NO_EVIDENCE_RULE, detail, [node]);
}
