/** A light client meets proofs that a later release has written. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { LightClient } from "../../../src/client/light/index.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

test("An unknown term, engine or format is reported as too new, and a forged change as invalid", async () => {
  const node = await startSoleNode(join(scratchDirectory(), "node"), undefined, undefined, TREE_RULES);
  onTestFinished(() => node.stop());
  await node.upgrade();
  await node.client.submit({ put: { key: "after", value: "the change" } });
  const verdictWith = async (from, to) => {
    const altered = async (...request) => {
      const answer = await fetch(...request);
      const headers = { "content-type": "application/json" };
      return new Response((await answer.text()).replace(from, to), { status: answer.status, headers });
    };
    const light = await LightClient.open(node.genesis, [node.url], { platform: { fetch: altered } });
    return light.sync().then(
      ({ nodes }) => nodes[0].verdict,
      ({ message, details }) => `${details.reports[0].verdict}${/upgrade the/.test(message) ? ", upgrade" : ""}`,
    );
  };
  expect(await verdictWith("nothing", "nothing")).toBe("current");
  expect(await verdictWith('"rulesVersion"', '"fees":1,"rulesVersion"')).toBe("tooNew, upgrade");
  expect(await verdictWith('"rulesVersion"', '"engine":"hotstuff","rulesVersion"')).toBe("tooNew, upgrade");
  expect(await verdictWith("head-proof-1", "head-proof-2")).toBe("tooNew, upgrade");
  expect(await verdictWith('"rulesVersion":5', '"rulesVersion":4')).toBe("lying");
});
