/** Common packages give the results of Node.js in a packed application, as the manual says. */
// @module-tag release
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { loadIsolatedSource } from "../../../src/runtime/loading/isolatedSource.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { locatePackage } from "../../fixtures/samplePackages.ts";
import { BLOCK, HEAD, outcomeOf, sourceOfBodies } from "../isolation/guests.ts";
import { write } from "../sandbox/written.ts";
import { SAMPLES } from "./samples.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const dir = scratchDirectory();
// The samples have their own moment-timezone, because it must load the same copy of moment as the application does.
for (const name of ["croner", ...Object.values(SAMPLES).flatMap((samples) => samples.map((each) => each.name))]) {
  const link = join(dir, "node_modules", name);
  mkdirSync(dirname(link), { recursive: true });
  symlinkSync(locatePackage(name), link, "junction");
}

function pack(head: string, expressions: readonly string[]) {
  const source = `${HEAD}${head}\n${sourceOfBodies(expressions.map((each) => `return ${each}`))}`;
  return loadIsolatedSource({ file: join(write(dir, { "main.ts": source }), "main.ts") });
}

function runInNode(head: string, expressions: readonly string[]): string[] {
  const cwd = write(dir, {
    "clock.js": `import { mock } from "node:test"; mock.timers.enable({ apis: ["Date"], now: ${BLOCK.time} });`,
    "main.js": `${head}\nconsole.log(JSON.stringify([${expressions.join(",\n")}]));`,
  });
  const args = ["--no-warnings", "--import", "./clock.js", "main.js"];
  return JSON.parse(execFileSync(process.execPath, args, { cwd, env: { TZ: "UTC" }, encoding: "utf8" }));
}

// All packages together exceed the size of a packed file.
const { dates = [], ...others } = SAMPLES;
const isForBrowsers = ({ name }: { name: string }): boolean => name === "tweetnacl";

it.each([
  ["Packages for dates", dates],
  [
    "Other common packages",
    Object.values(others)
      .flat()
      .filter((each) => !isForBrowsers(each)),
  ],
  ["Packages that load only in their builds for browsers", Object.values(others).flat().filter(isForBrowsers)],
])("%s give the results of Node.js, and fail where the manual says so", (_, samples) => {
  const head = samples.map((each) => each.head).join("\n");
  const uses = samples.map(({ use }) => `JSON.stringify(${use})`);
  const failing = samples.flatMap(({ lacks }) => lacks?.[0] ?? []);
  const packed = pack(head, [...uses, ...failing]);
  if (!packed.ok) expect.fail(packed.error.message);
  for (const [run, result] of runInNode(head, uses).entries())
    expect.soft(outcomeOf(packed.value, { run }), samples[run]?.name).toBe(JSON.stringify({ ok: true, result }));
  for (const index of failing.keys())
    expect(outcomeOf(packed.value, { run: uses.length + index })).toMatch(/^(?:NOT_DETERMINISTIC|ASYNCHRONOUS): /);
});

it("A locale that moment would load on demand fails the call, unless the application imports it", () => {
  const findWeekStart = (locale: string): string =>
    `moment.utc("2027-01-03").locale("${locale}").startOf("week").date()`;
  const head = 'import moment from "moment-timezone"; import "moment/locale/de.js";';
  const packed = pack(head, ["fr", "de", "de-DE", "en-US"].map(findWeekStart));
  if (!packed.ok) expect.fail(packed.error.message);
  expect(outcomeOf(packed.value, { run: 0 })).toMatch(/^NOT_DETERMINISTIC: .*import "moment\/locale\/fr.js"/);
  for (const [at, result] of [28, 28, 3].entries())
    expect(outcomeOf(packed.value, { run: at + 1 })).toBe(JSON.stringify({ ok: true, result }));
  expect(pack(`${head} moment.locale("fr");`, [])).toMatchObject({
    error: { message: expect.stringContaining('import "moment/locale/fr.js"') },
  });
});

it("A package cannot hide that Intl lacks the formats of a time zone, or the week of a locale", () => {
  const packed = pack('import { DateTime } from "luxon";', [
    'DateTime.now().setZone("Etc/UTC").toISO()',
    '{ a: (() => { try { new Intl.DateTimeFormat("en-US", { timeZone: "UTC", timeZoneName: "longOffset" }); } catch {} })() }',
    'DateTime.now().setLocale("he-IL").isWeekend',
  ]);
  if (!packed.ok) expect.fail(packed.error.message);
  for (const run of [0, 1, 2]) expect.soft(outcomeOf(packed.value, { run })).toMatch(/^NOT_DETERMINISTIC: Intl/);
});

