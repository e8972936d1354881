/** Forms that run a query or dry-run an operation. Neither changes state, so the input can be stored in the URL. */
import { indentJson } from "../../../base/indentedJson.ts";
import type { DryRunAnswer } from "../../api/dryRun.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { readVoidApproval, readWaitingRequests } from "../../application/approvalRequestSteps.ts";
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson, postJson } from "../nodeApi.ts";
import {
  type Child,
  renderDefinitionList,
  renderCollapsible,
  createElement,
  renderTime,
  renderUserText,
  type View,
} from "../dom.ts";
import { renderEvents, renderOperationLines } from "../operations.ts";
import { renderChangeTable } from "./entryChanges.ts";
import { renderNavigationForm, renderLabelledControl, withErrorFallback, renderTabs } from "./controls.ts";
import { createInputForm, type JsonSchema } from "./inputForm.ts";
import { fetchEntryValue } from "./collectionRequests.ts";
import { getField } from "../../client/columns.ts";
import { renderFullValue } from "./values.ts";

type Schemas = Readonly<Record<string, JsonSchema>>;

export async function renderCallView(asked: Readonly<Record<string, string>>): Promise<View> {
  const { components } = (await fetchJson("/openapi.json")) as { readonly components: { readonly schemas: Schemas } };
  // Lists the query or operation names, skipping nested schema definitions, whose names have a second dot.
  const listCallNames = (kind: string): string[] =>
    Object.keys(components.schemas).flatMap((each) =>
      new RegExp(`^${kind}\\.\\w+$`).test(each) ? each.slice(kind.length + 1) : [],
    );
  const kind = asked["operation"] === undefined ? "query" : "operation";
  const name = asked[kind] ?? "";
  const menu = (of: string, title: string): HTMLElement[] => [
    createElement("h3", "menu", title),
    renderTabs(title, listCallNames(of), of === kind ? name : "", (each) =>
      buildPageRoute("run", "", { [of]: each, as: asked["as"] }),
    ),
  ];
  const menus = createElement("div", "", ...menu("query", "Queries"), ...menu("operation", "Operations, as dry runs"));
  const chosen = listCallNames(kind).includes(name)
    ? await renderCallForm(kind, name, resolveSchema(components.schemas, `${kind}.${name}`), asked)
    : [
        createElement("h2", "", "Try a query or an operation"),
        createElement("p", "faint", "Choose one by its name. Nothing is signed or submitted, so nothing changes."),
      ];
  return { title: name || "Try", content: [createElement("div", "try", createElement("div", "", ...chosen), menus)] };
}

/** Returns a component schema, and follows its `$ref` if it has one. */
function resolveSchema(schemas: Schemas, name: string): JsonSchema {
  const reference = getField(schemas[name], "$ref");
  return schemas[typeof reference === "string" ? (reference.split("/").at(-1) ?? "") : name] ?? {};
}

async function renderCallForm(
  kind: string,
  name: string,
  schema: JsonSchema,
  { input, as = "" }: Readonly<Record<string, string>>,
): Promise<HTMLElement[]> {
  const given = input === undefined ? undefined : parseStrictJson(input);
  const { labels, read } = createInputForm(schema, given?.ok === true ? given.value : undefined);
  const author = Object.assign(createElement("input", ""), { value: as, spellcheck: false });
  const isQuery = kind === "query";
  const fields = isQuery
    ? labels
    : [renderLabelledControl("Run as (account or public key; empty: unsigned)", author), ...labels];
  const form = renderNavigationForm(
    "fields upright",
    [...fields, createElement("button", "", isQuery ? "Run query" : "Dry run")],
    () => buildPageRoute("run", "", { [kind]: name, input: JSON.stringify(read()), as: author.value.trim() }),
  );
  const answer = async (): Promise<HTMLElement[]> => {
    if (given === undefined) return [];
    if (!given.ok) throw new Error(`the input ${given.error}`);
    return isQuery ? runQuery(name, given.value) : executeDryRun(name, given.value, as);
  };
  return [
    createElement("h2", "", isQuery ? "Query " : "Dry run of ", name),
    form,
    createElement("div", "answer", ...(await withErrorFallback(answer()))),
  ];
}

async function runQuery(name: string, input: unknown): Promise<HTMLElement[]> {
  const { result, height } = (await postJson(`/v1/query/${name}`, input)) as {
    readonly result: unknown;
    readonly height: number;
  };
  return [
    createElement("h3", "", `Answer at block ${height}`),
    renderFullValue(result),
    renderCollapsible("As JSON", renderUserText(indentJson(result, 1))),
  ];
}

async function resolveAuthorKey(author: string): Promise<string> {
  if (author === "" || /^[0-9a-f]{64}$/.test(author)) return author;
  const account = await fetchEntryValue("namedAccounts", author).catch(() => undefined);
  const logins = (getField(account, "logins") ?? []) as readonly { readonly key: string }[];
  const [key = logins.at(-1)?.key] = (getField(account, "keys") ?? []) as readonly string[];
  if (key === undefined)
    throw new Error(`${author} is neither an account with a key, nor a public key of 64 hex digits`);
  return key;
}

async function executeDryRun(name: string, input: unknown, as: string): Promise<HTMLElement[]> {
  const author = await resolveAuthorKey(as);
  const request = buildRequestPath("/v1/dry-run" as string, { author } as never);
  const answer = (await postJson(request, { [name]: input })) as DryRunAnswer;
  const { error = readVoidApproval(answer), result, events, scheduled, steps, warning, height, changes } = answer;
  const facts: [string, Child][] = [];
  if (result !== undefined) facts.push(["result", renderFullValue(result)]);
  if (events.length > 0) facts.push(["events", createElement("div", "", ...renderEvents(answer))]);
  for (const { at, operation } of scheduled)
    facts.push([
      "schedules",
      createElement("div", "", ...renderOperationLines({ operations: [operation], payload: "" }), renderTime(at)),
    ]);
  if (warning !== undefined) facts.push(["warning", createElement("span", "warn", warning)]);
  if (steps !== null) facts.push(["steps", steps.toLocaleString()]);
  const success =
    readWaitingRequests(answer).waiting === undefined ? "It would succeed" : "It would wait for approvals";
  return [
    error === undefined
      ? createElement("h3", "", success)
      : createElement("h3", "bad", "It would fail: ", renderUserText(error.message)),
    createElement("p", "faint", `Tried after block ${height}. Nothing was submitted.`),
    renderDefinitionList(facts),
    renderChangeTable(changes),
  ];
}
