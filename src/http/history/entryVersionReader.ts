/** Reads an entry's stored versions, and has the application convert older values to its current format. */
import type { FastifyReply } from "fastify";
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { toDeferredVersionsKey } from "../../application/history/pendingVersions.ts";
import { HISTORY_QUERY, type VersionPage } from "../../application/history/versionedCollection.ts";
import {
  type HistoryStart,
  readHistoryStart,
  type Version,
  type StoredRange,
  type EntryVersions,
} from "../../application/history/entryVersions.ts";
import { readStateNumber, VERSION_KEY } from "../../application/indexes.ts";
import { decodeKey } from "../../application/key.ts";
import { LIST_BYTES } from "../../directory/httpLimits.ts";
import type { HttpContext } from "../context.ts";
import { HttpError, createHttpError } from "../errors.ts";
import { toRefusalJson } from "../json/queryJson.ts";
import { runQueryOrDryRun } from "../routes/queryRoutes.ts";
import { type StateSelector, getStateHeight, createStateView } from "../routes/stateList.ts";

/**
 * Returns the start of a collection's history and the newest readable height. Throws HttpError if the collection has no
 * history or `height`, as operations count it, is too high.
 */
export function requireCollectionHistory(
  api: HttpContext["api"],
  name: string,
  height: number | undefined,
  at: StateSelector,
): { readonly since: HistoryStart; readonly newest: number } {
  const versioned = api.describe()?.versioned ?? [];
  const since = versioned.includes(name) ? readHistoryStart(createStateView(api, at), name) : undefined;
  if (since === undefined) {
    const others = versioned.filter((each) => each !== name).join(", ") || "none";
    throw createHttpError("NO_HISTORY", `${name} keeps no history; collections that do: ${others}`);
  }
  const block = getStateHeight(api, at);
  const newest = block + (api.genesis.continues?.applicationHeight ?? 0);
  if ((height ?? 0) > newest) throw createHttpError("BEHIND", `height: this node has the state up to block ${block}`);
  return { since, newest };
}

/**
 * Reads a page of an entry's versions. If the application's history query converted old values, `height` is the height
 * at which that query ran.
 */
export async function readVersions(
  context: HttpContext,
  reply: FastifyReply,
  versions: EntryVersions,
  range: StoredRange & { readonly limit: number; readonly at: StateSelector },
): Promise<VersionPage & { readonly height?: number }> {
  const state = createStateView(context.api, range.at);
  const present = readStateNumber(state, VERSION_KEY);
  const [stored, count] = [readStoredVersions(versions, range), versions.count()];
  const mayDiffer =
    state.get(toDeferredVersionsKey(versions.collection)) ||
    stored.some(({ applicationVersion = 1 }) => applicationVersion < present);
  if (!mayDiffer) return { versions: stored, count };
  const marked = { versions: markUnmigratedVersions(stored, versions, present), count };
  return (await queryVersions(context, reply, versions, range)) ?? marked;
}

/** Reads an entry's versions as they are stored. Throws HttpError for a height or time outside the history. */
export function readStoredVersions(versions: EntryVersions, range: StoredRange): readonly Version[] {
  const stored: Version[] = [];
  let length = 0;
  try {
    for (const each of versions.newestFirst(range)) {
      stored.push(each);
      if ((length += JSON.stringify(each).length) >= LIST_BYTES) break;
    }
  } catch (error) {
    if (!(error instanceof TransactionFailed)) throw error;
    throw createHttpError(error.code === "NO_HISTORY" ? error.code : "BEFORE_HISTORY", error.message);
  }
  return stored;
}

/** Fills a page by repeating the application's history query. Returns undefined if the application lacks that query. */
async function queryVersions(
  context: HttpContext,
  reply: FastifyReply,
  { collection, key }: EntryVersions,
  { at, ...range }: StoredRange & { readonly limit: number; readonly at: StateSelector },
): Promise<(VersionPage & { readonly height: number }) | undefined> {
  const versions: VersionPage["versions"][number][] = [];
  let first: { count: number; height: number } | undefined;
  for (let { before } = range, length = 0; ;) {
    const input = { ...range, collection, key: decodeKey(key), before, limit: range.limit - versions.length };
    const { json, height } = await runQueryOrDryRun(context, reply, { name: HISTORY_QUERY, input }, at);
    if (!json.ok && json.error.code === "UNKNOWN_QUERY") return undefined;
    if (!json.ok) throw new HttpError({ statusCode: 400, ...toRefusalJson(json.error) });
    const page = JSON.parse(json.value as string) as VersionPage;
    first ??= { count: page.count, height };
    versions.push(...page.versions);
    length += (json.value as string).length;
    before = page.versions.at(-1)?.number ?? 0;
    if (before <= 1 || versions.length >= range.limit || length >= LIST_BYTES) return { versions, ...first };
  }
}

const REPACK_ADVICE =
  "the chain's code cannot convert it; pack the application again with this release, and propose the file";

/**
 * Flags the versions that may be in an outdated format: all versions before the last upgrade that migrated the entry or
 * found it deleted.
 */
export function markUnmigratedVersions(
  page: VersionPage["versions"],
  versions: EntryVersions,
  present: number,
): VersionPage["versions"] {
  const last = findLastUnmigratedVersion(versions, present);
  return page.map((each) => (each.number > last || each.deleted ? each : { ...each, unconverted: REPACK_ADVICE }));
}

function findLastUnmigratedVersion(versions: EntryVersions, present: number): number {
  const count = versions.count();
  for (let upgrade = present, last = count; ;) {
    const bound = upgrade;
    last = versions.findLast(last, ({ applicationVersion = 1 }) => applicationVersion >= bound);
    if (last === 0) return 0;
    const { deleted, applicationVersion = 1 } = versions.get(last);
    if (deleted || (last < count && versions.get(last + 1).transaction === undefined)) return last;
    upgrade = applicationVersion;
  }
}
