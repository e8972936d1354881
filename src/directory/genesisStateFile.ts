/** Handles the file that holds a chain's initial state, which is imported or inherited from an earlier chain. */
import { constants, copyFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { StateFile } from "../../chain/genesis.ts";
import { StoredSnapshot } from "../storage/storedSnapshot.ts";
import { withStorageErrors } from "../storage/errors.ts";
import { StorageError } from "../storage/types.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { inheritFolderMode } from "../system/ownership.ts";

export const FIRST_STATE_FILE = "genesis.state";

/** Receives the bytes of a state that have been read so far. */
export type OnStateRead = (bytes: number) => void;

/** Returns the path of the initial state file that lies beside a genesis file. */
export function getGenesisStatePath(genesisFile: string): string {
  return join(dirname(genesisFile), FIRST_STATE_FILE);
}

/**
 * Copies the initial state file into a node's directory.
 * @throws StorageError if the file is damaged or does not match the genesis
 */
export function copyGenesisState(from: string, dir: string, state: StateFile, onRead: OnStateRead | undefined): void {
  const to = join(dir, FIRST_STATE_FILE);
  withStorageErrors(to, "derived", () => {
    copyFileSync(from, to, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
    // A copy gets the mode of its source, whatever the umask. Until here, the closed directory guards it.
    inheritFolderMode(to);
  });
  checkGenesisState(to, state, onRead);
}

/** @throws StorageError if the file is damaged or does not match the genesis */
export function checkGenesisState(file: string, state: StateFile, onRead: OnStateRead | undefined): void {
  let why = "it is not the state that genesis.json names";
  try {
    using snapshot = StoredSnapshot.open(file);
    const { parts, root } = snapshot.root;
    let bytes = 0;
    // Reading a chunk verifies it.
    for (const part of snapshot.readParts()) onRead?.((bytes += part.length));
    if (parts === state.parts && root === state.root) return;
  } catch (error) {
    why = `it is damaged: ${getErrorMessage(error)}`;
  }
  throw new StorageError("DAMAGED", file, `${file}: ${why}; copy it from where genesis.json came from`);
}

/** Size of an initial state, as JSON, above which it is streamed or gets more memory than a transaction. */
export const SMALL_STATE_MAX_BYTES = 1024 * 1024;

export function isSmallState(value: unknown): boolean {
  return Buffer.byteLength(JSON.stringify(value) ?? "") <= SMALL_STATE_MAX_BYTES;
}
