/** Judges the answers that callers got against the final chain. The rules come from the manual, and know no schedule. */
import { isDeepStrictEqual } from "node:util";
import type { Action, Call, Execution, History, Period, Read } from "./history.ts";

export interface Violation {
  /** Completes "A call ...". */
  readonly rule: string;
  readonly by: Call | Read;
}

/** Time by which a call may outlast its limit on a busy machine, ms. A command also has to start and to end. */
const MARGIN_MS = { library: 2_000, command: 12_000 };
/** Time in which a healthy chain answers a call, and for which the effects of an action may outlast it, ms. */
export const PATIENCE_MS = 8_000;
const SETTLING_MS = 3_000;
const WEEK_MS = 7 * 86_400_000;

export function computeLongestMs({ entry, limitMs }: Pick<Call, "entry" | "limitMs">): number {
  return limitMs + (entry === "command" ? MARGIN_MS.command : MARGIN_MS.library);
}

export function checkHistory(recorded: History): Violation[] {
  const history = { ...recorded, standstills: listStandstills(recorded) };
  const violations: Violation[] = [];
  const report = (rule: string | undefined, by: Call | Read) => rule !== undefined && violations.push({ rule, by });
  const executions = Map.groupBy(history.executions, ({ order }) => order);
  const orders = new Map<string, Order>();
  for (const [name, calls] of Map.groupBy(history.calls.map(toOwnEffect), ({ order }) => order)) {
    const runs = executions.get(name) ?? [];
    const kept = calls.filter((call) => /^(?:done|waiting)$/.test(call.told) && !isLost(call, runs, history));
    const order = { calls, runs, kept, isBeforeVote: isBeforeVote(calls, runs, history) };
    orders.set(name, order);
    report(judgeExecutions(order, history), calls.at(-1)!);
    for (const call of calls) {
      report(judgeTruth(call, order, history), call);
      report(judgeDeadline(call, history) ?? judgeProgress(call, order, history), call);
    }
  }
  for (const call of history.calls) {
    if (call.opens === undefined) continue;
    const request = orders.get(call.opens) ?? { calls: [], runs: [], kept: [], isBeforeVote: false };
    report(judgeRequest(call, orders.get(call.order)!, request, history), call);
  }
  for (const read of history.reads)
    report(judgeDeadline(read, history) ?? judgeRead(read, orders.get(read.order)!, history), read);
  return violations;
}

/** A history with the periods in which a starved machine has stopped the chain. */
type Judged = History & { readonly standstills: readonly Period[] };

/**
 * Lists the long periods without news of an execution in which the machine was short of CPU time. BFT's deadline follows the
 * machine's speed, so one view change can then outlast a call. A chain that goes on excuses nothing, however slow it is.
 */
export function listStandstills({ calls, shortages }: History): Period[] {
  const gaps: Period[] = [];
  const known = new Set<string | undefined>();
  let start = 0;
  for (const { id, height, end } of calls.toSorted((a, b) => a.end - b.end)) {
    if (height === undefined || known.has(id)) continue;
    if (end - start > PATIENCE_MS) gaps.push({ start, end });
    known.add(id);
    start = end;
  }
  gaps.push({ start: start + PATIENCE_MS, end: Infinity });
  return gaps.filter((gap) => shortages.some((shortage) => overlaps(shortage, gap)));
}

/**
 * A call that opens a request has done no more than that, whatever it is told of the request. A call that finds the
 * request of another one ended has failed.
 */
function toOwnEffect(call: Call): Call {
  if (call.opens === undefined) return call.told === "ended" ? { ...call, told: "not done" } : call;
  return call.told === "done" ? { ...call, told: "waiting" } : call;
}

