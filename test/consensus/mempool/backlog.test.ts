import { expect, it } from "vitest";
import { Backlog, BACKLOG_STEPS } from "../../../consensus/mempool/backlog.ts";

/** Adds transactions of an author until it has no room. @returns their number */
function fill(backlog: Backlog, author: string, steps: number): number {
  let count = 0;
  for (; backlog.hasRoom(author) && count < 1_000; count++) backlog.setWeight({ flow: author }, steps);
  return count;
}

it("Each author gets half of the room that the earlier ones have left", () => {
  const backlog = new Backlog();
  expect(["a", "b", "c", "a"].map((author) => fill(backlog, author, BACKLOG_STEPS / 64))).toEqual([32, 16, 8, 0]);
});

it("Any number of authors together get no more than the backlog holds", () => {
  const backlog = new Backlog();
  for (let author = 0; author < 100; author++) fill(backlog, `author ${author}`, BACKLOG_STEPS / 64);
  expect([backlog.steps, backlog.hasRoom("new")]).toEqual([BACKLOG_STEPS, false]);
});

it("One author leaves room for another, however long its checks take", () => {
  const backlog = new Backlog();
  backlog.setWeight({ flow: "slow" }, BACKLOG_STEPS / 2 - 1);
  expect([fill(backlog, "slow", 100 * BACKLOG_STEPS), backlog.hasRoom("other")]).toEqual([1, true]);
});

it("A transaction frees exactly its own weight, also if it is taken out twice", () => {
  const backlog = new Backlog();
  const entries = [0.1, 0.2, BACKLOG_STEPS].map((steps) => ({ flow: "a", steps }));
  for (const entry of entries) backlog.setWeight(entry, entry.steps);
  for (const entry of [...entries, ...entries]) backlog.setWeight(entry, 0);
  expect([backlog.steps, fill(backlog, "a", BACKLOG_STEPS / 64)]).toEqual([0, 32]);
});
