/** The part of `/openapi.json` that describes the chain's own application: operations, queries, events and failures. */
import { SIGNED_TEXT_HEADER } from "../../chain/block/transaction.ts";
import type { ApplicationDescription } from "../../chain/execution/application.ts";
import { TEXT_SIGNATURE_RULES } from "../../chain/versions.ts";
import { IDEMPOTENCY_KEY, KEY_RULE } from "../../chain/outcomes/keyedCalls.ts";

export type Json = Record<string, unknown>;

export interface Response extends Json {
  description?: string;
  content?: Record<string, Json>;
}

export interface Operation extends Json {
  parameters?: { in: string; schema: { example?: string }; example?: string }[];
  requestBody?: { content: Record<string, Json> };
  responses: Record<string, Response>;
}

export interface OpenApiDocument extends Json {
  components?: Json & { schemas?: Json };
  paths?: Record<string, Record<string, Operation>>;
}

const JSON_TYPE = "application/json";

const SIGNING_DESCRIPTION =
  `To sign, with version ${TEXT_SIGNATURE_RULES} of the rules or later, join six lines with \\n and none at the end: ` +
  `${SIGNED_TEXT_HEADER}, the chain id, author, nonce, expiresAt in decimal digits, and operations. Hash their UTF-8 with ` +
  "SHA-256, and sign these 32 bytes with Ed25519. docs/guides/other-languages.md has the details.";

/** Schemas of `nonce` and `expiresAt`, which make a resubmission idempotent. */
const IDEMPOTENCY_SCHEMAS = {
  nonce: { type: "string", description: "32 hex digits" },
  expiresAt: { type: "integer", description: "ms since the epoch" },
};

const KEY_ELEMENT_SCHEMA = {
  type: "object",
  title: "idempotencyKey",
  description: "The last element of a signed transaction. The chain executes at most one transaction with this key.",
  properties: { [IDEMPOTENCY_KEY]: { type: "string", description: KEY_RULE } },
  required: [IDEMPOTENCY_KEY],
};

/** Replaces the generic schemas of transactions and queries by the application's own schemas. */
export function addApplicationSchemas(document: OpenApiDocument, application: ApplicationDescription): void {
  const submit = document.paths?.["/v1/transactions"]?.["post"];
  if (submit !== undefined) {
    addSubmissionSchema(document, submit, application);
    addOutcomeSchemas(document, submit, application);
    replaceOperationSchemas(document.paths);
  }
  addQueryPaths(document, application.queries);
}

/**
 * Builds one schema per name for objects such as `{"open": input}`. Each input schema becomes a component, such as
 * `operation.open`.
 */
function buildUnionVariants(document: OpenApiDocument, kind: string, schemas: Readonly<Json>) {
  return Object.entries(schemas).map(([name, schema]) => ({
    type: "object",
    title: name,
    properties: { [name]: embedSchema(document, `${kind}.${name}`, schema) },
    required: [name],
  }));
}

function anyOf(variants: readonly Json[]): Json {
  return variants.length === 0 ? { type: "object" } : { anyOf: variants };
}

function addComponent(document: OpenApiDocument, name: string, schema: Json): Json {
  ((document.components ??= {}).schemas ??= {})[name] = schema;
  return { $ref: `#/components/schemas/${name}` };
}

function addSubmissionSchema(
  document: OpenApiDocument,
  submit: Operation,
  { operations }: ApplicationDescription,
): void {
  const variants = buildUnionVariants(document, "operation", operations);
  const operation = addComponent(document, "Operation", anyOf(variants));
  const list = { type: "array", items: anyOf([operation, KEY_ELEMENT_SCHEMA]) };
  const whole = { type: "object", properties: { operations: list, ...IDEMPOTENCY_SCHEMAS }, required: ["operations"] };
  const single = variants.map((each) => ({ ...each, properties: { ...each.properties, ...IDEMPOTENCY_SCHEMAS } }));
  const signed = addComponent(document, "SignedTransaction", {
    type: "object",
    description: SIGNING_DESCRIPTION,
    properties: {
      operations: {
        type: "string",
        description: "JSON text of an Operation or an array of them, in any spelling",
        contentMediaType: JSON_TYPE,
        contentSchema: { anyOf: [operation, list] },
      },
      author: { type: "string", description: "Ed25519 public key, 64 hex digits" },
      ...IDEMPOTENCY_SCHEMAS,
      signature: { type: "string", description: "128 hex digits" },
    },
    required: ["operations", "author", "nonce", "expiresAt", "signature"],
    additionalProperties: false,
  });
  const content = submit.requestBody?.content ?? {};
  // List the single-operation schemas directly in this `anyOf`, because `cairn console` looks them up there by title.
  content[JSON_TYPE] = { schema: { anyOf: [...single, list, whole, signed] } };
  const dryRun = document.paths?.["/v1/dry-run"]?.["post"]?.requestBody;
  if (dryRun !== undefined) dryRun.content[JSON_TYPE] = content[JSON_TYPE];
  submit["description"] = `${String(submit["description"])} ${SIGNING_DESCRIPTION}`;
}

