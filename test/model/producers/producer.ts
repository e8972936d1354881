/**
 * A producer of the search: a production engine with its vote record, on a host that does what the replica does in a step.
 * The host holds votes back until their write has finished, and a crash loses the unfinished writes.
 */
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import type { Result } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import { toBlockRef } from "../../../chain/block/header.ts";
import { type BlockNode, findCommonAncestor, listBranch } from "../../../chain/blockNode.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import type { BftServices } from "../../../consensus/bft/host.ts";
import type { DurableAction, Engine, EngineHost, NextBlock, SignedOptions } from "../../../consensus/engine.ts";
import { buildRecordAfterLoss } from "../../../consensus/engines/lostVoteRecord.ts";
import { FinalityTracker, type KnownCertificate } from "../../../consensus/finalityTracker.ts";
import type { ConsensusMessage, SignedContent } from "../../../consensus/messages/engineMessages.ts";
import { forgetDelays, LONG_MS, SHORT_MS } from "./abstraction.ts";
import { type Chain, type Event, type Input, SIGNATURE } from "./chain.ts";
import { EmptyLedger } from "./ledger.ts";

/** The monotonic clock begins anew with each process. */
const START_MS = 10 * LONG_MS;

interface Disk {
  readonly record: Uint8Array | undefined;
  readonly irreversible: Block;
  readonly certificate: KnownCertificate | undefined;
  /** The descendants of the irreversible block. */
  readonly blocks: ReadonlySet<Block>;
}

/** The disk after a write, and what waits for that write. */
interface Write {
  readonly disk: Disk;
  readonly messages: Set<Input>;
  readonly actions: DurableAction[];
}

/** The output of a producer in one step. */
export interface Output {
  readonly messages: Input[];
  /** Ids of the blocks that it asks its peers for. */
  readonly wanted: string[];
}

export class Producer {
  engine!: Engine;
  ledger!: EmptyLedger;
  finality!: FinalityTracker;
  disk: Disk;
  writes: Write[] = [];
  readonly #chain: Chain;
  readonly #index: number;
  #life = 0;
  #now = START_MS;
  #round = 0;
  #hasTransaction: boolean;
  /** The peer whose link is down during this step. */
  #unreachable: string | undefined;
  /** The effects of this step so far. */
  #step = createStep();

  constructor(chain: Chain, index: number, hasTransaction: boolean) {
    this.#chain = chain;
    this.#index = index;
    this.#hasTransaction = hasTransaction;
    this.disk = this.#createDisk(chain.adapter.createInitialRecord());
  }

  get now(): number {
    return this.#now;
  }

