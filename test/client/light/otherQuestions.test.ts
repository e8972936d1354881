/**
 * A node without any key can still mislead with true proofs: it answers one question with the answer to another. The
 * light client refuses such an answer or returns the right result, and gets that result whenever one honest node is
 * there.
 */
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { toBase64Url } from "../../../base/base64url.ts";
import { utf8 } from "../../../base/bytes.ts";
import { checkSaved, LightClient, LightError } from "../../../src/client/light/index.ts";
import { toEntriesRange, toEntryRange } from "../../../src/client/light/verifiedStateReads.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { SHOP } from "../../fixtures/shop.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { withoutPauses } from "../virtual.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const KEYS = ["a", "ann", "anna", "bob", "eve"];
const COLLECTIONS = ["debts", "gifts"] as const;
/** The entries of the collections at the end. */
const STATE = { debts: { ann: 1, anna: 2, bob: 3 }, gifts: { a: 4, ann: 5, eve: 6 } };

let root = "";
let node: SoleNode;
/** Another chain with the same application, and other values. */
let other: SoleNode;
let kv: SoleNode;
const writes: { readonly id: string; readonly height: number }[] = [];

interface Answer {
  readonly status: number;
  readonly text: string;
}
const answers = new Map<string, Promise<Answer>>();

/** Asks a real node, once for each URL and time. @param time names a state of the chain that has passed */
function answerTo(url: string, time = "now"): Promise<Answer> {
  const name = `${time} ${url}`;
  if (!answers.has(name))
    answers.set(
      name,
      fetchAsOwner(url).then(async (answer) => ({ status: answer.status, text: await answer.text() })),
    );
  return answers.get(name) as Promise<Answer>;
}

function statePath(start: Uint8Array, end: Uint8Array, limit: number): string {
  return `/v1/proofs/state?start=${toBase64Url(start)}&end=${toBase64Url(end)}&limit=${limit}`;
}

const ENTRY_PATHS = COLLECTIONS.flatMap((name) => KEYS.map((key) => toEntryRange(name, key))).map(({ start, end }) =>
  statePath(start, end, 1),
);

beforeAll(async () => {
  root = scratchDirectory();
  node = await startSoleNode(join(root, "shop"), SHOP);
  other = await startSoleNode(join(root, "other"), SHOP);
  kv = await startSoleNode(join(root, "kv"));
  await kv.client.submit({ put: { key: "ann", value: "5000" } });
  const set = async ({ client }: SoleNode, to: "debts" | "gifts", entries: object) =>
    (await client.submit(
      await client.for(SHOP).prepare({ set: { to, entries: Object.entries(entries) } }),
    )) as (typeof writes)[number];
  await set(other, "debts", { ann: 70, eve: 80 });
  writes.push(await set(node, "debts", { ann: 90 }));
  for (const path of ENTRY_PATHS) await answerTo(node.url + path, "before");
  for (const name of COLLECTIONS) writes.push(await set(node, name, STATE[name]));
});
afterAll(async () => {
  for (const each of [node, other, kv]) await each.stop();
});

/** Gives the answer that a Byzantine node passes on for a request. */
type Forgery = (asked: URL) => Promise<Answer>;

function open(of: SoleNode, forgery: Forgery, urls: readonly string[]): Promise<LightClient> {
  const fetch = async (url: string): Promise<Response> => {
    const asked = new URL(url);
    const { status, text } = await (asked.host === "byzantine" ? forgery(asked) : answerTo(of.url + pathOf(asked)));
    return new Response(text, { status, headers: { "content-type": "application/json" } });
  };
  return LightClient.open(of.genesis, urls, { platform: { fetch, sleep: withoutPauses } });
}

const pathOf = ({ pathname, search }: URL): string => pathname + search;

/** Changes parameters of the requests for the state. */
function asking(
  of: () => SoleNode,
  changed: (asked: URLSearchParams) => Readonly<Record<string, string | null>>,
): Forgery {
  return (asked) => {
    const url = new URL(asked);
    if (url.pathname === "/v1/proofs/state")
      for (const [name, value] of Object.entries(changed(asked.searchParams)))
        if (value === null) url.searchParams.delete(name);
        else url.searchParams.set(name, value);
    return answerTo(of().url + pathOf(url));
  };
}

