import * as fc from "fast-check";
import { expect, it } from "vitest";
import { isPartyMember, countApprovals } from "../../../src/accounts/v2/approvalParties.ts";
import type { Caller, NamedParty } from "../../../src/accounts/v2/state.ts";
import { cases } from "../../fixtures/cases.ts";

/** Tries every way to give these seats to the signers. */
function countByTrial([seat, ...seats]: readonly NamedParty[], signers: readonly Caller[]): number {
  if (seat === undefined) return 0;
  const counts = signers.map((each, at) =>
    isPartyMember(seat, each) ? 1 + countByTrial(seats, signers.toSpliced(at, 1)) : 0,
  );
  return Math.max(countByTrial(seats, signers), ...counts);
}

it("The approvals that count are the most that any assignment of the seats gives", async () => {
  const roles = fc.subarray(["x", "y", "z"], { minLength: 1, maxLength: 2 });
  const organisations = fc.constantFrom([], ["a"], ["b"], ["a", "b"], ["b", "a"]);
  const party = fc.oneof(
    { weight: 5, arbitrary: fc.record({ organisations, roles, count: fc.integer({ min: 1, max: 2 }) }) },
    fc.record({ organisations, account: fc.constantFrom("a/1", "b/2"), count: fc.constant(1) }),
  );
  const account = fc.record({ organisation: fc.constantFrom("a", "b"), roles });
  const drawn = [
    fc.array(party, { minLength: 1, maxLength: 5 }),
    fc.array(account, { minLength: 1, maxLength: 7 }),
  ] as const;
  const property = fc.property(...drawn, (parties, accounts) => {
    const signers = accounts.map((each, at) => ({ ...each, name: `${each.organisation}/${at}` }) as Caller);
    const seats = parties.flatMap((each) => Array.from({ length: each.count }, () => each));
    expect(countApprovals(parties, signers)).toBe(1 + countByTrial(seats.slice(1), signers.slice(1)));
  });
  await fc.assert(property, { numRuns: cases(3_000) });
});

const NAMES = Array.from({ length: 100 }, (_, index) => `o${index}`);

it.for<[string, NamedParty[]]>([
  ["one party", [{ organisations: NAMES, count: 100 }]],
  ["a party for each organisation", NAMES.map((name) => ({ organisations: [name], count: 1 }))],
  ["a party for each account", NAMES.map((name) => ({ organisations: [name], account: `${name}/ann`, count: 1 }))],
])("Counting 100 approvals of %s takes a few looks at each account", ([, parties]) => {
  let looks = 0;
  const signers = NAMES.map((name) => ({
    name: `${name}/ann`,
    roles: [],
    get organisation() {
      looks++;
      return name;
    },
  }));
  expect(countApprovals(parties, signers)).toBe(100);
  expect(looks).toBeLessThanOrEqual(200);
});
