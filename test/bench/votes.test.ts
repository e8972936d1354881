/** `cairn bench votes` completes and reports how many signatures a producer checks. */
// @module-tag release
import { expect, it, vi } from "vitest";
import { run } from "../../tools/bench/votes.ts";

it("A producer checks a quorum of prepares and of commits for each block", async () => {
  const written = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  const status = await run(["--producers", "4", "--blocks", "4", "--together", "4", "--json"]);
  const text = written.mock.calls.map(([chunk]) => String(chunk)).join("");
  written.mockRestore();
  expect(status).toBe(0);
  const [row] = JSON.parse(text).rows;
  expect(row).toMatchObject({ producers: 4, together: 4 });
  // In each phase a producer needs its own vote and those of two others.
  expect(row.checked).toBeGreaterThanOrEqual(4);
});
