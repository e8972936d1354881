/**
 * Fault schedules: which fault occurs, at which node, and when. A run records the faults that it draws. The recorded
 * schedule can be replayed, whole or in part, which is how a failing run is shrunk.
 */
import { FAULT_KINDS, type FaultKind } from "./faultKinds.ts";

type Kinds = typeof FAULT_KINDS;

/** One fault: the name of its kind, and a value for each field of that kind. */
export type Fault = {
  [Name in keyof Kinds]: { readonly kind: Name } & Parameters<Kinds[Name]["describe"]>[0];
}[keyof Kinds];

/** Returns the entry of `FAULT_KINDS` that describes and injects this fault. */
export function getFaultKind({ kind }: Fault): Pick<FaultKind<Fault>, "describe" | "inject"> {
  return FAULT_KINDS[kind] as Pick<FaultKind<Fault>, "describe" | "inject">;
}

export interface ScheduledFault {
  /** Virtual time, microseconds. */
  readonly atUs: number;
  readonly fault: Fault;
}

export function describeFault({ atUs, fault }: ScheduledFault): string {
  const at = `${(atUs / 1000).toFixed(3)} ms`.padStart(14);
  return `${at} ${getFaultKind(fault).describe(fault)}`;
}

/** Says whether a fault concerns only nodes with an index below `count`. */
export function involvesOnlyNodesBelow(fault: Fault, count: number): boolean {
  if (fault.kind === "partition") return fault.pairs.every(([from, to]) => from < count && to < count);
  return fault.node < count && (fault.kind !== "breakLinks" || fault.peers.every((peer) => peer < count));
}
