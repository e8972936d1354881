/**
 * Faults as data: what goes wrong, at which node, and when. A run records the faults that it draws. The recorded
 * schedule can be replayed, whole or in part, which is how a failing run is made smaller.
 */
import type { BehaviourName } from "./byzantine/producer.ts";

/** One fault. Nodes are given by their index, times in milliseconds. */
export type Fault =
  | {
      readonly kind: "crash";
      readonly node: number;
      readonly downMs: number;
      /** True: the machine dies as well, and the peers notice it only by their pings. */
      readonly silent: boolean;
      /** True: the node dies between two effects of its next step. False: between two steps. */
      readonly midStep: boolean;
      /** Time for which the node is cut off from all others before it dies. 0: it is not cut off. */
      readonly aloneMs: number;
      readonly damage: Damage;
    }
  | {
      readonly kind: "partition";
      /** Directions that are blocked, as pairs of sender and receiver. */
      readonly pairs: readonly (readonly [number, number])[];
      readonly durationMs: number;
    }
  /** Links break, and both ends know it at once. */
  | { readonly kind: "breakLinks"; readonly node: number; readonly peers: readonly number[] }
  /** Only urgent messages get through to the node. */
  | { readonly kind: "clog"; readonly node: number; readonly durationMs: number }
  /** The process stands still with its links up, as in a long garbage collection. */
  | { readonly kind: "pause"; readonly node: number; readonly durationMs: number }
  /** The node's virtual machine moves to another host. The process and its monotonic time stand still meanwhile. */
  | { readonly kind: "migrate"; readonly node: number; readonly durationMs: number }
  /** The node is overloaded: each of its steps takes `stepMs`. */
  | { readonly kind: "slow"; readonly node: number; readonly durationMs: number; readonly stepMs: number }
  /** The disk is full, and takes no writes until there is room again. */
  | { readonly kind: "diskFull"; readonly node: number; readonly durationMs: number }
  /** Irreversible blocks cannot be read, so they count as missing. */
  | { readonly kind: "readErrors"; readonly node: number; readonly durationMs: number }
  /** A second process with the same key starts from a copy of the node's directory, and runs beside the first one. */
  | { readonly kind: "secondProcess"; readonly node: number; readonly durationMs: number }
  | { readonly kind: "clockJump"; readonly node: number; readonly jumpMs: number }
  /** An operator does something to a healthy node. `durationMs` is the time until it is undone. */
  | { readonly kind: "operate"; readonly node: number; readonly how: Operation; readonly durationMs: number }
  /** A Byzantine producer begins this behaviour. An infinite duration means for good. */
  | { readonly kind: "lie"; readonly node: number; readonly how: BehaviourName; readonly durationMs: number };

/**
 * An action of operators.
 * - `passLead`: they ask a leader to pass its lead on.
 * - `stop`: they stop a node, which hands over before, and start it again later.
 * - `reject`: they reject the head of a node, and accept it again with a restart.
 * - `upgrade`: they propose the next version of the rules.
 */
export type Operation = keyof typeof OPERATIONS;

export const OPERATIONS = {
  passLead: "has to pass its lead on",
  stop: "is stopped as planned",
  reject: "rejects its head",
  upgrade: "gets a proposal of newer rules",
} as const;

/**
 * The data that a disk has lost when its process restarts.
 * - `record`: the vote record cannot be read.
 * - `backup`: the directory is as it was when the process last started.
 * - `confirmed`: the vote record is lost, and the operator has confirmed the loss.
 * - `replaced`: the disk is lost, and the operator has confirmed the loss of the record in a new, empty directory.
 * - `journal`: chain.db is there without its journal, so the vote record and the last writes are lost.
 * - `oldRecord`: the disk returns an earlier vote record, which the node cannot notice.
 */
export type Damage =
  "none" | "block" | "record" | "disk" | "backup" | "confirmed" | "replaced" | "journal" | "oldRecord";

export interface ScheduledFault {
  /** Virtual time, microseconds. */
  readonly atUs: number;
  readonly fault: Fault;
}

export const DAMAGES: Record<Damage, string> = {
  none: "",
  block: "loses its block",
  record: "loses its record",
  disk: "loses its disk",
  backup: "is restored from the backup of its last start",
  confirmed: "loses its record, and its operator confirms it",
  replaced: "loses its disk, and its operator confirms it in an empty directory",
  journal: "comes back without its journal",
  oldRecord: "gets the vote record of some writes ago",
};

export function describeFault({ atUs, fault }: ScheduledFault): string {
  const at = `${(atUs / 1000).toFixed(3)} ms`.padStart(14);
  const ms = (value: number): string => `${Math.round(value)} ms`;
  switch (fault.kind) {
    case "crash": {
      const how = [
        fault.midStep ? "in the middle of a step" : "",
        fault.silent ? "silently" : "",
        fault.aloneMs > 0 ? `after ${ms(fault.aloneMs)} alone` : "",
        DAMAGES[fault.damage],
      ].filter((each) => each !== "");
      return `${at} node ${fault.node} crashes for ${ms(fault.downMs)}${how.map((each) => `, ${each}`).join("")}`;
    }
    case "partition":
      return `${at} partition ${fault.pairs.map(([from, to]) => `${from}>${to}`).join(" ")} for ${ms(fault.durationMs)}`;
    case "breakLinks":
      return `${at} links of ${fault.node} to ${fault.peers.join(",")} break`;
    case "clog":
      return `${at} only urgent messages reach node ${fault.node} for ${ms(fault.durationMs)}`;
    case "pause":
      return `${at} node ${fault.node} pauses for ${ms(fault.durationMs)}`;
    case "migrate":
      return `${at} the machine of node ${fault.node} moves for ${ms(fault.durationMs)}`;
    case "slow":
      return `${at} node ${fault.node} takes ${ms(fault.stepMs)} a step for ${ms(fault.durationMs)}`;
    case "diskFull":
      return `${at} the disk of node ${fault.node} is full for ${ms(fault.durationMs)}`;
    case "readErrors":
      return `${at} the disk of node ${fault.node} does not read for ${ms(fault.durationMs)}`;
    case "secondProcess":
      return `${at} a second process with the key of node ${fault.node} runs for ${ms(fault.durationMs)}`;
    case "operate":
      return `${at} node ${fault.node} ${OPERATIONS[fault.how]} for ${ms(fault.durationMs)}`;
    case "clockJump":
      return `${at} the clock of node ${fault.node} jumps by ${ms(fault.jumpMs)}`;
    case "lie":
      return `${at} node ${fault.node} is Byzantine: ${fault.how} ${fault.durationMs === Infinity ? "for good" : `for ${ms(fault.durationMs)}`}`;
  }
}

/** Says whether a fault concerns only nodes with an index below `count`. */
export function concernsOnly(fault: Fault, count: number): boolean {
  if (fault.kind === "partition") return fault.pairs.every(([from, to]) => from < count && to < count);
  return fault.node < count && (fault.kind !== "breakLinks" || fault.peers.every((peer) => peer < count));
}
