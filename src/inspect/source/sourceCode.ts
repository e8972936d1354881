/** The isolated code of a chain, as a source gives it. Such code cannot harm the program that reads the chain. */
import { err } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type { Packed } from "../../application/loading/packedFile.ts";
import { fetchableCode, writeCodeTo } from "../../directory/codeFiles.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { InstalledCode } from "../../directory/installedCode.ts";
import { codeFolderOf, shelfOfFiles } from "../../directory/shelves.ts";
import type { Source } from "./source.ts";

const ADVICE = "The node does not give it as isolated code; name a node's directory that has it with --application";

export interface SourceCode {
  readonly application: Application;
  /** Fetches the code that a block names. To be called before the block is executed. */
  readonly follow: (block: Block) => Promise<void>;
}

/** Undefined unless the genesis names isolated code, and the source has it. */
export async function codeOfSource(
  source: Pick<Source, "code">,
  genesis: GenesisFile,
): Promise<SourceCode | undefined> {
  const code = fetchableCode(genesis);
  const first = code === undefined ? undefined : await source.code(code);
  if (first?.isIsolated !== true) return undefined;
  const fetched = new Map<string, Packed>([[first.code, first]]);
  const shelf = { ...shelfOfFiles([], undefined, () => ADVICE), isolated: (hash: string) => fetched.get(hash) };
  const installed = new InstalledCode(genesis.application.name, shelf, () => err(ADVICE));
  installed.current = () => installed.withCode(code, first.version);
  return {
    application: installed.application,
    async follow({ nextConfiguration }) {
      const hash = nextConfiguration?.code;
      const file = hash === undefined || fetched.has(hash) ? undefined : await source.code(hash);
      if (file?.isIsolated === true) fetched.set(file.code, file);
    },
  };
}

/**
 * Copies the isolated files among these into the folder that goes with an export or a snapshot. Throws the system's error.
 * @returns the folder, if it got any file, and the hashes that the source lacks
 */
export async function copyIsolated(
  source: Pick<Source, "code">,
  codes: Iterable<string>,
  file: string,
): Promise<{ readonly folder: string | undefined; readonly lacking: readonly string[] }> {
  let folder: string | undefined;
  const lacking: string[] = [];
  for (const code of codes) {
    const packed = await source.code(code);
    if (packed === undefined) lacking.push(code);
    else if (packed.isIsolated) writeCodeTo((folder = codeFolderOf(file)), packed);
  }
  return { folder, lacking };
}
