/**
 * Whether a vote record is complete or lost (docs/design/protocol.md, section 4, "Lost and old records"). The engines
 * store this status in different fields, which only this file reads and writes.
 */
import type { EngineName } from "../../chain/producers/engineName.ts";

export type RecordStatus =
  /** The record contains every vote, ack and view change that may still count. */
  | "whole"
  /** The record is missing, damaged, or from an old backup, so the producer sends no votes, acks or view changes. */
  | "lost"
  /** An operator has confirmed the loss. The producer abstains until all other producers have answered it [S13]. */
  | "confirmedLost";

/** The stored fields that encode a vote record's status. Other releases read them, and `cairn inspect` shows them. */
export interface RecordStatusFields {
  readonly outdated?: boolean | undefined;
  /** True under Raft and BFT once an operator has confirmed that the previous record was lost. */
  readonly replacesLost?: boolean | undefined;
  /** True under VSR once an operator has confirmed that the previous record was lost. */
  readonly lostWithOthers?: boolean | undefined;
}

/**
 * Returns whether a vote record is complete, lost, or confirmed as lost.
 * @param record undefined if no record can be read
 */
export function getRecordStatus(record: RecordStatusFields | undefined): RecordStatus {
  if (record === undefined || record.outdated === true) return "lost";
  return record.replacesLost === true || record.lostWithOthers === true ? "confirmedLost" : "whole";
}

/** Fields that mark a vote record as complete. */
export const COMPLETE_FIELDS: RecordStatusFields = {
  outdated: undefined,
  replacesLost: undefined,
  lostWithOthers: undefined,
};

/** Fields that mark a vote record as lost or outdated. */
export const LOST_FIELDS: RecordStatusFields = { outdated: true };

/** Fields of a record whose loss an operator has confirmed. */
export function getLostRecordStatusFields(engine: EngineName): RecordStatusFields {
  return engine === "vsr" ? { lostWithOthers: true } : { replacesLost: true };
}
