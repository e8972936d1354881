/** On a BFT chain of two, neither producer decides anything alone. Other chains rely on that for its proofs. */
import { expect, it } from "vitest";
import { toHex } from "../../../../base/bytes.ts";
import { computeTransactionId, encodeTransaction } from "../../../../chain/block/transaction.ts";
import { computeApprovalDigest, encodeProducerChange } from "../../../../chain/producers/producerChange.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

it.each([0, 1])("Producer %i commits no block until its partner returns", (alone) => {
  const cluster = openBftCluster(2);
  cluster.commit(alone);
  cluster.awaitConvergence();
  cluster.crash(1 - alone);
  const [height, id] = [cluster.height(alone), cluster.write(alone, "key")];
  cluster.advance(15_000);
  expect(cluster.height(alone)).toBe(height);
  cluster.start(1 - alone);
  cluster.runUntil("the write commits", () => cluster.findTransactionPosition(id) !== undefined, 30_000);
});

it.each([
  ["its own approval twice", "leader", "leader", false],
  ["a forged approval of its partner", "partner", "leader", false],
  ["the approvals of both", "partner", "partner", true],
] as const)("A leader's change begins only if both approve it: %s", (_, named, signer, begins) => {
  const { cluster, byzantine, honest, toolkit, timeMs, show } = withFaultyLeader({}, undefined, 2);
  const { genesis, keys, oracles } = cluster.simulation;
  const key = { leader: cluster.node(byzantine).key, partner: cluster.node(honest[0]).key };
  const producers = [{ key: key.leader, name: "", address: "" }];
  const proposal = { base: genesis.configuration.hash, changesBefore: 0, producers };
  const digest = computeApprovalDigest(genesis.chainId, proposal);
  const approvals = [
    { producer: key.leader, signature: keys.sign(key.leader, digest) },
    { producer: key[named], signature: keys.sign(key[signer], digest) },
  ];
  const top = cluster.head(honest[0]);
  const payload = encodeProducerChange({ proposal, approvals });
  const change = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: top.block.header.time + 50_000 });
  oracles.transactions.onSubmit(toHex(computeTransactionId(change)));
  show(
    toolkit.withHeaderFields(cluster.blockMaker.makeBlock(top.block, top.view, byzantine, [change]), {
      time: timeMs(),
    }),
  );
  cluster.advance(200);
  expect(cluster.head(honest[0]).setsAfter.next !== undefined).toBe(begins);
});
