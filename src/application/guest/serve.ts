/** Answers the calls of a node with an application. `../isolation/isolatedApplication.ts` is the other side. */
import { err } from "../../../base/result.ts";
import type { ExecutionContext, QueryContext, Scheduler, StateAccess } from "../../../chain/execution/application.ts";
import { DefinedApplication } from "../define.ts";
import { defineGlobals, host } from "./host.ts";
import { warmUp } from "./warmUp.ts";

type Defined = DefinedApplication<never, never, never>;
/** The version in force, and more numbers and texts that depend on the kind of the call. */
type Facts = readonly [version: number, ...more: never[]];

const { parse, stringify } = JSON;
/** Text stands for its bytes here. */
const asBytes = (text: string): Uint8Array => text as never;

const state: StateAccess = {
  get: host.get as never,
  put: host.put as never,
  delete: host.delete,
  range(start, end, limit, reverse = false) {
    const found = parse(host.range(stringify([start, end, Math.ceil(limit), Boolean(reverse)]))) as string[];
    const rows = [];
    for (let i = 0; i < found.length; i += 2)
      rows.push({ key: found[i] as string, value: asBytes(found[i + 1] as string) });
    return rows;
  },
};

const scheduler: Scheduler = {
  schedule: (key, at, payload, terms) =>
    (parse(host.schedule(key, `${stringify({ at, ...terms })}\n${payload}`)) as never) ?? undefined,
  cancel: (key) => key.isWellFormed() && host.schedule(key, "") === "true",
};

class BlockContext implements ExecutionContext {
  declare readonly version: number;
  declare readonly height: number;
  declare readonly time: number;
  declare readonly author: string | undefined;
  declare readonly view: number;
  declare readonly rules: number;
  declare readonly isScheduled: boolean;

  constructor(facts: Facts) {
    this.version = facts[0];
    this.height = facts[1] as never;
    this.time = facts[2] as never;
    this.author = facts[3] ?? undefined;
    this.view = facts[4] as never;
    this.rules = facts[5] as never;
    this.isScheduled = facts[6] === true;
  }

  transactionId(): string {
    return host.fact("transaction");
  }

  get scheduler(): Scheduler {
    return scheduler;
  }

  get producers(): ExecutionContext["producers"] {
    return parse(host.fact("producers")) as never;
  }

  proposeProducers(given: readonly string[]): ReturnType<ExecutionContext["proposeProducers"]> {
    const keys = [...given];
    if (keys.length <= KEYS_MAX && keys.every((key) => typeof key === "string" && /^[0-9a-f]{64}$/.test(key)))
      return parse(host.propose(stringify(keys))) as never;
    return err({ code: "NO_PRODUCER_SET", detail: "1 to 200 producers, each a key of 64 hex digits" });
  }
}

const KEYS_MAX = 200;

/** Height and times are asked for only when a query reads them, because the node notes whether an answer depends on them. */
function queryContext([version, rules]: Facts): QueryContext {
  return {
    get height() {
      return Number(host.fact("height"));
    },
    get time() {
      return Number(host.fact("time"));
    },
    get now() {
      return Number(host.fact("now"));
    },
    version,
    rules: rules as never,
  };
}

function callsOf(application: Defined): Readonly<Record<string, (input: string, facts: Facts) => string>> {
  let migration: Iterator<unknown> | undefined;
  return {
    outline: () => {
      const { name, version, screen } = application;
      return stringify({ name, version, screens: screen !== undefined });
    },
    warmUp: () => (warmUp(application, state), ""),
    describe: (_, [version]) => stringify(application.describe(version)),
    initialize: (input, [version]) => {
      application.initialize((parse(input) as { initialState: unknown }).initialState, state, version);
      return "";
    },
    migrate: (_, [version, rules, height, time]) =>
      String(
        (migration ??= application.prepare(state, version, rules, { height, time } as never))?.next().done !== false,
      ),
    check: (input, facts) => stringify(application.check(asBytes(input), state, facts[0])),
    screen: (input, facts) => stringify(application.screen?.(asBytes(input), state, new BlockContext(facts))),
    trim: (input, facts) => stringify(application.trim(asBytes(input), facts[0]) ?? null),
    execute: (input, facts) => application.execute(asBytes(input), state, new BlockContext(facts)) as never,
    ask: (given, facts) => {
      const { query, input } = parse(given) as { query: string; input: unknown };
      return stringify(application.ask(query, input, state, queryContext(facts)));
    },
  };
}

function errorText(error: unknown): string {
  if (!(error instanceof Error)) return stringify({ name: "", message: "", stack: "" });
  const { name, message, stack = "", code } = error as Error & { readonly code?: unknown };
  const texts = { name: String(name), message: String(message), stack: String(stack) };
  return stringify({ ...texts, code: code === undefined ? undefined : String(code as string) });
}

/** Makes an application the one that the node calls. */
export function serve(application: unknown): void {
  if (!(application instanceof DefinedApplication) || !application.isAllDefined)
    throw new TypeError("every version of isolated code is made by application() of cairn-ledger/application");
  const calls = callsOf(application as Defined);
  Date.now = () => host.refuse("Date.now()");
  defineGlobals({
    cairnGuest: (kind: string, input: string, facts: string): string => {
      try {
        return `+${calls[kind]?.(input, parse(facts) as Facts)}`;
      } catch (error) {
        return `-${errorText(error)}`;
      }
    },
  });
}
