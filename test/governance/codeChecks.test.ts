/** The checks of proposed code, at a real node. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findCodeConcerns } from "../../src/governance/codeChecks.ts";
import { forbidsSigning } from "../../src/governance/safetyConcern.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { startSoleNode } from "../fixtures/soleNode.ts";

test("An officer cannot sign for code that the node lacks", async () => {
  const root = scratchDirectory();
  const { client, stop } = await startSoleNode(join(root, "node"));
  onTestFinished(stop);
  const now = await client.producers();
  const proposal = { base: now.config, changesBefore: 0, producers: now.producers, code: "c0de".repeat(16) };
  const refusals = async (key: string | undefined) =>
    (await Array.fromAsync(findCodeConcerns(proposal, [{ dir: root, key }], { client, engine: "raft", now }))).filter(
      (concern) => forbidsSigning(concern, false),
    );
  expect(await refusals(undefined)).toEqual([{ code: "CODE_NOT_AT_NODE" }]);
  expect(await refusals(now.producers[0]?.key)).toEqual([]);
});
