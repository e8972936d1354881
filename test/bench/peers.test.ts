import { once } from "node:events";
import { createServer } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { formatTable, computeMediansAndRatios } from "../../tools/bench/comparison/report.ts";
import type { Sample } from "../../tools/bench/comparison/interleavedRuns.ts";
import { readProgramVersion } from "../../tools/bench/comparison/serverProcesses.ts";
import { run } from "../../tools/bench/peers/command.ts";
import { makeReportLayout } from "../../tools/bench/peers/reportLayout.ts";
import { measureWrites, measureSystemOnce } from "../../tools/bench/peers/measurements.ts";
import type { Server, System } from "../../tools/bench/peers/system.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

test.each([
  ["nats-server: v2.15.1", "2.15.1"],
  ["Version: latest, Go version: go1.26.3", "unknown"],
])("A program that prints %j has the version %s", async (text, version) => {
  expect(await readProgramVersion("echo", text)).toBe(version);
});

test("The report has the median of each system's turns, and a ratio only where both systems were measured", () => {
  const samples = (system: string, ...all: number[]): Sample[] =>
    all.map((seconds) => ({ system, row: "failover", figures: { seconds } }));
  const ratios = [
    ["cairn", "etcd"],
    ["cairn", "nats"],
  ] as const;
  const layout = makeReportLayout({ warmUp: 1, entries: 1 });
  const lines = computeMediansAndRatios(
    layout,
    [...samples("cairn", 9, 0.1, 0.5), ...samples("etcd", 1, 4, 2)],
    ratios,
  );
  expect(lines.map(({ medians, ratios: quotients }) => [medians, quotients])).toEqual([
    [{ cairn: 0.5, etcd: 2 }, { "cairn / etcd": 0.25 }],
  ]);
  expect(formatTable({ ...layout, showsRanges: true }, lines, ["cairn"], [])).toContain("| s | 0.5 (0.1 to 9) |");
  expect(formatTable(layout, lines, ["cairn", "etcd", "nats"], ratios)).toContain("| s | 0.5 | 2 |  | 0.25 |  |");
});

test("A load makes the given number of writes with the given number in flight, and fails if a write fails", async () => {
  const seen = { writes: 0, inFlight: 0, most: 0 };
  const write = async (): Promise<void> => {
    if (++seen.writes === 25) throw new Error("refused");
    seen.most = Math.max(seen.most, ++seen.inFlight);
    await nextTurn();
    seen.inFlight--;
  };
  const connection = { write, close: () => undefined };
  await measureWrites({ servers: [] }, connection, 3, { calls: 20 });
  expect(seen).toEqual({ writes: 20, inFlight: 0, most: 3 });
  await expect(measureWrites({ servers: [] }, connection, 3, { calls: 20 })).rejects.toThrow("refused");
});

test("No server is started or asked if another program has one of its ports", async () => {
  const basePort = await reservePorts();
  const other = createServer().listen(basePort + 1, "127.0.0.1");
  onTestFinished(() => void other.close());
  await once(other, "listening");
  const servers = [{} as Server];
  const system: System = {
    name: "x",
    version: "1",
    prepare: async () => ({ servers, findLeader: async () => servers[0] }),
  };
  const settings = { rows: ["warm"], seconds: 1, warmUp: 1, entries: 1, basePort } as const;
  await expect(measureSystemOnce(system, settings, () => undefined)).rejects.toThrow(`port ${basePort + 1} is in use`);
});

test("Programs that are not on the PATH are named, and a run without any measurement fails", async () => {
  vi.stubEnv("PATH", scratchDirectory());
  const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  const stdout = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  onTestFinished(() => void vi.unstubAllEnvs().restoreAllMocks());
  expect(await run(["--systems", "nats,etcd", "--json"])).toBe(1);
  expect(stderr.mock.calls.join("")).toContain("nats-server is not on the PATH");
  expect(JSON.parse(stdout.mock.calls.join(""))).toMatchObject({ missing: ["etcd", "nats-server"], lines: [] });
});