const collections = fc.constantFrom(...COLLECTIONS);
const keys = fc.constantFrom(...KEYS);
const limits = fc.integer({ min: 1, max: 4 });
const pages = fc.record(
  { prefix: fc.constantFrom("", "a", "ann", "z"), after: keys, limit: limits },
  { requiredKeys: ["prefix", "limit"] },
);
const bounds = fc
  .tuple(
    fc.oneof(
      fc.tuple(collections, keys).map((entry) => toEntryRange(...entry)),
      fc.tuple(collections, pages).map((page) => toEntriesRange(...page)),
    ),
    fc.constantFrom("start", "end" as const),
  )
  .map(([range, side]) => toBase64Url(range[side as "start" | "end"]));
const indexes = fc.nat(2);

const forgeries: fc.Arbitrary<Forgery> = fc.oneof(
  fc.constant(
    asking(
      () => node,
      (asked) => ({ end: asked.get("start") }),
    ),
  ),
  fc.record({ start: bounds, end: fc.option(bounds), limit: limits.map(String) }, { requiredKeys: [] }).map((changed) =>
    asking(
      () => node,
      () => changed as Record<string, string>,
    ),
  ),
  bounds.map((end) =>
    asking(
      () => node,
      () => ({ end }),
    ),
  ),
  limits.map((limit) =>
    asking(
      () => node,
      () => ({ limit: `${limit}` }),
    ),
  ),
  // An earlier state.
  fc.constant<Forgery>((asked) =>
    answerTo(node.url + pathOf(asked), ENTRY_PATHS.includes(pathOf(asked)) ? "before" : "now"),
  ),
  // Another chain, for everything or for all but the head.
  fc.boolean().map(
    (isAll): Forgery =>
      (asked) =>
        answerTo((isAll || asked.pathname !== "/v1/proofs/head" ? other : node).url + pathOf(asked)),
  ),
  // Another transaction, or the proof or the body of another block.
  fc
    .tuple(indexes, fc.constantFrom(/(?<=transactions\/)\w+/, /(?<=from=)[1-9]\d*/, /(?<=blocks\/)\d+/))
    .map(([index, part]): Forgery => (asked) => {
      const { id, height } = writes[index] as (typeof writes)[number];
      return answerTo(
        node.url + pathOf(asked).replace(part, (found) => (found.length === id.length ? id : `${height}`)),
      );
    }),
);

/** A question to a light client, and its right answer. */
type Question = readonly [ask: (light: LightClient) => Promise<unknown>, right: () => unknown];

const questions: fc.Arbitrary<Question> = fc.oneof(
  fc
    .tuple(collections, keys)
    .map(([name, key]): Question => [
      async (light) => (await light.entry(name, key)).value,
      () => (STATE[name] as Record<string, number>)[key],
    ]),
  fc.tuple(collections, pages).map(([name, page]): Question => [
    async (light) => {
      const { entries, more } = await light.entries(name, page);
      // A full page may be the last one without saying so.
      return { entries, isCut: more && entries.length < page.limit };
    },
    () => {
      const all = Object.entries(STATE[name]).filter(
        ([key]) => key.startsWith(page.prefix) && key > (page.after ?? ""),
      );
      return { entries: all.slice(0, page.limit).map(([key, value]) => ({ key, value })), isCut: false };
    },
  ]),
  indexes.map((index): Question => [
    async (light) => (await light.transaction(writes[index]?.id as string)).height,
    () => writes[index]?.height,
  ]),
  indexes.map((index): Question => [
    async (light) => {
      const { height, transactions } = await light.block(writes[index]?.height as number);
      return [height, transactions.map((bytes) => node.client.prepare(bytes).id)];
    },
    () => [writes[index]?.height, [writes[index]?.id]],
  ]),
);

