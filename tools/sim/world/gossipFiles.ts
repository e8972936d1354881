/**
 * The gossiped data that a simulated node stores outside its databases: governance proposals and packed application
 * code.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { PassThroughEffect } from "../../../consensus/replica/driver.ts";
import type { CodeStore } from "../../../consensus/gossip/codeExchange.ts";
import type { ProposalBoard } from "../../../consensus/gossip/storedProposals.ts";

export class GossipFiles implements CodeStore {
  board: ProposalBoard = [];
  readonly code = new Map<string, Uint8Array>();
  /** True for a Byzantine node that answers every request for application code with a wrong file. */
  givesFalseCode = false;

  has(code: string): boolean {
    return this.givesFalseCode || this.code.has(code);
  }

  read(code: string): Uint8Array | undefined {
    return this.givesFalseCode ? utf8("another file") : this.code.get(code);
  }

  /** Returns false: a simulated node needs no code file to execute old blocks, so it requests none. */
  isReferenced(): boolean {
    return false;
  }

  applyEffect(effect: PassThroughEffect): void {
    if (effect.kind === "keepProposals") this.board = effect.board;
    else if (effect.kind === "keepCode") this.code.set(effect.code, effect.file.slice());
  }
}
