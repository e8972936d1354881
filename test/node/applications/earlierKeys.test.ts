/** Keys that the library has stored under rules 8 keep their calls, before the vote for rules 9 and after it. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { application } from "../../../src/application/index.ts";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { payments } from "../../application/payments.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

const root = scratchDirectory();
const [ann, bob] = [await newSigner(), await newSigner()];
const organisations = { north: { title: "North", admins: { ann: ann.publicKey, bob: bob.publicKey } } };

/** Answers as a node that has pruned all blocks. */
const withoutBlocks = async (url: string, init: RequestInit): Promise<Response> =>
  /transactions(\?|\/\w{64}$)/.test(url)
    ? Response.json({ error: { code: "BLOCKS_GONE", message: "pruned" } }, { status: 410 })
    : fetch(url, init);

test("A call from before the vote has its result while a node has its block, and is known as done without", async () => {
  const node = await startSoleNode(join(root, "payments"), payments, { organisations }, 8);
  onTestFinished(node.stop);
  const app = node.client.for(payments, { signer: ann });
  const pruned = new CairnClient(node.url, { platform: { fetch: withoutBlocks } }).for(payments, { signer: ann });
  const call = (name: string, key: string, through = app, to = key) =>
    through.submit[name]({ to }, { idempotencyKey: key });
  const approve = ({ waiting }) =>
    node.client.for(payments, { signer: bob }).submit.approve({ request: waiting[0].request });
  const [paid, opened, straddling] = [await call("pay", "a"), await call("refund", "b"), await call("refund", "c")];
  const { result } = await approve(opened);

  for (const rules of [8, 9]) {
    if (rules === 9) await node.upgrade(9).then(() => call("pay", "first of rules 9"));
    expect(await call("pay", "a")).toEqual(paid);
    expect(await call("refund", "b")).toMatchObject({ id: opened.id, result });
    expect(await call("refund", "c")).toEqual(straddling);
    await expect(call("pay", "a", app, "other")).rejects.toMatchObject({ details: { usedBy: { id: paid.id } } });
    await expect(call("pay", "a", pruned)).rejects.toMatchObject({
      code: "ALREADY_DONE",
      details: { id: paid.id, height: paid.height },
    });
  }
  const { result: late } = await approve(straddling);
  expect(await call("refund", "c")).toMatchObject({ id: straddling.id, result: late });
  expect(await Promise.all(["a", "b", "c"].map((to) => app.query.paid({ to })))).toEqual([1, 1, 1]);
});

test("An application without the library's keys gets them by the vote, and refuses them unsent before it", async () => {
  const plain = application("plain", {}).operation("work", z.object({}), () => undefined);
  const node = await startSoleNode(join(root, "plain"), plain, undefined, 8);
  onTestFinished(node.stop);
  const work = () => node.client.for(plain, { signer: ann }).submit.work({}, { idempotencyKey: "a" });
  await expect(work()).rejects.toMatchObject({
    code: "INVALID_ARGUMENT",
    message: expect.stringMatching(/vote for version 9. Nothing was sent$/),
  });
  await node.upgrade(9);
  expect(await work()).toEqual(await work());
});
