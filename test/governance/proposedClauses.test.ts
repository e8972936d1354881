import { expect, test } from "vitest";
import type { Producers } from "../../src/client/responseGuards.ts";
import { DEFAULT_LIMITS } from "../../src/directory/genesisFile.ts";
import { buildProposedClauses } from "../../src/governance/proposedClauses.ts";

const NOW = {
  producers: [],
  changes: 0,
  versions: { rules: 6 },
  terms: {},
  limits: DEFAULT_LIMITS,
} as unknown as Producers;
const proposing = (limit: string) => () => buildProposedClauses(NOW, [], { limit: [limit] });

test("A limit in milliseconds accepts a duration, and other limits do not", () => {
  expect(proposing("expiryAheadMs=2m")()).toEqual(proposing("expiryAheadMs=120000")());
  expect(proposing("expiryAheadMs=1m")).toThrow("the chain has this value already");
  expect(proposing("blockTransactions=5s")).toThrow("blockTransactions");
});
