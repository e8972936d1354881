// Nodes of this release start with key-value directories that each release stored (`make.ts`).
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { CairnClient } from "../../src/client/index.ts";
import { LightClient } from "../../src/client/light/index.ts";
import type { NetworkProcesses, NodeProcess } from "../../tools/network/processes.ts";
import { embedNodes } from "../e2e/applications/builtNode.ts";
import { changeProducers, entryOf } from "../soak/producerChanges.ts";
import { BASE_PORT, readAnswers, storedArchives, unpackStored } from "./make.ts";
import { answerOfBuilt } from "../fixtures/builtPackage.ts";
import { awaitPorts, scratchDirectory } from "../fixtures/resources.ts";

await awaitPorts(BASE_PORT);

/** All chains have the newest rules by then, so only the oldest of each engine and the newest of BFT change their engine. */
const CHANGING_ENGINE = ["0.1.0 raft", "0.1.0 vsr", "0.1.0 bft", "0.6.0 bft"];

/** Makes the follower a producer under another engine, which has to commit a write. */
async function changeEngine(network: NetworkProcesses, client: CairnClient, engine: string): Promise<void> {
  const producers = network.nodes.filter(({ node }) => node.role === "producer");
  const [follower] = network.nodes.filter(({ node }) => node.role === "follower") as [NodeProcess];
  await changeProducers(producers, network.nodes, ["--add", entryOf(follower), "--engine", engine], () => undefined);
  const after = await client.submit({ put: { key: "key-last", value: engine } }, { timeoutMs: 60_000 });
  expect(after.status).toBe("irreversible");
  await network.awaitConvergence();
  for (const node of network.nodes)
    expect(await node.fetchStatus()).toMatchObject({ node: { role: "producer" }, consensus: { engine } });
}

/** The gate starts the nodes of each format of chain.db and state.db, and those of the previous release. */
const IN_GATE = ["0.1.0 killed", "0.2.0-cc4ab19 killed", "0.6.0 killed", "0.7.0 killed"];

for (const [release, kind] of storedArchives().filter(([, kind]) => ["raft", "vsr", "bft", "killed"].includes(kind)))
  test(
    `Release ${release}, ${kind}: the nodes agree, answer as before, take a transaction, get the newest rules, and verify`,
    { tags: IN_GATE.includes(`${release} ${kind}`) ? [] : ["release"], timeout: 600_000 },
    async () => {
      const dir = scratchDirectory();
      const stored = unpackStored(release, kind, dir);
      // The command `cairn start` has the same code for all formats, so it starts only the oldest one.
      const network = release === "0.1.0" ? stored : embedNodes(stored);
      const { irreversible, entries } = readAnswers(dir);
      try {
        await network.startAll();
        await network.awaitConvergence();
        for (const { url } of network.nodes) {
          const client = new CairnClient(url);
          expect(await client.get("/v1/kv?prefix=key&limit=1000")).toMatchObject({ entries });
          expect(await client.block(irreversible.height)).toMatchObject({ id: irreversible.id });
        }
        const client = new CairnClient(network.nodes.map(({ url }) => url));
        const outcome = await client.submit({ put: { key: "key-new", value: "today" } }, { timeoutMs: 60_000 });
        expect(outcome.status).toBe("irreversible");

        const approving = network.nodes.filter(({ node }) => node.role === "producer").map(({ node }) => node.dir);
        const url = network.nodes[0]?.url ?? "";
        const genesis = JSON.parse(readFileSync(join(dir, "genesis.json"), "utf8"));
        if (genesis.rules !== RULES_VERSION) {
          const proposed = await answerOfBuilt(["producers", "propose", ...approving, "--upgrade", "--url", url], dir);
          // On a busy machine the command also says that it waits. Warnings begin with its name.
          expect([proposed.status, proposed.err]).toEqual([0, expect.not.stringContaining("cairn:")]);
        }
        const ofGenesis = { key: "key-genesis", expectedVersion: "genesis", value: "compared and set" } as const;
        const set = await client.submit({ compareAndSet: ofGenesis }, { timeoutMs: 60_000 });
        expect(set).toMatchObject({ status: "irreversible", receipt: { ok: true } });
        const light = await LightClient.open(genesis, [url]);
        const { key, value } = entries.at(-1) as { key: string; value: string };
        expect(toBase64Url((await light.get(key)).value as Uint8Array)).toBe(value);

        if (CHANGING_ENGINE.includes(`${release} ${kind}`))
          await changeEngine(network, client, kind === "bft" ? "raft" : "bft");
        else await network.awaitConvergence();
        await network.stopAll();
        for (const { node } of network.nodes) {
          const { status, out } = await answerOfBuilt(["inspect", node.dir, "verify"], dir);
          expect([status, out]).toEqual([0, expect.stringContaining("ok: everything checked is right")]);
        }
      } finally {
        await network.stopAll("SIGKILL");
      }
    },
  );
