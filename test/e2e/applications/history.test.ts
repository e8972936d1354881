/** The application of docs/guides/history.md on real nodes: dry runs, and the history of a collection. */
// @module-tag release
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, onTestFinished, test, vi } from "vitest";
import { newSigner } from "../../../src/client/index.ts";
import { LightClient } from "../../../src/client/light/index.ts";
import type { NodeApi } from "../../../src/node/apiTypes.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { runBuilt } from "../../fixtures/builtPackage.ts";
import { packOnce } from "../../fixtures/packOnce.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { blocksOf, readGuide } from "../guides/page.ts";
import { start } from "./builtNode.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const root = scratchDirectory();
const SOURCE = blocksOf(readGuide("history")).find(({ language }) => language === "ts")?.text ?? "";
writeProject(root, SOURCE);
writeFileSync(
  join(root, "next.ts"),
  `import { collection } from "cairn-ledger/application";
import { z } from "zod";
import first from "./application.ts";
const assets = collection(z.object({ owner: z.string(), isInsured: z.boolean().optional() }), { key: "id" }).versioned();
export default first.nextVersion({ assets }, { assets: (asset) => ({ ...asset, isInsured: true }) })
  .query("ownerBy", z.any(), (moment, { assets }) => assets.asOf("desk", moment)?.owner)
  .operation("note", z.any(), (moment, { assets }) => assets.asOf("desk", moment)?.owner);`,
);

const cairn = (line: string) => runBuilt(line.split(" "), root);

/** The first versions of the lamp, as a light client proves them with the genesis of a node's directory. */
async function provenVersions(dir: string, url: string): Promise<readonly unknown[]> {
  const light = await LightClient.open(JSON.parse(readFileSync(join(root, dir, "genesis.json"), "utf8")), [url]);
  return (await light.entries("assets_history", { after: ["lamp", 0], limit: 5 })).entries;
}

/** Checks that a thread for long queries has the same code and state as the consensus thread. */
async function expectSameInThread(api: NodeApi): Promise<void> {
  const state = api.pinState("irreversible");
  // A call that lists its reads is never given a reused answer.
  const call = { name: "ownerAt", input: { id: "lamp", time: Date.now() }, listsReads: true };
  expect((await state.runInThread(call)).json).toEqual({ ...state.runInLine(call)?.json, ok: true });
  state.release();
}

test("A dry run shows what an operation would do, and leaves no trace on the node", async () => {
  await packOnce(SOURCE, join(root, "assets-1.cairn"));
  await cairn(`testnet net --producers 1 --base-port ${await reservePorts()} --application assets-1.cairn`);
  const { client, url, api } = await start(join(root, "net/node0"));
  const signer = await newSigner();
  const [app, me, other] = [client.for("assets", { signer }), signer.publicKey, (await newSigner()).publicKey];
  await app.outcome({ give: { id: "lamp", to: me } });
  const before = { operations: api.operations(), height: api.status().head.height };

  expect(await app.dryRun({ give: { id: "lamp", to: other } })).toEqual({
    ok: true,
    result: "lamp",
    events: [{ given: { id: "lamp" } }],
    changes: [{ collection: "assets", key: "lamp", before: { owner: me }, after: { owner: other } }],
    scheduled: [],
    steps: expect.any(Number),
    height: before.height,
  });
  const refused = await app.dryRun({ give: { id: "lamp", to: other } }, { author: other });
  expect(refused).toMatchObject({ ok: false, error: { applicationCode: "NOT_YOURS" }, changes: [] });
  const operations = JSON.stringify({ give: { id: "lamp", to: other } });
  const signed = { operations, author: me, nonce: "0".repeat(32), expiresAt: 1, signature: "0".repeat(128) };
  const posted = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(signed) };
  expect(await (await fetchAsOwner(`${url}/v1/dry-run`, posted)).json()).toMatchObject({ ok: true, result: "lamp" });
  expect(await cairn(`call give {"id":"desk","to":"bob"} --dry-run --key ${other} --url ${url}`)).toMatch(
    /^it would succeed with "desk"\nemits .*\nadds assets "desk": {"owner":"bob"}\nnothing was submitted/,
  );
  await expect(cairn(`call give {"id":"lamp","to":"bob"} --dry-run --key ${other} --url ${url}`)).rejects.toThrow();

  expect({ operations: api.operations(), height: api.status().head.height }).toEqual(before);
  expect(await client.get("/v1/collections/assets")).toMatchObject({ entries: [{ value: { owner: me } }] });
}, 240_000);

