/** Implements `cairn inspect WHERE history KEY`, and parses arguments that identify a key or a collection entry. */
import { fromBase64Url, toBase64Url } from "../../../base/base64url.ts";
import { utf8 } from "../../../base/bytes.ts";
import { explainEmptyProof, type ProvenKeys } from "../../application/emptyAnswers.ts";
import type { Key } from "../../application/key.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { describeApproversAndDecliners } from "../../application/approvalRequestSteps.ts";
import { ClientError } from "../../client/errors.ts";
import { type KeyRange, toSingleKeyRange, toEntryRange } from "../../client/light/verifiedStateReads.ts";
import { explainMissingHistory } from "../../inspect/source/missingHistoryMessages.ts";
import { type SearchRange, searchBlockRange } from "../../inspect/source/search.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { toBytesJson } from "../../kv/kvJson.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { formatTable, printError } from "../terminal.ts";
import { type KeyFlags, type RangeFlags, resolveRangeFlags } from "./inspectFlags.ts";
import { printSearchResults, showSearchProgress, formatTransactionTable } from "./inspectTransactions.ts";
import { type CollectionEntry, findEntryChanges } from "../../inspect/entryHistory.ts";

/** A key of the built-in application, or an entry of a collection. */
export type StateKey =
  | CollectionEntry
  | { readonly range: KeyRange; readonly collection?: undefined; readonly key: Uint8Array };

/** Parses a key argument into a state key. Throws a usage error if the key is invalid for the chain's application. */
export async function resolveStateKey(
  source: ChainSource,
  text: string,
  { collection, encoding }: KeyFlags,
): Promise<StateKey> {
  const refuse = (why: string): never => {
    throw new Failure("invalid", why);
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
    throw error instanceof ClientError ? new Failure("invalid", `${text}: ${error.message}`) : error;
  }
}

/** Warns if the proof of an entry's absence shows that its key has another form than the stored keys. */
export function warnOfKeyForm(proof: unknown): void {
  const warning = explainEmptyProof(proof as ProvenKeys, { isNameKnown: true, quote: "'" });
  if (warning !== undefined) printError(`warning: ${toPrintable(warning)}`);
}

/** Does the same for an entry without changes. The warning is only a hint, so a source without proofs gives none. */
async function checkKeyForm(source: ChainSource, { range }: CollectionEntry): Promise<void> {
  const proof = await source.getProof({ kind: "key", range }).catch(() => undefined);
  if (proof !== undefined) warnOfKeyForm(proof);
}

export async function inspectHistory(
  source: ChainSource,
  text: string,
  flags: RangeFlags & KeyFlags,
): Promise<ExitStatus> {
  const named = await resolveStateKey(source, text, flags);
  const range = await resolveRangeFlags(source, flags, "irreversible", true);
  if (named.collection !== undefined) return inspectEntryHistory(source, named, range, flags);
  const key = toBytesJson(named.key);
  const wanted = { key: toBase64Url(named.key), encoding: "base64url" } as const;
  const found = await searchBlockRange(source, wanted, range, showSearchProgress);
  const isOfKey = (operation: object): boolean =>
    JSON.stringify((Object.values(operation)[0] as { readonly key?: unknown }).key) === JSON.stringify(key);
  const answer = { key, ...found };
  return printSearchResults(source, wanted, flags, answer, (requests) =>
    formatTransactionTable(found.transactions, requests, (content) => ({
      ...content,
      operations: content.operations?.filter(isOfKey) ?? [],
    })),
  );
}

async function inspectEntryHistory(
  source: ChainSource,
  entry: CollectionEntry,
  range: SearchRange,
  flags: RangeFlags,
): Promise<ExitStatus> {
  const { collection, key } = entry;
  const text = JSON.stringify(Array.isArray(key) ? key.at(-1) : key);
  const followed = await findEntryChanges(source, entry, range, flags, (height) => {
    if (process.stderr.isTTY && height % 500 === 0)
      process.stderr.write(`\rexecuting block ${height} of ${range.to}\x1b[K`);
  }).finally(() => showSearchProgress(undefined));
  if (!followed.ok || followed.value.changes.length === 0) await checkKeyForm(source, entry);
  if (!followed.ok) {
    const found = await searchBlockRange(source, { text }, range, showSearchProgress);
    const missing = `these transactions only mention ${toPrintable(text)}. The changes of the entry are unknown, because ${followed.error}`;
    const answer = { collection, key, ...found, complete: false, missing };
    return printSearchResults(source, { text }, flags, answer, (requests) =>
      formatTransactionTable(found.transactions, requests),
    );
  }
  const { changes, next } = followed.value;
  const more = next !== undefined;
  const missing = more ? undefined : await explainMissingHistory(source, range.from, 0);
  const searched = { from: (more ? changes.at(-1)?.height : range.from) ?? 0, to: range.to };
  const answer = {
    collection,
    key,
    changes,
    complete: !more && !missing,
    more,
    ...(next && { next }),
    ...(missing && { missing }),
    searched,
  };
  // Use an empty filter to list all uncommitted transactions, because any of them may change the entry.
  return printSearchResults(source, {}, flags, answer, () => {
    const noteVersion = (version: number | undefined): string =>
      version === changes[0]?.applicationVersion ? "" : ` (written by version ${version ?? 1})`;
    const rows = changes.map(({ height, id, time, transaction, authorName, value, applicationVersion, ...signers }) => [
      String(height),
      id === undefined ? (height === 0 ? "genesis" : "migration") : shortenId(id),
      formatUtcTime(time),
      toPrintable(
        describeApproversAndDecliners(signers).join("; ") || (authorName ?? shortenId(transaction?.author ?? "-")),
      ),
      value === undefined ? "deleted" : toPrintable(JSON.stringify(value)) + noteVersion(applicationVersion),
    ]);
    return rows.length === 0
      ? "none found"
      : formatTable(["HEIGHT", "TRANSACTION", "TIME", "AUTHOR", "NEW VALUE"], rows);
  });
}
