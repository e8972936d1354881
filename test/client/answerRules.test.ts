/** The checker of answers finds each kind of false answer in a short history, and lets the true ones pass. */
import { expect, test } from "vitest";
import { checkHistory } from "../soak/answers/checkHistory.ts";
import type { Action, Call, Execution, History, Read } from "../soak/answers/history.ts";

const DAY_MS = 86_400_000;
const CALL = { entry: "submit", order: "a", size: 0, signer: "ann", key: "signed", limitMs: 20_000, informedAt: 0 };
const call = (start: number, given: Partial<Call>) => ({ ...CALL, start, end: start + 100, ...given }) as Call;
const read = (start: number, told: Read["told"]): Read => ({ ...CALL, entry: "read", start, end: start + 100, told });
const act = (start: number, facts: Partial<Action> = {}): Action => ({ name: "", start, end: start + 100, ...facts });

const RUN: Execution = { order: "a", size: 0, result: 1, id: "first", height: 5, time: 0 };
const DONE = call(0, { told: "done", id: "first", result: 1, height: 5 });
const COPY = { ...DONE, entry: "nonce", key: "none", id: "copy" } as const;
const TWICE = [RUN, { ...RUN, id: "second" }];
const refuse = (given: Partial<Call> = {}) => call(1_000, { told: "not done", isOfApplication: true, ...given });
const UNKNOWN = call(1_000, { told: "unknown", end: 21_000 });
const RESENT = { ...DONE, end: 2_000, isResent: true };
const PENDING = { ...UNKNOWN, isPending: true };
const UNINFORMED = { calls: [{ ...PENDING, informedAt: PENDING.start }], actions: [act(950)] };
const JUMP = { name: "clock", jumpedTo: DAY_MS };
const OPENING = { order: "request", opens: "a", id: "opening", height: 4 };
const DECLINE = call(0, {
  told: "not done",
  operation: "decline",
  isOfApplication: true,
  endsRequest: true,
  key: "none",
});
const DECLINED = call(200, { ...OPENING, told: "ended", why: "REQUEST_DECLINED" });
const SUSPENSION = { ...DECLINE, operation: "suspendAccount" };
const VOID = { ...DECLINED, why: "REQUEST_VOID" };
const TIMED = { ...OPENING, deadline: { at: 1_000, until: 5_000 } };
const EXPIRED = { ...TIMED, told: "ended", why: "REQUEST_EXPIRED" } as const;
const VOTE = act(10, { name: "vote", end: 1_500, recordsFrom: 6 });
const FULL = refuse({ id: "second", why: "FULL" });
const GIVEN_UP = call(0, { told: "unknown", id: "first", limitMs: 100 });
const BARE_REPETITION = call(200, { told: "done", id: "first", height: 5, lacksResult: true });
const BARE = { ...OPENING, told: "done", lacksResult: true } as const;
const APPROVED = call(2_000, { told: "done", id: "first", lacksResult: true, operation: "approve" });
const UPGRADED = [VOTE, act(0, { name: "upgrade" })];
const STARVED = [{ start: 0, end: 30_000 }];
/** Calls of other orders that fail in a block every two seconds. */
const PROGRESS = Array.from({ length: 12 }, (_, n) =>
  refuse({ order: `${n}`, id: `${n}`, height: n, end: 2_000 * n + 1_100 }),
);
const recover = (lastBlock: number) => [act(50, { recovery: { stoppedAt: 120, lastBlock } })];

