/** Draws the chain and the schedule of a run from its seed. */
import { ENGINE_NAMES } from "../../../chain/genesis.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import { type ActionName, ACTIONS, getAction } from "./actions.ts";
import type { ChainPlan } from "./chain.ts";
import { ENTRIES, type EntryName, type ReadName, READS } from "./entries.ts";

export interface Step {
  readonly action: ActionName;
  /** True if the action begins while the one before it is under way. */
  readonly overlaps: boolean;
}

export interface Plan extends ChainPlan {
  readonly steps: readonly Step[];
}

const ACTIONS_PER_RUN = 4;
/** Every fifth seed has the key-value application. */
const KV_EVERY = 5;
const APPLICATIONS = ["orders", "kv"] as const;

export function drawPlan(seed: number): Plan {
  const random = SeededRandom.createNamedStream(seed, "plan");
  const application = seed % KV_EVERY === 0 ? "kv" : "orders";
  const producers = random.pick([1, 1, 1, 2, 2, 3, 4]);
  const engine = random.pick([...ENGINE_NAMES, application === "kv" ? "raft" : "bft"] as const);
  const names = listActions(application);
  // Some actions come in turn, so that any 36 seeds in a row draw each action with each application.
  const turns = application === "kv" ? [0, 1].map((index) => (2 * seed) / KV_EVERY + index) : [seed];
  // An action that leaves the nodes running costs little, and is drawn more often.
  const drawn = Array.from({ length: ACTIONS_PER_RUN - turns.length }, () =>
    random.pickWeighted(names, (name) => (name === "disconnect" ? 5 : getAction(name).uses.length === 1 ? 2 : 1)),
  );
  const actions = random.shuffled([...turns.map((turn) => names[turn % names.length]), ...drawn]);
  const steps: Step[] = [];
  for (const action of actions) {
    const last = steps.at(-1);
    const mayOverlap =
      last?.overlaps === false && !getAction(last.action).uses.some((thing) => getAction(action).uses.includes(thing));
    steps.push({ action, overlaps: mayOverlap && random.chance(0.4) });
  }
  const needs: Partial<ChainPlan> = Object.assign({}, ...actions.map((name) => getAction(name).needs));
  const usual = { hasFollower: producers === 1, hasShortExpiry: false, rules: RULES_VERSION };
  return { application, engine, producers, ...usual, ...needs, steps };
}

/** Lists the ways to call and to read an application. Only the key-value application has reads with a proof. */
export function listEntries({ application }: Pick<Plan, "application">): (EntryName | ReadName)[] {
  const lacking = application === "kv" ? ["approval", "gateway"] : ["proven read"];
  return [...(Object.keys(ENTRIES) as EntryName[]), ...READS].filter((entry) => !lacking.includes(entry));
}

/** Lists the pairs of an entry and an action that a run makes, because each action begins with a call of each entry. */
export function listPlannedPairs(plan: Plan): string[] {
  return plan.steps.flatMap(({ action }) => listEntries(plan).map((entry) => `${entry}/${action}`));
}

export function listPossiblePairs(): string[] {
  const pairs = APPLICATIONS.flatMap((application) =>
    listActions(application).flatMap((action) => listEntries({ application }).map((entry) => `${entry}/${action}`)),
  );
  return [...new Set(pairs)];
}

function listActions(application: Plan["application"]): ActionName[] {
  const names = Object.keys(ACTIONS) as ActionName[];
  return names.filter((name) => (getAction(name).needs?.application ?? application) === application);
}

export function describePlan({ application, engine, producers, hasFollower, steps }: Plan): string {
  const schedule = steps.map(({ action, overlaps }, index) => `${overlaps ? " + " : index > 0 ? ", " : ""}${action}`);
  const nodes = `${producers} ${engine} producer${producers > 1 ? "s" : ""}${hasFollower ? " and a follower" : ""}`;
  return `${application} on ${nodes}: ${schedule.join("")}`;
}
