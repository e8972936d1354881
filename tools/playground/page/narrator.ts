/** Narrates a run: describes in sentences what changed between two sampled states of the network, and why. */
import type { Violation } from "../../sim/violation.ts";
import type { Action } from "../run/runDescription.ts";
import { describeAction, ENGINE_TEXT, type PlaygroundRun } from "../run/playgroundRun.ts";
import { type BlockView, formatList, NetworkState, type NodeView } from "../run/runView.ts";
import { LOG_MESSAGES } from "../../../consensus/protocol/logMessages.ts";

export interface Sentence {
  readonly text: string;
  /** Whether the sentence is important enough to be shown as a caption, with time to read it. */
  readonly isKey: boolean;
  /** A sentence replaces the previous one when both have the same topic. */
  readonly topic?: string;
}

/** A block that reaches a node more than this many message latencies after its commit is narrated as missed. */
const MISSED_DELAYS = 8;

export class Narrator {
  readonly #run: Pick<PlaygroundRun, "buildView" | "description">;
  #actionsTold = 0;
  #state: NetworkState;
  /**
   * The previous engine's last view number after an engine change, or -1 once the new engine has a leader. Role changes
   * up to this view are not narrated.
   */
  #closedView = -1;
  /** Time at which each height was committed, ms. */
  readonly #committedMs = new Map<number, number>();

  constructor(run: Pick<PlaygroundRun, "buildView" | "description">) {
    this.#run = run;
    this.#state = new NetworkState(run.buildView());
  }

  /** The state at the last call of `next`. */
  get state(): NetworkState {
    return this.#state;
  }

  /** Returns an opening sentence that describes the network as of the last call of `next`. */
  describeInitialState(): Sentence {
    const { producers, leader } = this.#state;
    const them = producers.length === 1 ? "This producer" : `These ${producers.length} producers`;
    if (leader === undefined)
      return makeImportantSentence(`${them} will keep one chain of blocks. There is no leader yet.`);
    return makeImportantSentence(`${leader.name} leads ${them.toLowerCase()}: only ${leader.name} makes blocks.`);
  }

