/** Counts the lines that healthy nodes and `cairn follow` log, under load with snapshots and pruning, and then idle. */
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnClient } from "../../src/client/index.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import { withConsortium } from "../../tools/consortium/consortium.ts";
import { CAIRN, killOnExit, poll } from "../../tools/network/processes.ts";
import type { SoakOptions, SoakReport } from "./underLoad.ts";

const timeoutMs = 120_000;
const ORDER_EVERY_MS = 200;
/** A status that reports a problem, such as a slow disk of the test's machine. */
const TROUBLED = /\] status .*(?:problems=|sync=s(?:earching|yncing))/;

export function countLogLines({ producers, followers, seconds, port }: SoakOptions): Promise<SoakReport> {
  return withConsortium({ producers, followers, basePort: port }, async (consortium) => {
    const { nodes } = consortium;
    await consortium.startAll(["--set", "storage.snapshotSeconds=2", "--set", "storage.keepBlocks=20"]);
    const buyers = await OrderWorkload.register(consortium);
    for (const node of nodes)
      await poll(
        "all links",
        timeoutMs,
        async () => (await node.fetchStatus()).peers === nodes.length - 1 || undefined,
      );
    const last = nodes.at(-1)!;
    const follow = spawn(process.execPath, [CAIRN, "follow", "--to", `${last.node.dir}.sqlite`, "--url", last.url]);
    killOnExit(follow, () => follow.kill());
    try {
      let followed = "";
      for (const stream of [follow.stdout, follow.stderr]) stream.on("data", (data) => (followed += data));
      await poll("the copy", timeoutMs, async () => followed.includes("caught up") || undefined);
      followed = "";
      const wasTroubled = nodes.map(({ stderr }) => TROUBLED.test(stderr.match(/\] status .*/g)?.at(-1) ?? ""));
      for (const node of nodes) node.stderr = "";
      const began = performance.now();
      const client = new CairnClient(last.url);
      while (performance.now() < began + 750 * seconds)
        await Promise.all([client.submit(buyers.signOrder()), sleep(ORDER_EVERY_MS)]);
      await sleep(250 * seconds);
      const minutes = Math.ceil((performance.now() - began) / 60_000);
      const logs = nodes.map(({ stderr }) => stderr.match(/.+/g) ?? []);
      const faults = logs.flatMap((lines, index) => {
        // A problem takes a line when it begins, and another when it ends.
        const problemLines = Number(wasTroubled[index]) + 2 * lines.filter((line) => TROUBLED.test(line)).length;
        return lines.length > minutes + problemLines ? `node${index} has logged:\n${lines.join("\n")}` : [];
      });
      if (followed !== "") faults.push(`cairn follow has printed:\n${followed}`);
      const { consensus, snapshot, firstHeight } = await last.fetchStatus();
      const lines = logs.map(({ length }) => length).join(", ");
      return { figures: { lines, views: consensus.view, snapshot: snapshot?.height ?? 0, firstHeight }, faults };
    } finally {
      follow.kill();
    }
  });
}
