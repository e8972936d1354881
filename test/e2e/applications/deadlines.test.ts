/** The auction of docs/guides/deadlines.md as isolated code, on real nodes with their readers. */
// @module-tag release
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, test } from "vitest";
import { newSigner } from "../../../src/client/index.ts";
import { writeProject } from "../../../tools/bench/project.ts";
import { runBuilt } from "../../fixtures/builtPackage.ts";
import { packOnce } from "../../fixtures/packOnce.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { blocksOf, readGuide } from "../guides/page.ts";
import { start } from "./builtNode.ts";
import { copyKeyInto } from "../../fixtures/nodeDirectories.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const BASE_PORT = await reservePorts();
const root = scratchDirectory();
const sample = (kind: string) => blocksOf(readGuide("deadlines")).find(({ language }) => language === kind)?.text ?? "";
writeProject(root, sample("ts"));

const cairn = (line: string) => runBuilt(line.split(" "), root);

test("A call that waits during a recovery runs on the new chain, and every reader shows it", async () => {
  await packOnce(sample("ts"), join(root, "auctions-1.cairn"));
  await cairn(`testnet net --producers 2 --base-port ${BASE_PORT} --application auctions-1.cairn`);
  const [first, second] = await Promise.all([start(join(root, "net/node0")), start(join(root, "net/node1"))]);
  const signer = await newSigner();
  const seller = first.client.for("auctions", { signer });
  const endsAt = Date.now() + 8_000;
  await seller.outcome([{ offer: { id: "lamp", endsAt } }, { bid: { id: "lamp", price: 7 } }]);
  await Promise.all([first.stop(), second.stop()]);

  await cairn("recover net/node0 --lost node1 --producer node0 --confirm");
  copyKeyInto(root, "net/node0/node.key", "new");
  await cairn("join new recovered/genesis.json --yes --vote-record first --application auctions-1.cairn");
  copyFileSync(join(root, "net/node0/config.toml"), join(root, "new/config.toml"));
  const { client, url, stop } = await start(join(root, "new"));
  const events = client.for("auctions").events({ from: 0 });
  const { value: sold } = await events.next();
  await events.return();
  expect(sold).toMatchObject({ name: "sold", data: { id: "lamp", price: 7 } });

  const id = sold?.transactionId;
  const shown = await cairn(`tx show ${id} --proof --json --url ${url}`);
  expect(JSON.parse(shown).transaction).toMatchObject({
    scheduledFor: endsAt,
    operations: [{ close: { id: "lamp" } }],
  });
  writeFileSync(join(root, "proof.json"), shown);
  expect(await cairn("tx verify proof.json --genesis recovered/genesis.json")).toContain("scheduled for");

  await cairn(`follow --to copy.sqlite --once --url ${url}`);
  const copy = new Database(join(root, "copy.sqlite"), { readonly: true });
  expect(copy.prepare("SELECT id, ok, author FROM transactions").all()).toEqual([{ id, ok: 1, author: null }]);
  expect(copy.prepare("SELECT id FROM cairn_calls").all()).toEqual([{ id }]);
  copy.close();

  const later = { id: "lamp", endsAt: 4_000_000_000_000 };
  await client
    .for("auctions", { signer })
    .outcome([{ offer: { id: "desk", endsAt: later.endsAt + 1 } }, { offer: later }]);
  const page = (await client.get("/v1/scheduled?limit=1")) as { next: string };
  const [call] = (JSON.parse(sample("json")) as { calls: object[] }).calls;
  expect(page).toMatchObject({ calls: [{ ...call, scheduledFor: later.endsAt, scheduler: signer.publicKey }] });
  const rest = await client.get(`/v1/scheduled?cursor=${page.next}`);
  expect(rest).toMatchObject({ calls: [{ key: "close/desk" }], next: null });
  await stop();
  await cairn("inspect new verify");
}, 240_000);

test("Nodes from a snapshot and from a backup know the calls that wait, and execute the blocks that run them", async () => {
  const port = await reservePorts();
  await packOnce(sample("ts"), join(root, "sole.cairn"));
  await cairn(`testnet sole --producers 1 --base-port ${port} --application sole.cairn`);
  const producer = await start(join(root, "sole/node0"));
  const seller = producer.client.for("auctions", { signer: await newSigner() });
  await seller.outcome([{ offer: { id: "desk", endsAt: Date.now() + 8_000 } }, { bid: { id: "desk", price: 3 } }]);
  await producer.stop();

  await cairn("snapshot create sole/node0 --out sole.snapshot");
  await cairn("backup create sole/node0 sole.backup");
  const copies = [];
  for (const [kind, own] of [
    ["snapshot", port + 2],
    ["backup", port + 4],
  ] as const) {
    const addresses = `--listen 127.0.0.1:${own} --http 127.0.0.1:${own + 1}`;
    await cairn(
      `${kind} restore sole.${kind} ${kind} --genesis sole/node0/genesis.json --application sole.cairn ${addresses}`,
    );
    const copy = await start(join(root, kind));
    expect(await (await fetchAsOwner(`${copy.url}/v1/collections/open`)).text(), kind).toContain("desk");
    copies.push({ ...copy, from: copy.api.status().irreversible.height + 1 });
  }

  await start(join(root, "sole/node0"));
  for (const { client, from } of copies) {
    const events = client.for("auctions").events({ from });
    expect((await events.next()).value).toMatchObject({ name: "sold", data: { id: "desk", price: 3 } });
    await events.return();
  }
}, 240_000);
