import { describe, expect, it } from "vitest";
import { makeConfiguration } from "../../../chain/producers/configuration.ts";
import {
  listApprovalSignatures,
  computeApprovalDigest,
  countRequiredApprovals,
  type ChangeValidationState,
  decodeChangeReceipt,
  decodeProducerChange,
  encodeChangeReceipt,
  encodeProducerChange,
  isProducerChange,
  validateProducerChange,
  type ProducerEntry,
  type ProducerProposal,
} from "../../../chain/producers/producerChange.ts";
import { encodeTransaction } from "../../../chain/block/transaction.ts";
import { mayHaveSignatures, listTransactionSignatures } from "../../../chain/producers/transactionSignatures.ts";
import { ENGINE_NAMES } from "../../../chain/producers/engineName.ts";
import { ENGINE_RULES, VERSION_MAX } from "../../../chain/versions.ts";
import { concatBytes, toHex, utf8 } from "../../../base/bytes.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { CHAIN_ID, fakeSignature, KEYS } from "../../fixtures/naiveChain.ts";
import { DEFAULT_LIMITS } from "../../../src/directory/genesisFile.ts";

const entry = (key: string): ProducerEntry => ({ key, name: "", address: "" });
const key = (n: number): string => n.toString(16).padStart(64, "0");
const SET = makeConfiguration([key(1), key(2), key(3), key(4)]);
const BASE: ChangeValidationState = {
  engine: "raft",
  limits: DEFAULT_LIMITS,
  versions: { rules: 1, application: 2 },
  configuration: SET,
  isUnderWay: false,
  changes: 3,
  time: 0,
};
const PROPOSAL: ProducerProposal = {
  base: SET.hash,
  changesBefore: 3,
  producers: [1, 2, 3, 4, 5].map((n) => entry(key(n))),
};

function payloadOf(approvers: readonly string[], proposal: ProducerProposal = PROPOSAL): Uint8Array {
  return encodeProducerChange({
    proposal,
    approvals: approvers.map((producer) => ({ producer, signature: fakeSignature(producer) })),
  });
}

function codeOf(payload: Uint8Array, base: Partial<ChangeValidationState> = {}): string {
  const judged = validateProducerChange(payload, { ...BASE, ...base });
  return judged.ok ? judged.value.next.hash : judged.error;
}

const NEXT = makeConfiguration(PROPOSAL.producers.map((each) => each.key)).hash;
const THREE = [key(1), key(2), key(3)];

