/**
 * Imports blocks so that a later run goes on after an interruption. The replay is an audit that also keeps blocks and
 * receipts. Its checkpoints and the growing chain.db are in a folder of their own, and move to the new node at the end.
 */
import { copyFileSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { toGenesis } from "../directory/genesisFile.ts";
import { AuditDiskError, AuditError, getAuditStateDir, readAuditedHeight } from "../inspect/replay/resumableAudit.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { getChainDbPath } from "../storage/chain/chainSchema.ts";
import { syncDirectory, syncFile } from "../system/diskSync.ts";
import { BackupError } from "./backupFolder.ts";
import { type OpenLog, replayUntilDamage } from "./replayBackup.ts";
import type { ReplayResult } from "./replayLog.ts";

export interface ExportLog extends OpenLog {
  /** Returns false once a stream, such as standard input, has been read. */
  readonly canReadFromStart: () => boolean;
}

/**
 * Blocks that do not continue an interrupted import are imported from the start. Its progress stays unless that succeeds.
 * @param node a new node's directory, whose chain.db has no blocks
 */
export async function importResumably(log: ExportLog, node: string, progress: string): Promise<ReplayResult> {
  try {
    return await continueImport(log, node, progress);
  } catch (error) {
    if (!(error instanceof AuditError) || error instanceof AuditDiskError) throw error;
    const what = `${dirname(progress)} has an interrupted import that these blocks do not continue`;
    if (!log.canReadFromStart()) throw new BackupError(`${what}; delete that folder to begin again\n${error.message}`);
    log.warn(`${what}, so this one begins with the first block`);
    return replayUntilDamage(log, node);
  }
}

async function continueImport(log: OpenLog, node: string, progress: string): Promise<ReplayResult> {
  const audit = join(progress, "audit");
  const sayHowToGoOn = (): void => log.warn("the import is interrupted; run the same command again to go on");
  process.once("exit", sayHowToGoOn);
  try {
    const height = existsSync(getChainDbPath(progress)) ? readAuditedHeight(audit, toGenesis(log.genesis)) : undefined;
    if (height === undefined) beginImport(node, progress);
    else log.warn(`going on after block ${height}, which an interrupted import has reached`);
    const trusted = checkImportedTrustedBlock(log, progress, height ?? 0);
    const replayed = await replayUntilDamage({ ...log, audit, trusted }, progress);
    // chain.db leaves first, so that a run that is interrupted here begins again.
    moveFiles(progress, node, (name) => name.startsWith("chain.db"));
    moveFiles(getAuditStateDir(audit), node, () => true);
    return replayed;
  } finally {
    process.off("exit", sayHowToGoOn);
  }
}

function beginImport(node: string, progress: string): void {
  rmSync(progress, { recursive: true, force: true });
  mkdirSync(progress, { mode: 0o700 });
  copyFileSync(getChainDbPath(node), getChainDbPath(progress));
  syncFile(getChainDbPath(progress));
  syncDirectory(progress);
}

/** Checks a trusted block that an earlier run has imported. @returns the trusted block, if the replay must check it */
function checkImportedTrustedBlock({ trusted }: OpenLog, progress: string, height: number): OpenLog["trusted"] {
  if (trusted === undefined || trusted.height >= height) return trusted;
  using chain = ChainReader.open(progress);
  const found = chain.readIdAt(trusted.height);
  if (found === trusted.id) return undefined;
  throw new AuditError(`its block ${trusted.height} is ${found}, and not the trusted one`);
}

function moveFiles(from: string, to: string, isMoved: (name: string) => boolean): void {
  for (const name of readdirSync(from).filter(isMoved)) renameSync(join(from, name), join(to, name));
}
