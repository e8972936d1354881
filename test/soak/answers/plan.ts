/** Draws the chain and the schedule of a run from its seed. */
import { ENGINE_NAMES } from "../../../chain/genesis.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import { type ActionName, ACTIONS, getAction } from "./actions.ts";
import type { ChainPlan } from "./chain.ts";

export interface Step {
  readonly action: ActionName;
  /** True if the action begins while the one before it is under way. */
  readonly overlaps: boolean;
}

export interface Plan extends ChainPlan {
  readonly steps: readonly Step[];
}

const ACTIONS_PER_RUN = 4;

export function drawPlan(seed: number): Plan {
  const random = SeededRandom.createNamedStream(seed, "plan");
  const application = random.chance(0.2) ? "kv" : "orders";
  const producers = random.pick([1, 1, 1, 2, 2, 3, 4]);
  const engine = random.pick([...ENGINE_NAMES, application === "kv" ? "raft" : "bft"] as const);
  const names = (Object.keys(ACTIONS) as ActionName[]).filter(
    (name) => (getAction(name).needs?.application ?? application) === application,
  );
  // An action that leaves the nodes running costs little, and is drawn more often.
  const actions = Array.from({ length: ACTIONS_PER_RUN }, () =>
    random.pickWeighted(names, (name) => (name === "disconnect" ? 5 : getAction(name).uses.length === 1 ? 2 : 1)),
  );
  const steps: Step[] = [];
  for (const action of actions) {
    const last = steps.at(-1);
    const mayOverlap =
      last?.overlaps === false && !getAction(last.action).uses.some((thing) => getAction(action).uses.includes(thing));
    steps.push({ action, overlaps: mayOverlap && random.chance(0.4) });
  }
  const needs: Partial<ChainPlan> = Object.assign({}, ...actions.map((name) => getAction(name).needs));
  return { application, engine, producers, hasFollower: producers === 1, hasShortExpiry: false, ...needs, steps };
}

export function describePlan({ application, engine, producers, hasFollower, steps }: Plan): string {
  const schedule = steps.map(({ action, overlaps }, index) => `${overlaps ? " + " : index > 0 ? ", " : ""}${action}`);
  const nodes = `${producers} ${engine} producer${producers > 1 ? "s" : ""}${hasFollower ? " and a follower" : ""}`;
  return `${application} on ${nodes}: ${schedule.join("")}`;
}
