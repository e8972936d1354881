import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type NodeProcess, poll, withNetwork } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";

test("a node reads its settings at SIGHUP, opens no debugger at SIGUSR1, and ends cleanly at SIGQUIT", async () => {
  await withNetwork({ producers: 1, followers: 0, basePort: await reservePorts() }, async (network) => {
    const node = network.nodes[0] as NodeProcess;
    await node.start();
    node.signal("SIGUSR1");
    const config = join(node.node.dir, "config.toml");
    writeFileSync(config, readFileSync(config, "utf8").replace('# token = ""', 'token = "secret"'));
    node.signal("SIGHUP");
    await poll("the settings", 60_000, async () => (node.stderr.includes("read its settings") ? true : undefined));
    expect((await fetch(`${node.url}/v1/status`, { headers: { authorization: "Bearer secret" } })).status).toBe(200);
    expect(await node.stop("SIGQUIT")).toBe(0);
    expect(node.stderr).not.toMatch(/debugger/i);
    expect(node.stderr).toMatch(/\] stopped\n$/);
  });
});
