import { expect, test } from "vitest";
import { FEES } from "../../../chain/execution/cost.ts";
import { PeerWorkLimiter } from "../../../consensus/peers/peerWorkLimiter.ts";

/** Lets followers that nobody has admitted flood for a minute. @returns the number of checks that each gets */
function countChecks(peers: readonly string[], checkMs = 0.1): number[] {
  let now = 0;
  const ledger = { isVoter: () => false, head: { setsAfter: { members: ["self"] } } };
  const accounts = new PeerWorkLimiter({ ledger, options: {}, now: () => now }, (peer) => peer === "slowed");
  for (let i = 0; i < 5_000; i++) accounts.onSignatureChecksTimed(1, checkMs);
  const checks = peers.map(() => 0);
  const check = (flow): void => {
    checks[peers.indexOf(flow.peer)] += 10;
    accounts.charge(flow, 10 * FEES.signature);
    accounts.enqueue(flow);
  };
  for (const peer of peers) accounts.enqueue(accounts.findFlow(peer, "bulk"));
  while (now < 60_000) if (!accounts.serveNextFlow(check)) now += 10;
  return checks;
}

test("The flows of a work account get equal shares, except that of a throttled peer", () => {
  const [one, other, slowed] = countChecks(["one", "other", "slowed"]);
  expect([one / other, one / slowed]).toEqual([expect.closeTo(1), expect.closeTo(16, 0)]);
});

test("A node that is five times slower does a fifth of the work for a flood", () => {
  expect(countChecks(["one"])[0] / countChecks(["one"], 0.5)[0]).toBeCloseTo(5, 0);
});
