/** The OpenAPI document of a gateway. It is flat and of version 3.0, which all common generators read. */
import { isObject } from "../../base/jsonGuards.ts";
import { STATUS } from "./answers.ts";
import type { GatewayChain } from "./chain.ts";

type Json = Record<string, unknown>;
type Kind = "operation" | "query" | "event";

/** The schemas of a node's own document, by names such as `operation.pay` and `operation.pay.Address`. */
export type NodeSchemas = Readonly<Json>;

const REFERENCE = "#/components/schemas/";
const SUFFIXES: Readonly<Record<Kind, string>> = { operation: "Input", query: "Query", event: "Event" };
/** The members of JSON Schema that mean the same in OpenAPI 3.0. */
const COMMON_MEMBERS = new Set(
  `title description type format enum default required nullable pattern minLength maxLength minimum maximum multipleOf
  minItems maxItems uniqueItems minProperties maxProperties`.split(/\s+/),
);

/** Reads the schemas of the code in force. Throws ClientError. */
export async function fetchNodeSchemas({ client }: GatewayChain): Promise<NodeSchemas> {
  const { components } = (await client.get("/openapi.json")) as { readonly components?: { readonly schemas?: Json } };
  return components?.schemas ?? {};
}

export function listNames(schemas: NodeSchemas, kind: Kind): string[] {
  const pattern = new RegExp(`^${kind}\\.(\\w+)$`);
  return Object.keys(schemas).flatMap((name) => pattern.exec(name)?.[1] ?? []);
}

export function buildDocument(application: string, schemas: NodeSchemas, mayCall: (name: string) => boolean): Json {
  const components: Json = { ...ANSWER_SCHEMAS };
  const convert = createConverter(schemas, components);
  const refer = (kind: Kind, name: string): Json => convert({ $ref: `${REFERENCE}${kind}.${name}` });
  const paths: Json = {};
  for (const name of listNames(schemas, "operation").filter(mayCall))
    paths[`/calls/${name}`] = { post: describeCall(`call_${name}`, "calls", refer("operation", name)) };
  const queries = listNames(schemas, "query");
  for (const name of queries) {
    const responses = describeResponses("QueryAnswer");
    const requestBody = toBody(refer("query", name));
    paths[`/queries/${name}`] = { post: { operationId: `query_${name}`, tags: ["queries"], requestBody, responses } };
  }
  for (const name of listNames(schemas, "event")) refer("event", name);
  return {
    openapi: "3.0.3",
    info: { title: application, version: "1", description: "The schemas that end in Event are the data of webhooks." },
    security: [{ token: [] }],
    paths: { ...paths, ...(queries.includes("requestStatus") && REQUEST_PATHS) },
    components: { schemas: components, securitySchemes: { token: { type: "http", scheme: "bearer" } } },
  };
}

/** Returns a function that converts a JSON Schema, and adds the node's schemas that it refers to as components. */
function createConverter(schemas: NodeSchemas, components: Json): (schema: unknown) => Json {
  const addComponent = (target: string): Json => {
    const [kind, own = "", ...inner] = target.split(".") as [Kind, ...string[]];
    const name = [own + SUFFIXES[kind], ...inner].join("_").replaceAll("-", "_");
    if (!Object.hasOwn(schemas, target)) return {};
    if (!Object.hasOwn(components, name)) {
      // The placeholder ends a schema that refers to itself.
      components[name] = {};
      components[name] = convert(schemas[target]);
    }
    return { $ref: REFERENCE + name };
  };
  const convert = (schema: unknown): Json => {
    if (!isObject(schema)) return {};
    if (typeof schema["$ref"] === "string") return addComponent(schema["$ref"].slice(REFERENCE.length));
    const { properties, additionalProperties: others, items, allOf, type } = schema;
    const variants =
      schema["anyOf"] ??
      schema["oneOf"] ??
      (Array.isArray(type) ? type.map((each: unknown) => ({ ...schema, type: each })) : undefined);
    if (Array.isArray(variants)) return joinVariants(variants.map(convert));
    if (type === "null") return { nullable: true };
    const common = Object.entries(schema).filter(
      ([name, value]) => COMMON_MEMBERS.has(name) && !(name === "required" && Object(value).length === 0),
    );
    return {
      ...Object.fromEntries(common),
      ...("const" in schema && { enum: [schema["const"]] }),
      ...toBound("minimum", "exclusiveMinimum", schema),
      ...toBound("maximum", "exclusiveMaximum", schema),
      // Generators take an integer without a format for one of 32 bits.
      ...(type === "integer" && { format: "int64" }),
      ...(type === "array" && { items: "prefixItems" in schema ? {} : convert(items) }),
      ...(isObject(properties) && {
        properties: Object.fromEntries(Object.entries(properties).map(([name, each]) => [name, convert(each)])),
      }),
      ...(others !== undefined && { additionalProperties: isObject(others) ? convert(others) : others }),
      ...(Array.isArray(allOf) && { allOf: allOf.map(convert) }),
    };
  };
  return convert;
}