describe("A node that answers with the true answer to another question", () => {
  it("A true answer to another question is refused or gives the right result, and an honest node is still asked", async () => {
    let refusals = 0;
    const property = fc.property(questions, forgeries, async ([ask, right], forgery) => {
      const alone = await ask(await open(node, forgery, ["http://byzantine"])).catch((error: unknown) => error);
      if (alone instanceof LightError && alone.code === "NOT_PROVEN") refusals++;
      else expect(alone).toEqual(right());
      expect(await ask(await open(node, forgery, ["http://byzantine", "http://honest"]))).toEqual(right());
    });
    await fc.assert(property, { numRuns: 250 });
    expect(refusals).toBeGreaterThan(30);
  });

  it.each([
    ["the empty range", (asked: URLSearchParams) => ({ end: asked.get("start") })],
    ["a range that ends before it begins", () => ({ end: toBase64Url(utf8("a")) })],
    ["a wider range", () => ({ end: null })],
    ["another key", () => ({ start: toBase64Url(utf8("bob")), end: toBase64Url(utf8("bob\0")) })],
  ])("A node cannot prove a key of the built-in application absent by %s", async (_, changed) => {
    const forgery = asking(() => kv, changed);
    await expect((await open(kv, forgery, ["http://byzantine"])).get("ann")).rejects.toMatchObject({
      code: "NOT_PROVEN",
    });
    expect(await (await open(kv, forgery, ["http://byzantine", "http://honest"])).get("ann")).toMatchObject({
      text: "5000",
    });
  });
});

describe("The newest block that a client knows", () => {
  // These tests write, so they have their own node.
  let kv: SoleNode;
  beforeAll(async () => {
    kv = await startSoleNode(join(root, "seats"));
    await kv.client.submit({ put: { key: "ann", value: "5000" } });
    return kv.stop;
  });
  const set = (value: string) => kv.client.submit({ put: { key: "seat", value } });

  it.each([
    ["a value", (light: LightClient) => light.get("seat")],
    ["a transaction", (light: LightClient, id: string) => light.transaction(id)],
  ])(
    "After a light client learns a newer block from %s, it refuses a replayed proof of an older state",
    async (_, learn) => {
      await set("free");
      let recorded: string | undefined;
      let isReplaying = false;
      const replaying = async (url: string, init: RequestInit): Promise<Response> => {
        if (!url.includes("/v1/proofs/state")) return fetch(url, init);
        recorded ??= await (await fetch(url, init)).text();
        return isReplaying ? new Response(recorded) : fetch(url, init);
      };
      const light = await LightClient.open(kv.genesis, [kv.url], { platform: { fetch: replaying } });
      expect(await light.get("seat")).toMatchObject({ text: "free" });
      await learn(light, (await set("taken")).id);
      isReplaying = true;
      await expect(light.get("seat")).rejects.toThrow(/shows the state of block \d+, \d+ is known/);
    },
  );

  it("A light client accepts an honest answer although a concurrent sync has found a newer block", async () => {
    const overtaken = async (url: string, init: RequestInit): Promise<Response> => {
      const answer = await fetch(url, init);
      if (url.includes("/v1/proofs/state")) await set("").then(() => light.sync());
      return answer;
    };
    const light: LightClient = await LightClient.open(kv.genesis, [kv.url], { platform: { fetch: overtaken } });
    expect(await light.get("ann")).toMatchObject({ text: "5000" });
  });
});

it("A malformed key is an invalid argument, and is not replaced by a similar key", async () => {
  const light = await LightClient.open(kv.genesis, [kv.url]);
  const replaced = JSON.parse(JSON.stringify(await light.get("\ufffd"))) as unknown;
  for (const asked of [
    () => light.get("\ud800"),
    () => light.entry("debts", "\ud800"),
    () => light.entries("debts", { after: ["ann"] }),
    () => checkSaved(replaced, kv.genesis, [], { key: "\ud800" }),
    () => checkSaved(replaced, kv.genesis, [], { prefix: "\ud800" }),
  ])
    await expect(asked()).rejects.toMatchObject({ name: "ClientError", code: "INVALID_ARGUMENT" });
});

it("A caller of the light client can demand a minimum height and a maximum age", async () => {
  const { height, time } = await (await LightClient.open(kv.genesis, [kv.url])).get("ann");
  const light = await LightClient.open(kv.genesis, [kv.url], { platform: { now: () => time + 5_000 } });
  expect(await light.get("ann", { minHeight: height, maxAgeMs: 5_000 })).toMatchObject({ text: "5000" });
  for (const freshness of [{ minHeight: height + 1 }, { maxAgeMs: 4_999 }])
    for (const asked of [
      () => light.get("ann", freshness),
      () => light.entry("c", "a", freshness),
      () => light.entries("c", freshness),
    ])
      await expect(asked()).rejects.toMatchObject({ code: "NOT_PROVEN" });
  await expect(light.get("ann", { maxAgeMs: Number.NaN })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
});
