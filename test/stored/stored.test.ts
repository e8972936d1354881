// Nodes of this release start with directories that earlier releases stored (`make.ts`).
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { CairnClient } from "../../src/client/index.ts";
import { LightClient } from "../../src/client/light/index.ts";
import { CAIRN, type NodeProcess } from "../../tools/network/processes.ts";
import { changeProducers, entryOf } from "../soak/producerChanges.ts";
import { BASE_PORT, readAnswers, unpackStored } from "./make.ts";
import { awaitPorts, scratchDirectory } from "../fixtures/resources.ts";

const HERE = fileURLToPath(new URL(".", import.meta.url));
const RELEASES = readdirSync(HERE).filter((name) => /^\d/.test(name));

await awaitPorts(BASE_PORT);

describe.each(RELEASES)("directories that release %s stored", (release) => {
  test.each(readdirSync(join(HERE, release)).map((file) => file.replace(".tar.gz", "")))(
    "%s: the nodes agree, answer as before, take a transaction, upgrade the rules, change their engine, and verify",
    async (kind) => {
      const dir = scratchDirectory();
      const network = unpackStored(release, kind, dir);
      const { irreversible, entries } = readAnswers(dir);
      try {
        await network.startAll();
        await network.awaitEqual();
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
        const upgrade = ["producers", "propose", ...approving, "--upgrade", "--url", url];
        const proposed = spawnSync(process.execPath, [CAIRN, ...upgrade], { encoding: "utf8" });
        expect([proposed.status, proposed.stderr]).toEqual([0, ""]);
        const ofGenesis = { key: "key-genesis", expectedVersion: "genesis", value: "compared and set" } as const;
        const set = await client.submit({ compareAndSet: ofGenesis }, { timeoutMs: 60_000 });
        expect(set).toMatchObject({ status: "irreversible", receipt: { ok: true } });
        const light = await LightClient.open(JSON.parse(readFileSync(join(dir, "genesis.json"), "utf8")), [url]);
        const { key, value } = entries.at(-1) as { key: string; value: string };
        expect(toBase64Url((await light.get(key)).value as Uint8Array)).toBe(value);

        const producers = network.nodes.filter(({ node }) => node.role === "producer");
        const [follower] = network.nodes.filter(({ node }) => node.role === "follower") as [NodeProcess];
        const engine = kind === "bft" ? "raft" : "bft";
        const flags = ["--add", entryOf(follower), "--engine", engine];
        await changeProducers(producers, network.nodes, flags, () => undefined);
        const after = await client.submit({ put: { key: "key-last", value: engine } }, { timeoutMs: 60_000 });
        expect(after.status).toBe("irreversible");
        await network.awaitEqual();
        for (const node of network.nodes)
          expect(await node.status()).toMatchObject({ node: { role: "producer" }, consensus: { engine } });
        await network.endAll();
        for (const { node } of network.nodes) {
          const { status, stdout } = spawnSync(process.execPath, [CAIRN, "inspect", node.dir, "verify"], {
            encoding: "utf8",
          });
          expect([status, stdout]).toEqual([0, expect.stringContaining("ok: everything checked is right")]);
        }
      } finally {
        await network.endAll("SIGKILL");
      }
    },
    600_000,
  );
});