describe("a change of the producers", () => {
  it("A change needs the approvals of a quorum, or of one producer if the genesis says so", () => {
    expect(codeOf(payloadOf(THREE))).toBe(NEXT);
    expect(codeOf(payloadOf(THREE.slice(1)))).toBe("TOO_FEW_APPROVALS");
    expect(codeOf(payloadOf([]), { limits: { ...DEFAULT_LIMITS, producerApproval: "anyProducer" } })).toBe(
      "TOO_FEW_APPROVALS",
    );
    expect(codeOf(payloadOf([key(4)]), { limits: { ...DEFAULT_LIMITS, producerApproval: "anyProducer" } })).toBe(NEXT);
    const needed = (n: number, engine: ChangeValidationState["engine"]): number => {
      const configuration = makeConfiguration(Array.from({ length: n }, (_, i) => key(i + 1)));
      return countRequiredApprovals({ engine, limits: DEFAULT_LIMITS, configuration });
    };
    expect([1, 2, 3, 4, 5, 7].map((n) => needed(n, "raft"))).toEqual([1, 2, 2, 3, 3, 4]);
    expect([1, 2, 3, 4, 5, 7].map((n) => needed(n, "vsr"))).toEqual([1, 2, 2, 3, 3, 4]);
    expect([1, 2, 3, 4, 5, 7].map((n) => needed(n, "bft"))).toEqual([1, 2, 3, 3, 4, 5]);
  });

  it("Each current producer counts once, and others do not count", () => {
    expect(codeOf(payloadOf([key(1), key(1), key(1)]))).toBe("TOO_FEW_APPROVALS");
    expect(codeOf(payloadOf([key(1), key(2), key(5)]))).toBe("TOO_FEW_APPROVALS");
  });

  it("A change must name the current set and the number of earlier changes, and only one can be under way", () => {
    const other = makeConfiguration(THREE);
    expect(codeOf(payloadOf(THREE), { configuration: other })).toBe("BASE_REPLACED");
    // The chain returned to the same set after other changes. Earlier approvals are invalid then.
    expect(codeOf(payloadOf(THREE), { changes: 5 })).toBe("BASE_REPLACED");
    expect(codeOf(payloadOf(THREE), { isUnderWay: true })).toBe("CHANGE_UNDER_WAY");
  });

  it("A change must bring a valid set that differs from the current one", () => {
    const proposing = (...producers: ProducerEntry[]): string => codeOf(payloadOf(THREE, { ...PROPOSAL, producers }));
    expect(proposing()).toBe("NO_PRODUCER_SET");
    expect(proposing(entry(key(1)), entry(key(1)))).toBe("NO_PRODUCER_SET");
    expect(proposing({ ...entry(key(1)), name: "a\u001b[2J" })).toBe("NO_PRODUCER_SET");
    expect(proposing(...SET.producers.map(entry))).toBe("NO_CHANGE");
    expect(codeOf(concatBytes(payloadOf(THREE), Uint8Array.of(0)))).toBe("CHANGE_UNDECODABLE");
  });

  it("A change to an engine that does not exist is refused", () => {
    const proposing = (engine: number): string =>
      codeOf(payloadOf(THREE, { ...PROPOSAL, engine }), { versions: { rules: ENGINE_RULES, application: 2 } });
    const keys = PROPOSAL.producers.map((each) => each.key);
    expect(proposing(ENGINE_NAMES.indexOf("bft"))).toBe(makeConfiguration(keys, {}, "bft").hash);
    expect(proposing(ENGINE_NAMES.length)).toBe("NO_ENGINE");
  });

  it("Versions never fall, and stay if the change does not name them", () => {
    const upgraded = makeConfiguration(SET.producers, { application: 3 });
    const same = { base: upgraded.hash, changesBefore: 3, producers: SET.producers.map(entry) };
    const proposing = (versions: Partial<ProducerProposal>): string =>
      codeOf(payloadOf(THREE, { ...same, ...versions }), { configuration: upgraded });
    expect(proposing({ applicationVersion: 4 })).toBe(makeConfiguration(SET.producers, { application: 4 }).hash);
    expect(proposing({ rulesVersion: 2 })).toBe(makeConfiguration(SET.producers, { rules: 2, application: 3 }).hash);
    expect(proposing({ applicationVersion: 2 })).toBe("NO_VERSION");
    expect(proposing({ applicationVersion: VERSION_MAX + 1 })).toBe("NO_VERSION");
    expect(proposing({ rulesVersion: 0 })).toBe("NO_VERSION");
    expect(proposing({ applicationVersion: 3 })).toBe("NO_CHANGE");
    const { producers } = PROPOSAL;
    const keys = producers.map((each) => each.key);
    expect(proposing({ producers })).toBe(makeConfiguration(keys, { application: 3 }).hash);
  });

  it("Versions start from those of the genesis", () => {
    const proposing = (applicationVersion: number): string =>
      codeOf(payloadOf(THREE, { ...PROPOSAL, producers: SET.producers.map(entry), applicationVersion }));
    expect([1, 2].map(proposing)).toEqual(["NO_VERSION", "NO_CHANGE"]);
    expect(proposing(3)).toBe(makeConfiguration(SET.producers, { application: 3 }).hash);
  });

  it("A change is distinguished from every payload of an application", () => {
    expect(isProducerChange(payloadOf(THREE))).toBe(true);
    const put = encodeKvPayload([{ kind: "put", key: utf8("\0cairn/producers/1\0"), value: utf8("") }]);
    expect(isProducerChange(put)).toBe(false);
    expect(isProducerChange(utf8("\0cairn/producers/1"))).toBe(false);
    expect(decodeProducerChange(put)).toBeUndefined();
  });
});

