/** A new node joins an old chain by the snapshot of its only producer. */
// @module-tag release
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, it } from "vitest";
import { toHex, utf8 } from "../../base/bytes.ts";
import { createNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { startHttp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import type { RunningNode } from "../../src/node/apiTypes.ts";
import { verifyNode } from "../inspect/verifyNode.ts";
import { directoryOf, fillNode, startIn, transactionOf } from "../node/filledNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const BLOCKS = 6_000;
const root = scratchDirectory();
const source = join(root, "source");

let producer: RunningNode;
const settings = { "storage.snapshotSeconds": 1 };
beforeAll(async () => {
  await fillNode(source, BLOCKS, settings);
  producer = await startIn(source);
  const hasProof = (): boolean => readdirSync(join(source, "snapshots")).some((name) => name.endsWith(".proof"));
  for (let i = 0; !hasProof(); i++) await put(`before${i}`);
});
afterAll(() => producer.stop());

function put(name: string) {
  return producer.api.submit([transactionOf(name, producer.api.now() + 50_000)], "irreversible", 60_000);
}

it("a new node begins with the snapshot within the same process, and gives it to others", async () => {
  const dir = join(root, "joiner");
  const peers = {
    "p2p.listen": "127.0.0.1:0",
    "p2p.peers": [directoryOf(source).config.p2p.listen],
    "storage.snapshotSeconds": 1,
  };
  createNodeDirectory(dir, { genesis: directoryOf(source).genesis, key: generateNodeKey(), settings: peers });
  const node = await startIn(dir);
  const http = await startHttp(node.api, { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
  const answers = new Set<string>();
  let isOver = false;
  const asking = (async () => {
    while (!isOver)
      for (const path of ["/v1/status", "/v1/blocks/head", "/v1/kv/first", "/metrics"])
        answers.add(`${path} ${(await fetchAsOwner(http.url + path)).status}`);
  })();
  const heights: number[] = [];
  node.api.onIrreversible((height) => heights.push(height));
  try {
    while (node.api.status().irreversible.height < BLOCKS) await sleep(50);
    await put("after");
    const { height } = producer.api.status().irreversible;
    while (node.api.status().irreversible.height < height) await sleep(10);
    expect(node.api.firstHeight()).toBeGreaterThan(BLOCKS - 1_000);
    expect(toHex(node.api.read(utf8("after"), "irreversible"))).toEqual(
      toHex(producer.api.read(utf8("after"), "irreversible")),
    );
    expect(heights.at(-1)).toBeGreaterThanOrEqual(height);
    expect(await (await fetchAsOwner(`${http.url}/v1/status`)).json()).toMatchObject({
      snapshot: { bytes: expect.anything() },
    });
  } finally {
    isOver = true;
    await asking;
    await http.close();
    await node.stop();
  }
  // Meanwhile requests are answered 503, except for the status.
  expect([...answers].filter((each) => !/ (200|503)$/.test(each))).toEqual([]);
  expect(answers).toContain("/v1/status 200");
  expect(answers).not.toContain("/v1/status 503");
  expect(existsSync(join(dir, "joining"))).toBe(false);
  expect(readdirSync(join(dir, "snapshots")).filter((name) => name.endsWith(".proof")).length).toBeGreaterThan(0);
  expect(await verifyNode(dir)).toMatchObject({ ok: true });

  // It has no first blocks to execute again, but a snapshot.
  rmSync(join(dir, "state.db"));
  const again = await startIn(dir);
  expect(again.api.read(utf8("after"), "irreversible")).toEqual(producer.api.read(utf8("after"), "irreversible"));
  await again.stop();
});
