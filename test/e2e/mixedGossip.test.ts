/** A producer of the previous release and one of today's exchange reports, proposals and code. */
// @module-tag release
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";
import { CAIRN, poll, runProgram } from "../../tools/network/processes.ts";
import { previousRelease, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { packedToy } from "../node/code/packedToy.ts";
import { makeWith, producersOf } from "../soak/upgrade.ts";

const withinMs = 120_000;

const get = async ({ url }, path: string) => (await fetchAsOwner(`${url}${path}`)).json();
const until = (what: string, holds: () => Promise<boolean>) =>
  poll(what, withinMs, async () => (await holds()) || undefined);

test(
  "Reports, a proposal and its code file pass from the previous release to this one, and back",
  { timeout: 900_000 },
  async ({ skip }) => {
    const why = whyNoPreviousRelease();
    if (why !== undefined) skip(why);
    const previous = await previousRelease();
    const cwd = scratchDirectory();
    const [first, second, third] = [1, 2, 3].map((version) => {
      const { code, bytes } = packedToy(version);
      const file = join(cwd, `toy-${version}.cairn`);
      writeFileSync(file, bytes);
      return { code, file, text: Buffer.from(bytes).toString() };
    });
    const shape = { engine: "raft", producers: 2, followers: 0, port: await reservePorts() } as const;
    const network = await makeWith(previous, shape, ["--application", first.file]);
    onTestFinished(async () => {
      await network.stopAll("SIGKILL");
    });
    const [old, today] = network.nodes;
    await Promise.all([old.start(["--with-parent"], previous), today.start()]);
    await network.awaitLeader();
    const producersAt = async (node, ...words: string[]) => {
      const command = [node === old ? previous : CAIRN, "producers", ...words, node.node.dir, "--url", node.url];
      await runProgram(process.execPath, command, { cwd, withinMs });
    };

    for (const [from, to, { code, file, text }, runs] of [
      [old, today, second, first.code],
      [today, old, third, second.code],
    ]) {
      await until("both nodes have a report that names the code of each", async () => {
        const told = await Promise.all([old, today].map((node) => get(node, "/v1/nodes")));
        return told.every(({ nodes }) => nodes.filter(({ application }) => application?.code === runs).length === 2);
      });
      await producersAt(from, "propose", "--application", file);
      await until("the file arrives", async () => (await get(to, `/v1/code/${code}`)).text === text);
      const { id, state } = (await get(to, "/v1/proposals")).proposals.at(-1);
      expect(state).toBe("open");
      await producersAt(to, "approve", id, "--yes");
      for (const node of [from, to]) {
        await until("the code is in force", async () => (await producersOf(node)).terms.code === code);
        const { proposals } = await get(node, "/v1/proposals");
        expect(proposals.at(-1)).toMatchObject({ id, state: "accepted", transaction: { byNode: true } });
      }
    }
    const metrics = await (await fetchAsOwner(`${today.url}/metrics`)).text();
    expect(metrics).toMatch(/"refusedMessage"\} 0/);
    expect(metrics).not.toMatch(/"(undecodable|badSignature|unrequested)"\} [1-9]/);
  },
);