test.each([
  ["isolated", ""],
  ["trusted", " --trusted"],
])(
  "The history of %s code is equal on all nodes through an upgrade, comes with a snapshot and a recovery, and is proven",
  async (net, flag) => {
    const port = await reservePorts();
    if (net === "isolated") await packOnce(SOURCE, join(root, `${net}1.cairn`));
    else await cairn(`pack application.ts --out ${net}1.cairn${flag}`);
    await cairn(`pack next.ts --out ${net}2.cairn${flag}`);
    await cairn(`testnet ${net} --producers 2 --base-port ${port} --application ${net}1.cairn${flag}`);
    const nodes = await Promise.all([start(join(root, net, "node0")), start(join(root, net, "node1"))]);
    const signer = await newSigner();
    const [app, me] = [nodes[0].client.for("assets", { signer }), signer.publicKey];
    const first = await app.outcome({ give: { id: "lamp", to: me } });
    await expectSameInThread(nodes[0].api);
    await cairn(`producers propose ${net}/node0 ${net}/node1 --application ${net}2.cairn --yes`);
    await vi.waitUntil(() => app.history("assets", "lamp").then(({ count }) => count === 2), 60_000);
    const last = await app.outcome({ give: { id: "lamp", to: "bob" } });
    await expectSameInThread(nodes[0].api);

    const { versions } = await app.history("assets", "lamp");
    const migration = versions[1];
    expect(versions).toMatchObject([
      { transaction: last.id, author: me, operation: "give", applicationVersion: 2, value: { owner: "bob" } },
      { applicationVersion: 2, value: { owner: me, isInsured: true } },
      { transaction: first.id, value: { owner: me, isInsured: true }, original: { value: { owner: me } } },
    ]);
    expect(migration?.time).toBe(
      (nodes[0].api.block(String((migration?.height ?? 0) - 1))?.block.header.time ?? 0) + 1,
    );
    expect(await app.asOf("assets", "lamp", { time: (migration?.time ?? 0) - 1 })).toEqual(migration?.value);
    expect(await Array.fromAsync(app.entriesAsOf("assets", { time: (migration?.time ?? 0) - 1 }))).toEqual([
      ["lamp", migration?.value],
    ]);
    const inSeconds = { time: 1_800_000_000 };
    await expect(app.asOf("assets", "lamp", inSeconds)).rejects.toThrow("not in seconds");
    await expect(Array.fromAsync(app.entriesAsOf("assets", inSeconds))).rejects.toThrow("not in seconds");
    await expect(app.query.ownerAt({ id: "lamp", ...inSeconds })).rejects.toThrow("not in seconds");
    expect(await cairn(`query ownerAt {"id":"lamp","time":${migration?.time}} --url ${nodes[0].url}`)).toContain(me);
    expect(await nodes[0].client.get(`/v1/transactions/${last.id}/changes`)).toMatchObject({
      changes: [{ key: "lamp", before: migration?.value, after: { owner: "bob" }, applicationVersion: 2 }],
    });

    const genesis = `${net}/node0/genesis.json`;
    const light = await LightClient.open(JSON.parse(readFileSync(join(root, genesis), "utf8")), [nodes[0].url]);
    const proven = await light.entries("assets_history", { after: ["lamp", 0], limit: 2 });
    expect(proven.entries).toMatchObject([
      { key: ["lamp", 1], value: { transaction: first.id } },
      { key: ["lamp", 2] },
    ]);
    writeFileSync(join(root, "proof.json"), JSON.stringify(proven));
    expect(await cairn(`tx verify proof.json --genesis ${genesis}`)).toContain('assets_history ["lamp",1]');

    await cairn(`follow --to ${net}.sqlite --once --url ${nodes[0].url}`);
    const sql = new Database(join(root, `${net}.sqlite`), { readonly: true });
    expect(sql.prepare("SELECT id, number, author FROM assets_history ORDER BY number DESC").all()).toEqual(
      versions.map(({ number, author = null }) => ({ id: "lamp", number, author })),
    );
    const writers = sql.prepare("SELECT coalesce(applicationVersion, 1) FROM assets_history ORDER BY number");
    expect(writers.pluck().all()).toEqual([1, 2, 2]);
    sql.close();

    await vi.waitUntil(() => nodes[1].api.status().irreversible.height >= (versions[0]?.height ?? 0), 60_000);
    await Promise.all(nodes.map(({ stop }) => stop()));
    await cairn(`inspect ${net}/node1 verify`);
    await cairn(`snapshot create ${net}/node1 --out ${net}.snapshot`);
    const addresses = `--listen 127.0.0.1:${port + 6} --http 127.0.0.1:${port + 7}`;
    await cairn(
      `snapshot restore ${net}.snapshot ${net}/copy --trust-source --genesis ${genesis} --application ${net}2.cairn ${addresses}`,
    );
    const copy = await start(join(root, net, "copy"));
    expect((await copy.client.for("assets").history("assets", "lamp")).versions).toEqual(versions);
    await expectSameInThread(copy.api);
    await copy.stop();

    await cairn(`recover ${net}/node1 --lost node0 --producer node1 --out ${net}/recovered --confirm`);
    mkdirSync(join(root, net, "next"), { mode: 0o700 });
    for (const file of ["node.key", "config.toml"])
      copyFileSync(join(root, net, "node1", file), join(root, net, "next", file));
    await cairn(`join ${net}/next ${net}/recovered/genesis.json --vote-record first --yes --application ${net}2.cairn`);
    const recovered = await start(join(root, net, "next"));
    const next = recovered.client.for("assets", { signer });
    expect((await next.history("assets", "lamp")).versions).toEqual(versions);
    await next.outcome({ give: { id: "desk", to: me } });
    const { height, time = 0, block } = (await next.history("assets", "desk")).versions[0]!;
    // Heights count on from the earlier chain, so they still order the versions of both.
    for (const moment of [{ applicationHeight: height }, { time }, block!])
      expect(await next.asOf("assets", "lamp", moment)).toEqual(versions[0]?.value);
    expect(await next.asOf("assets", "lamp", versions[2]!.block!)).toEqual(migration?.value);
    await expect(next.asOf("assets", "lamp", { height })).rejects.toMatchObject({
      details: { nodeCode: "AMBIGUOUS_HEIGHT" },
    });
    await expect(next.query.ownerBy({ height })).rejects.toThrow("applicationHeight");
    expect(await next.query.ownerBy({ applicationHeight: height })).toBe(me);
    await expect(next.submit.note({ height })).rejects.toMatchObject({
      details: { applicationCode: "AMBIGUOUS_HEIGHT" },
    });
    expect((await next.submit.note({ applicationHeight: height })).result).toBe(me);
    expect(await provenVersions(`${net}/next`, recovered.url)).toMatchObject(
      versions
        .toReversed()
        .map(({ number, value, original }) => ({ key: ["lamp", number], value: { value: original?.value ?? value } })),
    );
  },
  300_000,
);

