import { Validator } from "@seriousme/openapi-schema-validator";
import { beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import { application, event } from "../../src/application/index.ts";
import { ContractDocument } from "../contract/document.ts";
import { appOf, FakeNode, testGenesis } from "./fakeNode.ts";

let contract: ContractDocument;
/** The operations of the built-in application and of all others. */
let operations: ContractDocument["operations"];

beforeAll(async () => {
  contract = new ContractDocument((await (await appOf(new FakeNode())).inject("/openapi.json")).json());
  const own = await appOf(new FakeNode(testGenesis({ application: { name: "parts" } })));
  operations = [...contract.operations, ...new ContractDocument((await own.inject("/openapi.json")).json()).operations];
});

describe("The OpenAPI document", () => {
  test("Every operation has a unique name and a summary, and each parameter has a valid example", () => {
    for (const { method, path, summary, operationId, parameters } of operations) {
      expect([summary, operationId], `${method} ${path}`).toEqual([expect.any(String), expect.any(String)]);
      for (const { name, example, schema } of parameters) {
        expect(example, `${path} ${name}`).toEqual(expect.any(String));
        expect(contract.fault(schema, example), `${path} ${name}`).toBeUndefined();
      }
    }
    const ids = new Map(operations.map(({ method, path, operationId }) => [`${method} ${path}`, operationId]));
    expect([...new Set(ids.values())]).toEqual([...ids.values()]);
  });

  test("Every body and every answer has an example that is valid by its schema", () => {
    for (const { method, path, requestBody, responses } of operations) {
      for (const [where, { content = {} }] of [["body", requestBody ?? {}] as const, ...Object.entries(responses)]) {
        for (const [type, { schema, example, examples }] of Object.entries(content)) {
          if (type === "application/octet-stream") continue;
          const at = `${method} ${path} ${where} ${type}`;
          const values = example === undefined ? Object.values(examples ?? {}).map(({ value }) => value) : [example];
          expect(values.length, at).toBeGreaterThan(0);
          for (const value of values) expect(contract.fault(schema ?? {}, value), at).toBeUndefined();
        }
      }
    }
  });

  test("The schema checker of the OpenAPI tests finds stray, missing and wrong fields", () => {
    const status = contract.operations.find(({ path }) => path === "/v1/status");
    const { schema = {}, example } = status?.responses["200"]?.content?.["application/json"] ?? {};
    const valid = example as { readonly head: object };
    expect(contract.fault(schema, { ...valid, stray: 1 })).toContain("stray");
    expect(contract.fault(schema, { ...valid, head: { ...valid.head, height: "2" } })).toContain("head.height");
    expect(contract.fault(schema, { ...valid, chainId: undefined })).toContain("chainId");
    const error = status?.responses["503"]?.content?.["application/json"]?.schema ?? {};
    expect(contract.fault(error, { error: { code: "X", message: "m" } })).toBeUndefined();
    expect(contract.fault(error, { error: { code: "X" } })).toContain("message");
    expect(contract.fault(error, { error: "X" })).toBeDefined();
  });

  test("The OpenAPI document keeps the references in an application's operation schemas, and adds nonce and expiry", async () => {
    const node = new FakeNode(testGenesis({ application: { name: "parts" } }));
    const part = { type: "object", properties: { name: { $ref: "#/$defs/name" } } };
    const list = { type: "object", properties: { next: { $ref: "#" } }, additionalProperties: false };
    node.description = {
      operations: {
        add: { $ref: "#/$defs/part", $defs: { part, name: { type: "string" } } },
        close: { type: "string" },
      },
      queries: { list },
      collections: [],
    };
    const document = (await (await appOf(node)).inject("/openapi.json")).json();
    const { schemas } = document.components;
    const references = [...JSON.stringify(document).matchAll(/"\$ref":"#\/components\/schemas\/([^"]+)"/g)];
    for (const [, name = ""] of references) expect(schemas).toHaveProperty([name]);
    expect(JSON.stringify(document)).not.toMatch(/"\$ref":"#(?!\/components)/);
    expect(schemas["query.list"].properties.next).toEqual({ $ref: "#/components/schemas/query.list" });
    const body = document.paths["/v1/transactions"].post.requestBody.content["application/json"].schema;
    const fault = (value: unknown) => new ContractDocument(document).fault(body, value);
    expect(fault({ close: "a", nonce: "00", expiresAt: 1 })).toBeUndefined();
    expect(fault({ operations: [{ add: { name: "a" } }], expiresAt: 1 })).toBeUndefined();
    expect(fault({ add: { name: 1 } })).toBeDefined();
    expect(document.paths["/v1/dry-run"].post.requestBody.content["application/json"].schema).toEqual(body);
    const { receipt } =
      document.paths["/v1/transactions/{id}"].get.responses[200].content["application/json"].schema.properties;
    expect(contract.fault(receipt, { ok: true, events: [{ added: null }] })).toBeUndefined();
  });

  test("The document is valid OpenAPI 3.1, also with an application whose schemas are named or recursive", async () => {
    const address = z.object({ city: z.string() }).meta({ id: "Postal address/1" });
    const other = z.object({ town: z.string() }).meta({ id: "Postal address_1" });
    const part: z.ZodType<unknown> = z.lazy(() => z.object({ at: address, parts: z.array(part) }));
    const named: z.ZodType<unknown> = z.lazy(() => z.object({ next: named.optional() })).meta({ id: "Named" });
    const node = new FakeNode(testGenesis({ application: { name: "parts" } }));
    node.description = application("parts", {})
      .operation("add", part, () => undefined)
      .operation("send", z.object({ from: address, to: other }), () => undefined)
      .operation("keep", z.record(z.string(), z.json()), () => undefined)
      .query("find", named, () => undefined)
      .describe();
    const own = (await (await appOf(node)).inject("/openapi.json")).json();
    const builtIn = (await (await appOf(new FakeNode())).inject("/openapi.json")).json();
    for (const document of [own, builtIn])
      expect(await new Validator().validate(structuredClone(document))).toEqual({ valid: true });
    const fault = (value: unknown) => new ContractDocument(own).fault(own.components.schemas["operation.send"], value);
    expect(fault({ from: { city: "a" }, to: { town: "b" } })).toBeUndefined();
    expect(fault({ from: { town: "a" }, to: { city: "b" } })).toBeDefined();
  });

  test("The document has a path for each query, the events and failure codes, and only portable patterns", async () => {
    const node = new FakeNode(testGenesis({ application: { name: "parts" } }));
    const input = z.object({ name: z.string().regex(/^\p{L}+$/u), pattern: z.string().regex(/^a+$/) });
    node.description = application("parts", { added: event(z.object({ id: z.int() })), cleared: event() })
      .failures("FULL")
      .operation("add", input, (_, { added }) => added({ id: 1 }))
      .query("find", z.object({ id: z.int() }), () => undefined)
      .describe();
    const document = (await (await appOf(node)).inject("/openapi.json")).json();
    expect(await new Validator().validate(structuredClone(document))).toEqual({ valid: true });
    const { schemas } = document.components;
    const fault = (schema: never, value: unknown) => new ContractDocument(document).fault(schema, value);
    const find = document.paths["/v1/query/find"].post.requestBody.content["application/json"].schema as never;
    expect([fault(find, { id: 1 }), fault(find, { id: "a" })]).toEqual([undefined, expect.any(String)]);
    const emitted = (...events: object[]) => fault(schemas.Receipt as never, { ok: true, events });
    expect([emitted({ added: { id: 1 } }, { cleared: null }), emitted({ added: {} })]).toEqual([
      undefined,
      expect.any(String),
    ]);
    expect(schemas.FailureCode.enum).toEqual(["FULL"]);
    expect(schemas["operation.add"].properties).toEqual({
      name: { type: "string", "x-pattern": "^\\p{L}+$" },
      pattern: { type: "string", pattern: "^a+$" },
    });
  });

  test("The document of an application fits the operations and receipts in its blocks and transactions", async () => {
    const node = new FakeNode(testGenesis({ application: { name: "parts" } }));
    node.description = application("parts", {})
      .operation("add", z.object({ name: z.string() }), () => undefined)
      .describe();
    const own = new ContractDocument((await (await appOf(node)).inject("/openapi.json")).json());
    // The second operation is one of an earlier version.
    const ofApplication = {
      operations: [{ add: { name: "a" } }, { make: 1 }],
      receipt: { ok: true, events: [{ added: null }] },
    };
    for (const path of ["/v1/blocks", "/v1/blocks/{ref}", "/v1/transactions", "/v1/transactions/{id}"]) {
      const { responses } = own.operations.find((each) => each.method === "GET" && each.path === path)!;
      const { schema = {}, example } = responses["200"]?.content?.["application/json"] ?? {};
      const text = JSON.stringify(example, (name, value) => ofApplication[name as "receipt"] ?? value);
      expect(text, path).toContain('"add"');
      expect(own.fault(schema, JSON.parse(text)), path).toBeUndefined();
    }
  });

  test("Every operation but the health checks takes a token, and names the right that it needs", () => {
    const needing = (right: string | undefined) =>
      contract.operations
        .filter(({ security }) => security?.[0]?.token?.[0] === right)
        .map(({ method, path }) => `${method} ${path}`);
    expect(needing(undefined)).toEqual(["GET /health/live", "GET /health/ready"]);
    expect(needing("operate")).toEqual([
      "POST /v1/blocks/{id}/reject",
      "POST /v1/blocks/{id}/accept",
      "POST /v1/peers/{peer}/off",
      "POST /v1/peers/{peer}/on",
      "POST /v1/lead/pass",
    ]);
    expect(needing("write")).toEqual([
      "POST /v1/upgrade/trial",
      "POST /v1/proposals",
      "POST /v1/transactions",
      "POST /v1/transactions/batch",
      "POST /v1/transactions/stream",
    ]);
  });
});
