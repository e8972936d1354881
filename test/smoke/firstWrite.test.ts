/** `npm test` shows with this that the parts fit together. The nodes run from the sources, so it needs no build. */
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { NetworkProcesses } from "../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const FROM_SOURCES = fileURLToPath(new URL("../../src/cli/run.ts", import.meta.url));

test("Two real producers take a write, both show it, and both stop cleanly", async () => {
  const basePort = await reservePorts();
  const network = NetworkProcesses.create({ dir: scratchDirectory(), producers: 2, followers: 0, basePort });
  onTestFinished(async () => void (await network.endAll("SIGKILL")));
  await Promise.all(network.nodes.map((node) => node.start(["--with-parent"], FROM_SOURCES)));

  const client = new CairnClient(network.nodes.map(({ url }) => url));
  const outcome = await client.submit({ put: { key: "greeting", value: "hello" } }, { timeoutMs: 60_000 });
  expect(outcome.status).toBe("irreversible");
  await network.awaitEqual();
  for (const { url } of network.nodes)
    expect(await new CairnClient(url).get("/v1/kv/greeting")).toMatchObject({ text: "hello" });
  expect(await network.endAll()).toEqual([0, 0]);
});