  /** Resets the narrator to the run's current time after the run was rewound. */
  rewind(): void {
    this.#state = new NetworkState(this.#run.buildView());
    this.#closedView = -1;
    const { nowMs } = this.#state.view;
    this.#actionsTold = this.#listActionsUpTo(nowMs).length;
    for (const [height, atMs] of this.#committedMs) if (atMs > nowMs) this.#committedMs.delete(height);
  }

  /** Samples the network, and returns sentences that describe the changes since the previous call. */
  describeChangesSinceLastCall(): Sentence[] {
    const [before, after] = [this.#state, new NetworkState(this.#run.buildView())];
    this.#state = after;
    const { nowMs, violation, engines } = after.view;
    if (engines[0] !== before.view.engines[0]) this.#closedView = after.committed?.view ?? -1;
    else if (before.view.nodes.some(({ role, view }) => role === "leader" && view > this.#closedView))
      this.#closedView = -1;
    const actions = this.#listActionsUpTo(nowMs).slice(this.#actionsTold);
    this.#actionsTold += actions.length;
    return [
      ...(actions.length === 0 ? describeCrashes(before, after) : describeActions(actions, before)),
      ...describeRoleChanges(before, after, this.#closedView),
      ...describeProducerSetChange(before, after),
      ...describeNewBlocks(before, after),
      ...describeForkSwitches(before, after),
      ...describeEvidence(before, after),
      ...describeLongRangeAttack(after),
      ...this.#describeCommits(before, after),
      ...this.#describeLateBlockDeliveries(before, after),
      ...(violation !== undefined && before.view.violation === undefined
        ? [makeImportantSentence(describeViolation(violation))]
        : []),
    ];
  }

  #listActionsUpTo(ms: number): Action[] {
    return this.#run.description.actions.filter(({ atUs }) => atUs / 1000 <= ms).map(({ action }) => action);
  }

  #describeCommits(before: NetworkState, after: NetworkState): Sentence[] {
    const from = before.committed?.height ?? 0;
    const blocks = after.listAncestry(after.committed?.id).filter(({ height }) => height > from);
    if (blocks.length === 0) return [];
    const isFirst = this.#committedMs.size === 0;
    for (const { height } of blocks) this.#committedMs.set(height, after.view.nowMs);
    const [subject, verb, them] = blocks.length > 1 ? ["Blocks", "are", "them"] : ["Block", "is", "it"];
    const told = `${subject} ${formatBlockRange(blocks, after)} ${verb}`;
    const { quorumSize, view } = after;
    if (view.sets.length > 1)
      return [makeImportantSentence(`${told} irreversible, because quorums of the old and the new set have ${them}.`)];
    const where = `on ${quorumSize} of ${view.sets[0]?.length} disks and therefore irreversible`;
    if (!isFirst) return [makeImportantSentence(`${told} ${where}.`, "committed")];
    const voter = view.engine === "bft" ? "correct voter" : "voter";
    return [
      makeImportantSentence(
        `${told} ${where}. A new leader needs ${quorumSize} votes, and any ${quorumSize} include a ${voter} that has ${them}.`,
      ),
    ];
  }

  /** Narrates which nodes receive blocks long after their commit. */
  #describeLateBlockDeliveries(before: NetworkState, after: NetworkState): Sentence[] {
    const lateMs = MISSED_DELAYS * this.#run.description.latencyMs;
    return after.view.nodes.flatMap(({ name, index, isUp, head }) => {
      const from = before.view.nodes[index]?.head.height ?? 0;
      const missed = after
        .listAncestry(head.id)
        .map(({ height }) => height)
        .filter((height) => height > from && after.view.nowMs - (this.#committedMs.get(height) ?? Infinity) > lateMs);
      if (!isUp || missed.length === 0) return [];
      return [
        makeImportantSentence(
          `${name} fetches the blocks that it missed, up to block ${Math.max(...missed)}.`,
          `missed ${index}`,
        ),
      ];
    });
  }
}

function makeImportantSentence(text: string, topic?: string): Sentence {
  return { text, isKey: true, ...(topic !== undefined && { topic }) };
}

/** Formats the heights of blocks on one branch as "4", "4 and 5" or "4 to 7". */
function formatBlockRange(blocks: readonly BlockView[], network: NetworkState): string {
  const [low, ...others] = [...blocks]
    .sort((a, b) => a.height - b.height)
    .map((block) => network.formatBlockName(block));
  return others.length === 0 ? `${low}` : `${low}${others.length === 1 ? " and " : " to "}${others.at(-1)}`;
}

/** Describes a violated invariant for the viewer. Removes specification tags such as [S5], and shortens block ids. */
function describeViolation({ rule, detail }: Violation): string {
  const seen = detail.replace(/\b([0-9a-f]{4})[0-9a-f]{60}\b/g, "($1)");
  return `An invariant is violated: ${rule.replace(/ \[\w+\]/g, "")}. Details: ${seen}.`;
}

function describeActions(actions: readonly Action[], before: NetworkState): Sentence[] {
  const [first, ...others] = actions;
  // Combine simultaneous `clog` or `unclog` actions, which stop or resume block delivery to nodes, into one sentence.
  if (first?.kind === "clog" || first?.kind === "unclog") {
    const nodes = actions.flatMap((action) => (action.kind === first.kind ? [action.node] : []));
    const rest = others.filter(({ kind }) => kind !== first.kind);
    return [
      makeImportantSentence(describeAction(first, () => before.formatNodeNames(nodes))),
      ...(rest.length > 0 ? describeActions(rest, before) : []),
    ];
  }
  return actions.map((action) => {
    const node = "node" in action ? before.view.nodes[action.node] : undefined;
    if (action.kind === "restart" && node?.head.height === 0)
      return makeImportantSentence(`${node.name} restarts with an empty disk. It does not know how it has voted.`);
    return {
      text: describeAction(action, (index) => before.formatNodeNames([index])),
      isKey: action.kind !== "submit",
    };
  });
}

/** Narrates the crashes and restarts that no user action has caused. */
function describeCrashes(before: NetworkState, after: NetworkState): Sentence[] {
  return after.view.nodes.flatMap(({ name, index, isUp }) => {
    if (before.view.nodes[index]?.isUp === isUp) return [];
    return [makeImportantSentence(isUp ? `${name} restarts with its disk.` : `${name} crashes.`)];
  });
}

/**
 * Narrates new leaders, candidates, leaders that step down, and completed recoveries.
 * @param closedView after an engine change, the previous engine's last view, until the new engine has a leader;
 * otherwise -1
 */
function describeRoleChanges(before: NetworkState, after: NetworkState, closedView: number): Sentence[] {
  const { nodes } = after.view;
  const sentences: Sentence[] = [];
  for (const node of nodes) {
    const was = before.view.nodes[node.index] as NodeView;
    const { name, engine, role, view, isUp } = node;
    if ((role === was.role && view === was.view) || engine !== was.engine) continue;
    // Role changes in the views of the previous engine are not narrated.
    const isOver = view <= closedView;
    if (role === "leader" && was.role !== "leader") {
      if (!isOver) sentences.push(makeImportantSentence(describeNewLeader(node, after)));
    } else if (role === "candidate" && was.role === "follower" && before.view.nowMs > 0) {
      if (closedView < 0) sentences.push(makeImportantSentence(describeCandidates(after), "candidates"));
      else if (before.view.nodes.every((each) => each.role !== "candidate"))
        sentences.push(makeImportantSentence(NEW_VIEW));
    } else if (was.role === "leader" && isUp) sentences.push(makeImportantSentence(describeStepDown(node, was, after)));
    else if (engine === "vsr" && was.role === "recovering" && isUp && closedView < 0)
      sentences.push(makeImportantSentence(`${name} has recovered its state from the others, so it votes again.`));
  }
  return sentences;
}

const NEW_VIEW = "The new protocol begins with a new view, and perhaps another leader.";

function describeNewLeader(
  { name, engine, view }: NodeView,
  { view: { nodes, sets }, quorumSize }: NetworkState,
): string {
  const why = engine === "raft" ? `${quorumSize} of ${sets[0]?.length} have voted for it` : "it is its turn";
  const other = nodes.find((each) => each.role === "leader" && each.view < view);
  const doubt = other === undefined ? "" : ` ${other.name} does not know yet.`;
  return `${name} leads view ${view}, because ${why}.${doubt}`;
}

function describeCandidates({ view: { nodes } }: NetworkState): string {
  const candidates = nodes.filter(({ role }) => role === "candidate");
  const names = candidates.map(({ name }) => name);
  const one = names.length === 1;
  const what = candidates.some(({ engine }) => engine === "raft")
    ? `to vote for ${one ? "it" : "them"}`
    : "to change to the next leader";
  return `${formatList(names)} ${one ? "hears" : "hear"} from no leader and ${one ? "asks" : "ask"} the others ${what}.`;
}

function describeStepDown({ name, index, view }: NodeView, was: NodeView, after: NetworkState): string {
  if (view > was.view) return `${name} hears of view ${view} and stops leading.`;
  if (after.isQuorum(after.listReachableProducers(index))) return `${name} stops leading.`;
  return `${name} stops leading, because it has not heard from ${after.quorumSize} of ${after.view.sets[0]?.length} for too long.`;
}

function describeProducerSetChange(before: NetworkState, after: NetworkState): Sentence[] {
  const [old = [], next] = after.view.sets;
  if (`${before.view.sets.join("|")}` === after.view.sets.join("|")) return [];
  if (next === undefined) {
    const punished = after.accusedNodes.filter((index) => !old.includes(index) && before.view.sets[0]?.includes(index));
    const cost =
      punished.length === 0
        ? ""
        : ` ${after.formatNodeNames([...new Set(punished)])} has been removed: its signatures no longer count.`;
    return [
      makeImportantSentence(
        `The change is complete. The producers are ${after.formatNodeNames(old)}.${cost}${describeEngineChange(before, after)}`,
      ),
    ];
  }
  const [then, now] = [old, next].map((set) => after.formatNodeNames(set));
  const text =
    then === now
      ? `The protocol changes. Until the change is complete, a block needs a quorum of ${now} under both protocols.`
      : `The producers change. Until the change is complete, a block needs a quorum of ${then} and a quorum of ${now}.`;
  return [makeImportantSentence(text)];
}

/** Describes how many faults the producers tolerate after a change of the engine. */
function describeEngineChange(
  { view: { engines: before } }: NetworkState,
  { view: { sets, engines } }: NetworkState,
): string {
  const [engine] = engines;
  if (engine === undefined || engine === before[0]) return "";
  const count = sets[0]?.length ?? 0;
  const mayFail = Math.floor((count - 1) / (engine === "bft" ? 3 : 2));
  const how = engine === "bft" ? "Byzantine" : "crashed";
  return ` The protocol is now ${ENGINE_TEXT[engine]}, which tolerates ${mayFail} ${how} producer${mayFail === 1 ? "" : "s"}.`;
}

function describeNewBlocks(before: NetworkState, after: NetworkState): Sentence[] {
  const known = new Set(before.view.blocks.map(({ id }) => id));
  return after.view.blocks.filter(({ id }) => !known.has(id)).map((block) => describeNewBlock(block, after));
}

function describeNewBlock(block: BlockView, after: NetworkState): Sentence {
  const { id, height, view, producer, transactions } = block;
  const {
    quorumSize,
    view: { blocks, sets },
  } = after;
  const [name, called] = [after.formatNodeNames([producer]), after.formatBlockName(block)];
  const isSecond = blocks.some((each) => each.id !== id && each.height === height && each.view === view);
  if (isSecond)
    return makeImportantSentence(
      `${name} equivocates: it makes two different blocks at height ${height} and sends them to different nodes.`,
    );
  const what =
    transactions > 1 ? ` with ${transactions} transactions` : transactions === 1 ? " with the transaction" : "";
  const reached = after.listReachableProducers(producer);
  if (after.isQuorum(reached))
    return { text: `${name} makes block ${called}${what} and sends it to the others.`, isKey: transactions > 0 };
  return makeImportantSentence(
    `${name} makes block ${called}, but the block reaches only ${reached.length} of ${sets[0]?.length} disks and needs ${quorumSize}.`,
  );
}

/** Narrates which nodes have replaced blocks of their chain. */
function describeForkSwitches(before: NetworkState, after: NetworkState): Sentence[] {
  const lowest = after.view.blocks[0]?.height ?? 0;
  return after.view.nodes.flatMap((node) => {
    const was = before.view.nodes[node.index] as NodeView;
    if (!node.isUp || !was.isUp || was.head.id === node.head.id) return [];
    const kept = new Set(after.listAncestry(node.head.id).map(({ id }) => id));
    const lost = before.listAncestry(was.head.id).filter(({ id, height }) => !kept.has(id) && height >= lowest);
    return lost.length === 0 ? [] : [makeImportantSentence(describeLostBlocks(node, lost, before, after))];
  });
}

function describeLostBlocks(
  node: NodeView,
  lost: readonly BlockView[],
  before: NetworkState,
  after: NetworkState,
): string {
  const { name, head } = node;
  const [blocks, they, were, them, waiting] =
    lost.length > 1
      ? ["blocks", "They", "were", "them", "Their transactions wait"]
      : ["block", "It", "was", "it", "Its transaction waits"];
  const held = lost.map(({ heldBy }) => before.producers.filter(({ index }) => heldBy.includes(index)).length);
  const most = Math.max(1, ...held);
  const where = `on ${most} of ${before.producers.length} disks`;
  const why =
    most < before.quorumSize
      ? `${they} ${were} only ${where} and never irreversible.`
      : `${they} ${were} ${where}, but got there after the view had ended, which does not make ${them} irreversible.`;
  const isLate = lost.every(({ view }) => view < head.view);
  const since = isLate ? ", because the others have a newer leader" : " and adopts another branch";
  const isWaiting = lost.some(({ transactions }) => transactions > 0) && node.waiting > 0;
  return `${name} discards its ${blocks} ${formatBlockRange(lost, after)}${since}. ${why}${isWaiting ? ` ${waiting} for a new block.` : ""}`;
}

/** Narrates which nodes can prove that a producer is Byzantine. */
function describeEvidence(before: NetworkState, after: NetworkState): Sentence[] {
  const accusers = after.view.nodes.filter(({ accuses }) => accuses.length > 0);
  const count = before.view.nodes.filter(({ accuses }) => accuses.length > 0).length;
  if (accusers.length <= count) return [];
  const byzantineNodes = after.formatNodeNames([...new Set(accusers.flatMap(({ accuses }) => accuses))]);
  const names = formatList(accusers.filter(({ isByzantine }) => !isByzantine).map(({ name }) => name));
  return names === ""
    ? []
    : [
        makeImportantSentence(
          `${names} can prove that ${byzantineNodes} is Byzantine, because it has signed contradictory messages.`,
          "accused",
        ),
      ];
}

/** Narrates an attempt to replace an old block with the keys of former producers. */
function describeLongRangeAttack(after: NetworkState): Sentence[] {
  const isTold = after.view.events.some(({ text }) => text.includes(LOG_MESSAGES.formerProducersBlock));
  const byzantineNodes = after.view.nodes.filter(({ isByzantine }) => isByzantine).map(({ index }) => index);
  if (!isTold || byzantineNodes.length === 0) return [];
  const [name, present] = [after.formatNodeNames(byzantineNodes), after.formatNodeNames(after.view.sets[0] ?? [])];
  const text = `${name} signs another first block with its old key. The block is rejected, because the chain records that ${present} have taken over.`;
  return [makeImportantSentence(text, "former")];
}
