/**
 * Fetches a chain's isolated code from a node or its directory. Such code is safe to run without trusting the source.
 */
import { err } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Packed } from "../../application/loading/packedFile.ts";
import { findFetchableCode, writeCodeTo } from "../../directory/codeFiles.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import { getCodeFolder, createFileCodeSource } from "../../directory/codeSources.ts";
import type { ChainSource } from "./source.ts";

const ADVICE = "The node does not give it as isolated code; name a node's directory that has it with --application";

export interface ChainCode {
  readonly application: Application;
  /** Fetches the code that a block names. To be called before the block is executed. */
  readonly fetchForBlock: (block: Pick<Block, "nextConfiguration">) => Promise<void>;
}

/**
 * Finds the code for all blocks, beginning with the isolated code of the genesis. Undefined if the source lacks that.
 * @param given code that the user has named. If the chain began with it, it executes the blocks until isolated code comes.
 */
export async function loadChainCode(
  source: Pick<ChainSource, "code">,
  genesis: GenesisFile,
  given?: Application,
): Promise<ChainCode | undefined> {
  const installed = new InstalledCode(genesis.application.name, createFileCodeSource({ advice: () => ADVICE }), () =>
    err(ADVICE),
  );
  const fetch = async (hash: string | undefined): Promise<Packed | undefined> =>
    hash === undefined ? undefined : installed.fetch(hash, () => source.code(hash));
  const follow: ChainCode["fetchForBlock"] = async ({ nextConfiguration }) =>
    void (await fetch(nextConfiguration?.code));
  const { code } = genesis.terms;
  if (given !== undefined) {
    if (given.withCode !== undefined || (code !== undefined && code !== given.code)) return undefined;
    return { application: installed.withFallback(given), fetchForBlock: follow };
  }
  if ((await fetch(findFetchableCode(genesis))) === undefined) return undefined;
  installed.current = () => installed.loadByHash(code, genesis.application.version);
  return { application: installed.application, fetchForBlock: follow };
}

/**
 * Copies the isolated files among these into the folder that goes with an export or a snapshot. Throws the system's error.
 * @returns the folder, if it got any file, and the hashes that the source lacks
 */
export async function copyIsolatedFiles(
  source: Pick<ChainSource, "code">,
  codes: Iterable<string>,
  file: string,
): Promise<{ readonly folder: string | undefined; readonly lacking: readonly string[] }> {
  let folder: string | undefined;
  const lacking: string[] = [];
  for (const code of codes) {
    const packed = await source.code(code);
    if (packed === undefined) lacking.push(code);
    else if (packed.isIsolated) writeCodeTo((folder = getCodeFolder(file)), packed);
  }
  return { folder, lacking };
}
