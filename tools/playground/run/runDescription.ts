/**
 * The description of a run, as data and as the text behind the `#` of the page's address. Equal descriptions give equal
 * runs.
 *
 *     raft3+1;seed=7;1.5:kill.0;2.25:cut.1.2
 *
 * This is Raft with three producers, one follower and seed 7. Node 0 is killed after 1.5 s, and the link between nodes 1
 * and 2 is cut after 2.25 s. Options with their default value are omitted, so that equal descriptions have equal texts.
 *
 * An event has a virtual time in seconds, a kind and its values. Actions of people have a colon, like `1.5:kill.0`, and
 * faults of the simulator an exclamation mark, like `1.5!pause.0.200`.
 */
import { err, ok, type Result } from "../../../base/result.ts";
import { ENGINE_NAMES, type EngineName } from "../../../chain/genesis.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { BEHAVIOUR_NAMES, type BehaviourName } from "../../sim/byzantine/producer.ts";
import { PROFILE_NAMES } from "../../sim/faultProfiles.ts";
import { CLOCK_JUMP_MAX_MS, FAULT_KINDS } from "../../sim/faultKinds.ts";
import type { Fault, ScheduledFault } from "../../sim/faultSchedule.ts";
import { type Rate, RATES } from "../../sim/sweep/shrink.ts";
import { mapSwitches, SWITCHES, type Switches } from "../../sim/sweep/featureSwitches.ts";
import { type Codec, flag, node, nodeList, oneOf, someOf, type Value, wholeNumber } from "../../sim/urlCodecs.ts";
import { TOPOLOGIES, type Topology } from "../../sim/world/topologies.ts";
import { RULE_NAMES, type RuleName, RULES } from "./switchableRules.ts";

export interface Description {
  readonly engine: EngineName;
  readonly producers: number;
  /** Number of nodes that are not producers at the start. Their indices follow those of the producers. */
  readonly followers: number;
  readonly seed: number;
  /** Typical message latency, ms. A disk write takes a quarter of this time. */
  readonly latencyMs: number;
  /** Transactions per second that are submitted at random nodes. */
  readonly load: number;
  /** Version of the block validity rules with which the chain starts. */
  readonly rules: number;
  /** Virtual time at which the run ends, ms. In a run of `cairn sim` it is the time at which the faults end. */
  readonly lengthMs: number;
  /** The safety rule that is disabled in this run. */
  readonly off?: RuleName;
  /** Present only for a randomized run of `cairn sim`, whose faults, latency and load are derived from the seed. */
  readonly sweep?: SweepOptions;
  /** User actions, in chronological order. */
  readonly actions: readonly TimedAction[];
}

/**
 * Options of a run of `cairn sim`. After fault injection all links are repaired, and the nodes must converge and become
 * idle.
 */
export interface SweepOptions extends Switches {
  /** Name of the fault profile, "default" for a random one, or "none". */
  readonly faults: string;
  /** Number of Byzantine producers. */
  readonly byzantine: number;
  readonly topology: Topology;
  /** Fault rates that are reset to their fault-free values. */
  readonly without: readonly Rate[];
  /** Whether faults are generated randomly from the seed. If false, only the faults in `schedule` are injected. */
  readonly isDrawn: boolean;
  readonly schedule: readonly ScheduledFault[];
}

export interface TimedAction {
  /** Virtual time of the action, microseconds. The action runs after all simulator events with the same time. */
  readonly atUs: number;
  readonly action: Action;
}

/** A user action in a run. Nodes are identified by their index. */
export type Action =
  | { readonly kind: "kill" | "restart" | "loseDisk" | "submit"; readonly node: number }
  /**
   * "cut" delays all messages between two nodes until "mend" restores the link. "part" partitions two groups of nodes
   * in the same way.
   */
  | { readonly kind: "cut" | "mend"; readonly a: number; readonly b: number }
  | { readonly kind: "part"; readonly these: readonly number[]; readonly those: readonly number[] }
  /** "clog" delays blocks and transactions to a node. Short messages, such as votes and heartbeats, still arrive. */
  | { readonly kind: "clog" | "unclog"; readonly node: number }
  /** Restores all links that are cut or clogged. */
  | { readonly kind: "heal" }
  /** Makes each step of a node take this time. 0 makes it as fast as the others again. */
  | { readonly kind: "slow"; readonly node: number; readonly stepMs: number }
  /** Sets the clock of a node ahead, or back when `ms` is negative. */
  | { readonly kind: "clock"; readonly node: number; readonly ms: number }
  /** Proposes a producer set, by a transaction that is submitted at `node`. */
  | { readonly kind: "propose"; readonly node: number; readonly producers: readonly number[] }
  /** Proposes a producer set together with a change of the consensus engine. */
  | {
      readonly kind: "proposeEngine";
      readonly node: number;
      readonly producers: readonly number[];
      readonly engine: EngineName;
    }
  /** Makes a producer misbehave in this way from then on (BFT only). */
  | { readonly kind: "lie"; readonly node: number; readonly how: BehaviourName };