describe("approvals", () => {
  it("An approval is valid for one chain, one current set, one number of changes and one new set", () => {
    const digests = [
      computeApprovalDigest(CHAIN_ID, PROPOSAL),
      computeApprovalDigest(key(9), PROPOSAL),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, base: key(9) }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, changesBefore: 4 }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, producers: PROPOSAL.producers.slice(1) }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, producers: PROPOSAL.producers.toReversed() }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, rulesVersion: 2 }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, force: true }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, expiresAt: 1 }),
      computeApprovalDigest(CHAIN_ID, { ...PROPOSAL, applicationVersion: 2 }),
    ];
    expect(new Set(digests.map(toHex)).size).toBe(digests.length);
  });

  it("Signatures of approvals are checked with that of the transaction's author", () => {
    const payload = payloadOf(THREE);
    const nonce = new Uint8Array(16);
    const plain = encodeTransaction({ payload, nonce, expiresAt: 1 });
    const digest = computeApprovalDigest(CHAIN_ID, PROPOSAL);
    const claims = THREE.map((producer) => ({ key: producer, digest, signature: fakeSignature(producer) }));
    expect(listApprovalSignatures(CHAIN_ID, payload, 1)).toEqual(claims);
    expect(listApprovalSignatures(CHAIN_ID, payloadOf([...THREE, ...THREE]), 1)).toEqual(claims);
    expect(listTransactionSignatures(CHAIN_ID, plain)).toEqual(claims);
    const author = KEYS[0] as string;
    const signed = encodeTransaction({ payload, nonce, expiresAt: 1, author, signature: fakeSignature("a") });
    expect(listTransactionSignatures(CHAIN_ID, signed).map((claim) => claim.key)).toEqual([author, ...THREE]);
    for (const bytes of [plain, signed]) {
      const buffer = concatBytes(new Uint8Array(7), bytes);
      expect(mayHaveSignatures(buffer, 7, buffer.length)).toBe(true);
    }
    const other = encodeTransaction({ payload: utf8("no change"), nonce, expiresAt: 1 });
    expect(mayHaveSignatures(other, 0, other.length)).toBe(false);
    expect(listTransactionSignatures(CHAIN_ID, other)).toEqual([]);
  });
});

it("The receipt says why a change was not made", () => {
  for (const receipt of [{ ok: true }, { ok: false, code: "CHANGE_UNDER_WAY" }] as const) {
    expect(decodeChangeReceipt(encodeChangeReceipt(receipt))).toEqual(receipt);
  }
  expect(decodeChangeReceipt(utf8("x"))).toBeUndefined();
});

describe("the terms of a chain", () => {
  const RULES_5 = { versions: { rules: 5, application: 2 } };
  const SAME = { ...PROPOSAL, producers: SET.producers.map(entry) };
  const withTerms = (terms) => makeConfiguration(SET.producers, {}, undefined, terms);

  it("Producers change the terms from version 5 of the rules on", () => {
    for (const terms of [{ private: true }, { code: key(9) }]) {
      const payload = payloadOf(THREE, { ...SAME, ...terms });
      expect(codeOf(payload, RULES_5)).toBe(withTerms(terms).hash);
      expect(codeOf(payload, { versions: { rules: 4, application: 2 } })).toBe("CHANGE_UNDECODABLE");
    }
  });

  it("A proposal that names the terms in force changes nothing", () => {
    const terms = { private: true, code: key(9) };
    expect(codeOf(payloadOf(THREE, { ...SAME, ...terms }), { ...RULES_5, terms })).toBe("NO_CHANGE");
    expect(codeOf(payloadOf(THREE, { ...SAME, private: false }), RULES_5)).toBe("NO_CHANGE");
  });

  it("A change of the producers keeps the terms that were decided", () => {
    const configuration = withTerms({ private: false, code: key(9) });
    const payload = payloadOf(THREE, { ...PROPOSAL, base: configuration.hash });
    const judged = validateProducerChange(payload, { ...BASE, ...RULES_5, terms: { private: true }, configuration });
    expect(judged.value.next).toMatchObject({ private: false, code: key(9) });
  });
});
