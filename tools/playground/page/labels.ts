/** Short texts of the page for protocols, roles and messages, in words that need no knowledge of the protocols. */
import type { EngineName } from "../../../chain/genesis.ts";
import { ENGINE_TEXT } from "../run/playgroundRun.ts";
import type { MessageView, NodeView } from "../run/runView.ts";

export const ENGINES: Readonly<Record<EngineName, { readonly name: string; readonly text: string }>> = {
  raft: {
    name: ENGINE_TEXT.raft,
    text: "A majority elects the leader. Tolerates crashes of a minority of the producers.",
  },
  vsr: { name: ENGINE_TEXT.vsr, text: "The producers lead in turn. Tolerates crashes of a minority, and lost disks." },
  bft: {
    name: ENGINE_TEXT.bft,
    text: "A block needs two rounds of votes. Tolerates Byzantine faults in fewer than a third.",
  },
};

export function describeRole({ engine, role, isProducer }: NodeView): string {
  switch (role) {
    case "leader":
      return "leader";
    case "candidate":
      return engine === "raft" ? "candidate" : "view change";
    case "recovering":
      return "recovering";
    case "halted":
      return "halted";
    case "down":
      return "down";
    default:
      return isProducer ? "producer" : "follower";
  }
}

/** Kinds of messages for peer discovery, routing and block announcement. They are drawn as dots without a label. */
const ROUTINE_MESSAGES = new Set([
  "hello",
  "blockAnnouncement",
  "routeRequest",
  "seqnoRequest",
  "graft",
  "prune",
  "addresses",
]);

export interface MessageText {
  /** Visual style of the message. */
  readonly shape: "block" | "ask" | "yes" | "no" | "other";
  readonly text: string;
}

/** Returns the label of a message in flight, or undefined for a routine message, which is drawn as a small dot. */
export function describeMessage(message: MessageView): MessageText | undefined {
  const { kind, label, isRoutine } = message;
  if (isRoutine || ROUTINE_MESSAGES.has(kind)) return undefined;
  const height = /\/(\d+)/.exec(label)?.[1] ?? "";
  const view = /(?:view|to|Change) (\d+)/.exec(label)?.[1] ?? "";
  switch (kind) {
    case "block":
      return { shape: "block", text: height };
    case "requestVote":
      return { shape: "ask", text: label.includes("Pre") ? "pre-vote" : "vote for me" };
    case "vote":
      return label.includes("yes") ? { shape: "yes", text: "yes" } : { shape: "no", text: "no" };
    case "ack":
      return { shape: "yes", text: `have ${height}` };
    case "certificate":
      return { shape: "yes", text: `${height} committed` };
    case "votes":
      return { shape: "yes", text: label.toLowerCase().replace(/(?<!\d)\d+\//g, "") };
    case "quorum":
      return { shape: "yes", text: `${height} ${label.startsWith("Prepare") ? "prepared" : "committed"}` };
    case "viewChange":
    case "startViewChange":
      return { shape: "ask", text: `view ${view}?` };
    case "doViewChange":
      return { shape: "yes", text: `lead view ${view}` };
    case "recovery":
      return { shape: "ask", text: "recovery?" };
    case "recoveryResponse":
      return { shape: "yes", text: "my state" };
    case "evidence":
      return { shape: "no", text: "evidence" };
    case "readIndex":
      return { shape: "ask", text: "what is committed?" };
    case "readIndexReply":
      return { shape: "yes", text: "this height" };
    case "transactions":
      return { shape: "other", text: "transaction" };
    default:
      return { shape: "other", text: label };
  }
}
