/** A node accepts what the chain can finish well before it expires. */
import { expect, it } from "vitest";
import { AdmissionWindow } from "../../../consensus/mempool/admissionWindow.ts";

const STEPS = 60_000;

function open() {
  const world = { now: 0 };
  const now = () => world.now;
  const workload = new AdmissionWindow({
    options: { application: { usedSteps: () => 0 } },
    ledger: { nextLimits: { expiryAheadMs: 60_000 } },
    now,
    getCommonTime: now,
  });
  const waiting = [];
  /** @returns the time to retry */
  const submit = (author = "loop", bytes = 40, lifeMs = 30_000): number => {
    const transaction = { author, payload: new Uint8Array(bytes), expiresAt: world.now + lifeMs };
    const retryMs = workload.estimateRetryAfterMs(transaction, 0);
    if (retryMs > 0) return retryMs;
    waiting.push({ bytes: transaction.payload, arrivedAt: world.now, place: { index: 0 } });
    workload.add(waiting.at(-1), transaction);
    return 0;
  };
  const fill = (nameAuthor = () => "loop", ...rest): number => {
    while (submit(nameAuthor(), ...rest) === 0 && waiting.length < 100_000);
    return waiting.length;
  };
  /** Lets time pass, in which the chain finishes some transactions. @returns how long the first of them has waited, ms */
  const finish = (count: number, ms = 1_000): number => {
    world.now += ms;
    const outcomes = waiting.splice(0, count).map((entry) => ({ entry, status: "irreversible" }));
    workload.onIrreversible({ execution: { transactionSteps: [STEPS] } }, outcomes);
    return world.now - outcomes[0].entry.arrivedAt;
  };
  return { workload, submit, fill, finish };
}

it.each([30, 300, 3_000])(
  "At %i transactions a second, an overloaded node keeps about 4 s of work",
  { tags: ["slow"] },
  (perSecond) => {
    for (const isOneAuthor of [true, false]) {
      const { fill, finish } = open();
      let [authors, waitedMs] = [0, 0];
      for (let second = 0; second < 40; second++) {
        fill(() => (isOneAuthor ? "loop" : `author ${authors++}`));
        waitedMs = finish(perSecond);
      }
      expect(Math.abs(waitedMs - 4_000)).toBeLessThanOrEqual(1_000);
    }
  },
);

it("A node with only one pending transaction accepts another, whatever the first one costs", () => {
  const { workload, submit } = open();
  const payload = new Uint8Array(40);
  workload.add({ bytes: payload }, { author: "loop", payload }, 1e9);
  expect([submit(), submit() > 0]).toEqual([0, true]);
});

it.each([4, Infinity])("The room for %d other authors does not grow with the cost of a huge transaction", (count) => {
  const fillBeside = (steps: number): number => {
    const { workload, fill } = open();
    const payload = new Uint8Array(40);
    workload.add({ bytes: payload }, { author: "large", payload }, steps);
    let next = 0;
    return fill(() => `author ${next++ % count}`);
  };
  expect(fillBeside(1e9)).toBe(fillBeside(2e8));
});

it("A node whose checks show that it is ten times slower accepts much less before the first block", () => {
  const slow = open();
  slow.workload.onAdmissionCheckTimed(40_000_000, 5_000);
  expect(slow.fill()).toBeLessThan(open().fill() / 7);
});

it("A node accepts fewer transactions of a kind until one of them has run", () => {
  const { fill, finish } = open();
  const untried = fill();
  finish(untried);
  const tried = fill();
  finish(tried);
  expect([untried, tried]).toEqual([240, 991]);
  expect(fill(undefined, 80)).toBeLessThan(tried);
});

it("A node that has just lost most of its CPU accepts much less", () => {
  const fillAfter = (stepsAMs: number): number => {
    const { workload, fill, finish } = open();
    for (let second = 0; second < 20; second++) {
      finish(Math.min(100, fill()));
      workload.onAdmissionCheckTimed(500 * (second < 18 ? 80_000 : stepsAMs), 500);
    }
    finish(fill());
    return fill();
  };
  expect(fillAfter(8_000)).toBeLessThan(fillAfter(80_000) / 2);
});

it("A slow node whose commits are all late still accepts enough for a block", () => {
  const { workload, fill, finish } = open();
  workload.onAdmissionCheckTimed(80_000_000, 50_000);
  for (let round = 0; round < 20; round++) finish(fill(), 8_000);
  expect(fill()).toBe(34);
});

