/** `propose --upgrade` on a chain whose isolated code was packed from a project: packs the newer version of its sources. */
import { existsSync } from "node:fs";
import { getCodePath, writeCode } from "../../directory/codeFiles.ts";
import { loadConfig } from "../../directory/config.ts";
import type { RequestedChanges } from "../../governance/buildProposal.ts";
import type { NodeContext } from "../../governance/proposalSafetyChecks.ts";
import { isPackedFile, type Packed } from "../../runtime/loading/packedFile.ts";
import { packChecked } from "../code/pack.ts";
import { Failure } from "../../system/failure.ts";
import { throwWriteError } from "../error.ts";
import { getNodeNotePath, readSourcesNote } from "../founding/sourcesNote.ts";
import { printError } from "../terminal.ts";

/**
 * Returns the packed file that `--upgrade` proposes, or undefined if there is none. An upgrade of the rules never
 * brings code along.
 * @param dir the proposer's node directory, which receives the file
 */
export async function packNewerSources(
  { now, status }: NodeContext,
  wanted: RequestedChanges,
  dir: string | undefined,
): Promise<string | undefined> {
  const { terms, versions, skippedVersion = 0 } = now;
  if (dir === undefined || terms.code === undefined || wanted.application !== undefined) return undefined;
  const noted = readSourcesNote(getNodeNotePath(dir), status.chainId);
  if (noted === undefined) return undefined;
  const config = loadConfig(dir, {});
  const named = config.ok ? config.value.config.applicationModule : undefined;
  const entry = named === undefined || isPackedFile(named) ? noted : named;
  const packed = await tryPacking(entry);
  if (packed === undefined || packed.version <= Math.max(versions.application, skippedVersion)) return undefined;
  if (status.node.understands.rules > versions.rules) {
    printError(`warning: this upgrades only the rules; repeat it afterwards for version ${packed.version} of ${entry}`);
    return undefined;
  }
  printError(`cairn: the chain runs isolated code, so this proposes version ${packed.version}, packed from ${entry}`);
  const file = getCodePath(dir, "received", packed.code);
  try {
    if (!existsSync(file)) writeCode(dir, "received", packed);
  } catch (error) {
    throwWriteError(file, error);
  }
  return file;
}

async function tryPacking(entry: string): Promise<Packed | undefined> {
  try {
    return (await packChecked(entry, true)).packed;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    printError(`warning: the sources cannot be proposed: ${error.message}`);
    return undefined;
  }
}
