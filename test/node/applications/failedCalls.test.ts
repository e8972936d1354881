/** A running node reports the scheduled calls and jobs that fail or are overdue. */
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { scheduledRoute } from "../../../src/api/collections.ts";
import { application, collection, fail, onlyScheduled } from "../../../src/application/index.ts";
import { callRoute } from "../../../src/client/callRoute.ts";
import { expectAccessible } from "../../explorer/accessibility.ts";
import { CHROMIUM, openBrowser, signIn } from "../../explorer/browser.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

vi.setConfig({ testTimeout: 120_000 });
const root = scratchDirectory();
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 60_000 });

const fees = application("fees", { members: collection<number>() })
  .job("audit", z.object({}), {
    over: (_, { members }) => members,
    each: ([name]) => {
      if (name === "bob") fail("UNAUDITED", "no records");
    },
  })
  .operation("begin", z.string(), (id, { members, audit }) => {
    for (const name of ["ann", "bob"]) members.set(name, 0);
    audit.start(id, {});
  })
  .operation("plan", z.int(), (count, _, { schedule, time }) => {
    for (let i = 0; i < count; i++) schedule(`fee/${i}`, time, "charge", i);
    schedule("later", time + 86_400_000, "charge", -1);
  })
  .operation("poll", z.int(), (n, _, { schedule }) => {
    if (n > 0) schedule("poll", 0, "poll", n - 1);
  })
  .operation("waive", z.int(), (i, _, { cancel }) => void cancel(`fee/${i}`))
  .operation("charge", z.int(), onlyScheduled, (i) => fail("NO_FUNDS", `account ${i} is empty`));

async function start(name: string, rules?: number) {
  const node = await startSoleNode(join(root, name), fees, undefined, rules);
  onTestFinished(node.stop);
  const findProblem = () => node.api.status().problems?.find(({ code }) => code === "SCHEDULED_CALL_FAILED");
  const list = (query: object) => callRoute(node.client, scheduledRoute, { query: { limit: 1, ...query } });
  return { ...node, submit: node.client.for(fees).submit, findProblem, list };
}

test.each([6, 7])("Under rules %i, failed calls show in a few log lines, the status and a metric", async (rules) => {
  const { api, lines, submit, findProblem } = await start(`rules${rules}`, rules);
  await expect(submit.charge(1)).rejects.toThrow(/schedul/);
  await submit.plan(40);
  await eventually(() => api.metrics()).toContain("cairn_scheduled_failures_total 40\n");
  await eventually(() => findProblem()?.message).toMatch(/charge.* NO_FUNDS: account 39 is empty/);
  const listCounts = () =>
    lines.filter((line) => line.includes("scheduled call")).map((line): number => JSON.parse(line)[1].count ?? 1);
  await eventually(() => listCounts().reduce((sum, count) => sum + count)).toBe(40);
  expect(listCounts().length).toBeLessThan(40);
  expect(lines.join()).toContain("account 0 is empty");
  expect(api.notReadyBecause()).toBeUndefined();
});

test("Failed calls are listed page by page, and are no problem once they are dismissed", async () => {
  const { api, submit, findProblem, list } = await start("pages");
  await submit.plan(2);
  await eventually(() => api.status().scheduled).toEqual({ waiting: 1, failed: 2, jobs: [] });
  await eventually(findProblem).toBeDefined();
  const { failed, nextFailed } = await list({});
  expect(failed).toMatchObject([{ key: "fee/1", operation: { charge: 1 }, code: "NO_FUNDS" }]);
  expect(await list({ failedCursor: nextFailed })).toMatchObject({ failed: [{ key: "fee/0" }], nextFailed: null });
  await Promise.all([submit.waive(0), submit.waive(1)]);
  await eventually(findProblem).toBeUndefined();
});

test("A failed job shows by its own name, with its entry", async () => {
  const { api, submit, findProblem, list } = await start("job");
  await submit.begin("june");
  await eventually(() => findProblem()?.message).toMatch(/^the job audit "june" has failed.*bob/);
  await submit.begin("may");
  await eventually(() => api.status().scheduled?.failed).toBe(2);
  const { jobs, nextJob } = await list({});
  expect(jobs).toMatchObject([{ name: "audit", id: "june", status: "failed", entries: 1 }]);
  expect(await list({ jobCursor: nextJob })).toMatchObject({ jobs: [{ id: "may" }], nextJob: null });
});

test("A call that a cap holds back is a problem, and runs when the cap is raised", async () => {
  const { api, submit, setCap } = await start("capped");
  const findOverdue = () => api.status().problems?.find(({ code }) => code === "SCHEDULED_CALL_OVERDUE")?.message;
  await setCap(1);
  await submit.poll(2);
  await eventually(findOverdue).toMatch(/"poll" has been due since .*: the cap of node0 holds it back until/);
  await setCap(1e9);
  await eventually(() => api.status().scheduled).toBeUndefined();
  await eventually(findOverdue).toBeUndefined();
});

test.skipIf(CHROMIUM === undefined)(
  "The explorer lists failures, jobs and waiting calls",
  { tags: ["release"] },
  async () => {
    const [{ api, url, submit }, browser] = await Promise.all([start("explorer"), openBrowser()]);
    onTestFinished(() => browser.close());
    await Promise.all([submit.plan(1), submit.begin("june")]);
    await eventually(() => api.status().scheduled?.failed).toBe(2);
    const page = await browser.newPage();
    await signIn(page, url);
    await page.goto(url);
    await page.locator("#views").getByText("Scheduled").click();
    await eventually(() => page.locator("#shown tbody").allInnerTexts()).toEqual([
      expect.stringContaining("NO_FUNDS: account 0 is empty"),
      expect.stringContaining("failed, 1 entry done"),
      expect.stringContaining("key later"),
    ]);
    await expectAccessible(page);
  },
);
