/**
 * Runs queries and dry runs on pinned states. Short calls run on the main thread, and long calls of sandboxed code in
 * worker threads.
 */
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { findRecoveryPoint } from "../../../chain/genesis.ts";
import { resolveApplication } from "../../../chain/execution/codeSelection.ts";
import { STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { getVersionsInForce } from "../../../chain/producers/producerChange.ts";
import { getProducerSetVersions } from "../../../chain/producers/producerSets.ts";
import { findIsolatedCallHandle, type IsolatedCallHandle } from "../../runtime/isolation/isolatedApplication.ts";
import { getInitialVersions } from "../../directory/genesisFile.ts";
import {
  type PinnedState,
  type CallWithContext,
  type ReaderCall,
  type ReaderOutcome,
  runReadOnlyCall,
  runQuery,
} from "./readOnlyCall.ts";
import type { OperationStatistics } from "../usage/operationStatistics.ts";
import { dryRun, type DryRunRequest } from "../reads/dryRun.ts";
import type { ReadSet } from "../reads/readSet.ts";
import type { StartOptions } from "../startTypes.ts";
import { QueryResultCache, type QueryCacheSlot } from "./queryResultCache.ts";
import { QueryThreadPool } from "./queryThreadPool.ts";
import type { ReaderReport } from "./readerWorker.ts";
import { type PinnedBlock, ReadInterrupted, type StatePin, StatePins } from "./statePins.ts";

/** Number of steps after which a sandboxed call is aborted on the consensus thread and restarted in a worker thread. */
const IN_LINE_STEPS = 10 * STEPS_PER_MS;
/** The same for a query whose last run was long with another input, so that little work is lost if it is long again. */
const SHORT_TRY_STEPS = STEPS_PER_MS;
/** Maximum number of remembered long-running queries, and the maximum length of each serialized query. */
const LONG_QUERIES_MAX = 1_000;
const LONG_QUERY_LENGTH = 1_000;

interface QueryHost {
  readonly application: Application;
  readonly ledger: Ledger;
  readonly database: StateView;
  readonly operations: OperationStatistics;
  /** Time of the chain, ms. */
  now(): number;
}

export class QueryExecutor {
  readonly pins: StatePins;
  readonly answers: QueryResultCache;
  readonly counts = { computed: 0, reused: 0 };
  readonly #host: QueryHost;
  readonly #threads: QueryThreadPool;
  readonly #chain;
  /** Queries whose last run exceeded IN_LINE_STEPS. They are sent directly to a worker thread. */
  readonly #longQueries = new Set<string>();
  /** Names of the queries whose last run, with any input, exceeded IN_LINE_STEPS. */
  readonly #longNames = new Set<string>();
  #isStopped = false;

  constructor({ dir, log, genesis }: StartOptions, host: QueryHost) {
    const { engine, limits, terms, continues } = genesis;
    // After a recovery, the heights that the application sees continue from those of the predecessor chain.
    const applicationHeight = continues?.applicationHeight ?? 0;
    this.#chain = {
      chainId: genesis.chainId,
      engine,
      limits,
      terms,
      versions: getInitialVersions(genesis),
      applicationHeight,
      recovery: findRecoveryPoint(genesis),
    };
    this.#host = host;
    this.pins = new StatePins(host.ledger, host.database);
    this.answers = new QueryResultCache(host.ledger);
    this.#threads = new QueryThreadPool(dir, log);
  }

  readonly pinState = (at: "irreversible" | "head"): PinnedState => {
    if (this.#isStopped) throw new ReadInterrupted("the node stops");
    const pin = this.pins.pin(at);
    return {
      height: pin.node.height,
      runInLine: (call) => this.#runOnMainThread(call, pin),
      runInThread: (call) => this.#runInThread(call, pin),
      release: () => pin.release(),
    };
  };

  readonly ask = (
    name: string,
    input: unknown,
    at: "irreversible" | "head",
    onNow?: (now: number) => void,
    reads?: ReadSet,
  ): ReturnType<typeof runQuery> => {
    const { node, state } = this.#getStateView(at);
    const call = { query: { name, input }, ...this.#makeQueryContext(node, state) };
    return runQuery(this.#host.application, state, call, onNow, reads);
  };

  readonly dryRun = (request: DryRunRequest, at: "irreversible" | "head"): ReturnType<typeof dryRun> => {
    const { application, operations } = this.#host;
    const { node, state } = this.#getStateView(at);
    return operations.runUncounted(() => dryRun({ ...this.#makeDryRunEnvironment(node), application, state }, request));
  };

  stop(): Promise<void> {
    this.#isStopped = true;
    for (const pin of this.pins.open) pin.release();
    return this.#threads.stop();
  }

  #getStateView(at: "irreversible" | "head") {
    const { ledger } = this.#host;
    const node = at === "head" ? ledger.tip : ledger.irreversible;
    return { node, state: ledger.state.getStateAfter(node.height) };
  }

  #runOnMainThread(call: ReaderCall, pin: StatePin): ReaderOutcome | undefined {
    const isolate = this.#findSandbox(call, pin);
    // Trusted (unsandboxed) code may hold state in variables, so its answers are never cached.
    if (isolate === undefined) return this.#countQuery(call, this.#run(call, pin.node, pin.getView()));
    const query = serializeQuery(call);
    const slot = this.#findCacheSlot(call, query, isolate, pin);
    if (slot?.json !== undefined) return this.#countQuery(call, { json: slot.json }, "reused");
    if (this.#longQueries.has(query)) return undefined;
    const steps = "name" in call && this.#longNames.has(call.name) ? SHORT_TRY_STEPS : IN_LINE_STEPS;
    const report = isolate.tryWithin(steps, pin.getView(), (state, output) => ({
      outcome: this.#run(slot ? { ...call, listsReads: true } : call, pin.node, state),
      output,
    }));
    return report && this.#finish(call, report, slot);
  }

  async #runInThread(call: ReaderCall, pin: StatePin): Promise<ReaderOutcome> {
    const isolate = this.#findSandbox(call, pin);
    // The application was upgraded to unsandboxed code after the first attempt, so the call runs on the main thread.
    if (isolate === undefined) return this.#countQuery(call, this.#run(call, pin.node, pin.getView()));
    const query = serializeQuery(call);
    // Check the cache again: an identical query may have finished while this one waited for a thread.
    const slot = this.#findCacheSlot(call, query, isolate, pin);
    if (slot?.json !== undefined) return this.#countQuery(call, { json: slot.json }, "reused");
    const placed = this.#attachContext(slot ? { ...call, listsReads: true } : call, pin.node, pin.getView());
    const { steps, ...report } = await this.#threads.run(isolate, placed, pin);
    isolate.emit(report.output);
    if (this.#longQueries.size === LONG_QUERIES_MAX) this.#longQueries.clear();
    if (steps > IN_LINE_STEPS && query !== "" && query.length <= LONG_QUERY_LENGTH) this.#longQueries.add(query);
    else this.#longQueries.delete(query);
    if ("name" in call) this.#noteLength(call.name, steps > IN_LINE_STEPS);
    return this.#finish(call, report, slot);
  }

  #noteLength(name: string, isLong: boolean): void {
    if (this.#longNames.size === LONG_QUERIES_MAX) this.#longNames.clear();
    if (isLong && name.length <= LONG_QUERY_LENGTH) this.#longNames.add(name);
    else this.#longNames.delete(name);
  }

  /**
   * Finds the cache entry of a call; undefined for a dry run, and for a live query, whose caller caches the answer
   * itself.
   */
  #findCacheSlot(
    call: ReaderCall,
    query: string,
    isolate: IsolatedCallHandle,
    pin: StatePin,
  ): QueryCacheSlot | undefined {
    if (!("name" in call) || call.listsReads === true) return undefined;
    return this.answers.findSlot(isolate.code.code + query, pin.node);
  }

  /** Caches and counts an outcome. A query that printed output is not cached, so that it prints on every run. */
  #finish(call: ReaderCall, { outcome, output }: Omit<ReaderReport, "steps">, slot?: QueryCacheSlot): ReaderOutcome {
    if (output.length === 0) slot?.store(outcome);
    return this.#countQuery(call, outcome);
  }

  #countQuery(call: ReaderCall, outcome: ReaderOutcome, answer: "computed" | "reused" = "computed"): ReaderOutcome {
    if ("name" in call) this.counts[answer]++;
    return outcome;
  }

  #run(call: ReaderCall, node: PinnedBlock, state: StateView): ReaderOutcome {
    const { application, operations } = this.#host;
    return operations.runUncounted(() => runReadOnlyCall(application, state, this.#attachContext(call, node, state)));
  }

  /**
   * Returns the sandbox for a call. A query uses the current application code; a dry run uses the code of the pinned
   * block.
   */
  #findSandbox(call: ReaderCall, { node }: StatePin): IsolatedCallHandle | undefined {
    if ("name" in call) return findIsolatedCallHandle(this.#host.application);
    const found = resolveApplication(this.#host.application, node.sets, this.#chain);
    return found.ok ? findIsolatedCallHandle(found.value) : undefined;
  }

  #attachContext(call: ReaderCall, node: PinnedBlock, state: StateView): CallWithContext {
    if ("name" in call) return { query: call, ...this.#makeQueryContext(node, state) };
    return { request: call, setting: this.#makeDryRunEnvironment(node) };
  }

  #makeQueryContext({ height, sets, setsAfter, block }: PinnedBlock, state: StateView) {
    const { versions, applicationHeight, recovery } = this.#chain;
    const { rules, application: version } = getVersionsInForce(sets, versions, state);
    const { time } = block.header;
    const context = { height: applicationHeight + height, time, now: Math.max(time, this.#host.now()), version, rules };
    return {
      context: { ...context, recovery },
      nextRules: getProducerSetVersions(setsAfter, versions).rules,
    };
  }

  #makeDryRunEnvironment({ height, view, sets, block }: PinnedBlock) {
    const time = Math.max(block.header.time + 1, this.#host.now());
    return { ...this.#chain, next: { height: height + 1, time, view, sets } };
  }
}

/** Serializes the name and input of a query; empty for a dry run. */
function serializeQuery(call: ReaderCall): string {
  return "name" in call ? JSON.stringify([call.name, call.input]) : "";
}
