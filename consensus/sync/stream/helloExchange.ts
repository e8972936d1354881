/**
 * The Hello messages of one connection. Each has a sequence number, and acknowledges (echoes) the peer's newest. In
 * names, "mine" refers to this node and "theirs" to the peer.
 */
import { toBlockRef } from "../../../chain/block/header.ts";
import type { BestChain } from "../bestChain.ts";
import type { Hello } from "../streamMessages.ts";
import { type Interval, type LocatorEntry, makeLocator, narrowLocator } from "./locator.ts";

export interface HelloOutput {
  sendHello(hello: Hello): void;
  /** Returns the certificate that this node's hellos carry. */
  getNewestCertificate(): Uint8Array | undefined;
}

type Echo =
  /** This node's hellos echo the peer's newest. */
  | { readonly kind: "given" }
  /** They echo the earlier hello `seq`, so no pair matches, and the peer streams no blocks that would be dropped. */
  | { readonly kind: "withheld"; readonly seq: number };

export class HelloExchange {
  readonly #chain: BestChain;
  readonly #out: HelloOutput;
  #mine: Hello | undefined;
  #theirs: Hello | undefined;
  #echo: Echo = { kind: "given" };
  /** The last head that each side has shown as irreversible, with its certificate. */
  readonly #provenHeads: { mine?: string | undefined; theirs?: string | undefined } = {};

  constructor(chain: BestChain, out: HelloOutput) {
    this.#chain = chain;
    this.#out = out;
  }

  /** The newest hello that this node has sent. */
  get mine(): Hello | undefined {
    return this.#mine;
  }
  /** The newest hello that the peer has sent. */
  get theirs(): Hello | undefined {
    return this.#theirs;
  }
  get isEchoWithheld(): boolean {
    return this.#echo.kind === "withheld";
  }

  withholdEcho(): void {
    this.#echo = { kind: "withheld", seq: this.#mine?.echo ?? 0 };
  }

  releaseEcho(): void {
    this.#echo = { kind: "given" };
  }

  onHello(theirs: Hello): void {
    this.#theirs = theirs;
    this.#provenHeads.theirs = this.#findProvenHead(theirs) ?? this.#provenHeads.theirs;
  }

  /** Sends a new hello. @param interval the heights to which the search for the common ancestor has narrowed */
  send(interval?: Interval): void {
    const locator = this.#buildLocator(interval);
    const certificate = this.#out.getNewestCertificate();
    this.#transmit({
      seq: (this.#mine?.seq ?? 0) + 1,
      echo: this.#echo.kind === "withheld" ? this.#echo.seq : (this.#theirs?.seq ?? 0),
      head: toBlockRef(this.#chain.head),
      certified: toBlockRef(this.#chain.certified),
      ...(certificate && { certificate }),
      locator,
    });
  }

  /** Sends the last hello again, as the echo of the peer's newest. */
  repeat(): void {
    if (this.#mine !== undefined && !this.isEchoWithheld)
      this.#transmit({ ...this.#mine, echo: this.#theirs?.seq ?? 0 });
  }

  #buildLocator(interval: Interval | undefined): LocatorEntry[] {
    const { head, irreversibleHeight } = this.#chain;
    const getIdAt = (height: number): string | undefined => this.#chain.getIdAt(height);
    return interval === undefined
      ? makeLocator(head.height, irreversibleHeight, getIdAt)
      : narrowLocator(interval, head.height, getIdAt);
  }

  /**
   * Leaves out the certificate once both nodes have shown one for this node's head. A certificate grows with the
   * producers, and an idle node would else get one over each link again and again.
   */
  #transmit(mine: Hello): void {
    this.#mine = mine;
    const { certificate: _, ...bare } = mine;
    const proven = this.#findProvenHead(mine);
    const isNeedless = proven !== undefined && proven === this.#provenHeads.mine && proven === this.#provenHeads.theirs;
    this.#provenHeads.mine = proven;
    this.#out.sendHello(isNeedless ? bare : mine);
  }

  /** Returns the id of a hello's head, if the hello has a certificate and shows that block as irreversible. */
  #findProvenHead(hello: Hello): string | undefined {
    const { head, certified, certificate } = hello;
    const isFinal = certified.id === head.id && this.#chain.getPeerIrreversibleHeight(hello) === head.height;
    return certificate !== undefined && isFinal ? head.id : undefined;
  }
}
