/** The state of one run of `cairn backup create`, which its steps share. */
import type { Manifest } from "./backupFolder.ts";
import type { BackupSource } from "./backupSource.ts";

export const DEFAULT_SIZES = {
  /** Size at which a new part is started. Each file is checked and repaired as a whole. */
  partBytes: 16 * 1024 * 1024,
  /** Bytes of existing files whose checksums one backup run verifies. */
  rereadBytes: 128 * 1024 * 1024,
};

export interface BackupProgress {
  /**
   * "checks": verifying existing files (counts bytes); "copies": copying blocks; "documents": copying files (total
   * unknown); "copiesState" and "checksState": saving a snapshot or the initial state, and "rebuilds": rebuilding a
   * lost manifest (all three count bytes, total unknown).
   */
  readonly step: "checks" | "copies" | "documents" | "copiesState" | "checksState" | "rebuilds";
  readonly done: number;
  readonly total: number;
}

export interface BackupRun {
  readonly source: BackupSource;
  readonly folder: string;
  readonly sizes: typeof DEFAULT_SIZES;
  readonly onProgress: (progress: BackupProgress) => void;
  /** The manifest that the run writes at its end. */
  manifest: Manifest;
  readonly added: { blocks: number; transactions: number; bytes: number };
  /** Names of the damaged or missing files that are not repaired yet. */
  readonly damaged: Set<string>;
  /** Paths of the damaged or missing files that this run has repaired. */
  readonly repaired: string[];
  /** Reasons why the result is only partial, each with its remedy. */
  readonly problems: string[];
  /** Names of new files that the manifest on disk does not list yet. A failed run deletes them. */
  readonly unlisted: string[];
}
