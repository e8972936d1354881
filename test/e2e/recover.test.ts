/** Three of five real producers are lost with their disks, and a new chain continues where the old one ended. */
import { copyFileSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { NetworkProcesses, type NodeProcess, poll } from "../../tools/network/processes.ts";
import { answerOfBuilt } from "../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";
import { EmbeddedNode } from "./applications/builtNode.ts";

const root = scratchDirectory();

const cairn = (...args: string[]) => answerOfBuilt(args, root);
const put = (node: NodeProcess, key: string, value: string) => cairn("kv", "put", key, value, "--url", node.url);

async function get(node: NodeProcess, key: string): Promise<{ text: string; version: number }> {
  return JSON.parse((await cairn("kv", "get", key, "--json", "--url", node.url)).out);
}

test("when three of five producers are lost, the others go on with a follower and keep the chain", async () => {
  const made = NetworkProcesses.create({
    dir: join(root, "net"),
    producers: 5,
    followers: 1,
    isOpen: true,
    basePort: await reservePorts(),
  });
  // The node from which the chain is recovered has a process of its own.
  const network = new NetworkProcesses(
    made.nodes.map((each) => (each.node.name === "node3" ? each : new EmbeddedNode(each.node))),
  );
  await network.startAll();
  const leader = await network.awaitLeader();
  for (const key of ["kept", "changed"]) expect(await put(leader, key, "old")).toMatchObject({ status: 0 });
  const last = await network.awaitConvergence();
  const lost = network.nodes.slice(0, 3);
  const left = network.nodes.slice(3);
  const [first, , oldFollower] = left as [NodeProcess, NodeProcess, NodeProcess];
  // recover asks the followers whose addresses its node has stored.
  await expect
    .poll(() => readFileSync(join(first.node.dir, "known-peers.json"), "utf8"))
    .toContain(oldFollower.node.key);
  await Promise.all(lost.map((node) => node.stop("SIGKILL")));
  for (const { node } of lost) rmSync(node.dir, { recursive: true });

  expect(await first.stop("SIGTERM")).toBe(0);
  const flags = [...lost.flatMap(({ node }) => ["--lost", node.name]), "--producer", "node3", "--producer", "node4"];
  const asked = await cairn("recover", "net/node3", ...flags);
  expect([asked.status, asked.out]).toEqual([2, expect.stringMatching(/node4 .*answers.*\nnode5 +follower +answers/)]);
  expect(await cairn("recover", "net/node3", ...flags, "--confirm")).toMatchObject({ status: 0 });
  await network.stopAll();

  const nodes = left.map(({ node }) => new EmbeddedNode({ ...node, dir: join(root, `new-${node.name}`) }));
  for (const { node } of nodes) {
    copyKeyInto(root, `net/${node.name}/node.key`, `new-${node.name}`);
    expect(
      await cairn("join", `new-${node.name}`, "recovered/genesis.json", "--yes", "--vote-record", "first"),
    ).toMatchObject({
      status: 0,
    });
    copyFileSync(join(root, "net", node.name, "config.toml"), join(node.dir, "config.toml"));
  }
  await Promise.all(nodes.map((node) => node.start()));
  const [one, other, follower] = nodes as [NodeProcess, NodeProcess, NodeProcess];
  const written = await poll("a commit", 60_000, async () => {
    const result = await put(one, "changed", "new");
    return result.status === 0 ? result : undefined;
  });
  expect(written.out).toContain("irreversible at height");
  const { irreversible } = await one.fetchStatus();
  for (const node of [other, follower]) {
    await node.awaitHeight(irreversible.height);
    expect(await get(node, "kept")).toMatchObject({ text: "old" });
    // Versions of keys continue to grow, although the blocks are counted from 1 again.
    expect(await get(node, "changed")).toMatchObject({
      text: "new",
      version: expect.toSatisfy((at) => at > last.height),
    });
  }
  await Promise.all(nodes.map((node) => node.stop("SIGTERM")));
  expect(await cairn("inspect", "new-node5", "verify")).toMatchObject({ status: 0 });
}, 400_000);
