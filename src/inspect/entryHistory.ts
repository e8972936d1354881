/**
 * Traces the history of one state entry by re-executing the chain from its genesis, because nodes do not store which
 * entries a transaction changed.
 */
import { equalBytes, toBinaryString } from "../../base/bytes.ts";
import { FaultFound, formatFault } from "./verificationReport.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withReplayStartState } from "./replay/replayStartState.ts";
import { type ChainReplay, replay } from "./replay/replay.ts";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { getElement } from "../../chain/block/byteList.ts";
import type { JsonForm } from "../../chain/execution/application.ts";
import { readApproversAndDecliners } from "../application/approvalRequestSteps.ts";
import { parseAuthorName, toAuthorNameKey } from "../application/authorNames.ts";
import { toDisplayValue } from "../application/displayJson.ts";
import { EntryVersions } from "../application/history/entryVersions.ts";
import { VERSION_KEY, readStateNumber } from "../application/indexes.ts";
import { type Key, encodeKey } from "../application/key.ts";
import type { KeyRange } from "../client/light/verifiedStateReads.ts";
import { toGenesis } from "../directory/genesisFile.ts";
import { FIRST_STATE_FILE, getGenesisStatePath } from "../directory/genesisStateFile.ts";
import { toTransactionContentJson } from "../http/json/blockJson.ts";
import { loadChainCode } from "./source/chainCode.ts";
import { type ChainSource, loadGenesis } from "./source/chainSource.ts";
import { explainMissingHistory } from "./source/missingHistoryMessages.ts";
import { type Coverage, LIST_LENGTH_MAX, type SearchRange, toNextPage } from "./source/search.ts";
import { getTransactionId } from "../node/reads/chainReads.ts";
import { getTransactionJsonFormat } from "../runtime/loading/applicationByName.ts";
import { Failure } from "../system/failure.ts";

export interface CollectionEntry {
  readonly collection: string;
  readonly key: Key;
  readonly range: KeyRange;
}

type EntryChange = ReturnType<typeof toChangeJson>;

/**
 * Finds an entry's newest changes. If the chain cannot be executed here, it returns the reason and a remedy.
 * @param paths the application and the genesis file that the user has named
 */
export async function findEntryChanges(
  source: ChainSource,
  entry: CollectionEntry,
  { from = 0, to, toIndex = Infinity, limit }: SearchRange,
  paths: { readonly application?: string; readonly genesis?: string },
  onBlock: (height: number) => void,
): Promise<Result<{ readonly changes: readonly EntryChange[]; readonly next: Coverage["next"] }, string>> {
  const lacking = await explainMissingHistory(source, 1, await source.getFirstHeight());
  if (lacking !== undefined) return err(lacking);
  const genesis = await loadGenesis(source);
  const code = await loadChainCode(source, genesis, paths.application);
  if (!code.ok)
    return err("the application's code is needed: name it with --application, or inspect a node's directory");
  const beside = paths.genesis === undefined ? "" : getGenesisStatePath(paths.genesis);
  const firstState = source.directory ? join(source.directory.dir, FIRST_STATE_FILE) : beside;
  if (genesis.firstState !== undefined && !existsSync(firstState))
    return err(
      `the initial state is needed: inspect a directory that has ${FIRST_STATE_FILE}, or name its genesis with --genesis`,
    );
  const blocks = async function* () {
    for await (const { read } of to === 0 ? [] : source.exportBlocks(1, to)) {
      const { block } = read();
      onBlock(block.header.height);
      await code.value.fetchCodeForBlock?.(block);
      yield { block, certificate: undefined };
    }
  };
  const key = toBinaryString(entry.range.start);
  const changes: EntryChange[] = [];
  let length = 0;
  let omitted: EntryChange | undefined;
  let last: Uint8Array | undefined;
  const onTransaction = (replay: ChainReplay, index?: number): void => {
    const value = replay.reexecutor?.read(key);
    if (value === undefined || last === undefined ? value === last : equalBytes(value, last)) return;
    last = value;
    const { height } = replay.verifier.block.header;
    if (height < from || (height === to && (index ?? 0) > toIndex)) return;
    const shown = toChangeJson(replay, index, getTransactionJsonFormat(genesis.application.name), entry);
    changes.push(shown);
    length += JSON.stringify(shown).length;
    while (changes.length > limit || (length > LIST_LENGTH_MAX && changes[0]?.height !== shown.height)) {
      // A migration has no index by which a page could end before it, so it stays while a later change of its block does.
      if (changes[0]?.index === undefined && changes[0]?.height === changes[1]?.height && changes.length <= limit + 1)
        break;
      omitted = changes.shift();
      length -= JSON.stringify(omitted).length;
    }
  };
  await withReplayStartState({ genesis: toGenesis(genesis), application: code.value.application, firstState }, (base) =>
    replay(base, blocks, { ignoresSignatures: true, onStart: onTransaction, onTransaction }),
  ).catch((error: unknown) => {
    if (!(error instanceof FaultFound)) throw error;
    const why = formatFault(error.fault);
    throw new Failure("refused", `the chain cannot be executed again with this application: ${why}`);
  });
  const next = omitted && toNextPage(omitted, changes[0]);
  return ok({ changes: changes.reverse(), next });
}

/** @param index index of the transaction; undefined if the genesis or a migration made the change */
function toChangeJson(replay: ChainReplay, index: number | undefined, form: JsonForm, entry: CollectionEntry) {
  const read = (key: string): Uint8Array | undefined => replay.reexecutor?.read(key);
  const [{ block }, value] = [replay.verifier, read(toBinaryString(entry.range.start))];
  const { height, time } = block.header;
  const made = index !== undefined && {
    id: getTransactionId(block, index),
    index,
    transaction: toTransactionContentJson(getElement(block.transactions, index), form) as { readonly author?: string },
  };
  const by: Partial<Exclude<typeof made, false>> = made || {};
  const author = by.transaction?.author;
  const authorName = author === undefined ? undefined : parseAuthorName(read(toAuthorNameKey(author)));
  const state = { get: read, range: () => [] };
  const applicationVersion = readStateNumber(state, VERSION_KEY);
  const [version] = new EntryVersions(state, entry.collection, encodeKey(entry.key)).newestFirst({ limit: 1 });
  return {
    height,
    time,
    blockId: block.id,
    ...by,
    ...(authorName !== undefined && { authorName }),
    ...(version?.transaction === by.id && readApproversAndDecliners(version)),
    ...(applicationVersion > 1 && { applicationVersion }),
    deleted: value === undefined,
    value: value && toDisplayValue(value),
  };
}
