/** The OpenAPI document of a gateway, as a validator and a generator read it. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Validator } from "@seriousme/openapi-schema-validator";
import { generate } from "openapi-typescript-codegen";
import { build } from "rolldown";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { defineBank, openBank, toToken } from "./fixture.ts";

const part = z.object({
  kind: z.literal("part"),
  get parts() {
    return z.array(part);
  },
});
const unusual = z.object({
  part,
  pair: z.tuple([z.string(), z.int()]),
  either: z.union([z.string(), z.number(), z.null()]),
  rates: z.record(z.string(), z.number().gt(0)),
  nothing: z.null(),
});
const next = defineBank()
  .nextVersion()
  .query("unusual", unusual, () => 1);
const { dir, node, start } = await openBank(next);

async function fetchDocument(ask, caller: string) {
  const { http: _, ...document } = await ask(caller, "/openapi.json");
  expect(await new Validator().validate(structuredClone(document))).toEqual({ valid: true });
  return document;
}

test("The document has its caller's operations, follows an upgrade, and gives a generated client that pays", async () => {
  const { url, ask } = await start();
  const listCalls = ({ paths }) => Object.keys(paths).filter((path) => path.startsWith("/calls"));
  expect(listCalls(await fetchDocument(ask, "bob")).sort()).toEqual(["/calls/decline", "/calls/grant"]);
  expect((await fetchDocument(ask, "ann")).paths).not.toHaveProperty(["/queries/unusual"]);
  await node.migrate(2);
  await vi.waitUntil(async () => "/queries/unusual" in (await fetchDocument(ask, "ann")).paths, 60_000);

  const document = await fetchDocument(ask, "ann");
  const { payInput, paidEvent } = document.components.schemas;
  expect(payInput.properties).toMatchObject({
    cents: { type: "integer", format: "int64", minimum: 0, exclusiveMinimum: true },
    note: { type: "string", nullable: true },
  });
  expect(paidEvent.required).toEqual(["to", "cents"]);
  await generate({ input: document, output: join(dir, "generated") });
  const file = join(dir, "client.mjs");
  await build({ input: join(dir, "generated/index.ts"), tsconfig: false, output: { file } });
  const { OpenAPI, CallsService, QueriesService } = await import(pathToFileURL(file).href);
  Object.assign(OpenAPI, { BASE: url, TOKEN: toToken("ann") });
  const paid = await vi.waitFor(() => CallsService.callPay("order 1", { to: "a", cents: 5 }), 60_000);
  expect(paid).toMatchObject({ status: "done", result: 5 });
  expect(await QueriesService.queryBalance({ of: "a" })).toEqual({ result: 5 });
});