test.each<[string, Partial<History>, string?]>([
  ["a repeated success", { calls: [DONE, { ...DONE, start: 200, end: 300 }], executions: [RUN] }],
  ["two executions", { calls: [DONE], executions: TWICE }, "is executed twice"],
  [
    "two after a jump of 6 days",
    { calls: [DONE], executions: TWICE, actions: [VOTE, act(0, { jumpedTo: 6 * DAY_MS })] },
    "is executed twice",
  ],
  [
    "two after a jump of 7 days, of a key from before the vote",
    { calls: [DONE], executions: TWICE, actions: [VOTE, act(0, { jumpedTo: 7 * DAY_MS })] },
  ],
  [
    "two after a jump of 20 days, of a key that the chain has recorded",
    { calls: [DONE], executions: TWICE, actions: [act(0, { jumpedTo: 20 * DAY_MS })] },
    "is executed twice",
  ],
  [
    "a repetition without its result",
    { calls: [DONE, BARE_REPETITION], executions: [RUN] },
    "is told done without its result",
  ],
  ["the same for a key from before the vote", { calls: [DONE, BARE_REPETITION], executions: [RUN], actions: [VOTE] }],
  [
    "the same for a call that began before the vote, and ran in its first block",
    { calls: [DONE, BARE_REPETITION], executions: [RUN], actions: [{ ...VOTE, recordsFrom: 5 }] },
    "is told done without its result",
  ],
  [
    "a repetition at another height",
    { calls: [DONE, { ...DONE, start: 200, end: 300, height: 6 }], executions: [RUN] },
    "is told another height",
  ],
  [
    "a refusal of another input than the one that was done",
    { calls: [DONE, refuse({ size: 1 })], executions: [RUN] },
    "is not told of a conflict",
  ],
  [
    "a conflict with the input that was done",
    { calls: [DONE, refuse({ size: 1, told: "conflict" })], executions: [RUN] },
  ],
  [
    "a conflict with an input that has failed",
    { calls: [refuse(), refuse({ size: 1, told: "conflict" })] },
    "is told of a conflict that there is not",
  ],
  [
    "an attempt that runs after a later one has failed",
    { calls: [GIVEN_UP, FULL], executions: [RUN] },
    "is told of a failure, but an earlier attempt was executed",
  ],
  ["the same of an attempt without a mark", { calls: [{ ...GIVEN_UP, entry: "http" }, FULL], executions: [RUN] }],
  [
    "a call with a key that gives up early during a fault",
    { calls: [call(1_000, { told: "unknown" })], actions: [act(950)] },
    "ends unknown before its time limit",
  ],
  [
    "an unknown outcome of a key that was done, while a limit is lowered",
    { calls: [DONE, UNKNOWN], executions: [RUN], actions: [act(18_000, { lowered: "expiryAheadMs" })] },
    "is not told the outcome that its key has",
  ],
  [
    "an unknown outcome beside a broken relay",
    { calls: [{ ...UNKNOWN, isDirect: true }], actions: [act(18_000, { name: "disconnect" })] },
    "ends unknown without a fault",
  ],
  ["a request that is told of its decline", { calls: [DECLINE, DECLINED] }],
  [
    "a request that waits after its decline",
    { calls: [DECLINE, call(200, { ...OPENING, told: "waiting" })] },
    "is told waiting, but its request has ended",
  ],
  ["a request that is void after a suspension", { calls: [SUSPENSION, VOID] }],
  ["a request that is void without one", { calls: [VOID] }, "is told that its request has ended, without a cause"],
  [
    "an approval that counts after a suspension",
    { calls: [SUSPENSION, { ...DONE, start: 200, end: 300 }], executions: [RUN] },
    "is told done, although its request had ended",
  ],
  ["a request that expires at its deadline", { calls: [call(900, EXPIRED)] }],
  [
    "a request that expires early",
    { calls: [call(800, EXPIRED)] },
    "is told that its request has ended, without a cause",
  ],
  [
    "a request that waits after its deadline",
    { calls: [call(4_000, { ...TIMED, told: "waiting" })] },
    "is told waiting after the deadline of its request",
  ],
  [
    "an execution at the deadline",
    { calls: [call(0, { ...TIMED, told: "waiting" }), DONE], executions: [{ ...RUN, time: 5_000 }] },
    "has its request executed after the deadline",
  ],
  ["a decline that nobody has made", { calls: [DECLINED] }, "is told that its request has ended, without a cause"],
  [
    "a decline of a request that was executed",
    { calls: [DECLINE, DONE, DECLINED], executions: [RUN] },
    "is told that its request has ended, but it was executed",
  ],
  [
    "a gateway's refusal of a done call whose key has ended",
    {
      calls: [{ ...DONE, entry: "gateway" }, refuse({ entry: "gateway", isRefusable: true })],
      executions: [RUN],
      actions: [VOTE, act(200, { jumpedTo: 20 * DAY_MS })],
    },
  ],
  [
    "the same while the key lasts",
    { calls: [{ ...DONE, entry: "gateway" }, refuse({ entry: "gateway", isRefusable: true })], executions: [RUN] },
    "is told not done, but its key was done",
  ],
  [
    "an execution after a gateway's refusal",
    {
      calls: [call(0, { entry: "gateway", told: "unknown" }), refuse({ entry: "gateway", isRefusable: true })],
      executions: [RUN],
      actions: [act(0)],
    },
    "is executed after a gateway has refused it for good",
  ],
  ["a success without an execution", { calls: [DONE] }, "is told done, but was never executed"],
  ["a success that a recovery has dropped", { calls: [DONE], actions: recover(4) }],
  [
    "a success that a recovery must keep",
    { calls: [DONE], actions: recover(5) },
    "is told done, but was never executed",
  ],
  [
    "a success that the survivor of a recovery has lacked for long",
    { calls: [DONE], actions: [act(9_000, { recovery: { stoppedAt: 9_050, lastBlock: 4 } })] },
  ],
  [
    "a success that only the heights of a later chain seem to drop",
    { calls: [DONE], actions: [...recover(5), act(200, { recovery: { stoppedAt: 250, lastBlock: 1 } })] },
    "is told done, but was never executed",
  ],
  [
    "a success without a height before a recovery",
    { calls: [{ ...DONE, height: undefined }], actions: recover(4) },
    "is told done, but was never executed",
  ],
  [
    "a repeated approval that is told done, although new code has made its request void",
    { calls: [refuse({ id: "first" }), APPROVED], actions: UPGRADED },
    "is told done, but was never executed",
  ],
  ["a nonce that is signed again after a recovery", { calls: [{ ...COPY, chainId: "old" }], executions: [RUN] }],
  [
    "a success under another id on the same chain",
    { calls: [COPY], executions: [RUN] },
    "is told done, but was never executed",
  ],
  ["another result", { calls: [DONE], executions: [{ ...RUN, result: 2 }] }, "is told another result"],
  [
    "a missing result",
    { calls: [{ ...DONE, result: undefined }], executions: [RUN] },
    "is told done without its result",
  ],
  ["a refusal before the success", { calls: [refuse(), { ...DONE, start: 2_000, end: 2_100 }], executions: [RUN] }],
  [
    "a refusal after the success",
    { calls: [DONE, refuse()], executions: [RUN] },
    "is told not done, but its key was done",
  ],
  [
    "an executed refusal",
    { calls: [refuse({ id: "first" })], executions: [RUN] },
    "is told not done, but was executed",
  ],
  [
    "an executed request",
    { calls: [{ ...DONE, told: "waiting" }], executions: [RUN] },
    "is told waiting, but was executed",
  ],
  ["a conflict of equal inputs", { calls: [refuse({ told: "conflict" })] }, "is told of a conflict that there is not"],
  ["a refusal without a reason", { calls: [refuse({ isOfApplication: false })] }, "fails without a reason or a fault"],
  [
    "a key in a header",
    { calls: [{ ...DONE, key: "header" }], executions: [RUN] },
    "has an ignored key, and is not refused",
  ],
  ["a late answer", { calls: [{ ...DONE, end: 23_000 }], executions: [RUN] }, "outlasts its time limit"],
  ["an unknown outcome during a fault", { calls: [UNKNOWN], actions: [act(18_000)] }],
  [
    "an unknown outcome long after a fault",
    { calls: [UNKNOWN], actions: [act(2_000)] },
    "ends unknown without a fault",
  ],
  [
    "an unknown outcome beside another signer's fault",
    { calls: [UNKNOWN], actions: [act(18_000, { signer: "bob" })] },
    "ends unknown without a fault",
  ],
  ["an unknown outcome while a starved chain stands", { calls: [UNKNOWN], shortages: STARVED }],
  [
    "an unknown outcome while a starved chain goes on",
    { calls: [UNKNOWN, ...PROGRESS], shortages: STARVED },
    "ends unknown without a fault",
  ],
  [
    "a late answer on a starved machine",
    { calls: [{ ...DONE, end: 23_000 }], executions: [RUN], shortages: STARVED },
    "outlasts its time limit",
  ],
  [
    "a request that waits before its approval",
    { calls: [DONE, call(50, { ...OPENING, told: "waiting" })], executions: [RUN] },
  ],
  [
    "a request that waits after its approval",
    { calls: [DONE, call(200, { ...OPENING, told: "waiting" })], executions: [RUN] },
    "is told waiting, but its request was executed",
  ],
  [
    "the stored bytes of a request that wait after its approval",
    { calls: [DONE, call(200, { ...OPENING, told: "waiting", isResent: true })], executions: [RUN] },
    "is told waiting, but its request was executed",
  ],
  [
    "a request that waits after its approval during a fault",
    {
      calls: [DONE, call(200, { ...OPENING, told: "waiting" })],
      executions: [RUN],
      actions: [{ name: "kill", start: 150, end: 400 }],
    },
    "is told waiting, but its request was executed",
  ],
  [
    "a request that waits after its approval and a recovery",
    {
      calls: [call(0, { ...OPENING, told: "waiting" }), DONE, call(200, { ...OPENING, told: "waiting" })],
      executions: [RUN],
      actions: recover(5),
    },
    "is told waiting, but its request was executed",
  ],
  [
    "a new request after a recovery, although its key has a record",
    { calls: [DONE, call(200, { ...OPENING, id: "new", told: "waiting" })], executions: [RUN], actions: recover(5) },
    "is told waiting, but its request was executed",
  ],
  [
    "a request that lacks its result, although nothing has happened since it was opened",
    { calls: [call(0, { ...OPENING, told: "waiting" }), DONE, call(200, BARE)], executions: [RUN] },
    "is told done without its result",
  ],
  [
    "a request that lacks its result after a recovery",
    {
      calls: [call(0, { ...OPENING, told: "waiting" }), DONE, call(200, BARE)],
      executions: [RUN],
      actions: recover(5),
    },
    "is told done without its result",
  ],
  [
    "a request that is done after its approval",
    { calls: [DONE, call(200, { ...OPENING, told: "done", result: 1 })], executions: [RUN] },
  ],
  [
    "a request that is done without an approval",
    { calls: [call(200, { ...OPENING, told: "done", result: 1 })] },
    "is told done, but its request was not executed with that result",
  ],
  [
    "a refusal of a put that is signed again after a recovery",
    { calls: [refuse({ id: "old" }), { ...DONE, start: 2_000, end: 2_100 }], executions: [{ ...RUN, id: undefined }] },
  ],
  [
    "a call that waits for a time from before the clocks were set back",
    { calls: [PENDING], actions: [act(950, JUMP)] },
  ],
  [
    "a call that waits, although the clocks were right when it began",
    { calls: [PENDING], actions: [act(0, JUMP)] },
    "ends unknown without a fault",
  ],
  ["refused bytes that are sent again and executed", { calls: [refuse({ id: "first" }), RESENT], executions: [RUN] }],
  [
    "expired bytes whose copy was executed",
    { calls: [refuse({ id: "first", why: "TRANSACTION_EXPIRED" }), RESENT], executions: [RUN] },
    "is told not done, but was executed",
  ],
  ["a new client that has lost the answer with a short limit", { ...UNINFORMED, hasShortExpiry: true }],
  ["a new client that has lost an answer, and then waits for a block", UNINFORMED, "ends unknown without a fault"],
  ["a read beside the call", { calls: [DONE], reads: [read(50, "absent")], executions: [RUN] }],
  ["a stale read", { calls: [DONE], reads: [read(200, "absent")], executions: [RUN] }, "misses an order that was done"],
])("The checker judges %s", (_, given, rule) => {
  const rules = checkHistory({
    calls: [],
    reads: [],
    actions: [],
    stalls: [],
    shortages: [],
    executions: [],
    ...given,
  }).map((each) => each.rule);
  expect(rules).toEqual(rule === undefined ? [] : expect.arrayContaining([rule]));
});
