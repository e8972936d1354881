/** `npm test` shows with this that the parts fit together. Commands and nodes run from the sources, so it needs no build. */
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { decodePackedFile } from "../../src/runtime/loading/packedFile.ts";
import { CairnClient } from "../../src/client/index.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import { withConsortium } from "../../tools/consortium/consortium.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { answerOf } from "../fixtures/commandLine.ts";

const command = fileURLToPath(new URL("../../src/cli/run.ts", import.meta.url));

let lastCommand = Promise.resolve();

/** Runs commands one after the other in this process, so that they load the sources and the runtime only once. */
function run(cwd: string, ...words: string[]): Promise<void> {
  lastCommand = lastCommand.then(async () => {
    const { status, err } = await answerOf(words, cwd);
    expect(status, err).toBe(0);
  });
  return lastCommand;
}

test("Two members found a consortium, both nodes execute signed orders, and both stop cleanly", async () => {
  await withConsortium({ producers: 2, followers: 0, basePort: await reservePorts(), run }, async (consortium) => {
    const { nodes } = consortium;
    await Promise.all(nodes.map((node) => node.start(["--with-parent"], command)));
    const buyers = await OrderWorkload.register(consortium);
    const client = new CairnClient(nodes.map(({ url }) => url));

    const genesis = await client.genesis();
    const governed = { governanceKey: expect.any(String) };
    expect(genesis).toMatchObject({
      engine: "bft",
      private: true,
      rules: RULES_VERSION,
      producers: [governed, governed],
    });
    expect(client.caller.lifetimeMaxMs).toBe(600_000);
    const { text } = await client.get(`/v1/code/${String(genesis.application.code)}`);
    expect(decodePackedFile(Buffer.from(text)).value.isIsolated).toBe(true);

    const orders = Array.from({ length: 12 }, () => buyers.signOrder({ bytes: 400 }));
    for (const { bytes } of orders) expect(bytes.length).toBeCloseTo(400, -1);
    await client.submitMany(orders, { timeoutMs: 60_000 });
    expect(await buyers.findStateMismatches(nodes, orders.length)).toEqual([]);
    expect(await consortium.stopAll()).toEqual([0, 0]);
  });
});
