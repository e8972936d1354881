/** No member keeps the others out by filling the duplicate window. */
import { expect, it } from "vitest";
import { encodeTransaction } from "../../../../chain/block/transaction.ts";
import { SHARE_RULES } from "../../../../chain/versions.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { makeSizedPayload } from "../../../../tools/sim/workload.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

const limits = { duplicateWindowCount: 400 };

it.each([SHARE_RULES - 1, SHARE_RULES])("Under rules %i, a flood beyond the window keeps nobody out", (rules) => {
  const cluster = openBftCluster(4, { rules, limits });
  for (let key = 0; key < 500; key++) cluster.write(0, `flood ${key}`);
  for (const member of [1, 2, 3]) {
    cluster.advance(1_000);
    const id = cluster.write(member, "other");
    cluster.runUntil(
      "another member's transaction commits",
      () => cluster.findTransactionPosition(id) !== undefined,
      INCLUSION_MAX_MS,
    );
  }
});

// A forged block has wrong roots, which a node finds only after all its transactions have passed.
it.each([
  [SHARE_RULES - 1, "EXECUTION_DIFFERS"],
  [SHARE_RULES, "DUPLICATE_WINDOW_FULL"],
])("Under rules %i, a faulty leader's block with a quarter of the window fails with %s", (rules, code) => {
  const { cluster, honest, toolkit, timeMs, show } = withFaultyLeader({ rules, limits });
  const transactions = Array.from({ length: 100 }, (_, n) =>
    encodeTransaction({ payload: makeSizedPayload(0), nonce: new Uint8Array(16).fill(n), expiresAt: timeMs() + 5_000 }),
  );
  const { block } = forgeBlock(toolkit, cluster.head(honest[0]), { time: timeMs() }, { transactions });
  show(block);
  cluster.advance(5);
  expect(cluster.node(honest[0]).replica.ledger.get(block.id)?.invalid?.code).toBe(code);
});