/** OpenAPI 3.0 has no type `null`, but a flag beside the other types. */
function joinVariants(variants: readonly Json[]): Json {
  const others = variants.filter((each) => each["nullable"] !== true || Object.keys(each).length > 1);
  const joined =
    others.length === 1 && !("$ref" in (others[0] as Json)) ? others[0] : others.length > 0 && { anyOf: others };
  return { ...joined, ...(others.length < variants.length && { nullable: true }) };
}

function toBound(name: string, exclusive: string, schema: Readonly<Json>): Json {
  return typeof schema[exclusive] === "number" ? { [name]: schema[exclusive], [exclusive]: true } : {};
}

const toContent = (schema: Json, type = "application/json"): Json => ({ content: { [type]: { schema } } });
const toBody = (schema: Json): Json => ({ required: true, ...toContent(schema) });
const toReference = (name: string): Json => ({ $ref: REFERENCE + name });
const TEXT = { type: "string" };
const INTEGER = { type: "integer", format: "int64" };

function describeResponses(answer: string, successes: Readonly<Record<number, string>> = { 200: "The answer." }): Json {
  const description =
    "With 409 or a status from 500 on, repeat the request. With 422, its key was used for another input. Any other refusal is final.";
  const entries = Object.entries(successes).map(
    ([status, text]) => [status, { description: text, ...toContent(toReference(answer)) }] as const,
  );
  return {
    ...Object.fromEntries(entries),
    default: { description, ...toContent(toReference("Problem"), "application/problem+json") },
  };
}

function describeCall(operationId: string, tag: string, input: Json, ...parameters: readonly Json[]): Json {
  const key = { name: "Idempotency-Key", in: "header", required: true, schema: TEXT };
  const responses = describeResponses("CallAnswer", {
    [STATUS.done]: "The operation has run.",
    [STATUS.waiting]: "The operation has not run: it waits for approvals.",
    [STATUS.resultPruned]: "An earlier request has made this call, and no node has its result.",
  });
  return { operationId, tags: [tag], parameters: [...parameters, key], requestBody: toBody(input), responses };
}

const toObject = (properties: Json, ...required: readonly string[]): Json => ({ type: "object", properties, required });

/** The fields of a request that has ended without running. */
const ENDING = { reason: TEXT, isUnreleased: { type: "boolean" } };

const ANSWER_SCHEMAS = {
  CallAnswer: toObject(
    {
      status: { ...TEXT, enum: ["done", "waiting", "pruned"] },
      id: TEXT,
      height: INTEGER,
      chainId: TEXT,
      result: {},
      request: TEXT,
      missing: INTEGER,
      blockedBy: TEXT,
      warning: TEXT,
    },
    "status",
  ),
  QueryAnswer: toObject({ result: {} }, "result"),
  Problem: toObject(
    { status: INTEGER, code: TEXT, detail: TEXT, request: TEXT, ...ENDING },
    "status",
    "code",
    "detail",
  ),
  Approval: toObject({ operation: TEXT, input: {} }, "operation", "input"),
  ApprovalRequest: toObject(
    {
      request: TEXT,
      status: TEXT,
      operation: TEXT,
      input: {},
      requester: TEXT,
      missing: INTEGER,
      blockedBy: TEXT,
      ...ENDING,
    },
    "request",
    "status",
    "operation",
  ),
  ApprovalRequests: toObject(
    { requests: { type: "array", items: toReference("ApprovalRequest") }, next: TEXT },
    "requests",
  ),
};

const REQUEST_ID = { name: "request", in: "path", required: true, schema: TEXT };
const toRead = (operationId: string, answer: string, parameter: Json): Json => ({
  get: { operationId, tags: ["requests"], parameters: [parameter], responses: describeResponses(answer) },
});
const REQUEST_PATHS = {
  "/requests": toRead("listRequests", "ApprovalRequests", { name: "after", in: "query", schema: TEXT }),
  "/requests/{request}": toRead("getRequest", "ApprovalRequest", REQUEST_ID),
  "/requests/{request}/approve": {
    post: describeCall("approveRequest", "requests", toReference("Approval"), REQUEST_ID),
  },
};
