import { expect, test } from "vitest";
import { producersRoute, EXAMPLE_STATUS } from "../../src/api/node.ts";
import type { CairnClient } from "../../src/client/index.ts";
import { failure, type Handler, json, VirtualNodes } from "./virtual.ts";

function createNode(version: string): Handler {
  return ({ path }) => {
    if (path === "/v1/status") return json({ ...EXAMPLE_STATUS, node: { ...EXAMPLE_STATUS.node, version } });
    if (path === "/v1/producers") return json({ ...producersRoute.example, limits: undefined });
    return failure(404, "NOT_FOUND");
  };
}

test.each<[string, (client: CairnClient) => Promise<unknown>]>([
  ["its status", (client) => client.status()],
  ["an answer without a newer field", (client) => client.producers()],
  ["a missing route", (client) => client.get("/v1/calls")],
])("For a node before 0.8.0, %s gives an error that names the release and the remedy", async (_, read) => {
  const nodes = new VirtualNodes({ a: createNode("0.7.0+5d41c09e27b4") });
  await expect(nodes.run(read(nodes.client()))).rejects.toMatchObject({
    code: "UNSUPPORTED",
    message: expect.stringContaining("runs release 0.7.0, and 0.8.0 or later is needed; upgrade the node"),
  });
});

test.each(["0.8.0", "0.10.0", "1.0.0"])("A node of %s keeps its own errors", async (version) => {
  const nodes = new VirtualNodes({ a: createNode(version) });
  await expect(nodes.run(nodes.client().get("/v1/calls"))).rejects.toMatchObject({ code: "REFUSED" });
});

test("The status comes from a supported node if the client has one", async () => {
  const nodes = new VirtualNodes({ a: createNode("0.7.0"), b: createNode("0.8.0") });
  expect((await nodes.run(nodes.client().status())).node.version).toBe("0.8.0");
});
