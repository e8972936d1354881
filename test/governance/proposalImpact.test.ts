/** A proposal lists the things that depend on it, at a real node with accounts of each version. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { diffGovernedSettings } from "../../chain/producers/producerDifference.ts";
import { gateFrameMessage } from "../../consensus/membership/memberAdmission.ts";
import * as v1 from "../../src/accounts/v1/index.ts";
import * as v2 from "../../src/accounts/v2/index.ts";
import { application } from "../../src/application/index.ts";
import { CairnClient, newSigner } from "../../src/client/index.ts";
import { findProposalImpact } from "../../src/governance/proposalImpact.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { startSoleNode } from "../fixtures/soleNode.ts";

const proposal = { base: "0".repeat(64), changesBefore: 0, producers: [] };
const before = { producers: [], engine: "raft", versions: { rules: 3, application: 1 }, terms: {} } as const;
const upgrade = diffGovernedSettings(before, { ...before, versions: { rules: 3, application: 2 } });

test.each([
  [1, application("orders", {}).use(v1.accounts({ roles: [] }))],
  [2, application("orders", {}).use(v2.accounts({ roles: [] }))],
])("The next version of an application voids the waiting requests of accounts/v%i", async (_, defined) => {
  const [ann, bob, cat] = [await newSigner(), await newSigner(), await newSigner()];
  const state = { organisations: { north: { title: "North", admins: { ann: ann.publicKey, bob: bob.publicKey } } } };
  const { client, stop } = await startSoleNode(join(scratchDirectory(), "node"), defined, state);
  onTestFinished(stop);
  const { submit } = client.for("orders", { signer: ann });
  await submit["replaceKeys"]!({ account: "north/bob", key: cat.publicKey });
  expect(await findProposalImpact(proposal, upgrade, { client, dir: undefined })).toMatchObject({
    requests: [{ id: expect.stringMatching(/^\w{64}$/), operation: "replaceKeys", requester: "north/ann" }],
    incomplete: [],
  });
  expect(
    (await findProposalImpact(proposal, diffGovernedSettings(before, before), { client, dir: undefined })).requests,
  ).toEqual([]);
});

test("An application without accounts has no requests, and without a node they are unknown", async () => {
  const { url, stop } = await startSoleNode(join(scratchDirectory(), "node"));
  onTestFinished(stop);
  const at = (client?: CairnClient) => findProposalImpact(proposal, upgrade, { client, dir: undefined });
  expect(await at(new CairnClient(url))).toEqual({
    followers: [],
    keepAccess: [],
    proposals: [],
    requests: [],
    incomplete: [],
  });
  expect((await at()).incomplete).toEqual(["proposals", "requests"]);
});

test("A key that leaves or is replaced keeps access if a remaining producer admits it, unless it is barred", async () => {
  const [north, east, west, next] = ["north", "east", "west", "east"].map((name, index) => ({
    name,
    key: String(index).repeat(64),
    address: "",
  }));
  const dir = scratchDirectory();
  const admit = ({ key }) => ({ key, name: "", at: 1, admitted: true, signature: new Uint8Array(64) });
  const lists = [
    { producer: north.key, decisions: [admit(east)] },
    { producer: east.key, decisions: [admit(west)] },
  ];
  const frames = lists.map((list) => Buffer.from(gateFrameMessage.encode({ asks: false, list })).toString("base64url"));
  writeFileSync(join(dir, "admissions.json"), JSON.stringify({ frames }));
  const listKeeping = async (producers, barred?: string[]) => {
    const difference = diffGovernedSettings({ ...before, producers: [north, east, west] }, { ...before, producers });
    return (await findProposalImpact({ ...proposal, producers }, { ...difference, barred }, { client: undefined, dir }))
      .keepAccess;
  };
  const keeping = [{ key: east.key, name: "east", admittedBy: ["north"] }];
  expect(await listKeeping([north])).toEqual(keeping);
  expect(await listKeeping([north, next, west])).toEqual(keeping);
  expect(await listKeeping([north], [east.key])).toEqual([]);
});
