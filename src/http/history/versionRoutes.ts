/** The versions of entries, by their key or by their transaction. */
import type { FastifyInstance, FastifyReply } from "fastify";
import { toBase64Url } from "../../../base/base64url.ts";
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { entryHistoryRoute, transactionChangesRoute } from "../../api/versions.ts";
import { authorNameKey, nameIn } from "../../application/authorNames.ts";
import { transactionPrefix, type Version, Versions } from "../../application/history/versions.ts";
import { decodeKey, encodeKey } from "../../application/key.ts";
import { LIST_BYTES } from "../../directory/limits.ts";
import type { HttpContext } from "../context.ts";
import { JSON_TYPE } from "../errors.ts";
import { working } from "../guards/budget.ts";
import { keyBytes } from "../json/receiptText.ts";
import { encodedKeyOf } from "../routes/applicationRoutes.ts";
import { heightOf, viewState } from "../routes/stateList.ts";
import { serve } from "../serve.ts";
import { readVersions, requireHistory } from "./versionForms.ts";

export function addVersionRoutes(app: FastifyInstance, context: HttpContext): void {
  const { api } = context;

  const send = (reply: FastifyReply, name: string, { texts }: Page<unknown>, rest: object): FastifyReply => {
    const text = `{"${name}":[${texts.join()}],${JSON.stringify(rest).slice(1)}`;
    context.answers.hold(reply, text.length);
    return reply.type(JSON_TYPE).send(text);
  };

  serve(app, entryHistoryRoute, async ({ params: { name }, query: { key, at, ...range } }, reply) => {
    const state = viewState(api, at);
    const { since } = requireHistory(api, name, range.height, at);
    const height = heightOf(api, at);
    const versions = new Versions(state, name, encodedKeyOf(key));
    const found = await working(reply.raw, readVersions(context, reply, versions, { ...range, at }));
    const page = pageOf(found.versions, range.limit, (version) => named(version, state));
    const next = page.last !== undefined && page.last.number > 1 ? page.last.number : null;
    return send(reply, "versions", page, {
      count: found.count,
      next,
      ...(since.time && { since }),
      height: found.height ?? height,
    });
  });

  serve(app, transactionChangesRoute, ({ params: { id }, query: { cursor, limit, at } }, reply) => {
    const state = viewState(api, at);
    const from = cursor === undefined ? "" : `${toBinaryString(keyBytes(cursor, "base64url", "cursor"))}\0`;
    const rows = (api.describe()?.versioned ?? [])
      .map((collection) => ({ collection, prefix: transactionPrefix(collection, id) }))
      .sort((a, b) => (a.prefix < b.prefix ? -1 : 1))
      .flatMap(({ collection, prefix }) => {
        const [start, end] = [from > prefix ? from : prefix, `${prefix}\xff`];
        const found = start < end ? state.range(start, end, limit + 1) : [];
        return found.map(({ key: place }) => ({ collection, place, key: place.slice(prefix.length) }));
      });
    const page = pageOf(rows, limit, ({ collection, key }) => changeOf(state, collection, key));
    const next = page.last !== undefined && page.last !== rows.at(-1) ? page.last.place : undefined;
    const rest = { next: next === undefined ? null : toBase64Url(fromBinaryString(next)), height: heightOf(api, at) };
    return send(reply, "changes", page, rest);
  });
}

interface Page<T> {
  readonly texts: readonly string[];
  readonly last: T | undefined;
}

/** Writes items as JSON until the limit or {@link LIST_BYTES} is reached. */
function pageOf<T>(items: Iterable<T>, limit: number, jsonOf: (item: T) => unknown): Page<T> {
  const texts: string[] = [];
  let last: T | undefined;
  let bytes = 0;
  for (last of items) {
    const text = JSON.stringify(jsonOf(last));
    if (texts.push(text) === limit || (bytes += text.length) >= LIST_BYTES) break;
  }
  return { texts, last };
}

function named(version: Version, state: StateView): object {
  const { author } = version;
  const authorName = /^[0-9a-f]{64}$/.test(author ?? "")
    ? nameIn(state.get(authorNameKey(author as string)))
    : undefined;
  return { ...version, authorName };
}

/** @param versionKey the encoded key of an entry, and the number of a version */
function changeOf(state: StateView, collection: string, versionKey: string): object {
  const number = (decodeKey(versionKey) as readonly unknown[]).at(-1) as number;
  const key = versionKey.slice(0, -encodeKey(number).length);
  const versions = new Versions(state, collection, key);
  const before = number > 1 ? versions.get(number - 1).value : undefined;
  const { value: after, applicationVersion } = versions.get(number);
  return { collection, key: decodeKey(key), number, before, after, applicationVersion };
}
