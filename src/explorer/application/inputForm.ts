/** Fields of a form for the input of a query or an operation, made from its JSON Schema. */
import { parseStrictJson } from "../../application/parseJson.ts";
import { isObject } from "../../../base/jsonGuards.ts";
import { createElement } from "../dom.ts";
import { renderLabelledControl, renderSelect } from "./controls.ts";
import { getField } from "../../client/columns.ts";

export interface JsonSchema {
  readonly type?: unknown;
  readonly enum?: readonly unknown[];
  readonly description?: string;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
}

export interface InputForm {
  readonly labels: readonly HTMLElement[];
  /** Reads the form's input. Throws an error that names any field with invalid JSON. */
  readonly read: () => unknown;
}

/**
 * Creates the form fields for a JSON Schema.
 * @param given the fields' initial values
 */
export function createInputForm(schema: JsonSchema, given: unknown): InputForm {
  const { properties, required = [] } = schema;
  if (!isObject(properties)) return createInputField("input", {}, true, given ?? {});
  const fields = Object.entries(properties).map(
    ([name, each]) =>
      [
        name,
        createInputField(name, Object(each) as JsonSchema, required.includes(name), getField(given, name)),
      ] as const,
  );
  return {
    labels: fields.flatMap(([, { labels }]) => labels),
    read: () => Object.fromEntries(fields.map(([name, { read }]) => [name, read()])),
  };
}

function createInputField(name: string, schema: JsonSchema, isRequired: boolean, given: unknown): InputForm {
  const choices = schema.type === "boolean" ? [true, false] : Array.isArray(schema.enum) ? schema.enum : undefined;
  const isText = choices === undefined && schema.type === "string";
  const isNumber = schema.type === "number" || schema.type === "integer";
  const value = isText && typeof given === "string" ? given : (JSON.stringify(given) ?? "");
  const control =
    choices === undefined
      ? Object.assign(createElement(isText || isNumber ? "input" : "textarea", ""), { value, spellcheck: false })
      : renderSelect([["", ""], ...choices.map((each) => [JSON.stringify(each), String(each)] as const)], value);
  const kind = isText || choices !== undefined ? [] : [isNumber ? "number" : "JSON"];
  const hints = [
    ...kind,
    ...(isRequired ? [] : ["optional"]),
    ...(schema.description === undefined ? [] : [schema.description]),
  ];
  const read = (): unknown => {
    if (control.value === "") return isText && isRequired ? "" : undefined;
    if (isText) return control.value;
    const json = parseStrictJson(control.value);
    if (json.ok) return json.value;
    throw new Error(isNumber ? `${name} is not a number that can be kept exactly` : `${name} ${json.error}`);
  };
  return {
    labels: [renderLabelledControl(hints.length === 0 ? name : `${name} (${hints.join(", ")})`, control)],
    read,
  };
}
