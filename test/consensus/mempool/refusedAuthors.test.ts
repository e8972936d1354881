/** Refused authors get turns for half of the finished work. */
import { expect, it } from "vitest";
import { RefusedAuthors } from "../../../consensus/mempool/refusedAuthors.ts";

/** Queues the authors with an estimate of 10 each. A turn lapses after 10 s of silence. */
function queue(...authors: string[]) {
  const refused = new RefusedAuthors();
  const ask = (author: string, now = 0): boolean => refused.askForTurn(author, 10, 5_000, now);
  /** Finishes work until the author's turn comes, but at most 1,000. @returns the amount of that work */
  const finishUntilTurn = (author: string): number => {
    let amount = 0;
    for (; amount < 1_000 && !ask(author); amount++) refused.onFinished(1);
    return amount;
  };
  for (const author of authors) ask(author);
  return { refused, ask, finishUntilTurn };
}

it.each([
  [1, 20],
  [10, 20],
  [50, 100],
])("A turn for 10 that is used for %i lets the next author wait for %i of finished work", (used, expected) => {
  const { refused, finishUntilTurn } = queue("first", "second");
  expect(finishUntilTurn("first")).toBe(20);
  refused.onAccepted("first", used);
  expect(finishUntilTurn("second")).toBe(expected);
});

it("A turn lasts until its author is accepted, and serves only once", () => {
  const { refused, ask, finishUntilTurn } = queue();
  finishUntilTurn("author");
  refused.onAccepted("never refused", 50);
  expect(ask("author")).toBe(true);
  refused.onAccepted("author", 10);
  expect(finishUntilTurn("author")).toBe(20);
});

it("A turn lapses only when its author has been silent for twice the longest wait", () => {
  const { refused, ask } = queue("author");
  refused.onFinished(20);
  expect([10_000, 20_000, 30_001].map((now) => ask("author", now))).toEqual([true, true, false]);
});

it("Lapsed turns are looked for only once a second", () => {
  const { refused, ask } = queue("first", "second");
  refused.onFinished(40);
  ask("third", 10_000);
  expect([ask("first", 10_999), ask("second", 11_000)]).toEqual([true, false]);
});

it("At most 1,024 authors hold a turn", () => {
  const authors = Array.from({ length: 1_025 }, (_, index) => `author ${index}`);
  const { refused, ask } = queue(...authors);
  refused.onFinished(1e6);
  expect(authors.filter((author) => !ask(author))).toEqual(["author 1024"]);
});
