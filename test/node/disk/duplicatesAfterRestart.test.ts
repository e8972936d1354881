/** A node refills its duplicate window from chain.db by a reader that the simulator does not use. */
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { encodeTransaction } from "../../../chain/block/transaction.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

test("A transaction that is submitted again after a restart keeps its place, and is not executed again", async () => {
  const first = await startSoleNode(join(scratchDirectory(), "chain"));
  const expiresAt = Date.now() + 60_000;
  const put = (value: string): Uint8Array => {
    const payload = encodeKvPayload([{ kind: "put", key: utf8("k"), value: utf8(value) }]);
    return encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt });
  };
  const blocks = [["a", "b", "c"], ["d"], ["e", "f"]].map((values) => values.map(put));
  const submit = (api: typeof first.api, transactions: Uint8Array[]) =>
    vi.waitFor(async () => {
      const results = await api.submit(transactions, "irreversible", 30_000);
      for (const result of results) expect(result).toHaveProperty("place");
      return results;
    }, 60_000);
  const executed = [];
  for (const transactions of blocks) executed.push(...(await submit(first.api, transactions)));
  await first.stop();

  const again = await first.startAgain();
  onTestFinished(() => again.stop());
  expect(await submit(again.api, blocks.flat())).toMatchObject(
    executed.map(({ place }) => ({ status: "inChain", place })),
  );
});
