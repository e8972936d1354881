/**
 * Fetches a chain's sandboxed application code from a node or its directory. The sandbox makes the code safe to run
 * without trusting the source.
 */
import { err } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Packed } from "../../runtime/loading/packedFile.ts";
import { findFetchableGenesisCode, writeCodeToFolder } from "../../directory/codeFiles.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import { getCodeFolder, createFileCodeSource } from "../../directory/codeSources.ts";
import type { ChainSource } from "./chainSource.ts";

const ADVICE = "The node does not give it as isolated code; name a node's directory that has it with --application";

export interface ChainCode {
  readonly application: Application;
  /** Fetches the application code that a block references by hash. Must be called before the block is executed. */
  readonly fetchCodeForBlock: (block: Pick<Block, "nextConfiguration">) => Promise<void>;
}

/**
 * Loads the chain's application, with a function that fetches later upgrades. Returns undefined if the source lacks the
 * genesis's isolated code, or `given` cannot be used.
 * @param given an application specified by the user. If the chain began with it, it executes the blocks until an
 * upgrade to isolated code.
 */
export async function loadChainCode(
  source: Pick<ChainSource, "findPackedCode">,
  genesis: GenesisFile,
  given?: Application,
): Promise<ChainCode | undefined> {
  const installed = new InstalledCode(genesis.application.name, createFileCodeSource({ advice: () => ADVICE }), () =>
    err(ADVICE),
  );
  const fetch = async (hash: string | undefined): Promise<Packed | undefined> =>
    hash === undefined ? undefined : installed.fetch(hash, () => source.findPackedCode(hash));
  const fetchCodeForBlock: ChainCode["fetchCodeForBlock"] = async ({ nextConfiguration }) =>
    void (await fetch(nextConfiguration?.code));
  const { code } = genesis.terms;
  if (given !== undefined) {
    if (given.withCode !== undefined || (code !== undefined && code !== given.code)) return undefined;
    return { application: installed.withFallback(given), fetchCodeForBlock };
  }
  if ((await fetch(findFetchableGenesisCode(genesis))) === undefined) return undefined;
  installed.current = () => installed.loadByHash(code, genesis.application.version);
  return { application: installed.application, fetchCodeForBlock };
}

/**
 * Copies the isolated code with the given hashes into the code folder of an export or snapshot file. Throws file system
 * errors.
 * @returns the folder, if any file was written, and the hashes that the source lacks
 */
export async function copyIsolatedCodeFiles(
  source: Pick<ChainSource, "findPackedCode">,
  codes: Iterable<string>,
  file: string,
): Promise<{ readonly folder: string | undefined; readonly lacking: readonly string[] }> {
  let folder: string | undefined;
  const lacking: string[] = [];
  for (const code of codes) {
    const packed = await source.findPackedCode(code);
    if (packed === undefined) lacking.push(code);
    else if (packed.isIsolated) writeCodeToFolder((folder = getCodeFolder(file)), packed);
  }
  return { folder, lacking };
}
