/** `propose --upgrade` on a chain with isolated code: packs the newer version that the project's sources have. */
import { existsSync } from "node:fs";
import { findCode, getCodePath, writeCode } from "../../directory/codeFiles.ts";
import { loadConfig } from "../../directory/config.ts";
import { hasOnlyCodeToUpgrade, type RequestedChanges } from "../../governance/buildProposal.ts";
import type { NodeContext } from "../../governance/proposalSafetyChecks.ts";
import { APPLICATION_NAMES } from "../../runtime/loading/applicationByName.ts";
import { isPackedFile } from "../../runtime/loading/packedFile.ts";
import { findEntryFile, pack } from "../code/pack.ts";
import { CliError, throwWriteError } from "../error.ts";
import { readProject } from "../setup/project.ts";
import { printError } from "../terminal.ts";

/**
 * Returns the packed file that `--upgrade` proposes, or undefined if there is none. Sources count only if the command
 * would otherwise change nothing, so an upgrade of the rules never brings code along.
 * @param dir the proposer's node directory, which receives the file
 */
export async function packNewerSources(
  node: NodeContext,
  wanted: RequestedChanges,
  dir: string | undefined,
): Promise<string | undefined> {
  const { terms, versions, skippedVersion = 0 } = node.now;
  if (dir === undefined || terms.code === undefined || !hasOnlyCodeToUpgrade(node, wanted)) return undefined;
  const inForce = findCode(dir, terms.code);
  if (inForce?.isIsolated !== true) return undefined;
  try {
    const entry = findSources(dir);
    if (entry === undefined) return undefined;
    const { packed } = await pack(entry, true);
    if (packed.name !== inForce.name || packed.version <= Math.max(versions.application, skippedVersion))
      return undefined;
    printError(`cairn: the chain runs isolated code, so this proposes version ${packed.version}, packed from ${entry}`);
    const file = getCodePath(dir, "received", packed.code);
    try {
      if (!existsSync(file)) writeCode(dir, "received", packed);
    } catch (error) {
      throwWriteError(file, error);
    }
    return file;
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    printError(`warning: the sources cannot be proposed: ${error.message}`);
    return undefined;
  }
}

/** Finds the sources that the node's settings name, or else those of the project. Throws CliError. */
function findSources(dir: string): string | undefined {
  const config = loadConfig(dir, {});
  const named = config.ok ? config.value.config.applicationModule : undefined;
  if (named !== undefined && !isPackedFile(named) && !APPLICATION_NAMES.includes(named)) return findEntryFile(named);
  return readProject() && findEntryFile(undefined);
}