test("A history outlasts the pruning of its blocks, and its versions are still proven", async () => {
  await packOnce(SOURCE, join(root, "kept.cairn"));
  await cairn(`testnet kept --producers 1 --base-port ${await reservePorts()} --application kept.cairn`);
  const settings = { CAIRN_STORAGE_KEEP_BLOCKS: "1", CAIRN_STORAGE_SNAPSHOT_SECONDS: "1" };
  const { now } = Date;
  let aheadMs = 0;
  // The node keeps the function that it finds at its start.
  Date.now = () => now() + aheadMs;
  onTestFinished(() => void (Date.now = now));
  const pruned = await start(join(root, "kept/node0"), settings);
  const signer = await newSigner();
  const [app, me] = [pruned.client.for("assets", { signer }), signer.publicKey];
  const first = await app.outcome({ give: { id: "lamp", to: me } });
  const { versions } = await app.history("assets", "lamp");

  // A node prunes a block only after some hundred others, and when the transactions of the next one have expired.
  await app.outcome({ give: { id: "desk", to: me } });
  aheadMs = 600_000;
  const isPruned = async (): Promise<boolean> => {
    await app.outcome({ give: { id: "desk", to: me } });
    return (pruned.api.status().firstHeight ?? 0) > (versions[0]?.height ?? 0);
  };
  await vi.waitUntil(isPruned, { timeout: 240_000, interval: 1 });
  await expect(pruned.client.get(`/v1/blocks/${versions[0]?.height}`)).rejects.toThrow("is not kept here");
  expect((await app.history("assets", "lamp")).versions).toEqual(versions);
  expect(await pruned.client.get(`/v1/transactions/${first.id}/changes`)).toMatchObject({ changes: [{ key: "lamp" }] });
  expect(await provenVersions("kept/node0", pruned.url)).toMatchObject([{ value: { transaction: first.id } }]);
}, 300_000);
