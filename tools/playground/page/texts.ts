/** Short texts of the page for protocols, roles and messages, in words that need no knowledge of the protocols. */
import type { EngineName } from "../../../chain/genesis.ts";
import { ENGINE_TEXT } from "../run/playgroundRun.ts";
import type { MessageView, NodeView } from "../run/view.ts";

export const ENGINES: Readonly<Record<EngineName, { readonly name: string; readonly text: string }>> = {
  raft: {
    name: ENGINE_TEXT.raft,
    text: "A leader needs the votes of more than half. Tolerates crashes of fewer than half.",
  },
  vsr: { name: ENGINE_TEXT.vsr, text: "The nodes lead in turn. Tolerates crashes of fewer than half, and lost disks." },
  bft: {
    name: ENGINE_TEXT.bft,
    text: "A block needs two rounds of votes. Tolerates crashes and lies of fewer than a third.",
  },
};

export function roleText({ engine, role, isProducer }: NodeView): string {
  switch (role) {
    case "leader":
      return "leads";
    case "candidate":
      return engine === "raft" ? "asks for votes" : "wants a new view";
    case "recovering":
      return "recovers";
    case "halted":
      return "halted";
    case "down":
      return "down";
    default:
      return isProducer ? "follows" : "observes";
  }
}

/** Messages that nodes use to find each other, their routes and missing blocks. */
const ROUTINE = new Set(["hello", "blockAnnouncement", "routeRequest", "seqnoRequest", "graft", "prune", "addresses"]);

export interface MessageText {
  /** Decides the look of the message. */
  readonly shape: "block" | "ask" | "yes" | "no" | "other";
  readonly text: string;
}

/** Returns the text of a message on its way. Undefined for a routine message, which is a small dot. */
export function messageText(message: MessageView): MessageText | undefined {
  const { kind, label, isRoutine } = message;
  if (isRoutine || ROUTINE.has(kind)) return undefined;
  const height = /\/(\d+)/.exec(label)?.[1] ?? "";
  const view = /(?:view|to|Change) (\d+)/.exec(label)?.[1] ?? "";
  switch (kind) {
    case "block":
      return { shape: "block", text: height };
    case "requestVote":
      return { shape: "ask", text: label.includes("Pre") ? "may I?" : "vote for me" };
    case "vote":
      return label.includes("yes") ? { shape: "yes", text: "yes" } : { shape: "no", text: "no" };
    case "ack":
      return { shape: "yes", text: `have ${height}` };
    case "certificate":
      return { shape: "yes", text: `${height} decided` };
    case "votes":
      return { shape: "yes", text: label.toLowerCase().replace(/(?<!\d)\d+\//g, "") };
    case "quorum":
      return { shape: "yes", text: `${height} ${label.startsWith("Prepare") ? "prepared" : "decided"}` };
    case "viewChange":
    case "startViewChange":
      return { shape: "ask", text: `view ${view}?` };
    case "doViewChange":
      return { shape: "yes", text: `lead view ${view}` };
    case "recovery":
      return { shape: "ask", text: "what did I say?" };
    case "recoveryResponse":
      return { shape: "yes", text: "you said" };
    case "evidence":
      return { shape: "no", text: "proof of a lie" };
    case "readIndex":
      return { shape: "ask", text: "what is decided?" };
    case "readIndexReply":
      return { shape: "yes", text: "this height" };
    case "transactions":
      return { shape: "other", text: "transaction" };
    default:
      return { shape: "other", text: label };
  }
}
