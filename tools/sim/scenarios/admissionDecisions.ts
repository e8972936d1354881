/**
 * Runs a random sequence of actions by one member of a private chain: it admits and revokes followers, backs up and
 * restores its file of these decisions, loses its admission lists, rotates its key, and is replaced, directly or after
 * a removal. After each step every producer must enforce the newest revocation, and the newest admission that the
 * member's file contains.
 */
import type { EngineName } from "../../../chain/genesis.ts";
import type { FollowerDecision } from "../../../consensus/membership/followerList.ts";
import { RuleBroken } from "../violation.ts";
import { SeededRandom } from "../world/seededRandom.ts";
import type { SimulatedAdmission } from "../world/simulatedAdmission.ts";
import { Cluster } from "./cluster.ts";
import { prepareKeyRotation } from "./keyRotation.ts";

const OTHER_PRODUCERS = [0, 1, 2];
const FOLLOWERS = [4, 5];
/** Spare nodes that represent the member after a key rotation or replacement. */
const SPARES = [6, 7, 8];
const STEPS = 14;
const CHANGE_MS = 60_000;
/** Time for admission lists to reach all producers, even after a restart, ms. */
const PROPAGATION_MS = 6_000;

/**
 * Runs one random sequence of a member's follower admissions, revocations and key changes. Throws RuleBroken on a
 * violation.
 * @returns the names of the steps
 */
export function runRandomAdmissionDecisions(seed: number, engine: EngineName): string[] {
  const random = new SeededRandom(seed);
  const followers = FOLLOWERS.length + SPARES.length;
  const cluster = Cluster.open(4, {
    seed,
    engine,
    followers,
    changes: "proposed",
    private: true,
  });
  const admission = cluster.simulation.admission as SimulatedAdmission;
  const spares = [...SPARES];
  for (const index of [...FOLLOWERS, ...spares]) cluster.crash(index);
  let member = 3;
  const backups: (readonly FollowerDecision[])[] = [[]];
  const newest = new Map<number, FollowerDecision>();
  const getNodeKey = (index: number): string => cluster.node(index).key;
  const changeTo = (producers: readonly number[]): void => {
    cluster.propose(0, producers);
    const isChanged = (index: number): boolean =>
      cluster.node(index).isUp &&
      cluster.node(index).replica.ledger.irreversible.setsAfter.members.join() === producers.map(getNodeKey).join();
    cluster.runUntil("the producers change", () => producers.every(isChanged), CHANGE_MS);
  };
  const replace = (isRemovedFirst: boolean): void => {
    cluster.crash(member);
    if (isRemovedFirst) changeTo(OTHER_PRODUCERS);
    member = spares.shift() as number;
    admission.restoreDecisions(member, random.pick(backups));
    cluster.start(member);
    changeTo([...OTHER_PRODUCERS, member]);
  };
  const decide = (admitted: boolean): void => {
    const follower = random.pick(FOLLOWERS);
    admission.setAdmission(member, [follower], admitted);
    newest.set(follower, admission.getSavedDecisions(member).at(-1) as FollowerDecision);
    backups.push(admission.getSavedDecisions(member));
  };
  const ofFiles = {
    admit: () => decide(true),
    revoke: () => decide(false),
    restore: () => admission.restoreDecisions(member, random.pick(backups)),
    loseFiles: () => {
      cluster.crash(member);
      admission.clearAdmissionLists(member);
      admission.restoreDecisions(member, random.pick(backups));
      cluster.start(member);
    },
  };
  const ofKeys = {
    rotate: () => {
      const next = spares.shift() as number;
      const rotation = prepareKeyRotation(cluster, member, next);
      changeTo([...OTHER_PRODUCERS, next]);
      cluster.runUntil("the old key is retired", () => rotation.isRetired, CHANGE_MS);
      member = next;
    },
    replace: () => replace(false),
    removeAndAdd: () => replace(true),
  };
  const steps: string[] = [];
  const assertNewestDecisionWins = (nodes: readonly number[], isSettled: boolean): void => {
    for (const [follower, decision] of newest) {
      if (decision.admitted && !(isSettled && admission.getSavedDecisions(member).includes(decision))) continue;
      const wrong = nodes.filter(
        (at) => admission.getAdmissionControl(at).members.isAdmitted(getNodeKey(follower)) !== decision.admitted,
      );
      if (wrong.length === 0) continue;
      const detail = `node ${follower} after ${steps.join(", ")} (seed ${seed})`;
      throw new RuleBroken("admission", "the newest decision about a follower wins", detail, wrong);
    }
  };
  // Check after every step as well: a revoked follower must not be admitted even briefly.
  cluster.simulation.listeners.push({
    onStep: ({ index }) => {
      if (steps.at(-1) !== "revoke" && OTHER_PRODUCERS.includes(index)) assertNewestDecisionWins([index], false);
    },
  });
  while (steps.length < STEPS) {
    const [name, step] = random.pick(Object.entries(spares.length > 0 && random.chance(0.25) ? ofKeys : ofFiles));
    steps.push(name);
    step();
    cluster.advance(PROPAGATION_MS);
    assertNewestDecisionWins([...OTHER_PRODUCERS, member], true);
  }
  return steps;
}