/** Judges what the opener of a request is told of its order. */
function judgeRequest(call: Call, opening: Order, { calls, runs, kept }: Order, history: Judged): string | undefined {
  const mayBeLost = history.actions.some(({ recovery }) => call.start < (recovery?.stoppedAt ?? 0));
  const hasLapsed = hasKeyEnded(opening, -Infinity, call.end, history);
  const { at = Infinity, until = Infinity } = call.deadline ?? {};
  if (runs.some(({ time = 0 }) => time >= until)) return "has its request executed after the deadline";
  switch (call.told) {
    case "done":
      if (call.lacksResult || (mayBeLost && kept.length === 0)) return undefined;
      return runs.some(({ result }) => isDeepStrictEqual(result, call.result))
        ? undefined
        : "is told done, but its request was not executed with that result";
    case "ended":
      if (runs.length > 0 && !hasLapsed) return "is told that its request has ended, but it was executed";
      return hasCauseToEnd(call, calls, history) ? undefined : "is told that its request has ended, without a cause";
    case "waiting": {
      if (call.start > at + MARGIN_MS.library) return "is told waiting after the deadline of its request";
      // After its key has ended, the call opens another request.
      if (hasLapsed) return undefined;
      const earlier = calls.filter((each) => each.end < call.start && !isLost(each, runs, history));
      if (earlier.some(({ endsRequest }) => endsRequest)) return "is told waiting, but its request has ended";
      const isExecuted = earlier.some((each) => each.told === "done" && kept.includes(each));
      return isExecuted ? "is told waiting, but its request was executed" : undefined;
    }
    default:
      return undefined;
  }
}

/** Whether something has happened that ends a request in the way that a call is told. */
function hasCauseToEnd({ why, end, deadline }: Call, calls: readonly Call[], { actions }: History): boolean {
  const wasCalled = (name: string) => calls.some(({ operation, start }) => operation === name && start < end);
  if (why === "REQUEST_DECLINED") return wasCalled("decline");
  if (why === "REQUEST_WITHDRAWN") return wasCalled("withdrawApproval");
  if (why === "REQUEST_VOID" && wasCalled("suspendAccount")) return true;
  if (why === "REQUEST_EXPIRED" && deadline !== undefined && deadline.at <= end) return true;
  const expires = (action: Action) => why === "REQUEST_EXPIRED" && changesTime(action);
  return actions.some((action) => action.start < end && (changesCode(action) || expires(action)));
}

/** Whether an order's key may have been used under the rules in which the chain records no calls. */
function isBeforeVote(calls: readonly Call[], [run]: readonly Execution[], { actions }: History): boolean {
  const { end, recordsFrom } = actions.find((action) => action.recordsFrom !== undefined) ?? {};
  if (recordsFrom === undefined) return false;
  return calls.some(({ start }) => start < end!) && (run?.height ?? 0) < recordsFrom;
}

interface Order {
  readonly calls: readonly Call[];
  readonly runs: readonly Execution[];
  /** The calls that were told of a success which no recovery has lost. */
  readonly kept: readonly Call[];
  readonly isBeforeVote: boolean;
}

export function overlaps(a: Period, b: Period): boolean {
  return a.start < b.end && b.start < a.end;
}

/** Whether a call without a key may be a copy of a transaction of an earlier chain. Its new signature gives it another id. */
function isSignedAgain({ key, entry, chainId }: Call): boolean {
  return key === "none" && chainId !== undefined && /^(?:nonce|prepare)$/.test(entry);
}

/** Whether a call was told of a block that a recovery has dropped, because the surviving node lacked it. */
function isLost(call: Call, runs: readonly Execution[], { actions }: History): boolean {
  if (call.id !== undefined && runs.some(({ id }) => id === call.id)) return false;
  // A recovery begins the heights again, so only those that ended a chain on which the call was under way count.
  const recoveries = actions.flatMap(({ recovery }) => recovery ?? []);
  return recoveries.some(
    ({ stoppedAt, lastBlock }, at) =>
      call.start < stoppedAt && call.end > (recoveries[at - 1]?.stoppedAt ?? 0) && (call.height ?? 0) > lastBlock,
  );
}

/** Whether the chain's time has jumped a week past the use of a key from before the vote. No jump ends any other key. */
function hasKeyEnded({ calls, isBeforeVote }: Order, time: number, end: number, { actions }: History): boolean {
  if (calls[0].key !== "signed" || !isBeforeVote) return false;
  let usedAt = time;
  for (const { start, jumpedTo = -Infinity, recovery } of actions) {
    if (start < end && jumpedTo - usedAt >= WEEK_MS) return true;
    usedAt = Math.min(usedAt, recovery?.resetTo ?? Infinity);
  }
  return false;
}

