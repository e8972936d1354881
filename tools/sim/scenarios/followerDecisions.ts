/**
 * Draws the life of one member of a private chain: it admits and revokes followers, saves and restores its decisions, loses
 * its lists, rotates its key, and is replaced, at once or after a removal. After each step the newest revocation must hold
 * at every producer, and so must the newest admission that the member's file has.
 */
import type { EngineName } from "../../../chain/genesis.ts";
import type { Decision } from "../../../consensus/replica/membership/followerList.ts";
import { RuleBroken } from "../violation.ts";
import { Dice } from "../world/dice.ts";
import type { Gates } from "../world/gates.ts";
import { Cluster } from "./cluster.ts";
import { prepareRotation } from "./keyRotation.ts";

const OTHERS = [0, 1, 2];
const FOLLOWERS = [4, 5];
/** The nodes that stand for the member's later keys. */
const SPARES = [6, 7, 8];
const STEPS = 14;
const CHANGE_MS = 60_000;
/** Time in which lists reach all producers, also after a restart. */
const SPREAD_MS = 6_000;

/** Runs one drawn sequence of a member's decisions. Throws RuleBroken. @returns the names of the steps */
export function drawFollowerDecisions(seed: number, engine: EngineName): string[] {
  const dice = new Dice(seed);
  const followers = FOLLOWERS.length + SPARES.length;
  const cluster = Cluster.open(4, {
    seed,
    engine,
    followers,
    changes: "proposed",
    private: true,
  });
  const gates = cluster.simulation.gates as Gates;
  const spares = [...SPARES];
  for (const index of [...FOLLOWERS, ...spares]) cluster.crash(index);
  let member = 3;
  const backups: (readonly Decision[])[] = [[]];
  const newest = new Map<number, Decision>();
  const keyOf = (index: number): string => cluster.node(index).key;
  const changeTo = (producers: readonly number[]): void => {
    cluster.propose(0, producers);
    const isChanged = (index: number): boolean =>
      cluster.node(index).isUp &&
      cluster.node(index).replica.ledger.irreversible.setsAfter.members.join() === producers.map(keyOf).join();
    cluster.until("the producers change", () => producers.every(isChanged), CHANGE_MS);
  };
  const replace = (isRemovedFirst: boolean): void => {
    cluster.crash(member);
    if (isRemovedFirst) changeTo(OTHERS);
    member = spares.shift() as number;
    gates.restore(member, dice.pick(backups));
    cluster.start(member);
    changeTo([...OTHERS, member]);
  };
  const decide = (admitted: boolean): void => {
    const follower = dice.pick(FOLLOWERS);
    gates.decide(member, [follower], admitted);
    newest.set(follower, gates.saved(member).at(-1) as Decision);
    backups.push(gates.saved(member));
  };
  const ofFiles = {
    admit: () => decide(true),
    revoke: () => decide(false),
    restore: () => gates.restore(member, dice.pick(backups)),
    loseFiles: () => {
      cluster.crash(member);
      gates.forget(member);
      gates.restore(member, dice.pick(backups));
      cluster.start(member);
    },
  };
  const ofKeys = {
    rotate: () => {
      const next = spares.shift() as number;
      const rotation = prepareRotation(cluster, member, next);
      changeTo([...OTHERS, next]);
      cluster.until("the old key is retired", () => rotation.isRetired, CHANGE_MS);
      member = next;
    },
    replace: () => replace(false),
    removeAndAdd: () => replace(true),
  };
  const steps: string[] = [];
  const check = (nodes: readonly number[], isSettled: boolean): void => {
    for (const [follower, decision] of newest) {
      if (decision.admitted && !(isSettled && gates.saved(member).includes(decision))) continue;
      const wrong = nodes.filter((at) => gates.of(at).members.isAdmitted(keyOf(follower)) !== decision.admitted);
      if (wrong.length === 0) continue;
      const detail = `node ${follower} after ${steps.join(", ")} (seed ${seed})`;
      throw new RuleBroken("admission", "the newest decision about a follower wins", detail, wrong);
    }
  };
  // A revoked follower must not get in for a moment either.
  cluster.simulation.listeners.push({
    stepped: ({ index }) => void (steps.at(-1) !== "revoke" && OTHERS.includes(index) && check([index], false)),
  });
  while (steps.length < STEPS) {
    const [name, step] = dice.pick(Object.entries(spares.length > 0 && dice.chance(0.25) ? ofKeys : ofFiles));
    steps.push(name);
    step();
    cluster.advance(SPREAD_MS);
    check([...OTHERS, member], true);
  }
  return steps;
}