export const LIMITS = {
  producers: 13,
  followers: 13,
  seed: 2 ** 32 - 1,
  latencyMs: 1_000,
  load: 100,
  lengthMs: 600_000,
  /** Maximum length of a description, in characters. */
  text: 32_768,
  /** Maximum number of actions and faults in a run. */
  events: 1_000,
  stepMs: 10_000,
  clockMs: CLOCK_JUMP_MAX_MS,
} as const;

/** Defaults for options that a URL omits. They must not change, because saved URLs depend on them. */
export const DEFAULTS: Description = {
  engine: "raft",
  producers: 3,
  followers: 0,
  seed: 1,
  latencyMs: 10,
  load: 0,
  rules: 1,
  lengthMs: 60_000,
  actions: [],
};
/** Initial settings of a network that the user creates on the page. It uses the newest rules version. */
export const NEW_NETWORK: Description = { ...DEFAULTS, rules: RULES_VERSION };

const SWEEP_DEFAULTS: SweepOptions = {
  faults: "",
  byzantine: 0,
  ...mapSwitches(() => false),
  topology: "mesh",
  without: [],
  isDrawn: true,
  schedule: [],
};

// Maps each option's name in a serialized run description to its field and to the codec of its value.

type Options<T> = Readonly<Record<string, { readonly field: keyof T; readonly codec: Codec }>>;

/** Options that every run accepts, keyed by their name in the serialized description. */
const OPTIONS = {
  seed: { field: "seed", codec: wholeNumber(0, LIMITS.seed) },
  length: { field: "lengthMs", codec: wholeNumber(1, LIMITS.lengthMs) },
} as const;
/** Options of runs without random faults. */
const MANUAL_OPTIONS = {
  latency: { field: "latencyMs", codec: wholeNumber(1, LIMITS.latencyMs) },
  load: { field: "load", codec: wholeNumber(0, LIMITS.load) },
  rules: { field: "rules", codec: wholeNumber(1, RULES_VERSION) },
} as const;
/** Options of runs of `cairn sim`. The option `faults` marks a description as such a run. */
const SWEEP_OPTIONS = {
  faults: { field: "faults", codec: oneOf(["default", "none", ...PROFILE_NAMES]) },
  liars: { field: "byzantine", codec: wholeNumber(0, LIMITS.producers) },
  ...Object.fromEntries(SWITCHES.map((row) => [row.flag, { field: row.name, codec: flag }])),
  topology: { field: "topology", codec: oneOf(TOPOLOGIES) },
  without: { field: "without", codec: someOf(RATES) },
  drawn: { field: "isDrawn", codec: flag },
} as const;

type Shape = Readonly<Record<string, Codec>>;

/** Fields of each kind of action, in serialization order. */
const ACTIONS: Record<Action["kind"], Shape> = {
  kill: { node },
  restart: { node },
  loseDisk: { node },
  submit: { node },
  cut: { a: node, b: node },
  mend: { a: node, b: node },
  part: { these: nodeList, those: nodeList },
  clog: { node },
  unclog: { node },
  heal: {},
  slow: { node, stepMs: wholeNumber(0, LIMITS.stepMs) },
  clock: { node, ms: wholeNumber(-LIMITS.clockMs, LIMITS.clockMs) },
  propose: { node, producers: nodeList },
  proposeEngine: { node, producers: nodeList, engine: oneOf(ENGINE_NAMES) },
  lie: { node, how: oneOf(BEHAVIOUR_NAMES) },
};

/** Fields of each kind of fault, in serialization order. */
const FAULTS: Record<string, Shape> = Object.fromEntries(
  Object.entries(FAULT_KINDS).map(([kind, { fields }]) => [kind, fields]),
);

// Serializes a description to the text that {@link readDescription} parses.

