/** `cairn collections prove` saves the proof of a collection, from a node or a backup. */
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { InvalidProof } from "../../../consensus/proofs/proofReader.ts";
import { withBackupHistory } from "../../audit/collections/backupHistory.ts";
import { writeCollectionProof } from "../../audit/collections/makeProof.ts";
import {
  type ChainHistory,
  createNodeReplay,
  openNodeHistory,
  type ReportProgress,
} from "../../audit/collections/nodeHistory.ts";
import { MANIFEST_FILE } from "../../backup/backupFolder.ts";
import { openBackupSource } from "../../backup/backupSource.ts";
import { readBackup } from "../../backup/replayBackup.ts";
import { getGenesisStatePath } from "../../directory/genesisStateFile.ts";
import { loadChainCode } from "../../inspect/source/chainCode.ts";
import { loadGenesis } from "../../inspect/source/chainSource.ts";
import { disableImageCache } from "../../runtime/isolation/loadMachine.ts";
import { toPrintable } from "../../system/displayText.ts";
import { type Sink, streamToNewFile } from "../../system/streamedFile.ts";
import { openHttpBackupSource } from "../backup/httpBackupSource.ts";
import { withProgress } from "../backup/progressLine.ts";
import { createOutput, openBackupLog } from "../backup/restore.ts";
import { Failure } from "../../system/failure.ts";
import { type ExitStatus, isSystemError, throwWriteError } from "../error.ts";
import { isUrlArgument, openChainSource } from "../inspect/openChainSource.ts";
import { createStaleNodeWarner } from "../staleNodes.ts";
import { parseMomentFlags, parseSelectionFlags, printProvenCollection, requireNewFile } from "./collectionFlags.ts";
import type { Flags } from "./commands.ts";

export async function proveCommand(
  where: string,
  collection: string,
  flags: Flags["collectionsProve"],
): Promise<ExitStatus> {
  const { out } = flags;
  const [selection, moment] = [parseSelectionFlags(collection, flags), parseMomentFlags(flags)];
  requireNewFile(out);
  disableImageCache();
  const { proven, genesis } = await withProgress((show) => {
    const report: ReportProgress = (text) => show(() => text);
    return withHistory(where, flags, report, async (history) => {
      const write = (sink: Sink) => writeCollectionProof(history, selection, moment, sink, report);
      return { proven: await streamToNewFile(out, write), genesis: history.genesis };
    });
  }).catch((error: unknown) => {
    if (error instanceof InvalidProof)
      throw new Failure("refused", `${where} gives no valid proof: ${toPrintable(`${error.field} ${error.message}`)}`);
    return throwWriteError(isSystemError(error) && error.syscall === "mkdtemp" ? `${tmpdir()} (TMPDIR)` : out, error);
  });
  // The empty key is the same on every chain.
  const disclosed = proven.neighbours.filter((key) => key !== "");
  return printProvenCollection(`wrote ${out}, which proves`, proven, genesis, flags, disclosed);
}

async function withHistory<T>(
  where: string,
  flags: Flags["collectionsProve"],
  report: ReportProgress,
  use: (history: ChainHistory) => Promise<T>,
): Promise<T> {
  if (existsSync(join(where, MANIFEST_FILE)))
    return readBackup(where, flags.genesis, createOutput(), (backup) =>
      withBackupHistory(backup, openBackupLog(backup, flags), use),
    );
  const onStale = createStaleNodeWarner();
  using source = openChainSource(where, { ...flags, onStale });
  using files = await (isUrlArgument(where)
    ? openHttpBackupSource(where, flags.token, onStale)
    : openBackupSource(where));
  const genesis = await loadGenesis(source, flags.genesis);
  const code = await loadChainCode(source, genesis, flags.application);
  if (!code.ok)
    throw new Failure(
      "unavailable",
      "the node does not give the application as isolated code: name it with --application, or use a node's directory",
    );
  const chain = { genesis, code: code.value };
  const firstState = files.firstState ?? (flags.genesis && getGenesisStatePath(flags.genesis));
  return await use(
    await openNodeHistory(source, chain, createNodeReplay(source, { ...files, firstState }, chain, report)),
  );
}
