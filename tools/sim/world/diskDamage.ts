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
  | "none"
  | "block"
  | "record"
  | "disk"
  | "backup"
  | "confirmed"
  | "replaced"
  | "journal"
  | "oldRecord";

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