function judgeExecutions(order: Order, history: History): string | undefined {
  const { calls, runs } = order;
  const mayRunAgain = ({ time = Infinity }: Execution, index: number) =>
    hasKeyEnded({ ...order, isBeforeVote: isBeforeVote(calls, runs.slice(index), history) }, time, Infinity, history);
  if (!runs.slice(0, -1).every(mayRunAgain)) return "is executed twice";
  const isDenied = calls.every(({ told }) => /^(?:waiting|not done|conflict|unsent)$/.test(told));
  return runs.length > 0 && isDenied ? "is executed, although every answer has denied that" : undefined;
}

/** Finds a success of the call's order that its caller could know when it began, and that still counts. */
function findEarlierSuccess(call: Call, order: Order, history: History): Call | undefined {
  return order.kept.find(({ id, end }) => {
    const { time = -Infinity } = order.runs.find((run) => run.id === id) ?? order.runs[0] ?? {};
    return end < call.start && !hasKeyEnded(order, time, call.end, history);
  });
}

/** Whether the caller could know, when the call began, that its key was done with this input. */
function wasDone(call: Call, order: Order, history: History): boolean {
  return findEarlierSuccess(call, order, history)?.size === call.size;
}

/** Whether the chain's record of the call's key decides its answer. */
function isRecorded({ key }: Call, { isBeforeVote }: Order): boolean {
  return key === "signed" && !isBeforeVote;
}

/**
 * Whether an attempt that had ended before a failure in a block is executed all the same. Only the client marks its
 * attempts, and a recovery can lose the failure.
 */
function isOvertaken(call: Call, order: Order, { actions }: History): boolean {
  if (call.why !== "FULL" || !isRecorded(call, order)) return false;
  if (actions.some(({ recovery, end }) => recovery && call.start < end)) return false;
  const others = order.calls.filter((other) => other !== call);
  const isStopped = ({ entry, end }: Call) =>
    end < (call.preparedAt ?? call.start) && !/^(?:http|gateway)$/.test(entry);
  return order.runs.some(
    (run) => others.every(isStopped) || others.some((other) => other.id === run.id && isStopped(other)),
  );
}

/** Whether a refusal speaks for all copies of a call: the gateway has made them all, and none has come later. */
function isFinalRefusal(call: Call, { calls }: Order): boolean {
  return (
    calls.every((other) => other === call || (other.entry === "gateway" && other.end < call.start)) &&
    call.entry === "gateway"
  );
}

/**
 * Whether another call can execute bytes that their first node has refused. Expired ones can run only after a reset of the
 * time.
 */
function mayRunLater(call: Call, { calls }: Order, { actions }: History): boolean {
  const isRevived = actions.some(({ end, recovery }) => recovery?.resetTo !== undefined && end > call.end);
  if (call.isResent || (/expired/i.test(call.why ?? "") && !isRevived)) return false;
  return calls.some(({ isResent, id }) => isResent && id === call.id);
}

function judgeTruth(call: Call, order: Order, history: History): string | undefined {
  const { runs, kept } = order;
  const named = runs.filter(({ id }) => id === undefined || id === call.id || isSignedAgain(call));
  if (call.lacksResult && !order.isBeforeVote) return "is told done without its result";
  if (kept.includes(call) && isRecorded(call, order) && hasOtherHeight(call, kept)) return "is told another height";
  switch (call.told) {
    case "done":
      if (call.key === "header") return "has an ignored key, and is not refused";
      if (!kept.includes(call)) return undefined;
      if (order.calls.some((each) => each.endsRequest && each.end < call.start && !isLost(each, runs, history)))
        return "is told done, although its request had ended";
      if (!named.some(({ size }) => size === call.size)) return "is told done, but was never executed";
      if (call.lacksResult || named.some(({ result }) => isDeepStrictEqual(result, call.result))) return undefined;
      return call.result === undefined ? "is told done without its result" : "is told another result";
    case "waiting":
      if (history.executions.some(({ id }) => id === call.id)) return "is told waiting, but was executed";
      return kept.includes(call) && wasDone(call, order, history) && kept[0].id !== call.id
        ? "opens a second request"
        : undefined;
    case "not done":
      if ((findEarlierSuccess(call, order, history)?.size ?? call.size) !== call.size && isRecorded(call, order))
        return "is not told of a conflict";
      if (isOvertaken(call, order, history) && !wasDone(call, order, history))
        return "is told of a failure, but an earlier attempt was executed";
      // An execution that an earlier call was told of came before the refusal, so its key decides below.
      if (
        runs.some(({ id, size }) => size === call.size && !kept.some((each) => each.id === id)) &&
        isFinalRefusal(call, order)
      )
        return "is executed after a gateway has refused it for good";
      // An execution without an id may be that of the same call, signed again after a recovery.
      if (named.some(({ id }) => id === undefined) && order.calls.some(({ id }) => (id ?? call.id) !== call.id))
        return wasDone(call, order, history) ? "is told not done, but its key was done" : undefined;
      if (named.length > 0 && !mayRunLater(call, order, history)) return "is told not done, but was executed";
      return wasDone(call, order, history) ? "is told not done, but its key was done" : undefined;
    case "conflict": {
      const mayBeLost = history.actions.some(({ recovery }) => call.start < (recovery?.stoppedAt ?? 0));
      const hasOtherInput = (mayBeLost ? order.calls : runs).some(({ size }) => size !== call.size);
      return hasOtherInput && named.length === 0 ? undefined : "is told of a conflict that there is not";
    }
    case "other":
      return "ends with an error that the manual does not list";
    default:
      return undefined;
  }
}

