/** Snapshots of chains whose engine is changing, or has just changed. */
// @module-tag release
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { startHttp } from "../../src/http/server.ts";
import { verifyNode } from "../inspect/verifyNode.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { installSnapshot } from "../../src/snapshot/installSnapshot.ts";
import { takeSnapshot } from "../../src/snapshot/takeSnapshot.ts";
import { SILENT } from "../../src/system/logging.ts";
import { makeChain } from "../fixtures/makeChain.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { startIn } from "../node/filledNode.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

/** Block 6 proposes the other engine, and block 7 is the last one of the first engine. */
const CHANGE = 6;
const PRODUCERS = [0, 1, 2, 3];
const firstPort = await reservePorts();
const kv = createKvApplication();

describe.each([
  ["raft", "bft"],
  ["bft", "raft"],
] as const)("a chain that goes from %s to %s", (engine, next) => {
  it.each([
    ["proposes the change", CHANGE, engine],
    ["is the last one of its engine", CHANGE + 1, next],
    ["is the first one of the new engine", CHANGE + 2, next],
    ["follows that", CHANGE + 3, next],
  ] as const)("A node continues from a snapshot whose newest block %s", async (_, blocks, running) => {
    const root = scratchDirectory();
    const [source, dir] = [join(root, "source"), join(root, "node")];
    const changes = [
      { height: 3, producers: PRODUCERS, applicationVersion: 2 },
      { height: CHANGE, producers: PRODUCERS, engine: next },
    ];
    const sizes = { transactionsPerBlock: 1, valueBytes: 9, blocksPerCertificate: 1, reversible: 0, signed: false };
    // A snapshot has the blocks of the last minute, and one more.
    await makeChain(source, { engine, blocks, changes, ...sizes, firstPort, blockIntervalMs: 61_000 });
    const settings = { "p2p.listen": "127.0.0.1:0", "http.listen": "127.0.0.1:0" };
    const node = { key: generateNodeKey(), settings };
    const options = { node, resolveApplication: () => kv, onProgress: () => undefined };
    expect(await installSnapshot(dir, takeSnapshot(source), options)).toMatchObject({ ok: true });
    expect(await verifyNode(dir)).toMatchObject({ ok: true, stateHeight: blocks });
    const started = await startIn(dir);
    try {
      const { consensus, irreversible } = started.api.status();
      expect([consensus.engine, irreversible.height]).toEqual([running, blocks]);
      const changed = running === next ? [{ from: CHANGE + 2, engine: next }] : [];
      expect(consensus.engines).toEqual([{ from: 0, engine }, ...changed]);
      const http = await startHttp(started.api, { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
      const { out } = await answerOf(["inspect", http.url, "--json"], root);
      await http.close();
      expect(JSON.parse(out)).toMatchObject({ engine: running, engines: consensus.engines });
    } finally {
      await started.stop();
    }
  });
});
