/**
 * Fetches a chain's sandboxed application code from a node or its directory. The sandbox makes the code safe to run
 * without trusting the source.
 */
import { err, type Result, ok } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { noteReplacedFile } from "../../runtime/isolation/replacedFiles.ts";
import type { Packed } from "../../runtime/loading/packedFile.ts";
import { findFetchableGenesisCode, writeCodeToFolder } from "../../directory/codeFiles.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import { getCodeFolder, createFileCodeSource } from "../../directory/codeSources.ts";
import type { ChainSource } from "./chainSource.ts";
import { findApplicationFromArgument } from "../../directory/findApplication.ts";
import { unwrapOrFail } from "../../system/failure.ts";

const ADVICE = "The node does not give it as isolated code; name a node's directory that has it with --application";

export interface ChainCode {
  readonly application: Application;
  /** Fetches the application code that a block references by hash. Must be called before the block is executed. */
  readonly fetchCodeForBlock?: (block: Pick<Block, "nextConfiguration">) => Promise<void>;
}

/**
 * Loads a chain's application, with a function that fetches later upgrades. If the source lacks the genesis's isolated
 * code, the application has to be on this machine.
 * @param module names an application. If the chain began with it, it executes the blocks up to the first isolated code.
 */
export async function loadChainCode(
  source: ChainSource,
  genesis: GenesisFile,
  module: string | undefined,
): Promise<Result<ChainCode, string>> {
  if (source.directory !== undefined) return ok({ application: source.directory.application });
  const installed = new InstalledCode(genesis.application.name, createFileCodeSource({ advice: () => ADVICE }), () =>
    err(ADVICE),
  );
  const fetch = async (hash: string | undefined): Promise<Packed | undefined> => {
    const packed = hash === undefined ? undefined : await installed.fetch(hash, () => source.findPackedCode(hash));
    // Code that the user names may execute the blocks of this file.
    if (packed !== undefined) noteReplacedFile(packed);
    return packed;
  };
  const fetchCodeForBlock: ChainCode["fetchCodeForBlock"] = async ({ nextConfiguration }) => {
    await fetch(nextConfiguration?.code);
  };
  const { code } = genesis.terms;
  const first = await fetch(findFetchableGenesisCode(genesis));
  if (module !== undefined) {
    const given = unwrapOrFail(findApplicationFromArgument(genesis, module));
    if (given.withCode !== undefined) return ok({ application: given });
    if (code !== undefined && code !== given.code) return ok({ application: given, fetchCodeForBlock });
    return ok({ application: installed.withFallback(given), fetchCodeForBlock });
  }
  if (first === undefined) {
    const local = findApplicationFromArgument(genesis, undefined);
    return local.ok ? ok({ application: local.value }) : local;
  }
  installed.current = () => installed.loadByHash(code, genesis.application.version);
  return ok({ application: installed.application, fetchCodeForBlock });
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