export function writeDescription(description: Description): string {
  const { engine, producers, followers, actions, off, sweep } = description;
  const size = followers === 0 ? `${producers}` : `${producers}+${followers}`;
  return [
    `${engine}${size}`,
    ...encodeOptions(OPTIONS, description, DEFAULTS),
    ...(sweep === undefined
      ? encodeOptions(MANUAL_OPTIONS, description, DEFAULTS)
      : encodeOptions(SWEEP_OPTIONS, sweep, SWEEP_DEFAULTS)),
    ...(off === undefined ? [] : [`off=${off}`]),
    ...(sweep?.schedule ?? []).map(({ atUs, fault }) => encodeEvent(atUs, "!", fault, FAULTS)),
    ...actions.map(({ atUs, action }) => encodeEvent(atUs, ":", action, ACTIONS)),
  ].join(";");
}

function encodeOptions<T>(options: Options<T>, values: T, defaults: T): string[] {
  return Object.entries(options).flatMap(([name, { field, codec }]) => {
    const text = codec.write(values[field] as Value);
    return text === codec.write(defaults[field] as Value) ? [] : [`${name}=${text}`];
  });
}

function encodeEvent(
  atUs: number,
  mark: ":" | "!",
  event: Action | Fault,
  shapes: Readonly<Record<string, Shape>>,
): string {
  const values = Object.entries(shapes[event.kind] as Shape).map(([name, codec]) =>
    codec.write((event as unknown as Record<string, Value>)[name] as Value),
  );
  return [`${formatSeconds(atUs)}${mark}${event.kind}`, ...values].join(".");
}

/** Writes microseconds as seconds, without trailing zeros. */
function formatSeconds(us: number): string {
  const whole = Math.floor(us / 1_000_000);
  const rest = `${us % 1_000_000}`.padStart(6, "0").replace(/(?<!0)0+$/, "");
  return rest === "" ? `${whole}` : `${whole}.${rest}`;
}

