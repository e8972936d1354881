/**
 * The on/off options of a sweep's runs. Each table row defines a flag of `cairn sim`, a parameter in the playground's
 * URL, a field in saved runs, the probability that the option is on, and an entry in the coverage report.
 */
import { CLAUSE_RULES, ENGINE_RULES, TERMS_RULES } from "../../../chain/versions.ts";

/** The properties of a run on which the probability of an on/off option may depend. */
export interface SwitchContext {
  /**
   * True for runs that model a consortium chain, as `cairn found` creates it (private, BFT), with a Byzantine member.
   */
  readonly isConsortium: boolean;
  readonly isMesh: boolean;
  /** Numbers of producers and of Byzantine producers. Set only while the options with `needsNodes` are drawn. */
  readonly producers?: number;
  readonly byzantine?: number;
  /** The switches that the user has given, and those that were drawn before this one. */
  readonly on: Readonly<Record<string, boolean | undefined>>;
}

interface Switch {
  /** Name of the switch as a command-line flag and in the playground's URL. Default: its key in `SWITCH_TABLE`. */
  readonly flag?: string;
  readonly description: string;
  /** Returns the probability that the switch is on in a run, unless the user sets the switch. */
  readonly getProbability: (draft: SwitchContext) => number;
  /** Returns whether the run allows the switch. If not, the switch is off even when the user has turned it on. */
  readonly isPossible?: (draft: SwitchContext) => boolean;
  /** Lowest version of the block validity rules that supports the option. */
  readonly rules?: number;
  /** True if the option depends on the node counts, and is therefore drawn after them. */
  readonly needsNodes?: boolean;
}

/** The switches, in the order in which they are drawn. */
const SWITCH_TABLE = {
  changes: {
    description: "the producer set changes during the run",
    getProbability: ({ on }) => (on["engines"] ? 1 : 0.3),
  },
  engines: {
    description: "the producers change their engine, too",
    getProbability: ({ isConsortium }) => (isConsortium ? 0 : 0.4),
    isPossible: ({ on }) => on["changes"] === true,
    rules: ENGINE_RULES,
  },
  private: {
    description: "only admitted nodes can connect, and one follower is an outsider",
    getProbability: ({ isConsortium, on }) => (isConsortium ? 1 : on["changes"] ? 0.3 : 0.1),
    rules: TERMS_RULES,
  },
  terms: {
    description: "the producers raise and lower the limits, and change the chain's other terms",
    getProbability: ({ isConsortium, on }) => (isConsortium ? 1 : on["disputes"] ? 0 : 0.2),
    rules: CLAUSE_RULES,
  },
  costs: {
    description: "transactions, checks and signatures cost steps and virtual time",
    getProbability: ({ isConsortium }) => (isConsortium ? 1 : 0.5),
  },
  heavy: { description: "the execution of transactions takes time", getProbability: () => 0.15 },
  scarce: {
    description: "no node has to keep all blocks, and nodes differ in what they store",
    getProbability: ({ on }) => ((on["prunes"] ?? on["snapshots"]) === false ? 0 : 0.15),
  },
  snapshots: { description: "nodes make snapshots", getProbability: () => 0.4 },
  // Enable the long fault rarely, because such a run takes several times the usual CPU time.
  long: { description: "at the end one fault lasts from ten minutes to a day", getProbability: () => 0.03 },
  prunes: {
    flag: "pruning",
    description: "nodes prune old blocks",
    // Pruning is drawn only in a mesh without Byzantine producers. Every node needs a neighbour that retains old
    // blocks, and Byzantine producers can delay transactions for so long that nearly all blocks are still needed.
    getProbability: ({ isMesh, byzantine }) => (isMesh && byzantine === 0 ? 0.3 : 0),
    needsNodes: true,
  },
  disputes: {
    description: "producers compute different results of rare transactions; needs several producers and a fixed set",
    // Only drawn in a mesh: a rejected block reaches only its producer's neighbours, so other nodes could not reject it
    // too.
    getProbability: ({ isMesh }) => (isMesh ? 0.15 : 0),
    isPossible: ({ producers, on }) => producers !== 1 && !on["changes"] && !on["terms"],
    needsNodes: true,
  },
  relentless: {
    description: "a Byzantine producer stays a member, and attacks in every one of its turns",
    getProbability: ({ isConsortium }) => (isConsortium ? 1 : 0),
    isPossible: ({ byzantine }) => byzantine !== 0,
    needsNodes: true,
  },
} satisfies Record<string, Switch>;

export type SwitchName = keyof typeof SWITCH_TABLE;
/** The values of the on/off options. An absent option is off in a single run, and is drawn at random in a sweep. */
export type Switches = { readonly [Name in SwitchName]?: boolean };

type NamedSwitch = Switch & { readonly name: SwitchName; readonly flag: string };

export const SWITCHES = Object.entries(SWITCH_TABLE).map(
  ([name, row]) => ({ name, flag: name, ...row }) as NamedSwitch,
);

/** Returns an object with a value for each switch. It leaves out those whose value is undefined. */
export function mapSwitches<T>(map: (row: NamedSwitch) => T | undefined): { [Name in SwitchName]?: T } {
  return Object.fromEntries(
    SWITCHES.map((row) => [row.name, map(row)] as const).filter(([, value]) => value !== undefined),
  );
}