it("A node accepts a smaller backlog of transactions that expire sooner", () => {
  expect(open().fill(undefined, 40, 3_000)).toBeLessThan(open().fill() / 7);
});

it.each([40, 40_000])(
  "Retry loops with %i bytes are told when to come back, and leave room for another author",
  (bytes) => {
    const { submit, fill } = open();
    for (const author of ["loop", "second loop"]) fill(() => author, bytes);
    expect(submit("loop", bytes)).toBeGreaterThan(500);
    expect([submit("admin"), submit("admin")]).toEqual([0, 0]);
  },
);

it("Authors that retry after the others have taken all room are accepted in the order of their refusals", () => {
  const { submit, fill, finish } = open();
  let authors = 0;
  const refill = () => fill(() => `author ${authors++}`);
  finish(refill());
  refill();
  const late = ["first", "second", "third"];
  expect(late.map((author) => submit(author) > 0)).toEqual([true, true, true]);
  const accepted = [];
  for (let commit = 0; commit < 30; commit++) {
    finish(1, 10);
    refill();
    for (const author of late.toReversed()) if (submit(author) === 0) accepted.push(author);
  }
  expect(accepted).toEqual(late);
});

/** Opens a window that is kept full at 30 commits a second. */
function openBusy() {
  const { submit, fill, finish } = open();
  let authors = 0;
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) {
      finish(30);
      fill(() => `busy ${authors++}`);
    }
  };
  fill();
  pass(20);
  return { submit, pass };
}

const nameAuthors = (count: number) => Array.from({ length: count }, (_, index) => `author ${index}`);

it("Each of a thousand refused authors that keep asking is accepted", () => {
  const { submit, pass } = openBusy();
  let refused = nameAuthors(1_000);
  for (let second = 0; second < 90; second++, pass(1)) refused = refused.filter((author) => submit(author) > 0);
  expect(refused).toEqual([]);
});

it("Refused authors that stay away delay nobody, and save no turns for their return", () => {
  const { submit, pass } = openBusy();
  for (const author of nameAuthors(5_000)) submit(author, 40, 1e12);
  pass(25);
  expect(submit("patient")).toBeGreaterThan(0);
  pass(2);
  expect(submit("patient")).toBe(0);
  expect(nameAuthors(900).filter((author) => submit(author) === 0)).toEqual([]);
});

/** Opens a window that is so overfull that only a turn gets a further author in. */
function openOverfull() {
  const { workload, submit, finish } = open();
  const payload = new Uint8Array(40);
  const entries = nameAuthors(1_000).map((author) => {
    const entry = { bytes: payload };
    workload.add(entry, { author, payload });
    return entry;
  });
  /** Ends the ten newest transactions. */
  const end = (status: string): void =>
    workload.onIrreversible(
      {},
      entries.splice(-10).map((entry) => ({ entry, status })),
    );
  return { submit, finish, end };
}

it("An author gets no turn while a transaction of its own waits", () => {
  const { submit, end } = openOverfull();
  submit("author 0");
  end("irreversible");
  expect(submit("author 0")).toBeGreaterThan(0);
});

it("Only committed transactions bring a turn nearer, and expired ones do not", () => {
  const { submit, end } = openOverfull();
  submit("late");
  end("expired");
  expect(submit("late")).toBeGreaterThan(0);
  end("irreversible");
  expect(submit("late")).toBe(0);
});

it("An author that has used its turn waits again after its transaction commits", () => {
  const { submit, finish, end } = openOverfull();
  submit("late");
  end("irreversible");
  expect(submit("late")).toBe(0);
  finish(1);
  // A size that has not run yet is too costly to get in without a turn.
  expect(submit("late", 400)).toBeGreaterThan(0);
});

it("A second author needs no turn, however large its transaction is", () => {
  const { submit, fill } = open();
  fill();
  expect(submit("second", 40_000)).toBe(0);
});

it("An operation counts as expensive towards a usage cap until it has run once", () => {
  const { workload, submit, finish } = open();
  submit();
  expect(workload.waiting.steps).toBeGreaterThan(10_000_000);
  finish(1);
  submit();
  expect(workload.waiting.steps).toBeLessThan(2 * STEPS);
});
