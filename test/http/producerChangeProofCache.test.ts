import { expect, test } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { headerMessage } from "../../chain/block/header.ts";
import { CHANGES_MAX, PRODUCERS_PROOF_FORMAT } from "../../consensus/proofs/producerChangeProof.ts";
import { ProducerChangeProofCache } from "../../src/http/producerChangeProofCache.ts";

const HASH = "0".repeat(64);
const HASHES = {
  parent: HASH,
  producer: HASH,
  transactionRoot: HASH,
  receiptRoot: HASH,
  stateHash: HASH,
  historyRoot: HASH,
};

/** A chain in which each block up to `count` begins a change. */
function chainOf(certificate = "") {
  const chain = { count: 0, proven: 0 };
  const changes = new ProducerChangeProofCache({
    producersProof: async (above) => {
      const proven = Array.from({ length: Math.min(CHANGES_MAX, chain.count - above) }, (_, i) => {
        const header = {
          ...HASHES,
          height: above + i + 1,
          view: 1,
          time: 1,
          irreversibleHeight: 0,
          configuration: HASH,
          closing: false,
        };
        return { header: toBase64Url(headerMessage.encode(header)), producers: [], historyPath: [], certificate };
      });
      chain.proven += proven.length;
      return { proof: { format: PRODUCERS_PROOF_FORMAT, chainId: HASH, above, changes: proven } };
    },
  });
  const pages = async () =>
    (await changes.buildProducersProofField()).producers?.map(({ above, changes: { length } }) => [above, length]);
  return { chain, pages };
}

test("Proofs of producer changes come in full pages with each change once, and a cached change is not proven again", async () => {
  const { chain, pages } = chainOf();
  expect(await pages()).toBeUndefined();
  chain.count = 1;
  expect(await pages()).toEqual([[0, 1]]);
  chain.count = 70;
  for (const each of await Promise.all([pages(), pages()]))
    expect(each).toEqual([
      [0, 32],
      [32, 32],
      [64, 6],
    ]);
  const { proven } = chain;
  await pages();
  expect(chain.proven).toBe(proven);
});

test("Proofs of producer changes above the size limit are neither cached nor sent", async () => {
  const { chain, pages } = chainOf("A".repeat(20_000));
  chain.count = 1_000;
  expect(await pages()).toBeUndefined();
  expect(chain.proven).toBe(64);
});
