/** `cairn dev`: its clock for scheduled calls, replays after an edit, its check of schemas, and its end. */
// @module-tag release
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { CAIRN, killProcessGroup } from "../../../tools/network/processes.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";

const DAY_MS = 86_400_000;

/** The application notes the days, counted from `begin`, on which it charges a fee. */
const makeSource = (days: number): string => `
import { application, collection, onlyScheduled } from "cairn-ledger/application";
import { z } from "zod";
export default application("fees", { fees: collection<boolean>() })
  .operation("begin", z.object({}), (_, __, { schedule, time }) => {
    schedule("fee", time + ${days * DAY_MS}, "charge", { since: time });
  })
  .operation("charge", z.object({ since: z.int() }), onlyScheduled, ({ since }, { fees }, { schedule, time }) => {
    fees.set(Math.round((time - since) / ${DAY_MS}), true);
    schedule("fee", time + ${days * DAY_MS}, "charge", { since });
  })
  .operation("early", z.object({}), (_, __, { schedule }) => schedule("early", 1_800_000_000, "list", {}))
  .operation("list", z.object({}), (_, { fees }) => [...fees.keys()]);`;

function startDev(dir: string, ...flags: string[]) {
  const child = spawn(process.execPath, [CAIRN, "dev", "--application", "./application.ts", ...flags], {
    cwd: dir,
    detached: true,
  });
  onTestFinished(() => killProcessGroup(child));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  return {
    /** Waits for a text, and returns the output since the last call. */
    async awaitOutput(text: string): Promise<string> {
      await expect.poll(() => output, { timeout: 100_000 }).toContain(text);
      const seen = output;
      output = "";
      return seen;
    },
    end: async () => (child.kill("SIGTERM"), (await once(child, "close"))[0]),
  };
}

test("The clock of cairn dev runs each call at its time, and outlasts a changed deadline and a restart", async () => {
  const [dir, port] = [scratchDirectory(), await reservePorts()];
  const module = writeProject(dir, makeSource(10));
  const url = `http://127.0.0.1:${port + 1}`;
  const cairn = (...words: string[]) => answerOf(words, dir, { CAIRN_URL: url });
  const app = new CairnClient(url).for("fees");
  let dev = startDev(dir, "--base-port", `${port}`);
  await dev.awaitOutput("ready http");
  const charge = ["call", "charge", '{"since": 0}', "--scheduled", "--time", "1970-01-08"];
  expect((await cairn(...charge, "--dry-run")).out).toContain("adds fees 7: true");
  expect(await cairn(...charge)).toMatchObject({ status: 2 });
  await app.submit.begin({});
  expect(await cairn("clock", "35d")).toMatchObject({ status: 0, err: "" });
  expect((await app.submit.list({})).result).toEqual([10, 20, 30]);
  expect(await cairn("clock", "2020-01-01")).toMatchObject({
    status: 1,
    err: expect.stringContaining("cannot go back"),
  });

  writeFileSync(module, makeSource(15));
  expect(await dev.awaitOutput("ready http")).toContain("ran 2 scheduled calls, 0 of them failed");
  expect((await app.submit.list({})).result).toEqual([15, 30]);

  // No block records this move.
  await cairn("clock", "6d");
  expect(await dev.end()).toBe(0);
  expect(await cairn("clock", "100d")).toMatchObject({ status: 3 });
  dev = startDev(dir);
  await dev.awaitOutput("ready http");
  const { aheadMs } = JSON.parse((await cairn("clock", "6d", "--json")).out);
  expect(Math.round(aheadMs / DAY_MS)).toBe(47);
  expect((await new CairnClient(url).for("fees").submit.list({})).result).toEqual([15, 30, 45]);

  await expect(new CairnClient(url).for("fees").submit.early({})).rejects.toThrow("time 1800000000 is in 1970");
});

test("SIGTERM ends cairn dev while the application never returns", async () => {
  const dir = scratchDirectory();
  writeProject(dir, `console.log("stuck"); /(a+)+b/.test("a".repeat(99));${makeSource(1)}`);
  const dev = startDev(dir, "--trusted");
  await dev.awaitOutput("stuck");
  expect(await dev.end()).toBe(0);
});

test("cairn dev reports an initial entry that does not fit its schema, and fails such a write", async () => {
  const [dir, port] = [scratchDirectory(), await reservePorts()];
  const source = `
import { application, collection } from "cairn-ledger/application";
import { z } from "zod";
export default application("sizes", { sizes: collection(z.int().min(2)) })
  .genesis(z.any(), (_, { sizes }) => sizes.set("initial", 1))
  .operation("put", z.int(), (size, { sizes }) => sizes.set("written", size));`;
  writeProject(dir, source);
  const dev = startDev(dir, "--base-port", `${port}`);
  expect(await dev.awaitOutput("ready http")).toContain('entry "initial" of sizes does not fit its schema');
  const put = new CairnClient(`http://127.0.0.1:${port + 1}`).for("sizes").submit.put(0);
  await expect(put).rejects.toThrow('entry "written" of sizes does not fit its schema');
});

test.each([[[]], [["--trusted"]]])(
  "cairn dev %j names the operations without a guard, and starts once they have one",
  async (flags) => {
    const [dir, port] = [scratchDirectory(), await reservePorts()];
    const makeDesk = (guard: string): string => `
import { accounts } from "cairn-ledger/accounts/v2";
import { anybody, application } from "cairn-ledger/application";
import { z } from "zod";
const north = { title: "North", admins: { ann: "a".repeat(64), bob: "b".repeat(64) } };
export default application("desk", {})
  .use(accounts({ organisations: { north } }))
  .operation("ring", z.object({}), ${guard} () => 1);`;
    const module = writeProject(dir, makeDesk(""));
    const dev = startDev(dir, "--base-port", `${port}`, ...flags);
    expect(await dev.awaitOutput("waiting until you change")).toContain("even without a signature: ring.");
    writeFileSync(module, makeDesk("anybody,"));
    await dev.awaitOutput("ready http");
    expect((await new CairnClient(`http://127.0.0.1:${port + 1}`).for("desk").submit.ring({})).result).toBe(1);
  },
);
