/** `cairn bench` measures several networks and both applications. */
// @module-tag release
import { expect, test, vi } from "vitest";
import { run } from "../../tools/bench/command.ts";
import { reservePorts } from "../fixtures/resources.ts";

async function reportOf(line: string) {
  const written = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  const status = await run(`${line} --inflight 1 --base-port ${await reservePorts()} --json`.split(" "));
  const text = written.mock.calls.map(([chunk]) => String(chunk)).join("");
  written.mockRestore();
  expect(status).toBe(0);
  return JSON.parse(text);
}

const limit = { timeout: 180_000 };
const measured = { failed: 0, irreversible: expect.toSatisfy((count) => count > 0) };

test("The benchmark measures each network once in each turn", limit, async () => {
  const report = await reportOf(
    "--networks raft:1,bft:1 --seconds 1 --repeat 2 --sizes 100 --keys random --requests single",
  );
  const row = { producers: 1, inFlight: 1, shape: { bytes: 100 }, runs: [measured, measured] };
  expect(report).toMatchObject({
    rows: [
      { ...row, engine: "raft" },
      { ...row, engine: "bft" },
    ],
  });
});

test("The application `accounts` commits signed transfers", limit, async () => {
  const { rows } = await reportOf("--application accounts --networks raft:1 --seconds 1s --repeat 1");
  expect(rows).toMatchObject([{ inFlight: 1, seconds: 1, runs: [measured] }]);
});
