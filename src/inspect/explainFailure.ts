/**
 * Finds the error of a failed transaction. A receipt has only its name, so the chain is executed again up to that
 * transaction, each block by the code that was in force for it.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ok } from "../../base/result.ts";
import type { Application } from "../../chain/execution/application.ts";
import type { TransactionPlace } from "../../chain/execution/execution.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { FIRST_STATE_FILE, getGenesisStatePath } from "../directory/genesisStateFile.ts";
import { openNewestSignedSnapshot } from "../snapshot/snapshotFolder.ts";
import { readSignedOrCurrentSnapshot } from "../snapshot/takeSnapshot.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { replay, type ReplaySink } from "./replay/replay.ts";
import { withReplayStartState } from "./replay/replayStartState.ts";
import { loadChainCode } from "./source/chainCode.ts";
import { type ChainSource, loadGenesis } from "./source/chainSource.ts";
import { explainMissingHistory } from "./source/missingHistoryMessages.ts";
import { FaultFound, formatFault } from "./verificationReport.ts";

/** The application's exception, and the hash of its packed file if it has one. */
export interface Thrown {
  readonly error: unknown;
  readonly code: string | undefined;
}

/**
 * Returns what the application has thrown in a transaction; undefined if it has thrown nothing. Throws a Failure.
 * @param paths the application and the genesis file that the user has named
 */
export async function findThrownError(
  source: ChainSource,
  place: TransactionPlace,
  paths: { readonly application?: string; readonly genesis?: string },
  onBlock: (height: number) => void,
): Promise<Thrown | undefined> {
  const genesis = await loadGenesis(source);
  const code = unwrapOrFail(await loadChainCode(source, genesis, paths.application));
  const { dir } = source.directory ?? {};
  const snapshot = dir === undefined ? undefined : openNewestSignedSnapshot(dir);
  snapshot?.file.close();
  const state =
    dir !== undefined && snapshot && snapshot.signed.root.height < place.height
      ? readSignedOrCurrentSnapshot(dir)
      : undefined;
  const beside = paths.genesis === undefined ? "" : getGenesisStatePath(paths.genesis);
  const firstState = dir === undefined ? beside : join(dir, FIRST_STATE_FILE);
  if (state === undefined) {
    const lacking = await explainMissingHistory(source, 1, await source.getFirstHeight());
    if (lacking !== undefined) throw new Failure("refused", lacking);
    if (genesis.firstState !== undefined && !existsSync(firstState)) {
      const remedy = `inspect a directory that has ${FIRST_STATE_FILE}, or name its genesis with --genesis`;
      throw new Failure("refused", `the initial state is needed: ${remedy}`);
    }
  }
  const blocks = async function* (from: number) {
    for await (const { read } of source.exportBlocks(from, place.height)) {
      const { block } = read();
      onBlock(block.header.height);
      await code.fetchCodeForBlock?.(block);
      yield { block, certificate: undefined };
    }
  };
  let [latest, found]: (Thrown | undefined)[] = [];
  const application = watchExecution(code.application, (thrown) => (latest = thrown));
  const onTransaction: ReplaySink["onTransaction"] = ({ verifier }, index) => {
    if (verifier.block.header.height === place.height && index === place.index) found = latest;
    latest = undefined;
  };
  await withReplayStartState({ genesis: toGenesis(genesis), application, firstState, state }, (base) =>
    replay(base, blocks, { ignoresSignatures: true, onTransaction }),
  ).catch((error: unknown) => {
    if (!(error instanceof FaultFound)) throw error;
    throw new Failure(
      "refused",
      `the chain cannot be executed again with this application: ${formatFault(error.fault)}`,
    );
  });
  return found;
}

/** Reports the end of each execution, also for the code that the application loads for other blocks. */
function watchExecution(application: Application, onEnd: (thrown: Thrown | undefined) => void): Application {
  const execute: Application["execute"] = (...given) => {
    try {
      const receipt = application.execute(...given);
      onEnd(undefined);
      return receipt;
    } catch (error) {
      onEnd({ error, code: application.code });
      throw error;
    }
  };
  const withCode: Application["withCode"] =
    application.withCode &&
    ((...given) => {
      const loaded = application.withCode?.(...given) ?? ok(application);
      return loaded.ok ? ok(watchExecution(loaded.value, onEnd)) : loaded;
    });
  return new Proxy(application, {
    get: (target, name) => {
      if (name === "execute" || name === "withCode") return name === "execute" ? execute : withCode;
      const member: unknown = Reflect.get(target, name);
      return typeof member === "function" ? (member.bind(target) as unknown) : member;
    },
  });
}
