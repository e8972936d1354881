import { expect, it } from "vitest";
import { toBase64Url } from "../../../base/base64url.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import { fetchProducerChanges } from "../../../src/client/light/producerChanges.ts";
import { naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const { header } = naiveGenesis(testGenesis()).block;

/** A node that has one change in each block up to this height. It counts the questions. */
function nodeWith(lastHeight: number, padding = "") {
  const node = {
    asked: 0,
    ask: async (above: number) => {
      if (++node.asked > 5_000) throw new Error("asked without end");
      const height = above + 1;
      const change = { header: toBase64Url(headerMessage.encode({ ...header, height })), padding };
      return { changes: height > lastHeight ? [] : [change] };
    },
  };
  return node;
}

it("The light client pages through producer changes, each request starting after the last change received", async () => {
  const node = nodeWith(3);
  expect(await fetchProducerChanges(node.ask)).toMatchObject({ ok: true, value: { length: 3 } });
  expect(node.asked).toBe(4);
});

it.each([
  ["small", "", 4_097],
  ["large", "x".repeat(16 * 1024 * 1024), 8],
])("The light client gives up on a node that invents %s producer changes without end", async (_, padding, asked) => {
  const node = nodeWith(Infinity, padding);
  expect(await fetchProducerChanges(node.ask)).toEqual({
    ok: false,
    error: expect.stringContaining("ask another node"),
  });
  expect(node.asked).toBe(asked);
});
