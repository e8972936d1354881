/** Proposals change limits, governance keys and barred nodes through clauses. */
import { describe, expect, it } from "vitest";
import { formatClauses, getDedupExtensionMs, getLimitsInForce } from "../../../chain/producers/clauses.ts";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import { encodeProducerChange, validateProducerChange } from "../../../chain/producers/producerChange.ts";
import { formatDifferenceLines, diffProposal } from "../../../chain/producers/producerDifference.ts";
import { CLAUSE_RULES } from "../../../chain/versions.ts";
import { DEFAULT_LIMITS } from "../../../src/directory/genesisFile.ts";
import { fakeSignature } from "../../fixtures/naiveChain.ts";

const key = (n) => n.toString(16).padStart(64, "0");
const PRODUCERS = [1, 2, 3].map(key);
const ENTRIES = PRODUCERS.map((each, index) => ({ key: each, name: `node${index}`, address: "" }));
const text = (clauses) => formatClauses(Object.entries(clauses));
const GOVERNED = { [`governanceKey/${key(1)}`]: key(11), [`governanceKey/${key(2)}`]: key(12) };

/** Judges a proposal of clauses. @returns the next configuration, or the code of the refusal */
function judged(clauses, { signers = PRODUCERS, rules = CLAUSE_RULES, ...base } = {}) {
  const { configuration = makeConfiguration(PRODUCERS) } = base;
  const proposal = {
    base: configuration.hash,
    changesBefore: 0,
    producers: ENTRIES,
    clauses: typeof clauses === "string" ? clauses : text(clauses),
  };
  const approvals = signers.map((producer) => ({ producer, signature: fakeSignature(producer) }));
  const result = validateProducerChange(encodeProducerChange({ proposal, approvals }), {
    engine: "raft",
    limits: DEFAULT_LIMITS,
    versions: { rules, application: 1 },
    isUnderWay: false,
    changes: 0,
    time: 0,
    ...base,
    configuration,
  });
  return result.ok ? result.value.next : result.error;
}

describe("clauses", () => {
  it("A chain with earlier rules cannot read a proposal with clauses", () => {
    expect(judged({ revision: "1" }, { rules: CLAUSE_RULES - 1 })).toBe("CHANGE_UNDECODABLE");
  });

  it.each([
    ["an unknown kind", { colour: "red" }],
    ["an inherited property as its kind", { constructor: "1" }],
    ["an unknown limit", { "limit/toString": "1" }],
    ["a limit above its range", { "limit/blockBytes": "4194305" }],
    ["a number in another spelling", { "limit/blockTransactions": "010" }],
    ["an expiry too short for clients", { "limit/expiryAheadMs": "29000" }],
    ["a duplicate window that a few transactions fill", { "limit/duplicateWindowCount": "10" }],
    ["blocks that one scheduled call fills", { "limit/blockTransactions": "1" }],
    ["a governance key for a node that is no producer", { [`governanceKey/${key(4)}`]: key(14) }],
    ["a transaction size too small for the next proposal", { "limit/transactionBytes": "100" }],
    ["blocks that are smaller than a transaction", { "limit/blockBytes": "500000" }],
    ["an unknown approval policy", { "limit/producerApproval": "nobody" }],
    ["a barred producer", { [`barred/${key(1)}`]: "" }],
    ["one governance key for two producers", { ...GOVERNED, [`governanceKey/${key(3)}`]: key(11) }],
    ["a node key as a governance key", { [`governanceKey/${key(1)}`]: key(1) }],
    ["lines out of order", "revision=1\nlimit/blockTransactions=5\n"],
    ["a name twice", "revision=1\nrevision=2\n"],
  ])("A proposal with %s is refused", (_, clauses) => {
    expect(judged(clauses)).toBe("CLAUSE_INVALID");
  });

  it("The governance key approves for its producer, and the node key does not", () => {
    const terms = { clauses: text(GOVERNED) };
    const change = { ...GOVERNED, revision: "1" };
    expect(judged(change, { terms, signers: PRODUCERS })).toBe("TOO_FEW_APPROVALS");
    expect(judged(change, { terms, signers: [key(11), key(1)] })).toBe("TOO_FEW_APPROVALS");
    expect(judged(change, { terms, signers: [key(11), key(3)] }).clauses).toBe(text(change));
  });

  it("A proposal can end the clauses of the genesis", () => {
    const terms = { clauses: text(GOVERNED) };
    const configuration = judged("", { terms, signers: [key(11), key(12)] });
    expect(judged({ revision: "1" }, { terms, configuration }).clauses).toBe("revision=1\n");
  });

  it("A changed approval policy judges the next proposal", () => {
    const configuration = judged({ "limit/producerApproval": "anyProducer" });
    const strict = judged("", { configuration, signers: [key(1)] });
    expect(judged({ revision: "1" }, { configuration: strict, signers: [key(1)] })).toBe("TOO_FEW_APPROVALS");
  });

  it("The duplicate window grows with the expiry, and no proposal shortens it", () => {
    const longer = judged({ "limit/expiryAheadMs": "100000" });
    const shorter = judged({ keptLongerMs: "0", "limit/expiryAheadMs": "50000" }, { configuration: longer });
    expect([longer, shorter].map(getDedupExtensionMs)).toEqual([40_000, 40_000]);
    expect(getLimitsInForce(shorter, { limits: DEFAULT_LIMITS })).toEqual({ ...DEFAULT_LIMITS, expiryAheadMs: 50_000 });
  });

  it("An approver is shown every clause that changes, also a governance key that is dropped with a new node key", () => {
    const terms = { clauses: text({ ...GOVERNED, [`barred/${key(8)}`]: "", "limit/blockTransactions": "5" }) };
    const before = { producers: ENTRIES, engine: "raft", versions: { rules: 6, application: 1 }, terms };
    const clauses = text({
      [`governanceKey/${key(2)}`]: key(12),
      [`barred/${key(9)}`]: "",
      "limit/expiryAheadMs": "90000",
      "limit/signaturesRequired": "true",
    });
    const producers = [{ ...ENTRIES[0], key: key(4) }, ...ENTRIES.slice(1)];
    const difference = diffProposal({ ...before, limits: DEFAULT_LIMITS }, { producers, clauses });
    expect(formatDifferenceLines(difference).slice(1, -1)).toEqual([
      ["governance key", `node0 (000000000000): ${key(11)} -> none, so its node key decides`],
      ["limit", "blockTransactions: 5 -> as in the genesis"],
      ["limit", "expiryAheadMs: 60000 -> 90000"],
      ["warning", expect.stringContaining("even if it is lowered again")],
      ["limit", "signaturesRequired: false -> true"],
      ["barred", `${key(9)} gets no links, whoever admits it`],
      ["unbarred", `${key(8)} gets links again while a producer admits it`],
    ]);
  });
});
