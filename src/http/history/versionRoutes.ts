/** Routes that list an entry's versions, and the versions that a transaction wrote. */
import type { FastifyInstance, FastifyReply } from "fastify";
import { toBase64Url } from "../../../base/base64url.ts";
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import { isHexId } from "../../../base/jsonGuards.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { entryHistoryRoute, transactionChangesRoute } from "../../api/entryVersions.ts";
import { toAuthorNameKey, parseAuthorName } from "../../application/authorNames.ts";
import {
  toHistoryPrefixes,
  toTransactionPrefix,
  type Version,
  EntryVersions,
} from "../../application/history/entryVersions.ts";
import { decodeKey, encodeKey } from "../../application/key.ts";
import { LIST_BYTES } from "../../directory/httpLimits.ts";
import type { HttpContext } from "../context.ts";
import { JSON_TYPE } from "../errors.ts";
import { holdReservationsUntilDone } from "../guards/resourceBudget.ts";
import { parseKeyParam } from "../json/receiptJson.ts";
import { encodeKeyParam } from "../routes/applicationRoutes.ts";
import { findKeyWarning } from "../routes/keyWarning.ts";
import { getStateHeight, createStateView } from "../routes/stateList.ts";
import { serveRoute } from "../serve.ts";
import { findBlock, resolveMoment } from "./applicationHeights.ts";
import { readVersions, requireCollectionHistory } from "./entryVersionReader.ts";

export function addVersionRoutes(app: FastifyInstance, context: HttpContext): void {
  const { api } = context;

  const send = (reply: FastifyReply, name: string, { texts }: Page<unknown>, rest: object): FastifyReply => {
    const text = `{"${name}":[${texts.join()}],${JSON.stringify(rest).slice(1)}`;
    context.answers.reserve(reply, text.length);
    return reply.type(JSON_TYPE).send(text);
  };

  serveRoute(app, entryHistoryRoute, async ({ params: { name }, query }, reply) => {
    const { key, at, before, limit } = query;
    const range = { before, limit, ...resolveMoment(api, name, query) };
    const state = createStateView(api, at);
    const { since } = requireCollectionHistory(api, name, range.height, at);
    const height = getStateHeight(api, at);
    const versions = new EntryVersions(state, name, encodeKeyParam(key));
    const found = await holdReservationsUntilDone(reply.raw, readVersions(context, reply, versions, { ...range, at }));
    const page = buildPage(found.versions, range.limit, (version) => ({
      ...withAuthorName(version, state),
      block: findBlock(api, version.height),
    }));
    const next = page.last !== undefined && page.last.number > 1 ? page.last.number : null;
    return send(reply, "versions", page, {
      count: found.count,
      next,
      ...(since.time && { since: { height: since.height, time: since.time } }),
      height: found.height ?? height,
      warning: found.count === 0 ? findKeyWarning(state, toHistoryPrefixes(name).counts, { key }) : undefined,
    });
  });

  serveRoute(app, transactionChangesRoute, ({ params: { id }, query: { cursor, limit, at } }, reply) => {
    const state = createStateView(api, at);
    const from = cursor === undefined ? "" : `${toBinaryString(parseKeyParam(cursor, "base64url", "cursor"))}\0`;
    const rows = (api.describe()?.versioned ?? [])
      .map((collection) => ({ collection, prefix: toTransactionPrefix(collection, id) }))
      .sort((a, b) => (a.prefix < b.prefix ? -1 : 1))
      .flatMap(({ collection, prefix }) => {
        const [start, end] = [from > prefix ? from : prefix, `${prefix}\xff`];
        const found = start < end ? state.range(start, end, limit + 1) : [];
        return found.map(({ key: place }) => ({ collection, place, key: place.slice(prefix.length) }));
      });
    const page = buildPage(rows, limit, ({ collection, key }) => readBeforeAndAfterValues(state, collection, key));
    const next = page.last !== undefined && page.last !== rows.at(-1) ? page.last.place : undefined;
    const rest = {
      next: next === undefined ? null : toBase64Url(fromBinaryString(next)),
      height: getStateHeight(api, at),
    };
    return send(reply, "changes", page, rest);
  });
}

interface Page<T> {
  readonly texts: readonly string[];
  readonly last: T | undefined;
}

/** Writes items as JSON until the limit or {@link LIST_BYTES} is reached. */
function buildPage<T>(items: Iterable<T>, limit: number, jsonOf: (item: T) => unknown): Page<T> {
  const texts: string[] = [];
  let last: T | undefined;
  let bytes = 0;
  for (last of items) {
    const text = JSON.stringify(jsonOf(last));
    if (texts.push(text) === limit || (bytes += text.length) >= LIST_BYTES) break;
  }
  return { texts, last };
}

function withAuthorName(version: Version, state: StateView): object {
  const { author } = version;
  const authorName = isHexId(author) ? parseAuthorName(state.get(toAuthorNameKey(author))) : undefined;
  return { ...version, authorName };
}

/**
 * Returns an entry's value before and after one version.
 * @param versionKey the entry's encoded key, followed by the encoded version number
 */
function readBeforeAndAfterValues(state: StateView, collection: string, versionKey: string): object {
  const number = (decodeKey(versionKey) as readonly unknown[]).at(-1) as number;
  const key = versionKey.slice(0, -encodeKey(number).length);
  const versions = new EntryVersions(state, collection, key);
  const before = number > 1 ? versions.get(number - 1).value : undefined;
  const { value: after, applicationVersion } = versions.get(number);
  return { collection, key: decodeKey(key), number, before, after, applicationVersion };
}
