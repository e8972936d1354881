/** `Date` gives an application the time of its call, and nothing depends on a time that the chain does not have. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import type { Application } from "../../../chain/execution/application.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { loadIsolatedSource } from "../../../src/runtime/loading/isolatedSource.ts";
import { loadApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { write } from "../sandbox/written.ts";
import { BLOCK, HEAD, newState, outcomeOf, QUERY } from "./guests.ts";

const LIBRARY = new URL("../../../src/application/index.ts", import.meta.url).href;
const folder = write(scratchDirectory(), {
  "node_modules/dates/package.json": '{"name":"dates","version":"1.0.0","type":"module","main":"index.js"}',
  "node_modules/dates/index.js": `const { now } = Date;
    export const read = () => [now(), +new Date()];
    export function parse(year) { const today = new Date(); return year ?? today.getFullYear(); }`,
  "main.js": `${HEAD.replace("cairn-ledger/application", LIBRARY)}import { parse, read } from "dates";
    const future = { "~standard": { validate: (value) => value > Date.now() ? { value } : { issues: [{ message: "past" }] } } };
    let first;
    const stamped = { "~standard": { validate: () => ({ value: (first ??= Date.now()) }) } };
    const times = () => [Date.now(), +new Date(), ...read()];
    export default application("odd", { rows: collection(), years: collection().index("year", ({ year }) => parse(year)) })
      .genesis(any, (year, { rows }) => rows.set("a", year ? (rows.get("a") ?? 0) + parse(year.given) : Date.now()))
      .operation("times", any, times).query("times", any, times).query("get", any, (key, { rows }) => rows.get(key))
      .operation("plan", future, () => {}).operation("stamp", stamped, (time) => time)
      .operation("index", any, (row, { years }) => (years.set("a", row), Date.now()))
      .operation("put", any, (row, { rows }) => rows.set("a", row))
      .operation("zone", any, (timeZone) => { try { new Date().toLocaleString("en-US", { timeZone }); } catch {} })
      .operation("format", any, (given) => (1).toLocaleString(...given))
      .nextVersion({}, { rows: (row) => ((row.year = parse(row.year) + 1), row) })
      .setUp(({ rows }) => rows.set("migrated", Date.now()));`,
});
const [isolated, trusted] = [
  loadIsolatedSource({ file: join(folder, "main.js") }),
  loadApplication("./main.js", folder),
].map((loaded) => (loaded.ok ? loaded.value : expect.fail(JSON.stringify(loaded.error)))) as [Application, Application];
const receipt = (result: unknown): string => JSON.stringify({ ok: true, result });

describe.each([
  ["isolated code", isolated],
  ["trusted code", trusted],
])("%s", (_, application) => {
  it("An operation and its packages get the block's time, and a query gets the present time", () => {
    expect(outcomeOf(application, { times: 0 })).toBe(receipt(Array(4).fill(BLOCK.time)));
    expect(application.ask?.("times", 0, newState(), QUERY)).toEqual({ ok: true, value: Array(4).fill(QUERY.now) });
  });

  it("A scheduled call gets the time of its block", () => {
    const given = application.execute(encodePayload({ times: 0 }), newState(), {
      ...BLOCK,
      time: 99,
      isScheduled: true,
    });
    expect(new TextDecoder().decode(given)).toBe(receipt(Array(4).fill(99)));
  });

  it("A query that ignores the clock does not read the time, so its answer can be reused", () => {
    const context = Object.defineProperty({ ...QUERY }, "now", { get: () => expect.fail("it reads the time") });
    expect(application.ask?.("get", "a", newState(), context).ok).toBe(true);
  });

  it("A schema gets the time of its check, and keeps none from the warm-up", () => {
    const check = (time: number) => application.check(encodePayload({ plan: 50 }), newState(), 1, RULES_VERSION, time);
    expect([check(49).ok, check(50).ok]).toEqual([true, false]);
    expect(outcomeOf(application, { stamp: 0 })).toBe(receipt(BLOCK.time));
  });

  it("An index may read the clock, and fails if it depends on it", () => {
    expect(outcomeOf(application, { index: { year: 2020 } })).toBe(receipt(BLOCK.time));
    expect(outcomeOf(application, { index: {} })).toMatch(/^NOT_DETERMINISTIC: an index/);
  });

  it("A migration has a time, on which its conversions must not depend", () => {
    const migrate = (row: object) => {
      const state = newState();
      outcomeOf(application, { put: row }, state);
      const steps = application.prepare?.(state, 2, RULES_VERSION, { height: 8, time: 77 });
      while (steps?.next().done === false);
      return ["a", "migrated"].map((key) => application.ask?.("get", key, state, { ...QUERY, version: 2 }));
    };
    expect(migrate({ year: 2020 })).toMatchObject([{ value: { year: 2021 } }, { value: 77 }]);
    expect(() => migrate({})).toThrow("depends on the clock");
  });

  it("In the genesis, only packages may read the clock", () => {
    const state = newState();
    application.initialize({ given: 2020 }, state, 1);
    expect(application.ask?.("get", "a", state, QUERY)).toEqual({ ok: true, value: 2020 });
    expect(() => application.initialize(null, newState(), 1)).toThrow(/no time|differs among nodes/);
  });
});

it("An isolated genesis fails if it depends on the time that a package reads", () => {
  expect(() => isolated.initialize({}, newState(), 1)).toThrow("the initial state depends on the clock");
});

it.each([4, 6])("Trusted code has no clock under version %i of the rules", (rules) => {
  expect(() => trusted.execute(encodePayload({ times: 0 }), newState(), { ...BLOCK, rules })).toThrow(
    "Date.now() differs among nodes",
  );
});

it("A time zone fails the call even if the code catches the error, and no locale or option is ignored", () => {
  expect(outcomeOf(isolated, { zone: "Europe/Berlin" })).toMatch(/^NOT_DETERMINISTIC: .*Berlin.*moment-timezone/);
  expect(outcomeOf(isolated, { zone: "UTC" })).toBe(receipt(undefined));
  for (const format of [["de-DE"], ["en", { minimumFractionDigits: 2 }]])
    expect(outcomeOf(isolated, { format })).toBe("RangeError");
});