/** Whether an earlier answer has put the call's transaction into another block. */
function hasOtherHeight(call: Call, kept: readonly Call[]): boolean {
  const isPlaced = ({ id, height }: Call) => id === call.id && height !== undefined;
  return isPlaced(call) && kept.find(isPlaced)!.height !== call.height;
}

function judgeDeadline(call: Call | Read, { stalls, shortages, actions }: History): string | undefined {
  // A command needs CPU time to start. The default limit leaves out the time in the client's queue, and migrations.
  const { limitedBy, lacksSignature } = call as Call;
  const queued = actions.map(({ start, end, troublesUntil = end }) => ({
    start,
    end: lacksSignature ? end : troublesUntil,
  }));
  const delays = [
    ...stalls,
    ...(call.entry === "command" ? shortages : []),
    ...(limitedBy === "default" ? queued : []),
  ];
  const stalledMs = delays.reduce((sum, delay) => sum + (overlaps(delay, call) ? delay.end - delay.start : 0), 0);
  const isLate = call.told === "nothing" || call.end - call.start > computeLongestMs(call) + stalledMs;
  return isLate ? "outlasts its time limit" : undefined;
}

/**
 * Whether something has gone wrong in a period that troubles this call.
 * @param needsNoBlock true if one read of the state answers the call
 */
function isDisturbed(period: Period, call: Call | Read, history: Judged, needsNoBlock = false): boolean {
  const { actions, stalls, standstills } = history;
  const { signer, isDirect } = call as Call;
  const isSpared = ({ name, lowered }: Action) =>
    (name === "disconnect" && isDirect) || (lowered !== undefined && needsNoBlock);
  const own = actions.filter((action) => (action.signer ?? signer) === signer && !isSpared(action));
  const faults = [...own.map(({ start, end, troublesUntil = end }) => ({ start, end: troublesUntil })), ...stalls];
  return [...faults, ...standstills].some(({ start, end }) => overlaps({ start, end: end + SETTLING_MS }, period));
}

/** Whether the chain's time is ahead of the clocks, and so lets nothing expire. */
function isTimeStopped(at: number, { actions }: History): boolean {
  const last = actions.findLast((action) => action.start < at && changesTime(action));
  return last !== undefined && last.recovery?.resetTo === undefined;
}

function changesCode({ name }: Action): boolean {
  return /^(?:upgrade|go-back|migration)$/.test(name);
}

function changesTime({ jumpedTo, recovery }: Action): boolean {
  return jumpedTo !== undefined || recovery?.resetTo !== undefined;
}

