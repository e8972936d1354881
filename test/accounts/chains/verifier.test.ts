/** The verifier with the proofs that a node makes of a real chain. */
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import type { ProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { readAnchor, trustChange, verifyChange, verifyTransaction } from "../../../src/accounts/chains/verifier.ts";
import { ServedChain } from "../../fixtures/byzantineServer.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const dir = join(scratchDirectory(), "chain");

it("After a change to BFT, a new key and an upgrade, a transaction of the first block is proven by the last producers", async () => {
  const steps = [
    { height: 3, producers: [0, 1], engine: "bft" as const },
    { height: 9, producers: [0, 2] },
    { height: 15, producers: [0, 2], applicationVersion: 2 },
  ];
  await makeChain(dir, { ...SMALL_CHAIN, firstProducers: 2, blocksPerCertificate: 1, reversible: 0, changes: steps });
  const chain = new ServedChain(dir, chainGenesis("raft", 2));
  onTestFinished(() => chain.close());
  const { changes } = (await chain.answer("/v1/proofs/producers")).body as ProducersProof;
  const prove = async (newest: number) => (await chain.proofsUpTo(newest).proveTransaction(chain.viewAt(1)!, 0)).proof;
  const first = readAnchor(chain.genesis.value as never)!;
  const switched = verifyChange(first, changes[0]).value;
  expect(verifyTransaction(switched, await prove(4)).error).toBe("PRODUCERS_REPLACED");
  const rotated = verifyChange(switched, changes[1]).value;
  expect(verifyTransaction(rotated, await prove(8)).error).toBe("PRODUCERS_REPLACED");
  for (const newest of [9, 10, 14]) expect(verifyTransaction(rotated, await prove(newest)).ok).toBe(true);
  const upgraded = verifyChange(rotated, changes[2]).value;
  expect(verifyChange(trustChange(first, changes[1]).value, changes[2]).value).toEqual(upgraded);
  expect(verifyTransaction(upgraded, await prove(20)).value.height).toBe(1);
});