  /** Handles an event. Throws if the producer halts, accuses another one, or breaks an invariant. */
  step(event: Event): Output {
    this.#step = createStep();
    if (this.#life > 0) forgetDelays(this.engine);
    this.#handle(event);
    this.#finishStep();
    const { output } = this.#step;
    this.#step = createStep();
    return output;
  }

  #handle(event: Event): void {
    switch (event.kind) {
      case "message":
        return this.engine.onMessage(withRound(event.message, ++this.#round));
      case "votes": {
        const { signer, votes } = event.votes;
        const news = votes.filter((vote) => this.engine.bft?.isNewVote(signer, vote));
        return news.length > 0 ? this.engine.bft?.onVotes({ signer, votes: news }) : undefined;
      }
      case "block":
        return void this.#addBlock(event.block);
      case "certificate":
        return this.#applyCertificate(event.bytes);
      case "relink":
        this.#unreachable = event.peer;
        this.engine.onLinkDown?.(event.peer);
        this.#finishStep();
        this.#unreachable = undefined;
        return this.engine.onLinkUp(event.peer);
      case "finishes a write":
        return this.#finishWrite();
      case "repeats its messages":
      case "times out":
        this.#now += event.kind === "times out" ? LONG_MS : SHORT_MS;
        return this.engine.deadline <= this.#now ? this.engine.tick() : undefined;
      case "gets a transaction":
        this.#hasTransaction = true;
        return;
      case "makes a block":
        return this.#produce(this.engine.lead.planNextBlock());
      case "restarts":
        return this.#start(this.disk);
      case "loses its disk":
        return this.#start(this.#createDisk(undefined));
      case "has its loss confirmed":
        return this.#start({ ...this.disk, record: this.#confirmLoss() });
    }
  }

  #createDisk(record: Uint8Array | undefined): Disk {
    return { record, irreversible: this.#chain.first, certificate: undefined, blocks: new Set() };
  }

  #loadLedger({ irreversible, blocks }: Disk): EmptyLedger {
    const parentsFirst = [...blocks].sort((a, b) => a.header.height - b.header.height);
    return new EmptyLedger(this.#chain, irreversible, parentsFirst);
  }

  #confirmLoss(): Uint8Array {
    const { genesis, first } = this.#chain;
    const { best } = this.#loadLedger(this.disk);
    const left = { firstEngine: genesis.engine, sets: best.setsAfter, view: best.view, head: toBlockRef(best) };
    return unwrap(
      buildRecordAfterLoss({ ...left, genesis: { view: 0, height: 0, id: first.id }, old: undefined }, false),
    ).record;
  }

  #start(disk: Disk): void {
    this.disk = disk;
    this.writes = [];
    this.#life++;
    this.#now = START_MS;
    this.ledger = this.#loadLedger(disk);
    this.finality = new FinalityTracker(this.ledger as unknown as Ledger, disk.certificate);
    unwrap(this.finality.onBlockAdded(this.ledger.best));
    this.engine = this.#chain.adapter.makeEngine(this.#createHost(), disk.record, () => this.#createBftServices());
    this.engine.start();
    for (const peer of this.#peers) this.engine.onLinkUp(peer);
  }

  get #self(): string {
    return this.#chain.keys[this.#index] as string;
  }
  get #peers(): string[] {
    return this.#chain.keys.filter((key) => key !== this.#self);
  }

  #addBlock(block: Block): BlockNode {
    const node = this.ledger.add(block);
    this.#step.isDirty = true;
    this.engine.onHeader(block.header, node);
    if (block.proof !== undefined) this.#applyCertificate(block.proof);
    unwrap(this.finality.onBlockAdded(node));
    return node;
  }

  #applyCertificate(bytes: Uint8Array): void {
    const certificate = unwrap(this.#chain.adapter.decodeCertificate(bytes));
    if (!certificate.isFinal) return void this.engine.bft?.onPrepareCertificate(certificate);
    const { header, height, id, claims } = certificate;
    if (claims.some(({ key }) => key === this.#self)) {
      const content = { view: header.view, height, id };
      this.engine.bft?.onOwnCommitCertified({ commit: true, vote: content, signature: SIGNATURE });
      this.engine.onMessage(this.#sign({ kind: "ack", content }));
    }
    if (this.finality.isNewCertificate(height, id)) this.#adoptCertificate(this.#chain.getBlock(id), bytes);
  }

  #adoptCertificate({ id, header: { height, view, historyRoot, configuration } }: Block, bytes: Uint8Array): void {
    unwrap(this.finality.addCertificate({ height, id, view, historyRoot, configuration, bytes }));
  }

  #produce(plan: NextBlock | undefined): void {
    if (plan === undefined) return;
    const { head, irreversible } = this.ledger;
    const block = this.#chain.makeBlock((plan.parent ?? head).block, this.#self, this.#life, irreversible.height, plan);
    this.engine.lead.onBlockProduced(this.#addBlock(block));
  }

  #finishWrite(): void {
    const { disk, messages, actions } = this.writes.shift() as Write;
    const isNewlyIrreversible = disk.irreversible !== this.disk.irreversible;
    this.disk = disk;
    this.#step.output.messages.push(...messages);
    for (const action of actions) this.engine.onDurable(action);
    if (!isNewlyIrreversible) return;
    const node = this.ledger.get(disk.irreversible.id) as BlockNode;
    this.ledger.irreversible = node;
    this.engine.onIrreversible(node);
    this.#moveHead();
    this.ledger.forks.prune(node);
  }

  #moveHead(): void {
    const { ledger } = this;
    while (ledger.head !== ledger.best) {
      const applied = listBranch(findCommonAncestor(ledger.head, ledger.best), ledger.best);
      ledger.head = ledger.best;
      this.engine.onHeadMoved(ledger.head, applied);
    }
  }

  /** Does what follows from an event, and begins a write if something has to be stored. */
  #finishStep(): void {
    const { ledger, engine } = this;
    const step = this.#step;
    const stored = this.writes.at(-1)?.disk ?? this.disk;
    for (let isBusy = true; isBusy;) {
      this.#moveHead();
      const plan = engine.lead.planNextBlock();
      if (plan?.opening === true) this.#produce(plan);
      this.#moveHead();
      engine.bft?.onStepEnd();
      step.isDirty ||= ledger.committed.block !== stored.irreversible;
      const ready = step.isDirty || this.writes.length > 0 ? [] : step.actions.splice(0);
      for (const action of ready) engine.onDurable(action);
      isBusy = ready.length > 0 || ledger.head !== ledger.best;
    }
    if (step.isDirty) this.writes.push({ disk: this.#describeDisk(stored), messages: new Set(), actions: [] });
    const write = this.writes.at(-1);
    write?.actions.push(...step.actions);
    for (const message of step.durable) {
      if (write === undefined) step.output.messages.push(message);
      else write.messages.add(message);
    }
    this.#step = { ...createStep(), output: step.output };
  }

  #describeDisk(before: Disk): Disk {
    const { committed } = this.ledger;
    const isAbove = ({ block }: BlockNode): boolean =>
      block !== committed.block && this.#chain.listBranch(block).includes(committed.block);
    return {
      record: this.#step.hasRecordChanged ? this.engine.encodeRecord() : before.record,
      irreversible: committed.block,
      certificate: this.finality.newestHere,
      blocks: new Set([...this.ledger.listNodes()].filter(isAbove).map(({ block }) => block)),
    };
  }

  #sign(content: SignedContent, attachment: Uint8Array = EMPTY_BYTES): ConsensusMessage {
    return withRound({ ...content, signer: this.#self, signature: SIGNATURE, attachment }, 1);
  }

  #send(to: readonly string[], event: Event, durable: boolean): void {
    for (const key of to) {
      if (key === this.#unreachable || key === this.#self) continue;
      const input = this.#chain.toInput(this.#chain.keys.indexOf(key), this.#index, event);
      (durable ? this.#step.durable : this.#step.output.messages).push(input);
    }
  }

  #createHost(): EngineHost {
    const send = (to: readonly string[], content: SignedContent, { durable, attachment }: SignedOptions): void =>
      this.#send(to, { kind: "message", message: this.#sign(content, attachment) }, durable);
    return {
      self: this.#self,
      isSelf: (key) => key === this.#self,
      getRotationKey: () => undefined,
      settings: this.#chain.settings,
      ledger: this.ledger,
      now: () => this.#now,
      // Each process draws another id for its recovery request.
      random: () => 1 / (1 + this.#life),
      getDiskLatencyMs: () => 0,
      unicast: (to, content, options) => send([to], content, options),
      multicast: (content, options) => send(this.#peers, content, options),
      returnMessageToSigner: (message) =>
        this.#send([message.signer], { kind: "message", message: { ...message, attachment: EMPTY_BYTES } }, false),
      sign: () => SIGNATURE,
      verifyDeferredSignature: () => true,
      getFinalityProof: () => this.finality.newestHere,
      abandonBlock: () => fail("a leader abandons a valid block"),
      requestBlock: (id) => void this.#step.output.wanted.push(id),
      canReach: (key) => key !== this.#unreachable,
      onReadIndex: () => undefined,
      persistRecord: () => void (this.#step.isDirty = this.#step.hasRecordChanged = true),
      whenDurable: (action) => void this.#step.actions.push(action),
      commit: (node, certificate) => this.#adoptCertificate(node.block, certificate),
      commitAcknowledged: (node, certify) => {
        unwrap(this.finality.commit(node));
        this.#adoptCertificate(node.block, certify(node) ?? fail("a committed block has no certificate"));
      },
      log: () => undefined,
    };
  }

  #createBftServices(): BftServices {
    return {
      signVote: () => SIGNATURE,
      verifyVoteSignature: () => true,
      signWithRotationKey: () => undefined,
      sendVotes: (votes, { durable, to }) =>
        this.#send(
          to === undefined ? this.#peers : [to],
          { kind: "votes", votes: { signer: this.#self, votes } },
          durable,
        ),
      sendCertificate: () => undefined,
      returnVotesToSigner: (votes) => this.#send([votes.signer], { kind: "votes", votes }, false),
      getIrreversibleId: (height) => this.#chain.listBranch(this.ledger.oldest.block)[height]?.id,
      computeBlockTimeAheadMs: () => 0,
      computeBlockTimeBehindMs: () => 0,
      hasPendingTransactions: () => this.#hasTransaction,
      isApplicationMetered: () => true,
      stepTime: { lastedMs: 0, slowness: 1 },
      isIdleBlockDue: () => false,
      hasEvidenceAgainst: () => false,
      reportEvidence: (evidence) =>
        fail(`evidence names an honest producer: ${unwrap(this.#chain.adapter.decodeEvidence(evidence)).kind}`),
      halt: ({ code }) => fail(`a producer halts: ${code}`),
    };
  }
}

function createStep() {
  const output: Output = { messages: [], wanted: [] };
  return { output, durable: [] as Input[], actions: [] as DurableAction[], isDirty: false, hasRecordChanged: false };
}

/** Renumbers a heartbeat or its reply, because the rounds would make every state a new one. Round 0 answers none. */
function withRound(message: ConsensusMessage, round: number): ConsensusMessage {
  if (!("round" in message.content) || message.content.round === 0) return message;
  return { ...message, content: { ...message.content, round } } as ConsensusMessage;
}

function unwrap<T>(result: Result<T, { readonly code: string }>): T {
  return result.ok ? result.value : fail(`a producer halts: ${result.error.code}`);
}

function fail(rule: string): never {
  throw new Error(rule);
}