/** Judges whether a call had the right to end without success. */
function judgeProgress(call: Call, order: Order, history: Judged): string | undefined {
  if (!/^(?:not done|unsent|unknown)$/.test(call.told) || call.meetsKeylessCode || call.lacksSignature)
    return undefined;
  if (call.key === "header" && call.told === "not done") return undefined;
  const hasOutcome = isRecorded(call, order) && findEarlierSuccess(call, order, history) !== undefined;
  const hasTimedOut = call.end - call.start >= call.limitMs - MARGIN_MS.library;
  // A single HTTP request has no second node to ask, and the default limit is not known exactly.
  const mustWait = isRecorded(call, order) && call.entry !== "http" && call.limitedBy !== "default";
  if (call.told === "unknown" && mustWait && !hasTimedOut) return "ends unknown before its time limit";
  // A fault excuses a call that has waited to its deadline only if the chain had no time to answer afterwards.
  const start = hasTimedOut ? call.end - PATIENCE_MS : call.start;
  const mayBeOlder = call.isInBatch && (call.told !== "unknown" || call.why === "no receipt");
  const period = mayBeOlder ? call : { start, end: call.end };
  if (start < call.start || isDisturbed(period, call, history, hasOutcome)) return undefined;
  if (hasOutcome && call.entry !== "http") return "is not told the outcome that its key has";
  // Without a key, only its block can tell of a transaction. A recovery keeps its place, but only a short receipt.
  const losesIt = ({ hasPruned, recovery }: Action) =>
    hasPruned || (recovery !== undefined && call.why === "no receipt" && (call.size > 0 || call.opens !== undefined));
  if (call.told === "unknown" && call.isResent && call.key === "none")
    if (listUnseenActions(call, history).some(losesIt)) return undefined;
  if (call.told === "unknown")
    return isOpenUntilExpiry(call, order, history) ? undefined : "ends unknown without a fault";
  return hasOwnReason(call, history) ? undefined : "fails without a reason or a fault";
}

/** Whether a node may have refused a transaction that another one holds, so that only its expiry decides. */
function isOpenUntilExpiry(call: Call, order: Order, history: Judged): boolean {
  const { isPending = false } = call;
  // A node can accept an expiry by a clock that is then set back. The transaction waits for that time, which comes.
  const metJump = history.actions.some((action) => action.name === "clock" && overlaps(action, call));
  if (metJump && isPending && isTimeStopped(call.end, history)) return true;
  // A new client learns the chain's limit from its first answer, which a fault can lose. A node takes such a
  // transaction a second before a block can.
  const mayBeJustValid = history.hasShortExpiry === true && call.informedAt >= call.start && isPending;
  const isEarly = (mayBeJustValid || /EXPIRES_TOO_LATE/.test(call.message ?? "")) && isDisturbed(call, call, history);
  // An expiry by a time that has been reset since is days away, and a lost request may have delivered it.
  if (isEarly && listUnseenActions(call, history).some(changesTime)) return true;
  const isRefusable = call.isRefusable || call.isResent || isEarly || isPreparedBeforeRecovery(call, history);
  if (!isRefusable || wasDone(call, order, history)) return false;
  return (call.expiresInMs ?? Infinity) + PATIENCE_MS > call.limitMs || isTimeStopped(call.end, history);
}

/** Lists the actions that the call's client may not have known of. */
function listUnseenActions(call: Call, { actions }: History): Action[] {
  return actions.filter(({ start, end }) => start < call.end && end + SETTLING_MS > call.informedAt);
}

/** Whether a transaction that the client cannot sign again may be for the chain before a recovery. */
function isPreparedBeforeRecovery(call: Call, history: History): boolean {
  const isPrepared = /^(?:prepare|submitMany|command)$/.test(call.entry);
  return isPrepared && listUnseenActions(call, history).some(({ recovery }) => recovery !== undefined);
}

function hasOwnReason(call: Call, history: History): boolean {
  const { isOfApplication, isResent, isRefusable, expiresInMs, why, message = "" } = call;
  if (isOfApplication || (/recover/.test(message) && isPreparedBeforeRecovery(call, history))) return true;
  if (!/expir/i.test(`${why} ${message}`)) return false;
  // A batch waits for its slowest signer, while its other transactions grow old.
  if (call.isInBatch && (call.preparedAt ?? call.start) < call.start - SETTLING_MS) return true;
  return isResent || isRefusable || expiresInMs !== undefined || listUnseenActions(call, history).some(changesTime);
}

function judgeRead(read: Read, { runs, kept }: Order, history: Judged): string | undefined {
  if (read.told === "unknown")
    return isDisturbed(read, read, history) ? undefined : "fails without a reason or a fault";
  const isMissed = read.told === "absent" && kept.some(({ told, end }) => told === "done" && end <= read.start);
  if (isMissed) return "misses an order that was done";
  const mayBeLost = history.actions.some(({ recovery }) => read.start < (recovery?.stoppedAt ?? 0));
  return read.told === "found" && runs.length === 0 && !mayBeLost
    ? "finds an order that was never executed"
    : undefined;
}
