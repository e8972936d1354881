/** Running clusters are upgraded from the previous release, by the commands of docs/guides/upgrade.md. */
import { spawnSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { KV_VERSION } from "../../src/kv/kv.ts";
import { CAIRN, type NodeProcess, runProgram } from "../../tools/network/processes.ts";
import { withFirstKvVersion } from "../fixtures/firstKvVersion.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { makeWith, producersOf, upgrade } from "../soak/upgrade.ts";

// The node that stays behind is a follower under Raft, and a producer under BFT.
test.for([
  ["raft", 3, 1],
  ["bft", 4, 0],
] as const)(
  "%s: a cluster is upgraded node by node under writes and made private, and a node that stays behind goes on or is told why not",
  { timeout: 900_000 },
  async ([engine, producers, followers], { skip }) => {
    const options = { engine, producers, followers, port: await reservePorts(), note: () => undefined };
    const { faults, skipped } = await upgrade({
      ...options,
      leavesOneBehind: true,
      downgrades: engine === "raft",
      load: { batch: 10, isLight: true },
    });
    if (skipped !== undefined) skip(skipped);
    expect(faults).toEqual([]);
  },
);

test("A new version of kv is in force only when the producers have voted for it", async () => {
  const earlier = withFirstKvVersion(scratchDirectory());
  const network = await makeWith(earlier, { engine: "raft", producers: 1, followers: 0, port: await reservePorts() });
  onTestFinished(async () => void (await network.stopAll("SIGKILL")));
  const [node] = network.nodes as [NodeProcess];
  await node.start(["--with-parent"], earlier);
  await network.awaitLeader();
  await node.stop("SIGTERM");
  await node.start();
  await network.awaitLeader();
  const put = ["kv", "put", "key", "x", "--if-version", "genesis", "--url", node.url];
  const putSays = (): string => spawnSync(process.execPath, [CAIRN, ...put], { encoding: "utf8" }).output.join("");
  expect(putSays()).toContain("needs version 2 of kv");

  await runProgram(process.execPath, [CAIRN, "producers", "propose", node.node.dir, "--upgrade", "--url", node.url]);
  expect((await producersOf(node)).versions).toEqual({ rules: RULES_VERSION, application: KV_VERSION });
  expect(putSays()).not.toContain("needs version 2 of kv");
}, 300_000);
