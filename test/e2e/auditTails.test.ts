/**
 * Reversible blocks are not history, so `cairn audit` says nothing about nodes whose newest blocks are on two branches.
 */
// @module-tag release
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { expect, test } from "vitest";
import { LoadClient, makeTransaction } from "../../tools/network/loadClient.ts";
import { CAIRN, type NodeProcess, poll, withNetwork } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

test("an auditor raises no alarm about nodes that differ in reversible blocks only, and they agree when they meet again", async () => {
  await withNetwork({ producers: 3, followers: 0, basePort: await reservePorts() }, async (network) => {
    await network.startAll();
    const alone = await network.awaitLeader();
    const others = network.nodes.filter((node) => node !== alone);
    const submitTo = async (node: NodeProcess, until: "accepted" | "irreversible"): Promise<void> => {
      const client = new LoadClient(node.url);
      await client.submitOne(makeTransaction({ bytes: 256, keys: "random" }, Date.now()), until, 30_000);
      client.close();
    };
    const cairn = (...args: string[]) => spawnSync(process.execPath, [CAIRN, ...args], { encoding: "utf8" });
    // The request must come soon, since a leader that hears nobody stops making blocks after a while.
    const links = (switched: "off" | "on") =>
      Promise.all(
        others.map(({ node }) => fetchAsOwner(`${alone.url}/v1/peers/${node.key}/${switched}`, { method: "POST" })),
      );
    const audit = () => {
      const flags = ["--genesis", join(alone.node.dir, "genesis.json"), "--dir", `${alone.node.dir}-audit`, "--once"];
      const { status, stdout } = cairn("audit", ...network.nodes.map(({ url }) => url), ...flags, "--json");
      const { report } = JSON.parse(stdout) as {
        report: { nodes: { url: string; verdict: string; height: number }[] };
      };
      return { status, of: (node: NodeProcess) => report.nodes.find(({ url }) => url === node.url) };
    };

    await submitTo(alone, "irreversible");
    await network.awaitConvergence();
    await links("off");
    await submitTo(alone, "accepted");
    await poll("a leader among those that are left", 60_000, async () => {
      const statuses = await Promise.all(others.map((node) => node.fetchStatus()));
      return statuses.some(({ consensus }) => consensus.status === "leader") ? true : undefined;
    });
    await submitTo(others[0] as NodeProcess, "irreversible");
    await poll("one chain of the others", 60_000, async () => {
      const [one, other] = await Promise.all(others.map((node) => node.fetchStatus()));
      return one?.irreversible.id === other?.irreversible.id ? true : undefined;
    });
    const [lost, kept] = [await alone.fetchStatus(), await (others[0] as NodeProcess).fetchStatus()];
    expect(lost.head.height).toBeGreaterThan(lost.irreversible.height);
    expect(kept.irreversible.height).toBeGreaterThanOrEqual(lost.head.height);

    // A node can prove a block only a moment after it is irreversible.
    const provenBy = (nodes: readonly NodeProcess[], height: number) =>
      poll(`a proof of block ${height}`, 60_000, async () => {
        const seen = audit();
        return nodes.every((node) => (seen.of(node)?.height ?? 0) >= height) ? seen : undefined;
      });
    const apart = await provenBy(others, kept.irreversible.height);
    expect(apart.status).toBe(0);
    expect(apart.of(alone)).toMatchObject({ verdict: "behind", height: lost.irreversible.height });
    expect(apart.of(others[0] as NodeProcess)?.verdict).toBe("current");

    await links("on");
    await network.awaitConvergence();
    const together = await provenBy(network.nodes, (await alone.fetchStatus()).irreversible.height);
    expect([together.status, together.of(alone)?.verdict]).toEqual([0, "current"]);
  });
}, 300_000);
