/** Verifies the chain of a node's URL or directory: chooses the genesis, the application and the extent of the check. */
import { join } from "node:path";
import type { Application } from "../../chain/execution/application.ts";
import { listConfigurations } from "../../chain/producers/producerSets.ts";
import { findApplicationFromArgument } from "../directory/findApplication.ts";
import { type GenesisFile, readGenesisFile, toGenesis } from "../directory/genesisFile.ts";
import { FIRST_STATE_FILE, getGenesisStatePath } from "../directory/genesisStateFile.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { findDirectoryApplication } from "./chainDirectory.ts";
import { listDamagedRanges } from "./damagedRanges.ts";
import type { LoadedBlock } from "./exportChain.ts";
import { readFirstHeight } from "./lastGoodBlock.ts";
import { createAlternatingApplication } from "./replay/blockReexecutor.ts";
import { type ReplaySink, replay } from "./replay/replay.ts";
import { withReplayStartState } from "./replay/replayStartState.ts";
import { type ChainCode, loadChainCode } from "./source/chainCode.ts";
import { type ChainSource, loadGenesis, requireSameChain } from "./source/chainSource.ts";
import { type Check, FaultFound, type OnProgress, type VerificationReport } from "./verificationReport.ts";
import { lacksInitialStateFile, verifyDirectory } from "./verifyDirectory.ts";
import { getSegmentDir, listSegments } from "../storage/archive.ts";
import { requireChainFile } from "../storage/chain/chainReader.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";

interface VerifyRequest extends Readonly<Partial<Record<"genesis" | "application" | "against" | "audit", string>>> {
  readonly where: string;
  readonly isUrl: boolean;
  readonly to: number | undefined;
  /** Opens the source. A whole directory is verified without one, because its damage belongs in the report. */
  readonly open: () => ChainSource;
}

export async function verifyChain(request: VerifyRequest, onProgress: OnProgress): Promise<VerificationReport> {
  const { where, application: module } = request;
  if (request.isUrl) {
    using source = request.open();
    const genesis = await loadGenesis(source, request.genesis);
    const code = unwrapOrFail(await loadChainCode(source, genesis, module));
    const application = withComparison(code.application, genesis, request);
    return await verifyIrreversibleBlocks(source, genesis, { ...code, application }, onProgress, request);
  }
  const file = request.genesis ?? join(where, NODE_FILES.genesis);
  const genesis = unwrapOrFail(readGenesisFile(file));
  requireChainFile(where);
  const application = withComparison(unwrapOrFail(findDirectoryApplication(where, genesis, module)), genesis, request);
  if (request.to !== undefined) {
    using source = request.open();
    return await verifyIrreversibleBlocks(source, genesis, { application }, onProgress, { ...request, genesis: file });
  }
  const first = readFirstHeight(where);
  if (first > 1) {
    requireSameChain(unwrapOrFail(readGenesisFile(join(where, NODE_FILES.genesis))), genesis, file);
    const remedy = `${where} has none below ${first}: use a node that has them all`;
    if (request.against !== undefined) throw new Failure("refused", `--against executes all blocks, and ${remedy}`);
  }
  if (request.against !== undefined && lacksInitialStateFile(where, genesis))
    throw new Failure(
      "unavailable",
      `--against executes all blocks, and ${where} lacks ${FIRST_STATE_FILE}: copy it from another node`,
    );
  const report = await verifyWithArchive(where, genesis, application, onProgress, request.audit);
  if (report.ok) return report;
  const dirs = [...listSegments(where).map((range) => getSegmentDir(where, range)), where];
  return { ...report, ...(await listDamagedRanges(dirs, genesis.chainId, onProgress)) };
}

async function verifyWithArchive(
  ...[where, genesis, application, onProgress, audit]: Parameters<typeof verifyDirectory>
): Promise<VerificationReport> {
  const report = await verifyDirectory(where, genesis, application, onProgress, audit);
  const archived = listSegments(where);
  if (!report.ok || archived.length === 0 || isResumedAudit(report)) return report;
  const checks: Check[] = [];
  for (const segment of archived.map((range) => getSegmentDir(where, range))) {
    const { fault, checks: made } = await verifyDirectory(segment, genesis, application, onProgress);
    if (fault !== undefined) return { ...report, ok: false, fault: { file: segment, ...fault } };
    checks.push(...made);
  }
  return { ...report, archived, checks: [...checks, ...report.checks] };
}

export function isResumedAudit({ checks }: VerificationReport): boolean {
  return checks.some(({ kind }) => kind === "audited");
}

/** Adds the application of `--against`, if there is one. */
function withComparison(own: Application, genesis: GenesisFile, { against, isUrl, where }: VerifyRequest): Application {
  if (against === undefined) return own;
  const other = findApplicationFromArgument(genesis, against, isUrl ? undefined : where);
  if (other.ok) return createAlternatingApplication(own, other.value);
  throw new Failure("unavailable", `--against ${other.error}`);
}

/** Verifies only the irreversible blocks, from the genesis on; the node's other stored data is not checked. */
async function verifyIrreversibleBlocks(
  source: ChainSource,
  genesis: GenesisFile,
  { application, fetchCodeForBlock }: ChainCode,
  onProgress: OnProgress,
  { where, to, audit, genesis: genesisFile }: VerifyRequest,
): Promise<VerificationReport> {
  const height = to ?? (await source.getSummary()).irreversible.height;
  const blocks = async function* (from: number): AsyncGenerator<LoadedBlock, void, undefined> {
    if (from > height) return;
    let reached = from - 1;
    for await (const { read, isIrreversible } of source.exportBlocks(from, height)) {
      if (!isIrreversible) break;
      reached++;
      const each = read();
      await fetchCodeForBlock?.(each.block);
      yield each;
    }
    if (reached < height) throw new Failure("refused", `${where} has irreversible blocks only up to ${reached}`);
  };
  const firstState = genesisFile === undefined ? undefined : getGenesisStatePath(genesisFile);
  const sink: ReplaySink = {
    async onStart({ verifier: { producerSets } }) {
      // When resuming from an `--audit` checkpoint, fetch the application code that blocks before the checkpoint
      // reference.
      for (const nextConfiguration of producerSets
        .slice(1)
        .slice(-2)
        .flatMap(({ sets }) => listConfigurations(sets)))
        await fetchCodeForBlock?.({ nextConfiguration });
    },
    onBlock: ({ verifier }) => onProgress({ ...verifier.counts, target: height }),
  };
  try {
    const onStateRead = (stateBytes: number): void => onProgress({ stateBytes });
    const options = { genesis: toGenesis(genesis), application, firstState, audit, onStateRead };
    return await withReplayStartState(options, (base) => replay(base, blocks, sink));
  } catch (error) {
    if (error instanceof FaultFound && error.report !== undefined) return error.report;
    throw error;
  }
}
