/** Implements `cairn inspect WHERE history KEY`, and parses arguments that identify a key or a collection entry. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fromBase64Url, toBase64Url } from "../../../base/base64url.ts";
import { toBinaryString, toHex, utf8 } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { toAuthorNameKey, parseAuthorName } from "../../application/authorNames.ts";
import { EntryVersions } from "../../application/history/entryVersions.ts";
import { readStateNumber, VERSION_KEY } from "../../application/indexes.ts";
import { encodeKey, type Key } from "../../application/key.ts";
import { getTransactionJsonFormat } from "../../runtime/loading/applicationByName.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { describeApproversAndDecliners, readApproversAndDecliners } from "../../application/approvalRequestSteps.ts";
import { toDisplayValue } from "../../application/displayJson.ts";
import { ClientError } from "../../client/errors.ts";
import { type KeyRange, toSingleKeyRange, toEntryRange } from "../../client/light/verifiedStateReads.ts";
import { findApplicationFromArgument } from "../../directory/findApplication.ts";
import { FIRST_STATE_FILE, getGenesisStatePath } from "../../directory/genesisStateFile.ts";
import { parseGenesis, toGenesis } from "../../directory/genesisFile.ts";
import { toTransactionContentJson } from "../../http/json/blockJson.ts";
import { type EntryChange, traceEntryChanges } from "../../inspect/entryHistory.ts";
import { explainMissingHistory } from "../../inspect/source/missingHistoryMessages.ts";
import { LIST_LENGTH_MAX, type SearchRange, searchBlockRange } from "../../inspect/source/search.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { loadChainCode } from "../../inspect/source/chainCode.ts";
import { toBytesJson } from "../../kv/kvJson.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { formatTable } from "../terminal.ts";
import { type InspectFlags, type KeyFlags, type RangeFlags, resolveRangeFlags } from "./inspectFlags.ts";
import { printSearchResults, showSearchProgress, formatTransactionTable } from "./inspectTransactions.ts";

/** A key of the built-in application, or an entry of a collection. */
export type StateKey = { readonly range: KeyRange } & (
  { readonly collection?: undefined; readonly key: Uint8Array } | { readonly collection: string; readonly key: Key }
);

/** Parses a key argument into a state key. Throws a usage error if the key is invalid for the chain's application. */
export async function resolveStateKey(
  source: ChainSource,
  text: string,
  { collection, encoding }: KeyFlags,
): Promise<StateKey> {
  const refuse = (why: string): never => {
    throw new CliError(EXIT.usage, why);
  };
  const { application } = await source.getSummary();
  if (application === "kv") {
    if (collection !== undefined) refuse("--collection: the built-in application has keys, and no collections");
    const key =
      (encoding === "base64url" ? fromBase64Url(text) : utf8(text)) ?? refuse(`${text} is not unpadded base64url`);
    return key.length === 0 ? refuse("a key has at least one byte") : { key, range: toSingleKeyRange(key) };
  }
  if (encoding !== undefined) refuse("--encoding is only for keys of the built-in application");
  const all = await source.listCollections();
  if (collection === undefined || !all.includes(collection))
    return refuse(
      `--collection must name a collection of ${toPrintable(application)}: ` +
        `${toPrintable(all.join(", ")) || "it has none"}`,
    );
  // A key that is not valid JSON is taken as a string.
  const json = parseStrictJson(text);
  const key = (json.ok ? json.value : text) as Key;
  try {
    return { collection, key, range: toEntryRange(collection, key) };
  } catch (error) {
    throw error instanceof ClientError ? new CliError(EXIT.usage, `${text}: ${error.message}`) : error;
  }
}

export async function inspectHistory(
  source: ChainSource,
  text: string,
  flags: RangeFlags & KeyFlags,
): Promise<ExitStatus> {
  const named = await resolveStateKey(source, text, flags);
  const range = await resolveRangeFlags(source, flags, "irreversible");
  if (named.collection !== undefined) return inspectEntryHistory(source, named, range, flags);
  const key = toBytesJson(named.key);
  const wanted = { key: toBase64Url(named.key), encoding: "base64url" } as const;
  const found = await searchBlockRange(source, wanted, range, showSearchProgress);
  const isOfKey = (operation: object): boolean =>
    JSON.stringify((Object.values(operation)[0] as { readonly key?: unknown }).key) === JSON.stringify(key);
  const answer = { key, ...found };
  return printSearchResults(source, wanted, flags, answer, () =>
    formatTransactionTable(found.transactions, (content) => ({
      ...content,
      operations: content.operations?.filter(isOfKey) ?? [],
    })),
  );
}

type CollectionEntry = Extract<StateKey, { readonly collection: string }>;

