/** Commands that look at the application of a running node: the trial of new rules, and the names of authors. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { z } from "zod";
import { SANDBOX_RULES } from "../../../chain/versions.ts";
import { accounts, allow } from "../../../src/accounts/v1/index.ts";
import { application, collection } from "../../../src/application/index.ts";
import { inspectHistory } from "../../../src/cli/inspect/inspectState.ts";
import { openChainSource } from "../../../src/cli/inspect/openChainSource.ts";
import { describeConcern } from "../../../src/cli/producers/concernMessages.ts";
import { newSigner } from "../../../src/client/index.ts";
import { forbidsSigning } from "../../../src/governance/safetyConcern.ts";
import { findUpgradeTrialConcerns } from "../../../src/governance/upgradeTrials.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

const signer = await newSigner();
const organisations = { north: { title: "North", admins: { ann: signer.publicKey } } };
const notes = application("notes", { notes: collection<true>() })
  .use(accounts({ organisations, adminApprovals: 1 }))
  .operation("add", z.object({ id: z.string() }), allow(), ({ id }, state) => state.notes.set(id, true));
const dir = join(scratchDirectory(), "node");
const node = await startSoleNode(dir, Object.assign(notes, { unfit: "main.ts:4: Node.js 22.15 lacks RegExp.escape" }));
afterAll(() => node.stop());

it("A move to the rules of the present sandbox is refused for an application that does not fit it", async () => {
  const concernsAt = (rulesVersion: number) =>
    Array.fromAsync(findUpgradeTrialConcerns({ rulesVersion } as never, [{ name: "node0", client: node.client }]));
  const [failed] = await concernsAt(SANDBOX_RULES);
  expect([forbidsSigning(failed, false), forbidsSigning(failed, true)]).toEqual([true, false]);
  expect(describeConcern(failed, { producers: [] }).refusal).toMatch(/main\.ts:4[^]*transactions may fail[^]*--force/);
  expect(await concernsAt(SANDBOX_RULES - 1)).toEqual([]);
});

it("The history of an entry names the accounts that have changed it", async () => {
  await node.client.for<typeof notes>("notes", { signer }).submit.add({ id: "a" });
  const out = join(dir, "history.txt");
  const source = { ...openChainSource(node.url), directory: { dir, application: notes } };
  await inspectHistory(source, "a", { collection: "notes", out });
  expect(readFileSync(out, "utf8")).toMatch(/north\/ann +true/);
});
