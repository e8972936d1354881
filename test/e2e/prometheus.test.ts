/** A real Prometheus with the guide's configuration reads a node's metrics, loads the alert rules, and answers the queries of the dashboard. */
// @module-tag release
import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { poll, withNetwork } from "../../tools/network/processes.ts";
import { ALERTS, dashboardQueries } from "../fixtures/monitoring.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { blocksOf, readGuide } from "./guides/page.ts";

const PORT = await reservePorts();
const isThere = spawnSync("promtool", ["--version"]).status === 0;

test.skipIf(!isThere)("the alert rules are valid, and report what they are made for", () => {
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", "alerts.test.yml"], {
    cwd: dirname(ALERTS),
    encoding: "utf8",
  });
  expect([status, stdout + stderr]).toEqual([0, expect.stringContaining("SUCCESS")]);
});

interface Answer {
  readonly status: string;
  readonly data: { readonly result: readonly unknown[] };
}

test.skipIf(!isThere)("every panel of the dashboard has something to show", async () => {
  await withNetwork({ producers: 2, followers: 0, basePort: await reservePorts() }, async (network) => {
    const secret = "5f0c81d2ae";
    await network.startAll(["--set", `http.tokens=prometheus read ${secret}`]);
    const dir = join(network.nodes[0]!.node.dir, "..", "prometheus");
    mkdirSync(dir);
    const target = new URL(network.nodes[0]!.url).host;
    const { text = "" } = blocksOf(readGuide("monitoring")).find(({ language }) => language === "yaml") ?? {};
    const config = text.replace(/targets: \[.*\]/, `targets: ["${target}"]`);
    writeFileSync(join(dir, "prometheus.yml"), `global: { scrape_interval: 1s, evaluation_interval: 1s }\n${config}`);
    writeFileSync(join(dir, "cairn.token"), `${secret}\n`);
    copyFileSync(ALERTS, join(dir, "alerts.yml"));
    const listen = ["--web.listen-address", `127.0.0.1:${PORT}`, "--storage.tsdb.path", join(dir, "data")];
    const prometheus = spawn("prometheus", ["--config.file", join(dir, "prometheus.yml"), ...listen], {
      stdio: "ignore",
    });
    try {
      for (const { title, query } of dashboardQueries()) {
        const answered = await poll(title, 60_000, async () => {
          const url = `http://127.0.0.1:${PORT}/api/v1/query?query=${encodeURIComponent(query)}`;
          const response = await fetch(url).catch(() => undefined);
          if (response === undefined || response.status === 503) return undefined; // it starts
          const answer = (await response.json()) as Answer;
          return answer.status === "error" || answer.data.result.length > 0 ? answer : undefined;
        });
        expect(answered, title).toMatchObject({ status: "success" });
      }
    } finally {
      prometheus.kill("SIGKILL");
    }
  });
});