/** Parses a description from arbitrary text. The error is a message for the user. */
export function readDescription(text: string): Result<Description, string> {
  if (text.length > LIMITS.text) return err(`the description has ${text.length} characters of at most ${LIMITS.text}`);
  const [first = "", ...rest] = text.replace(/^#/, "").split(";");
  const match = /^([a-z]+)(\d{1,2})(?:\+(\d{1,2}))?$/.exec(first);
  const engine = ENGINE_NAMES.find((name) => name === match?.[1]);
  if (match === null || engine === undefined)
    return err(`"${truncateText(first)}" is not a cluster: expected a name such as raft3, vsr5 or bft4+1`);
  const producers = parseIntegerInRange(match[2] as string, 1, LIMITS.producers);
  const followers = parseIntegerInRange(match[3] ?? "0", 0, LIMITS.followers);
  if (producers === undefined) return err(`${match[2]} producers: there can be 1 to ${LIMITS.producers}`);
  if (followers === undefined) return err(`${match[3]} followers: there can be 0 to ${LIMITS.followers}`);

  const options = rest.filter((part) => part.includes("="));
  const read = parseOptions(options, engine);
  if (!read.ok) return read;
  const { sweep, ...values } = read.value;
  const events = parseEvents(
    rest.filter((part) => !part.includes("=")),
    engine,
    producers + followers,
  );
  if (!events.ok) return events;
  const { actions, schedule } = events.value;
  if (schedule.length > 0 && sweep?.isDrawn !== false)
    return err("faults like 1!pause.0.200 need drawn=off, which switches off the random faults");
  return ok({
    ...DEFAULTS,
    engine,
    producers,
    followers,
    ...values,
    ...(sweep && { sweep: { ...sweep, schedule } }),
    actions,
  });
}

function parseOptions(parts: readonly string[], engine: EngineName): Result<Partial<Description>, string> {
  const rules = RULE_NAMES.filter((rule) => (RULES[rule].engines as readonly EngineName[]).includes(engine));
  const known = {
    ...OPTIONS,
    ...MANUAL_OPTIONS,
    ...SWEEP_OPTIONS,
    off: { field: "off", codec: oneOf(rules) },
  } as const;
  const values: Record<string, Value> = {};
  for (const part of parts) {
    const at = part.indexOf("=");
    const [name, text] = [part.slice(0, at), part.slice(at + 1)];
    if (!Object.hasOwn(known, name))
      return err(`"${truncateText(name)}" is not an option: the options are ${Object.keys(known).join(", ")}`);
    if (Object.hasOwn(values, name)) return err(`${name} is given twice`);
    const { codec } = known[name as keyof typeof known];
    const value = codec.read(text, 0);
    if (value === undefined) return err(`${name}=${truncateText(text)}: expected ${codec.what}`);
    values[name] = value;
  }
  if (engine !== "bft" && values["engines"] !== true && Number(values["liars"] ?? 0) > 0)
    return err("liars: only BFT has Byzantine producers");
  const isSweep = Object.hasOwn(values, "faults");
  const misplaced = Object.keys(isSweep ? MANUAL_OPTIONS : SWEEP_OPTIONS).find((name) => Object.hasOwn(values, name));
  if (misplaced !== undefined)
    return err(
      isSweep
        ? `${misplaced} cannot be given with faults=..., because it is drawn from the seed`
        : `${misplaced} needs faults=...`,
    );
  const toFields = (options: Options<never>): Record<string, Value> =>
    Object.fromEntries(
      Object.entries(options)
        .filter(([name]) => Object.hasOwn(values, name))
        .map(([name, { field }]) => [field, values[name] as Value]),
    );
  return ok({
    ...toFields({ ...OPTIONS, ...MANUAL_OPTIONS, off: known.off } as unknown as Options<never>),
    ...(isSweep && { sweep: { ...SWEEP_DEFAULTS, ...toFields(SWEEP_OPTIONS as unknown as Options<never>) } }),
  });
}

interface Events {
  readonly actions: readonly TimedAction[];
  readonly schedule: readonly ScheduledFault[];
}

function parseEvents(parts: readonly string[], engine: EngineName, nodes: number): Result<Events, string> {
  const actions: TimedAction[] = [];
  const schedule: ScheduledFault[] = [];
  if (parts.length > LIMITS.events) return err(`there can be at most ${LIMITS.events} events`);
  let [lastAction, lastFault] = [0, 0];
  for (const part of parts) {
    const read = parseEvent(part, engine, nodes);
    if (!read.ok) return read;
    const { atUs, mark, event } = read.value;
    if (atUs < (mark === ":" ? lastAction : lastFault))
      return err(`"${truncateText(part)}" is earlier than the event before it`);
    if (mark === ":") {
      lastAction = atUs;
      actions.push({ atUs, action: event as unknown as Action });
    } else {
      lastFault = atUs;
      schedule.push({ atUs, fault: event as unknown as Fault });
    }
  }
  return ok({ actions, schedule });
}

interface ParsedEvent {
  readonly atUs: number;
  readonly mark: string;
  readonly event: Readonly<Record<string, Value>>;
}

function parseEvent(text: string, engine: EngineName, nodes: number): Result<ParsedEvent, string> {
  const match = /^(\d{1,3})(?:\.(\d{1,6}))?([:!])([a-zA-Z]+)((?:\.[^.]*)*)$/.exec(text);
  const shapes = match?.[3] === "!" ? FAULTS : ACTIONS;
  const kind = match?.[4] ?? "";
  if (match === null || !Object.hasOwn(shapes, kind))
    return err(
      `"${truncateText(text)}" is not an action: expected an action such as 1.5:kill.0, of ${Object.keys(shapes).join(", ")}`,
    );
  const atUs = Number(match[1]) * 1_000_000 + Number((match[2] ?? "").padEnd(6, "0"));
  const texts = (match[5] as string).split(".").slice(1);
  const shape = Object.entries((shapes as Readonly<Record<string, Shape>>)[kind] as Shape);
  if (texts.length !== shape.length)
    return err(
      `"${truncateText(text)}": ${kind} takes ${shape.map(([, { what }]) => what).join(" and ") || "no values"}`,
    );
  const event: Record<string, Value> = { kind };
  for (const [i, [name, codec]] of shape.entries()) {
    const value = codec.read(texts[i] as string, nodes);
    if (value === undefined)
      return err(`"${truncateText(text)}": "${truncateText(texts[i] as string)}" is not ${codec.what}`);
    event[name] = value;
  }
  if (isSelfLink(event as unknown as Action | Fault))
    return err(`"${truncateText(text)}": a node has no link to itself`);
  if ((kind === "lie" || kind === "secondProcess") && engine !== "bft")
    return err(`"${truncateText(text)}": only BFT has Byzantine or duplicated producers`);
  return ok({ atUs, mark: match[3] as string, event });
}

/** Says whether an event concerns a link from a node to itself. */
function isSelfLink(event: Action | Fault): boolean {
  if (event.kind === "part") return event.these.some((each) => event.those.includes(each));
  if (event.kind === "breakLinks") return event.peers.includes(event.node);
  return "a" in event && event.a === event.b;
}

function parseIntegerInRange(text: string, min: number, max: number): number | undefined {
  return wholeNumber(min, max).read(text, 0);
}

/** Shortens a text for an error message. */
function truncateText(text: string): string {
  return text.length > 40 ? `${text.slice(0, 40)}...` : text;
}
