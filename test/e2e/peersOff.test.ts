// @module-tag release
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { LoadClient, makeTransaction } from "../../tools/network/loadClient.ts";
import { CAIRN, type NodeProcess, poll, withNetwork } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

test("a link that was switched off stays off after kill -9, and brings the chain at once when it is switched on", async () => {
  await withNetwork({ producers: 1, followers: 1, basePort: await reservePorts() }, async (network) => {
    const [producer, follower] = network.nodes as [NodeProcess, NodeProcess];
    const cairn = (...args: string[]) =>
      spawnSync(process.execPath, [CAIRN, ...args, "--url", follower.url], { encoding: "utf8" });
    const peersAre = (count: number) =>
      poll(`${count} peers`, 60_000, async () => ((await follower.fetchStatus()).peers === count ? true : undefined));
    await network.startAll();
    await network.awaitLeader();
    await peersAre(1);
    expect(cairn("peers", "off", producer.node.key.slice(0, 12)).status).toBe(0);
    await peersAre(0);
    const client = new LoadClient(producer.url);
    await client.submitOne(makeTransaction({ bytes: 256, keys: "random" }, Date.now()), "irreversible", 60_000);
    client.close();

    await follower.stop("SIGKILL");
    await follower.start();
    const { head } = await producer.fetchStatus();
    expect(JSON.parse(cairn("peers", "--json").stdout)).toEqual({
      peers: [],
      off: [{ key: producer.node.key, name: "node0" }],
    });
    expect((await follower.fetchStatus()).head.height).toBeLessThan(head.height);
    expect(await (await fetchAsOwner(`${follower.url}/metrics`)).text()).toMatch(/^cairn_p2p_peers_off 1$/m);

    expect(cairn("peers", "on", producer.node.key).status).toBe(0);
    await network.awaitConvergence();
    expect((await follower.fetchStatus()).head.height).toBeGreaterThanOrEqual(head.height);
  });
}, 300_000);
