import { expect, test } from "vitest";
import { StatusLog } from "../../../src/node/health/statusLog.ts";
import { SILENT } from "../../../src/system/logging.ts";

/** Offers a status every 5 s for three minutes, and returns the seconds at which a line was logged. */
function listLogged(makeFields: (second: number) => object, isReady = (_second: number) => true): number[] {
  const logged: number[] = [];
  let second = 0;
  const log = new StatusLog({ ...SILENT, write: () => void logged.push(second) });
  for (; second < 180; second += 5) log.onStatus({ ...makeFields(second) }, isReady(second), 1000 * second);
  return logged;
}

test("A busy node logs its status once a minute, and an idle node does not repeat it", () => {
  expect(listLogged((head) => ({ head, role: head % 2 ? "leader" : "follower" }))).toEqual([0, 60, 120]);
  expect(listLogged(() => ({ head: 7 }))).toEqual([0]);
});

test.each([{ problems: ["DISK_SLOW"] }, { stalledBecause: "no leader" }])(
  "The beginning and the end of %j are logged at once",
  (trouble) => {
    expect(listLogged((head) => ({ head, ...(head >= 10 && head < 90 && trouble) }))).toEqual([0, 10, 70, 90, 150]);
  },
);

test("A node that catches up logs all of its progress", () => {
  expect(
    listLogged(
      (head) => ({ head }),
      (second) => second >= 15,
    ),
  ).toEqual([0, 5, 10, 15, 75, 135]);
});
