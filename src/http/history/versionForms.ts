/** Adds to stored versions their values in the present form, which only the application can compute. */
import type { FastifyReply } from "fastify";
import { HISTORY_QUERY, type VersionPage } from "../../application/history/versionedCollection.ts";
import type { VersionRange, Versions } from "../../application/history/versions.ts";
import { decodeKey } from "../../application/key.ts";
import { LIST_BYTES } from "../../directory/limits.ts";
import type { HttpContext } from "../context.ts";
import { HttpError } from "../errors.ts";
import { working } from "../guards/budget.ts";
import { refusalOf } from "../json/queryJson.ts";
import { runCall } from "../routes/queryRoutes.ts";
import type { At } from "../routes/stateList.ts";

/** Asks the application for a page, in as many queries as that takes. Gives undefined if its library lacks the query. */
export async function askVersions(
  context: HttpContext,
  reply: FastifyReply,
  { collection, key }: Versions,
  { at, ...range }: VersionRange & { readonly limit: number; readonly at: At },
): Promise<(VersionPage & { readonly height: number }) | undefined> {
  const versions: VersionPage["versions"][number][] = [];
  let first: { count: number; height: number } | undefined;
  for (let { before } = range, length = 0; ;) {
    const input = { ...range, collection, key: decodeKey(key), before, limit: range.limit - versions.length };
    const { json, height } = await working(reply.raw, runCall(context, reply, { name: HISTORY_QUERY, input }, at));
    if (!json.ok && json.error.code === "UNKNOWN_QUERY") return undefined;
    if (!json.ok) throw new HttpError({ statusCode: 400, ...refusalOf(json.error) });
    const page = JSON.parse(json.value as string) as VersionPage;
    first ??= { count: page.count, height };
    versions.push(...page.versions);
    length += (json.value as string).length;
    before = page.versions.at(-1)?.number ?? 0;
    if (before <= 1 || versions.length >= range.limit || length >= LIST_BYTES) return { versions, ...first };
  }
}

const PACK_AGAIN =
  "the chain's code cannot convert it; pack the application again with this release, and propose the file";

/** Marks the values before the last upgrade that has changed the entry, or that has found it deleted. */
export function markOldForms(
  page: VersionPage["versions"],
  versions: Versions,
  present: number,
): VersionPage["versions"] {
  const last = findLastOldForm(versions, present);
  return page.map((each) => (each.number > last || each.deleted ? each : { ...each, unconverted: PACK_AGAIN }));
}

function findLastOldForm(versions: Versions, present: number): number {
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