async function inspectEntryHistory(
  source: ChainSource,
  entry: CollectionEntry,
  range: SearchRange,
  flags: RangeFlags,
): Promise<ExitStatus> {
  const { collection, key } = entry;
  const text = JSON.stringify(Array.isArray(key) ? key.at(-1) : key);
  const followed = await findEntryChanges(source, entry, range, flags);
  if (!followed.ok) {
    const found = await searchBlockRange(source, { text }, range, showSearchProgress);
    const missing = `these transactions only mention ${toPrintable(text)}. The changes of the entry are unknown, because ${followed.error}`;
    const answer = { collection, key, ...found, complete: false, missing };
    return printSearchResults(source, { text }, flags, answer, () => formatTransactionTable(found.transactions));
  }
  const { changes, more } = followed.value;
  const missing = more ? undefined : await explainMissingHistory(source, range.from, 0);
  const searched = { from: (more ? changes.at(-1)?.height : range.from) ?? 0, to: range.to };
  const answer = { collection, key, changes, complete: !more && !missing, more, ...(missing && { missing }), searched };
  // Use an empty filter to list all uncommitted transactions, because any of them may change the entry.
  return printSearchResults(source, {}, flags, answer, () => {
    const noteVersion = (version: number | undefined): string =>
      version === changes[0]?.applicationVersion ? "" : ` (written by version ${version ?? 1})`;
    const rows = changes.map(({ height, id, time, transaction, authorName, value, applicationVersion, ...signers }) => [
      String(height),
      id === undefined ? (height === 0 ? "genesis" : "migration") : shortenId(id),
      formatUtcTime(time),
      toPrintable(
        describeApproversAndDecliners(signers).join("; ") || (authorName ?? shortenId(getAuthor(transaction) ?? "-")),
      ),
      value === undefined ? "deleted" : toPrintable(JSON.stringify(value)) + noteVersion(applicationVersion),
    ]);
    return rows.length === 0
      ? "none found"
      : formatTable(["HEIGHT", "TRANSACTION", "TIME", "AUTHOR", "NEW VALUE"], rows);
  });
}

type EntryChangeJson = ReturnType<typeof toChangeJson>;

/** Re-executes the chain to find an entry's newest changes. If that is impossible, returns the reason and a remedy. */
async function findEntryChanges(
  source: ChainSource,
  entry: CollectionEntry,
  { from = 0, to, limit }: SearchRange,
  flags: InspectFlags,
): Promise<Result<{ readonly changes: readonly EntryChangeJson[]; readonly more: boolean }, string>> {
  const lacking = await explainMissingHistory(source, 1, await source.getFirstHeight());
  if (lacking !== undefined) return err(lacking);
  const genesis = parseGenesis(await source.getGenesisJson());
  if (!genesis.ok) throw new CliError(EXIT.no, `the node's genesis is wrong: ${genesis.error.message}`);
  const { name } = genesis.value.application;
  const { directory } = source;
  const named =
    directory || flags.application === undefined
      ? undefined
      : findApplicationFromArgument(genesis.value, flags.application);
  if (named?.ok === false) throw new CliError(EXIT.unreachable, named.error);
  const served = directory ? undefined : await loadChainCode(source, genesis.value, named?.value);
  const own = (directory ?? served)?.application ?? named?.value;
  const application = own ? ok(own) : findApplicationFromArgument(genesis.value, undefined);
  if (!application.ok)
    return err("the application's code is needed: name it with --application, or inspect a node's directory");
  const beside = flags.genesis === undefined ? undefined : getGenesisStatePath(flags.genesis);
  const firstState = (directory ? join(directory.dir, FIRST_STATE_FILE) : beside) ?? "";
  if (genesis.value.firstState !== undefined && !existsSync(firstState))
    return err(
      `the initial state is needed: inspect a directory that has ${FIRST_STATE_FILE}, or name its genesis with ` +
        "--genesis",
    );

  const blocks = async function* () {
    for await (const { read } of to === 0 ? [] : source.exportBlocks(1, to)) {
      const { block } = read();
      if (process.stderr.isTTY && block.header.height % 500 === 0)
        process.stderr.write(`\rexecuting block ${block.header.height} of ${to}\x1b[K`);
      await served?.fetchCodeForBlock(block);
      yield block;
    }
  };
  const chain = { genesis: toGenesis(genesis.value), application: application.value, firstState, blocks: blocks() };
  const changes: EntryChangeJson[] = [];
  let [length, more] = [0, false];
  const followed = await traceEntryChanges(chain, toBinaryString(entry.range.start), (change) => {
    if (change.block.header.height < from) return;
    const shown = toChangeJson(change, name, entry);
    changes.push(shown);
    length += JSON.stringify(shown).length;
    while (changes.length > limit || (length > LIST_LENGTH_MAX && changes[0]?.height !== shown.height)) {
      length -= JSON.stringify(changes.shift()).length;
      more = true;
    }
  });
  if (process.stderr.isTTY) process.stderr.write("\r\x1b[K");
  if (followed.ok) return ok({ changes: changes.reverse(), more });
  throw new CliError(EXIT.no, `the chain cannot be executed again with this application: ${followed.error}`);
}

function getAuthor(transaction: object | undefined): string | undefined {
  return (transaction as { readonly author?: string } | undefined)?.author;
}

function toChangeJson({ block, index, value, read }: EntryChange, application: string, entry: CollectionEntry) {
  const { height, time } = block.header;
  const made = index !== undefined && {
    id: toHex(block.transactionIds.subarray(32 * index, 32 * index + 32)),
    index,
    transaction: toTransactionContentJson(getElement(block.transactions, index), getTransactionJsonFormat(application)),
  };
  const by: Partial<Exclude<typeof made, false>> = made || {};
  const author = getAuthor(by.transaction);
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
