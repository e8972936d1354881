import { expect, test } from "vitest";
import { kvGetRoute } from "../../src/api/kv.ts";
import { banPeerRoute } from "../../src/api/operator.ts";
import { queryWithBodyRoute } from "../../src/api/query.ts";
import { EXAMPLE_PEER_KEY } from "../../src/api/schemas.ts";
import { callRoute } from "../../src/client/callRoute.ts";
import { CairnClient } from "../../src/client/index.ts";

/** A client whose node gives one answer to everything, and the requests that it has made. */
function clientAnswering(answer: unknown): { client: CairnClient; requests: unknown[] } {
  const requests: unknown[] = [];
  const fetch = async (url: unknown, { method, body }: RequestInit = {}): Promise<Response> => {
    requests.push([method, url, body]);
    return Response.json(answer);
  };
  return { client: new CairnClient("http://127.0.0.1:1", { platform: { fetch } }), requests };
}

test("A call percent-encodes its parameters, and leaves out undefined ones", async () => {
  const { client, requests } = clientAnswering(kvGetRoute.example);
  const query = { at: "head", proof: false, encoding: undefined } as const;
  expect(await callRoute(client, kvGetRoute, { params: { "*": "a/b?" }, query })).toEqual(kvGetRoute.example);
  expect(requests).toEqual([["GET", "http://127.0.0.1:1/v1/kv/a%2Fb%3F?at=head&proof=false", undefined]]);
});

test("A call of a POST route sends its body as JSON", async () => {
  const { client, requests } = clientAnswering(queryWithBodyRoute.example);
  await callRoute(client, queryWithBodyRoute, { params: { name: "list" }, json: { after: "a" } });
  expect(requests).toEqual([["POST", "http://127.0.0.1:1/v1/query/list", '{"after":"a"}']]);
});

test("A call fails with ANSWER_INVALID if the answer is not the declared one", async () => {
  const { client } = clientAnswering({ key: "greeting" });
  const invalid = { code: "ANSWER_INVALID" };
  await expect(callRoute(client, kvGetRoute, { params: { "*": "greeting" } })).rejects.toMatchObject(invalid);
  await expect(callRoute(client, banPeerRoute, { params: { peer: EXAMPLE_PEER_KEY } })).rejects.toMatchObject(invalid);
});
