/**
 * Lists a versioned collection as of a height or a time, by walking its version counters, which cover every key that
 * ever existed.
 */
import type { FastifyReply } from "fastify";
import { toBase64Url } from "../../../base/base64url.ts";
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { collectionRoute } from "../../api/collections.ts";
import type { ParsedRequestPart } from "../../api/route.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { toDeferredVersionsKey } from "../../application/history/pendingVersions.ts";
import type { VersionPage } from "../../application/history/versionedCollection.ts";
import { toHistoryPrefixes, EntryVersions } from "../../application/history/entryVersions.ts";
import { readStateNumber, VERSION_KEY } from "../../application/indexes.ts";
import { decodeKey, isEncodedKey } from "../../application/key.ts";
import { KV_PAGE, LIST_BYTES } from "../../directory/httpLimits.ts";
import type { HttpContext } from "../context.ts";
import { createHttpError } from "../errors.ts";
import { toClientKey } from "../guards/resourceBudget.ts";
import { parseKeyParam } from "../json/receiptJson.ts";
import { findKeyWarning } from "../routes/keyWarning.ts";
import { selectKeyRange } from "../routes/orderedEntries.ts";
import { getStateHeight, createStateView } from "../routes/stateList.ts";
import { resolveMoment } from "./applicationHeights.ts";
import { readStoredVersions, readVersions, requireCollectionHistory } from "./entryVersionReader.ts";

type Query = ParsedRequestPart<typeof collectionRoute, "query">;

/** An encoded key, and its entry as JSON at the requested height or time; undefined if the key had no entry then. */
interface ReadEntry {
  readonly key: string;
  readonly text: string | undefined;
}

/**
 * Time limit for filling a page, ms. It is needed because the scan may skip any number of keys that had no entry at the
 * requested height or time.
 */
const PAGE_MS = 2_000;
const CHAIN_ID_DIGITS = 16;

/** Returns one page of a versioned collection as of a past height or time, as JSON. Throws HttpError. */
export async function listHistoricalEntries(
  context: HttpContext,
  reply: FastifyReply,
  name: string,
  query: Query,
): Promise<string> {
  const { api } = context;
  const { at, limit } = query;
  if (query.proof || query.key !== undefined || query.index !== undefined)
    throw createHttpError("INVALID_REQUEST", "height and time cannot be used with index, key or proof");
  const moment = resolveMoment(api, name, query);
  const state = createStateView(api, at);
  const readForm = (): string => `${api.chainId.slice(0, CHAIN_ID_DIGITS)}.${readStateNumber(state, VERSION_KEY)}`;
  // The cursor pins the height and the application's version, so that all pages show one state, even for a future time.
  const { form = readForm(), height: fixed = moment.height, after } = parseCursor(query.cursor);
  const { newest } = requireCollectionHistory(api, name, fixed, at);
  const range = { ...moment, height: fixed ?? newest, limit: 1, at };
  // Throws if the height or time is before the start of the history, even if no key matches.
  readStoredVersions(new EntryVersions(state, name, ""), range);

  const batches = walkKeys(state, name, { ...query, cursor: after });
  const readEntry = async (key: string): Promise<ReadEntry> => {
    // Validate the key, because the version counters are written by sandboxed code, which is not trusted.
    const page = isEncodedKey(key)
      ? await readVersions(context, reply, new EntryVersions(state, name, key), range)
      : undefined;
    return { key, text: formatEntry(key, page?.versions[0]) };
  };
  const client = toClientKey(reply.raw.req.socket.remoteAddress);
  const readBatch = () =>
    context.readers.run(client, () => {
      if (context.shutdown.hasBegun || reply.raw.destroyed) throw createHttpError("STOPPING");
      return Promise.all((batches.next().value ?? []).map(readEntry));
    });
  const { texts, last } = await fillPage(readBatch, limit, (bytes) => context.answers.reserve(reply, bytes));
  const next = last === undefined ? null : binaryStringToBase64Url(`${form} ${range.height} ${last}`);
  if (form !== readForm())
    throw createHttpError(
      "INVALID_REQUEST",
      "the chain was upgraded or recovered since this list began; list it again without a cursor",
    );
  const warning = texts.length === 0 ? findKeyWarning(state, toHistoryPrefixes(name).counts, query) : undefined;
  const rest = JSON.stringify({ height: getStateHeight(api, at), next, warning });
  return `{"entries":[${texts.join()}],${rest.slice(1)}`;
}

/** Collects entries until a page limit is reached. `last` is the last scanned key, and is absent on the final page. */
async function fillPage(
  readBatch: () => Promise<PromiseLike<ReadEntry[]>>,
  limit: number,
  hold: (bytes: number) => void,
): Promise<{ readonly texts: string[]; readonly last?: string }> {
  const texts: string[] = [];
  const endsAt = performance.now() + PAGE_MS;
  let [bytes, last] = [0, ""];
  for (let batch = await readBatch(); batch.length > 0; batch = await readBatch()) {
    for (const { key, text } of batch) {
      if (texts.length === limit || bytes >= LIST_BYTES) return { texts, last };
      last = key;
      if (text === undefined) continue;
      hold((bytes += text.length));
      texts.push(text);
    }
    if (batch.length === KV_PAGE && performance.now() > endsAt) return { texts, last };
  }
  return { texts };
}

function formatEntry(key: string, found: VersionPage["versions"][number] | undefined): string | undefined {
  if (found === undefined || found.deleted) return undefined;
  const { number: version, converted, unconverted } = found;
  return JSON.stringify({ key: decodeKey(key), value: (converted ?? found).value, version, unconverted });
}

function binaryStringToBase64Url(binary: string): string {
  return toBase64Url(fromBinaryString(binary));
}

function parseCursor(cursor: string | undefined): {
  readonly form?: string;
  readonly height?: number;
  readonly after?: string;
} {
  if (cursor === undefined) return {};
  const text = toBinaryString(parseKeyParam(cursor, "base64url", "cursor"));
  const [head, form = "", height] = /^(\S{1,40}) (\d{1,15}) /.exec(text) ?? [];
  if (head === undefined)
    throw createHttpError("INVALID_REQUEST", "cursor: must be the next of a list with height or time");
  return { form, height: Number(height), after: binaryStringToBase64Url(text.slice(head.length)) };
}

/**
 * Yields batches of a collection's encoded keys: keys with stored versions, and keys that a background migration has
 * not given a first version yet.
 */
function* walkKeys(state: StateView, name: string, query: Query): Generator<string[], void, undefined> {
  const { reverse } = query;
  const prefixes = [
    toHistoryPrefixes(name).counts,
    ...(state.get(toDeferredVersionsKey(name)) ? [toCollectionPrefix(name)] : []),
  ];
  let [start, end] = selectKeyRange("", query);
  const readKeys = (prefix: string): string[] =>
    state.range(prefix + start, prefix + end, KV_PAGE, reverse).map(({ key }) => key.slice(prefix.length));
  while (start < end) {
    const sorted = [...new Set(prefixes.flatMap(readKeys))].sort();
    const keys = (reverse ? sorted.toReversed() : sorted).slice(0, KV_PAGE);
    const last = keys.at(-1);
    if (last === undefined) return;
    yield keys;
    [start, end] = reverse ? [start, last] : [`${last}\0`, end];
  }
}
