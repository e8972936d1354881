import { describe, expect, it, vi } from "vitest";
import type { NodeStatus } from "../../src/api/node.ts";
import { startSyncProgressBar, formatSyncProgressBar } from "../../src/cli/run/start.ts";
import { formatSeconds } from "../../src/cli/terminal.ts";

function statusOf(sync: NodeStatus["sync"], height: number): NodeStatus {
  return { sync, head: { height, id: "", view: 1, time: 0 } } as NodeStatus;
}

describe("The sync bar of cairn start", () => {
  it("The bar shows progress, speed, remaining time, and why the node is stalled", () => {
    const sync = { state: "syncing", target: 200, rate: 12.4, timeLeftSeconds: 125 } as const;
    expect(formatSyncProgressBar(statusOf(sync, 50))).toBe(
      "syncing [######..................] 25.0 %  50/200  12 blocks/s  2 min 5 s left",
    );
    const stalled = { state: "syncing", target: 200, rate: 0, stalledBecause: "no peer is connected" } as const;
    expect(formatSyncProgressBar(statusOf(stalled, 0))).toContain("0 blocks/s  stalled: no peer is connected");
  });

  it("The bar shows the parts of a snapshot that is fetched", () => {
    const joining = { height: 6_000, parts: 1_000, held: 250, peers: 3 };
    const sync = { state: "syncing", target: 6_100, rate: 0, timeLeftSeconds: 8, joining } as const;
    expect(formatSyncProgressBar(statusOf(sync, 0))).toBe(
      "snapshot 6000 [######..................] 25.0 %  250/1000 MiB from 3 peers  8 s left",
    );
  });

  it("The sync bar is hidden if the node is synced or knows no target", () => {
    expect(formatSyncProgressBar(statusOf({ state: "synced", target: 9, rate: 0 }, 9))).toBeUndefined();
    expect(formatSyncProgressBar(statusOf({ state: "searching", target: 9, rate: 0 }, 9))).toBeUndefined();
  });

  it("The bar is drawn only on a terminal, and cleared at the end", () => {
    vi.useFakeTimers();
    try {
      const written: string[] = [];
      const write = (text: string): void => void written.push(text);
      const status = (): NodeStatus => statusOf({ state: "syncing", target: 4, rate: 1 }, 1);
      startSyncProgressBar(status, { write }).stop();
      vi.advanceTimersByTime(1_000);
      expect(written).toEqual([]);
      const bar = startSyncProgressBar(status, { isTTY: true, write });
      vi.advanceTimersByTime(250);
      expect(written.at(-1)).toContain("25.0 %");
      bar.stop();
      expect(written.at(-1)).toBe("\r\x1b[K");
    } finally {
      vi.useRealTimers();
    }
  });

  it("durationText prints hours, minutes and seconds", () => {
    expect([formatSeconds(0.2), formatSeconds(61), formatSeconds(7_800)]).toEqual(["1 s", "1 min 1 s", "2 h 10 min"]);
  });
});
