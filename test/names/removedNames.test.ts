/** A name of the previous release may go only if the changelog names it. `names.test.ts` keeps today's files true. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readNewChanges, readPreviousFile, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";

/** The words by which the changelog must quote a name, and the place that tells it from its namesakes. */
type Name = readonly [quoted: string, place?: string];

const readTodaysFile = (path: string): string => readFileSync(join(import.meta.dirname, "..", "..", path), "utf8");

function listCommandsAndFlags(page: string): Name[] {
  const commands = page.split(/^## (?=cairn)/m).flatMap((section) => {
    const command = section.slice(0, section.indexOf("\n"));
    const flags = section.match(/(?<=^ {2}(?:-\w, )?)--[\w-]+/gm) ?? [];
    return [command, ...flags.map((flag) => `${command} ${flag}`)];
  });
  const aliases = page.match(/(?<=^\| `)cairn [^<`]*[^<` ]/gm) ?? [];
  return [...commands, ...aliases].map((name) => [name]);
}

/** Lists the names in the first column of a page's tables. */
function listTableNames(page: string): Name[] {
  const cells = page.match(/^\| `[^|]*/gm) ?? [];
  return cells.flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, name]) => [name]));
}

function listExports(text: string): Name[] {
  return text.split(/\n(?=\S)/).flatMap((section) => {
    const [entry, ...names] = section.trim().split(/\n {2}(?:type )?/);
    return [[entry], ...names.map((name) => [name, entry])];
  });
}

function listRoutesAndFields(json: string): Name[] {
  const { paths, components } = JSON.parse(json);
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => [`${method.toUpperCase()} ${path}`, operation]),
  );
  return [
    ...routes.flatMap(([route, { parameters = [], ...rest }]) => [
      [route],
      ...parameters.map(({ name }) => [name, ["parameters", route]]),
      ...listFields(rest, route),
    ]),
    ...Object.entries(components.schemas).flatMap(([name, schema]) => listFields(schema, name)),
  ];
}

function listFields(part: unknown, place: string): Name[] {
  if (typeof part !== "object" || part === null) return [];
  const { properties = {}, ...rest } = part;
  return [
    ...Object.entries(properties).flatMap(([name, field]) => [[name, place], ...listFields(field, `${place} ${name}`)]),
    ...Object.values(rest).flatMap((each) => listFields(each, place)),
  ];
}

test.for([
  ["commands and flags", "docs/reference/commands.md", listCommandsAndFlags],
  ["settings", "docs/reference/settings.md", listTableNames],
  ["metrics", "docs/reference/metrics.md", listTableNames],
  ["error codes", "docs/reference/errors.md", listTableNames],
  ["exports", "test/names/expected/exports.txt", listExports],
  ["routes and fields", "test/names/expected/openapi.json", listRoutesAndFields],
] as const)(
  "The changelog names the %s that the previous release has, and this one lacks",
  ([, file, list], { skip }) => {
    const why = whyNoPreviousRelease();
    if (why !== undefined) skip(why);
    const [before, today] = [list(readPreviousFile(file)), new Set(list(readTodaysFile(file)).map(String))];
    const changes = readNewChanges();
    expect(before.length).toBeGreaterThan(20);
    expect(before.filter((name) => !today.has(String(name)) && !changes.includes(`\`${name[0]}\``))).toEqual([]);
  },
);
