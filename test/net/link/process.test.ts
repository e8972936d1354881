// Peers in their own processes that die, stop, or come back.

import { afterEach, describe, expect, test } from "vitest";
import type { LinkLimits } from "../../../net/link/index.ts";
import { startChild, startNode, stopAll } from "./nodes.ts";

afterEach(stopAll);

/** Limits without pings, so that only the operating system can report a dead peer in time. */
const NO_PINGS: Partial<LinkLimits> = { pingIntervalMs: 600_000, pingTimeoutsMs: [600_000] };

describe("the process of a peer", () => {
  test("A link to a killed process goes down at once", async () => {
    const node = await startNode({ seed: 1, limits: NO_PINGS });
    const child = await startChild(2, node.address, NO_PINGS);
    const { peer } = await node.seen.first("up");
    child.kill("SIGKILL");
    expect(await node.seen.first("down")).toMatchObject({ peer, reason: "connectionLost" });
    expect(node.links.send(peer, "urgent", [new Uint8Array(1)])).toBe(false);
  });

  test("A link to a stopped process goes down after the last repeated ping", { tags: ["release"] }, async () => {
    const node = await startNode({ seed: 1, limits: { pingIntervalMs: 50, pingTimeoutsMs: [40, 60, 90] } });
    const child = await startChild(2, node.address);
    const { peer } = await node.seen.first("up");
    const { framesOut } = node.links.listPeers()[0]!.lanes.urgent;
    child.kill("SIGSTOP");
    expect(await node.seen.first("down")).toMatchObject({
      peer,
      reason: "pingTimeout",
      detail: expect.stringContaining("4 pings"),
    });
    // The first ping may have left before the frames were counted.
    expect(node.links.getStats().lanes.urgent.framesOut - framesOut).toBeGreaterThanOrEqual(3);
  });

  test("A stopped process is known to be silent soon after a message is sent to it", async () => {
    const node = await startNode({ seed: 1, limits: NO_PINGS });
    const child = await startChild(2, node.address, NO_PINGS);
    const { peer } = await node.seen.first("up");
    const silentMs = (): number => {
      node.links.send(peer, "urgent", [new Uint8Array(1)]);
      return node.links.listPeers()[0]!.unansweredMs;
    };
    await expect.poll(silentMs).toBe(0);
    child.kill("SIGSTOP");
    await expect.poll(silentMs).toBeGreaterThan(300);
    child.kill("SIGCONT");
    await expect.poll(silentMs).toBe(0);
  });

  test("A stopped process is replaced by a new one with its key", async () => {
    const node = await startNode({ seed: 1, limits: { ...NO_PINGS, duplicateProbeMs: 200 } });
    const child = await startChild(2, node.address);
    const { peer } = await node.seen.first("up");
    child.kill("SIGSTOP");
    const heir = await startNode({ seed: 2 });
    heir.links.setDialTarget(node.address);
    await heir.seen.first("up");
    expect(await node.seen.first("down")).toMatchObject({ peer, reason: "connectionLost" });
    expect((await node.seen.first("up", () => true, 1)).init.name).toBe("node2");
    expect(node.seen.all.filter(({ kind }) => kind === "up" || kind === "down").map(({ kind }) => kind)).toEqual([
      "up",
      "down",
      "up",
    ]);
  });

  test("A process that stops reading fills the queue, and memory stays bounded", async () => {
    const node = await startNode({ seed: 1, limits: NO_PINGS });
    const child = await startChild(2, node.address, NO_PINGS);
    const { peer } = await node.seen.first("up");
    child.kill("SIGSTOP");
    const before = process.memoryUsage().rss;
    let accepted = 0;
    // Each buffer is new, so that retained ones would increase memory.
    const fill = (): void => {
      while (node.links.send(peer, "bulk", [Buffer.alloc(1 << 20, accepted)])) accepted += 1;
    };
    fill();
    for (let round = 0; round < 20; round++) {
      await new Promise((resolve) => setImmediate(resolve));
      fill();
    }
    expect(node.links.listPeers()[0]!.lanes.bulk.queuedBytes).toBeLessThanOrEqual(16 << 20);
    expect(accepted).toBeLessThan(18); // the cap, and what the window took
    expect(process.memoryUsage().rss - before).toBeLessThan(100 << 20);
  });
});
