/** Forms that run a query, or an operation as a dry run. Neither changes anything, so the address holds the input. */
import { indentJson } from "../../../base/indentedJson.ts";
import type { DryRunAnswer } from "../../api/dryRun.ts";
import { parseJson } from "../../application/parseJson.ts";
import { waitingIn } from "../../application/requestSteps.ts";
import { addressOf, requestOf } from "../address.ts";
import { ask, post } from "../answers.ts";
import { type Child, definitionList, details, element, timeText, userText, type View } from "../dom.ts";
import { eventLines, operationLines } from "../operations.ts";
import { changeTable } from "./changes.ts";
import { formTo, labelled, orError, tabs } from "./controls.ts";
import { inputForm, type JsonSchema } from "./inputForm.ts";
import { askValue } from "./state.ts";
import { fieldOf, fullValue } from "./values.ts";

type Schemas = Readonly<Record<string, JsonSchema>>;

export async function runView(asked: Readonly<Record<string, string>>): Promise<View> {
  const { components } = (await ask("/openapi.json")) as { readonly components: { readonly schemas: Schemas } };
  // The names of definitions within a schema have a second dot.
  const namesOf = (kind: string): string[] =>
    Object.keys(components.schemas).flatMap((each) =>
      new RegExp(`^${kind}\\.\\w+$`).test(each) ? each.slice(kind.length + 1) : [],
    );
  const kind = asked["operation"] === undefined ? "query" : "operation";
  const name = asked[kind] ?? "";
  const menu = (of: string, title: string): HTMLElement[] => [
    element("h3", "menu", title),
    tabs(namesOf(of), of === kind ? name : "", (each) => addressOf("run", "", { [of]: each, as: asked["as"] })),
  ];
  const menus = element("div", "", ...menu("query", "Queries"), ...menu("operation", "Operations, as dry runs"));
  const chosen = namesOf(kind).includes(name)
    ? await call(kind, name, resolved(components.schemas, `${kind}.${name}`), asked)
    : [
        element("h2", "", "Try a query or an operation"),
        element("p", "faint", "Choose one by its name. Nothing is signed or submitted, so nothing changes."),
      ];
  return { title: name || "Try", content: [element("div", "try", element("div", "", ...chosen), menus)] };
}

/** Returns a component schema, and follows its `$ref` if it has one. */
function resolved(schemas: Schemas, name: string): JsonSchema {
  const reference = fieldOf(schemas[name], "$ref");
  return schemas[typeof reference === "string" ? (reference.split("/").at(-1) ?? "") : name] ?? {};
}

async function call(
  kind: string,
  name: string,
  schema: JsonSchema,
  { input, as = "" }: Readonly<Record<string, string>>,
): Promise<HTMLElement[]> {
  const given = input === undefined ? undefined : parseJson(input);
  const { labels, read } = inputForm(schema, given?.ok === true ? given.value : undefined);
  const author = Object.assign(element("input", ""), { value: as, spellcheck: false });
  const isQuery = kind === "query";
  const fields = isQuery ? labels : [labelled("Run as (account or public key; empty: unsigned)", author), ...labels];
  const form = formTo("fields upright", [...fields, element("button", "", isQuery ? "Run query" : "Dry run")], () =>
    addressOf("run", "", { [kind]: name, input: JSON.stringify(read()), as: author.value.trim() }),
  );
  const answer = async (): Promise<HTMLElement[]> => {
    if (given === undefined) return [];
    if (!given.ok) throw new Error(`the input ${given.error}`);
    return isQuery ? query(name, given.value) : dryRun(name, given.value, as);
  };
  return [
    element("h2", "", isQuery ? "Query " : "Dry run of ", name),
    form,
    element("div", "answer", ...(await orError(answer()))),
  ];
}

async function query(name: string, input: unknown): Promise<HTMLElement[]> {
  const { result, height } = (await post(`/v1/query/${name}`, input)) as {
    readonly result: unknown;
    readonly height: number;
  };
  return [
    element("h3", "", `Answer at block ${height}`),
    fullValue(result),
    details("As JSON", userText(indentJson(result, 1))),
  ];
}

async function keyOf(author: string): Promise<string> {
  if (author === "" || /^[0-9a-f]{64}$/.test(author)) return author;
  const [key] = (fieldOf(await askValue("namedAccounts", author).catch(() => undefined), "keys") ??
    []) as readonly string[];
  if (key === undefined)
    throw new Error(`${author} is neither an account with a key, nor a public key of 64 hex digits`);
  return key;
}

async function dryRun(name: string, input: unknown, as: string): Promise<HTMLElement[]> {
  const author = await keyOf(as);
  const request = requestOf("/v1/dry-run" as string, { author } as never);
  const answer = (await post(request, { [name]: input })) as DryRunAnswer;
  const { error, result, events, scheduled, steps, warning, height, changes } = answer;
  const facts: [string, Child][] = [];
  if (result !== undefined) facts.push(["result", fullValue(result)]);
  if (events.length > 0) facts.push(["events", element("div", "", ...eventLines(answer))]);
  for (const { at, operation } of scheduled)
    facts.push([
      "schedules",
      element("div", "", ...operationLines({ operations: [operation], payload: "" }), timeText(at)),
    ]);
  if (warning !== undefined) facts.push(["warning", element("span", "warn", warning)]);
  if (steps !== null) facts.push(["steps", steps.toLocaleString()]);
  const success = waitingIn(answer).waiting === undefined ? "It would succeed" : "It would wait for approvals";
  return [
    error === undefined ? element("h3", "", success) : element("h3", "bad", "It would fail: ", userText(error.message)),
    element("p", "faint", `Tried after block ${height}. Nothing was submitted.`),
    definitionList(facts),
    changeTable(changes),
  ];
}
