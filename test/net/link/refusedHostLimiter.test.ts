import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { RefusedHostLimiter } from "../../../net/link/refusedHostLimiter.ts";
import { startNode, stopAll } from "./nodes.ts";

afterEach(stopAll);

test("An address earns its refusals back with time, and other addresses keep theirs", () => {
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const hosts = new RefusedHostLimiter({ refusalsPerHost: 2, refusalIntervalMs: 100 });
  hosts.onRefused("/ip4/10.0.0.1/tcp/1");
  expect(hosts.isBudgetExhausted("/ip4/10.0.0.1/tcp/2")).toBe(false);
  hosts.onRefused("/ip4/10.0.0.1/tcp/2");
  for (const now of [99, 100]) {
    clock.mockReturnValue(now);
    expect(hosts.isBudgetExhausted("/ip4/10.0.0.1/tcp/3")).toBe(now === 99);
  }
  expect(hosts.isBudgetExhausted("/ip4/10.0.0.2/tcp/1")).toBe(false);
});

test("An address that has spent its refusals gets no handshake", async () => {
  const gate = {
    isPrivate: true,
    connect: (link) => (link.close("notAdmitted", "nobody is admitted"), { receive() {}, onClosed() {} }),
  };
  const closed = await startNode({ seed: 1, gate, limits: { refusalsPerHost: 2, refusalIntervalMs: 3_600_000 } });
  for (const [at, seed] of [2, 3, 4].entries()) {
    const { links } = await startNode({ seed });
    links.setDialTarget(closed.address);
    if (at < 2) await closed.seen.first("refused", ({ peer }) => peer === links.key);
    else await expect.poll(() => links.getStats().dialFailures).toBeGreaterThan(0);
    await links.stop();
  }
  expect(closed.seen.of("refused").map(({ reason }) => reason)).toEqual(["notAdmitted", "notAdmitted"]);
});