it("The guide's due date skips weekends and follows summer time, in a small part of a scheduled call's steps", () => {
  const recipe = read("docs/guides/applications.md")
    .split("```")
    .find((each) => each.includes("addBusinessDays("));
  const times = ["2026-03-20T12:00Z", "2026-07-01T22:30Z", "2026-10-17T12:00Z"];
  const packed = pack(recipe?.slice(2) ?? "", [
    `${JSON.stringify(times)}.map((time) => findDueTime(Date.parse(time)))`,
  ]);
  if (!packed.ok) expect.fail(packed.error.message);
  const result = ["2026-04-03T15:00Z", "2026-07-16T15:00Z", "2026-10-30T16:00Z"].map(Date.parse);
  expect(outcomeOf(packed.value, { run: 0 })).toBe(JSON.stringify({ ok: true, result }));
  expect(packed.value.usedSteps?.()).toBeLessThan(500_000);
  expect(pack(recipe?.slice(2).replace("Berlin", "Munich") ?? "", []).ok).toBe(false);
});

it("The guide's cron recipe follows both changes of the clocks, within the steps that it states", () => {
  const [recipe] = /^import \{ Cron \}.*?(?=^export default)/ms.exec(read("docs/guides/deadlines.md"));
  const cases = [
    ["30 2 * * *", "America/New_York", "2026-03-07T07:30Z", "2026-03-08T07:30Z"],
    ["30 1 * * *", "America/New_York", "2026-11-01T05:30Z", "2026-11-02T06:30Z"],
    ["0 9 * * MON-FRI", "Europe/Berlin", "2026-03-27T08:00Z", "2026-03-30T07:00Z"],
    ["* * * * *", "Europe/Berlin", "2026-03-29T00:59Z", "2026-03-29T01:00Z"],
    ["* * * * *", "Europe/Berlin", "2026-03-29T01:00Z", "2026-03-29T01:01Z"],
    ["* * * * *", "Europe/Berlin", "2026-10-25T00:59Z", "2026-10-25T02:00Z"],
    ["* * * * *", "Europe/Berlin", "2026-10-25T01:00Z", "2026-10-25T02:00Z"],
    ["0 17 L * *", "Europe/Berlin", "2026-09-30T15:00Z", "2026-10-31T16:00Z"],
    ["0 0 29 2 *", "Europe/Berlin", "2028-02-28T23:00Z", "2032-02-28T23:00Z"],
  ];
  const calls = [...cases, ["61 * * * *", "Europe/Berlin", "2026"], ["0 0 30 2 *", "Europe/Berlin", "2026"]].map(
    ([cron, zone, after]) => `findNextRun(${Date.parse(after)}, ${JSON.stringify({ cron, zone })})`,
  );
  const packed = pack(recipe, calls);
  if (!packed.ok) expect.fail(packed.error.message);
  for (const [run, [, , , next]] of cases.entries()) {
    expect
      .soft(outcomeOf(packed.value, { run }), calls[run])
      .toBe(JSON.stringify({ ok: true, result: Date.parse(next) }));
    expect.soft(packed.value.usedSteps?.(), calls[run]).toBeLessThan(2_000_000);
  }
  expect(outcomeOf(packed.value, { run: cases.length })).toMatch(/^BAD_CRON/);
  expect(outcomeOf(packed.value, { run: cases.length + 1 })).toBe('{"ok":true,"result":null}');
});

it("The manual lists the results of the tested packages", () => {
  const readVersion = (name: string): string =>
    JSON.parse(readFileSync(join(locatePackage(name), "package.json"), "utf8")).version;
  const writeRow = (subject: string, name: string, result: string): string =>
    `| ${subject} | \`${name}\` ${readVersion(name)} | ${result} |`;
  const rows = Object.entries(SAMPLES).flatMap(([subject, samples]) =>
    samples.map(({ name, lacks }) => writeRow(subject, name, lacks ? `same, but fails ${lacks[1]}` : "same")),
  );
  expect(read("docs/reference/packages.md")).toContain(`---|\n${rows.join("\n")}\n\n`);
});