/**
 * Replaces the built-in operation schema with the application's, in every response schema that contains a transaction.
 */
function replaceOperationSchemas(part: unknown): void {
  if (typeof part !== "object" || part === null) return;
  const { payload, operations } = Object(getSchemaProperties(part)) as Json;
  if (payload === undefined || operations === undefined) return Object.values(part).forEach(replaceOperationSchemas);
  const other = { type: "object", description: "an operation that this version of the application does not accept" };
  (operations as Json)["items"] = { anyOf: [{ $ref: "#/components/schemas/Operation" }, other] };
}

function addOutcomeSchemas(
  document: OpenApiDocument,
  submit: Operation,
  { events = {}, failures = [] }: ApplicationDescription,
): void {
  const event = addComponent(document, "Event", anyOf(buildUnionVariants(document, "event", events)));
  const text = { type: "string" };
  // Allow any string as a code too, so that clients accept undeclared codes and codes that later versions add.
  const code =
    failures.length === 0
      ? text
      : { anyOf: [addComponent(document, "FailureCode", { ...text, enum: failures }), text] };
  const receipt = addComponent(document, "Receipt", {
    type: "object",
    properties: {
      ok: { type: "boolean" },
      result: { description: "what the operation returned; an array for an array of operations" },
      events: { type: "array", items: event },
      code: text,
      message: text,
      applicationCode: code,
    },
    required: ["ok"],
  });
  const answer = submit.responses["200"]?.content?.[JSON_TYPE] ?? {};
  delete answer["example"];
  getSchemaProperties(answer["schema"])["receipt"] = receipt;
  const error = getSchemaProperties(getSchemaProperties(document.components?.schemas?.["Error"])["error"]);
  error["applicationCode"] = { ...code, description: (error["applicationCode"] as Json)["description"] };
}

function getSchemaProperties(schema: unknown): Json {
  return (schema as { readonly properties: Json }).properties;
}

/** Gives each query a path, so that a generated client has a typed method for it. */
function addQueryPaths(document: OpenApiDocument, queries: Readonly<Json>): void {
  const { paths = {} } = document;
  const { get, post } = paths["/v1/query/{name}"] ?? {};
  if (get === undefined || post === undefined) return;
  const inputs = Object.entries(queries).map(
    ([name, input]) => [name, embedSchema(document, `query.${name}`, input)] as const,
  );
  get["x-queries"] = Object.fromEntries(inputs);
  for (const [name, schema] of inputs) {
    const own = {
      ...post,
      operationId: `query_${name}`,
      summary: `Runs the query ${name}`,
      parameters: post.parameters?.filter((parameter) => parameter.in !== "path") ?? [],
      requestBody: { required: true, content: { [JSON_TYPE]: { schema } } },
    };
    paths[`/v1/query/${name}`] = { post: own };
  }
}

/** Whether a schema's pattern has syntax that the regular expressions of other languages lack, such as `\p{L}` in Python. */
function hasNonPortablePattern(schema: unknown): schema is { readonly pattern: string } {
  const { pattern } = Object(schema) as Json;
  return typeof pattern === "string" && /\\[pPu]\{|\\k<|\(\?<|\[\^?\]/.test(pattern);
}

/**
 * Adds a JSON Schema and its `$defs` to the document as components, and rewrites its references, which are relative to
 * its own root.
 */
function embedSchema(document: OpenApiDocument, name: string, schema: unknown): Json {
  const { $schema: _, $defs: given, ...root } = schema as Json;
  const $defs = typeof given === "object" ? (given ?? {}) : {};
  const taken = new Set([name]);
  /** Maps each `$ref` target in the schema to its component name. */
  const components = new Map([["#", name]]);
  for (const [index, key] of Object.keys($defs).entries()) {
    const plain = `${name}.${key.replaceAll(/[^\w.-]/g, "_")}`;
    const unique = taken.has(plain) ? `${plain}_${index}` : plain;
    taken.add(unique);
    const pointer = key.replaceAll("~", "~0").replaceAll("/", "~1");
    components.set(`#/$defs/${pointer}`, unique);
  }
  const moved = (value: unknown): unknown =>
    JSON.parse(JSON.stringify(value), (member: string, part: unknown) => {
      if (hasNonPortablePattern(part)) return { ...part, pattern: undefined, "x-pattern": part.pattern };
      if (member !== "$ref" || typeof part !== "string") return part;
      const [, start = "", rest = ""] = /^(#(?:\/\$defs\/[^/]*)?)(.*)/s.exec(part) ?? [];
      const target = components.get(start);
      if (target === undefined) return part;
      return `#/components/schemas/${target}${rest}`;
    });
  const parts = [root, ...Object.values($defs)].map(moved);
  return [...components.values()].map((each, index) => addComponent(document, each, parts[index] as Json))[0] as Json;
}
