/** The chain of a search: its genesis, and every block and message that a producer has made in any state. */
import { EMPTY_BYTES, toHex } from "../../../base/bytes.ts";
import { assembleBlock, type Block, encodeBody, hashAttachment } from "../../../chain/block/block.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import type { EngineName } from "../../../chain/producers/engineName.ts";
import { makeInitialSetsHistory, type SetsFrom } from "../../../chain/producers/producerSets.ts";
import type { ConsensusSettings } from "../../../consensus/constants.ts";
import type { NextBlock } from "../../../consensus/engine.ts";
import { createEngineAdapter, type EngineAdapter } from "../../../consensus/engines/engineAdapters.ts";
import { type Votes, votesMessage } from "../../../consensus/messages/bft.ts";
import { type ConsensusMessage, SIGNED_CONTENT_KINDS } from "../../../consensus/messages/engineMessages.ts";
import { KEYS, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";
import { SETTINGS } from "./abstraction.ts";

/** All producers are honest, so one signature serves for everything. */
export const SIGNATURE = new Uint8Array(64);

/** Something that can happen to a producer. */
export type Event =
  | { readonly kind: "message"; readonly message: ConsensusMessage }
  | { readonly kind: "votes"; readonly votes: Votes }
  | { readonly kind: "block"; readonly block: Block }
  | { readonly kind: "certificate"; readonly bytes: Uint8Array; readonly block: Block; readonly isFinal: boolean }
  /** The link to a peer that has crashed breaks, and a new one comes up. */
  | { readonly kind: "relink"; readonly peer: string }
  | { readonly kind: OwnEvent };

export type OwnEvent =
  | "finishes a write"
  | "repeats its messages"
  | "times out"
  | "gets a transaction"
  | "makes a block"
  | "restarts"
  | "loses its disk"
  | "has its loss confirmed";

/** An event at one producer. Equal inputs are the same object. */
export interface Input {
  readonly number: number;
  /** Indices of the producer at which it happens, and of the one that has sent it. */
  readonly to: number;
  readonly from: number;
  readonly event: Event;
}

export class Chain {
  readonly genesis: Genesis;
  readonly first: Block;
  readonly keys: readonly string[];
  readonly producerSets: readonly SetsFrom[];
  readonly settings: ConsensusSettings;
  readonly adapter: EngineAdapter;
  readonly #blocks = new Map<string, Block>();
  readonly #inputs = new Map<string, Input>();

  constructor(engine: EngineName, producers: number, tenureBlocks = SETTINGS.tenureBlocks) {
    this.keys = KEYS.slice(0, producers);
    this.genesis = { ...testGenesis({}, this.keys), engine };
    this.first = this.#internBlock(naiveGenesis(this.genesis).block);
    this.producerSets = makeInitialSetsHistory(this.genesis.configuration);
    this.settings = Object.freeze({ ...SETTINGS, tenureBlocks });
    this.adapter = createEngineAdapter(this.genesis, this.first.id);
    for (const { sets } of this.producerSets) Object.freeze(sets);
    Object.freeze(this);
  }

  getBlock(id: string): Block {
    return this.#blocks.get(id) as Block;
  }

  /** Lists a block and its ancestors, by height. */
  listBranch(block: Block): Block[] {
    return block.header.height === 0 ? [block] : [...this.listBranch(this.getBlock(block.header.parent)), block];
  }

  /** @param life number of the producer's starts, so that it does not repeat a forgotten block by chance */
  makeBlock(parent: Block, producer: string, life: number, irreversibleHeight: number, plan: NextBlock): Block {
    const { view, closing = false, entry, irreversible } = plan;
    const proof = irreversible?.proof;
    const header = headerMessage.encode({
      ...parent.header,
      height: parent.header.height + 1,
      parent: parent.id,
      view,
      producer,
      time: parent.header.time + 1 + life,
      irreversibleHeight: irreversible?.height ?? Math.max(parent.header.irreversibleHeight, irreversibleHeight),
      closing,
      entryHash: hashAttachment(entry),
      proofHash: hashAttachment(proof),
    });
    const body = encodeBody(EMPTY_BYTES, { ...(entry && { entry }), ...(proof && { proof }) });
    const block = assembleBlock(header, SIGNATURE, body);
    if (!block.ok) throw new Error(`a leader makes no block: ${block.error.code}`);
    return this.#internBlock(block.value);
  }

  toInput(to: number, from: number, event: Event): Input {
    const name = `${to} ${from} ${event.kind} ${encodeEvent(event)}`;
    let input = this.#inputs.get(name);
    if (input === undefined) {
      input = Object.freeze({ number: this.#inputs.size, to, from, event: freezeCopy(event) });
      this.#inputs.set(name, input);
    }
    return input;
  }

  /** Describes an input for a trace. A block is written as view.height. */
  describe({ to, from, event }: Input): string {
    const show = (value: unknown): string =>
      JSON.stringify(value, (_, each: unknown) => {
        if (each instanceof Uint8Array) return undefined;
        if (typeof each === "string" && this.keys.includes(each)) return this.keys.indexOf(each);
        const block = this.#blocks.get((each as { id?: string } | undefined)?.id ?? "");
        return block === undefined || "round" in (each as object)
          ? each
          : `${block.header.view}.${block.header.height}`;
      }).replaceAll('"', "");
    switch (event.kind) {
      case "message":
        return `${to} gets ${event.message.kind} ${show(event.message.content)} of ${show(event.message.signer)}`;
      case "votes":
        return `${to} gets from ${from} ${show(event.votes)}`;
      case "block":
        return `${to} gets block ${show(event.block)}`;
      case "certificate":
        return `${to} gets the ${event.isFinal ? "commit" : "prepare"} certificate of ${show(event.block)}`;
      case "relink":
        return `${to} links with ${show(event.peer)} again`;
      default:
        return `${to} ${event.kind}`;
    }
  }

  #internBlock(block: Block): Block {
    if (!this.#blocks.has(block.id)) this.#blocks.set(block.id, Object.freeze(block));
    return this.getBlock(block.id);
  }
}

function encodeEvent(event: Event): string {
  switch (event.kind) {
    case "message": {
      const { kind, content, signer, attachment } = event.message;
      return `${kind} ${signer} ${toHex(SIGNED_CONTENT_KINDS[kind].codec.encode(content as never))} ${toHex(attachment)}`;
    }
    case "votes":
      return toHex(votesMessage.encode(event.votes));
    case "block":
      return event.block.id;
    case "certificate":
      return toHex(event.bytes);
    case "relink":
      return event.peer;
    default:
      return "";
  }
}

/** Copies a message, so that its receiver shares no object with its sender. */
function freezeCopy(event: Event): Event {
  return Object.freeze(event.kind === "message" || event.kind === "votes" ? structuredClone(event) : event);
}
