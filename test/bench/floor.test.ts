/** `cairn bench floor` completes and reports what a write costs each process. */
import { expect, it, vi } from "vitest";
import { run } from "../../tools/bench/floor.ts";
import { reservePorts } from "../fixtures/resources.ts";

it("A write that three processes store costs each of them and the client processor time", async () => {
  const written = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  const status = await run(["--seconds", "1", "--base-port", String(await reservePorts())]);
  const text = written.mock.calls.map(([chunk]) => String(chunk)).join("");
  written.mockRestore();
  expect(status).toBe(0);
  const costs = /: (\d+) µs \(client (\d+), leader (\d+), follower (\d+), follower (\d+)\)/.exec(text)?.slice(1);
  expect(costs?.every((cost) => Number(cost) > 0)).toBe(true);
});
