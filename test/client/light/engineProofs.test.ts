/**
 * Proofs of a chain whose producers change its engine: they start from the genesis, name the engine that committed a
 * block, and say whom one has to trust.
 */
import { cpSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { toHex } from "../../../base/bytes.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { toBlockRef } from "../../../chain/block/header.ts";
import { buildVoteRecordForNewEngine } from "../../../consensus/engines/engineChange.ts";
import { checkEvidence, LightClient } from "../../../src/client/light/index.ts";
import { ChainDirectory } from "../../../src/inspect/chainDirectory.ts";
import { parseBlockJson } from "../../../src/inspect/exportChain.ts";
import { verifyDirectory } from "../../../src/inspect/verifyDirectory.ts";
import { createKvApplication } from "../../../src/kv/kv.ts";
import type { BlockView } from "../../../src/node/reads/types.ts";
import { hashVoteRecord } from "../../../src/storage/chain/chainChecksum.ts";
import { chainGenesis, type ChainShape, makeChain } from "../../fixtures/makeChain.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { listen, ServedChain } from "../../fixtures/byzantineServer.ts";
import { withoutPauses } from "../virtual.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const ENGINES = ["raft", "bft"] as const;
type Engine = (typeof ENGINES)[number];
const chains = {} as Record<`${Engine} ${"changed" | "kept"}`, ServedChain>;

/** Block 9 proposes the other engine, and block 11 is the last one of the first engine. */
const LAST = 11;

beforeAll(async () => {
  for (const engine of ENGINES) {
    const upgrade = { height: 3, producers: [0, 1, 2, 3], applicationVersion: 2 };
    const change = { height: 9, producers: [0, 1, 2, 3], engine: engine === "raft" ? "bft" : "raft" } as const;
    const shape: ChainShape = {
      engine,
      blocks: 16,
      transactionsPerBlock: 2,
      valueBytes: 20,
      blocksPerCertificate: 2,
      reversible: 0,
      signed: false,
      changes: [upgrade, change],
    };
    // The producers go on with the first engine from block 9 on, as if there had been no change.
    const shapes = { changed: shape, kept: { ...shape, blocks: 30, changes: [upgrade] } };
    for (const name of ["changed", "kept"] as const) {
      await makeChain(join(root, engine, name), shapes[name]);
      chains[`${engine} ${name}`] = new ServedChain(join(root, engine, name), chainGenesis(engine));
    }
  }
});
afterAll(() => {
  for (const chain of Object.values(chains)) chain.close();
});

describe.each([
  ["raft", "bft"],
  ["bft", "raft"],
] as const)("a chain that began with %s and goes on with %s", (from, to) => {
  const real = (): ServedChain => chains[`${from} changed`];
  const kept = (): ServedChain => chains[`${from} kept`];
  const open = (...served: readonly ServedChain[]): Promise<LightClient> => {
    const fetches = new Map(served.map((chain, index) => [`http://node${index}`, chain.fetch()]));
    const fetch = (url: string): Promise<Response> => fetches.get(new URL(url).origin)!(url);
    return LightClient.open(chainGenesis(from).value, [...fetches.keys()], {
      platform: { fetch, sleep: withoutPauses },
    });
  };
  const idAt = (height: number): string => toHex(real().viewAt(height)!.block.transactionIds.subarray(0, 32));

  it("A light client that has only the genesis proves transactions and values of both engines", async () => {
    const light = await open(real());
    for (const height of [2, LAST, LAST + 1, 16]) {
      const { engine, certifiedEngine } = await light.transaction(idAt(height));
      expect([engine, certifiedEngine], `block ${height}`).toEqual([height > LAST ? to : from, to]);
      expect(await light.get(`key ${height}.0`)).toMatchObject({
        version: height,
        height: 16,
        engine: to,
        certifiedEngine: to,
      });
    }
    expect(light.engine).toBe(to);
    expect(light.trust).toBe(
      to === "bft"
        ? "fewer than a third of the producers are Byzantine, and none was Byzantine before the change to bft in block 9"
        : "no producer is Byzantine (crashes do no harm)",
    );
  });

  it("A node whose producers keep using the old engine after an engine change is reported, with evidence", async () => {
    const light = await open(kept(), real());
    const { head, nodes } = await light.sync();
    expect([head.height, ...nodes.map(({ verdict }) => verdict)]).toEqual([16, "lying", "current"]);
    expect(nodes[0]?.why).toContain("block 9 has replaced");
    const evidence: unknown = JSON.parse(JSON.stringify(nodes[0]?.evidence));
    expect(await checkEvidence(evidence, light.genesis)).toMatchObject({ ok: true, ended: { at: 9 } });
  });

  it("`cairn tx verify` states the trust that a proof needs, and a later engine change does not strengthen an old proof", async () => {
    const genesis = join(root, `${from}.json`);
    writeFileSync(genesis, JSON.stringify(chainGenesis(from).value));
    const verified = async (newest: number) => {
      const proofs = real().proofsUpTo(newest);
      const [{ body }, producers] = await Promise.all([
        real().answer(`/v1/transactions/${idAt(2)}`, proofs),
        real().answer("/v1/proofs/producers", proofs),
      ]);
      const file = join(root, `${from}-${newest}.json`);
      writeFileSync(file, JSON.stringify({ ...(body as object), ...(newest > 2 && { producers: [producers.body] }) }));
      return (await answerOf(["tx", "verify", file, "--genesis", genesis], root)).out;
    };
    const conditions = { raft: "no producer is Byzantine", bft: "fewer than a third of the producers are Byzantine" };
    expect(await verified(2)).toContain(`by ${from}. The proof is reliable if ${conditions[from]}`);
    expect(await verified(16)).toMatch(
      new RegExp(`by ${from}, and confirmed by ${to} in block 1\\d\\. The proof is reliable if ${conditions[to]}`),
    );
  });

  it("`cairn inspect` names the engine in force and that of each block", async () => {
    const dir = join(root, from, "changed");
    const directory = ChainDirectory.open(dir);
    const engines = [...directory.listBlocks(LAST - 1, 4)].map(({ engine }) => engine);
    directory.close();
    expect(engines).toEqual([from, from, to, to]);
    const { out } = await answerOf(["inspect", dir, "--json"], root);
    expect(JSON.parse(out)).toMatchObject({
      engine: to,
      engines: [
        { from: 0, engine: from },
        { from: LAST + 1, engine: to },
      ],
    });
  });

  it("`cairn audit` says that the engine has changed, and whom one has to trust since", async () => {
    const server = createServer();
    const url = await listen(server, async (asked) =>
      asked.endsWith("/v1/genesis") ? Response.json(chainGenesis(from).value) : real().fetch()(asked),
    );
    const audit = (...more: string[]) =>
      answerOf(["audit", url, "--trust-source", "--once", "--dir", join(root, `audit ${from}`), ...more], root);
    const { status, out } = await audit();
    const again = await audit("--json");
    server.close();
    expect([status, out]).toEqual([0, expect.stringContaining(`changed its engine from ${from} to ${to}: trusting`)]);
    expect(JSON.parse(again.out)).toMatchObject({ kind: "report", engine: to });
  });

  it("`cairn inspect` shows certificates of both engines, and evidence also before and after BFT", async () => {
    const dir = join(root, from, "changed");
    const { out } = await answerOf(["inspect", dir, "certificates", "--json"], root);
    const { certificates } = JSON.parse(out) as { readonly certificates: readonly { readonly height: number }[] };
    expect(certificates.map(({ height }) => height)).toEqual([2, 4, 6, 8, 10, LAST, 13, 15, 16]);
    const found = JSON.parse((await answerOf(["inspect", dir, "evidence", "--json"], root)).out) as object;
    expect(found).toMatchObject({ evidence: [{ kind: "twoVotes" }], invalid: [], producers: [{ above: 0 }] });
  });

  it("A block's JSON has every field that its id covers, including the next engine", async () => {
    for (const height of [3, 9, LAST, LAST + 1]) {
      const { body } = await real().answer(`/v1/blocks/${height}`);
      const read = parseBlockJson(body);
      expect(read.ok && read.value.block.id, `block ${height}`).toBe(real().viewAt(height)?.block.id);
    }
    expect((await real().answer("/v1/blocks/9")).body).toMatchObject({
      nextEngine: to,
      transactions: expect.arrayContaining([
        expect.objectContaining({ producerChange: expect.objectContaining({ engine: to }) }),
      ]),
    });
  });

  it("Verification accepts a follower's vote record that has no votes under the new engine", async () => {
    const dir = join(root, from, "follower");
    cpSync(join(root, from, "changed"), dir, { recursive: true });
    const { block } = real().viewAt(LAST) as BlockView;
    const last = toBlockRef({ ...block.header, id: block.id });
    const record = Buffer.from(buildVoteRecordForNewEngine({ engine: to, root: last }, { view: 1, ackedHead: last }));
    const database = new Database(join(dir, "chain.db"));
    database.prepare("UPDATE record SET bytes = ?, sha256 = ?").run(record, hashVoteRecord(record));
    database.close();
    const verified = await verifyDirectory(dir, chainGenesis(from), createKvApplication(), () => undefined);
    expect(verified.fault).toBeUndefined();
  });

  it("A stored chain with an engine change is verified completely, unless the program lacks a version of its rules", async () => {
    const verified = (application: Application): ReturnType<typeof verifyDirectory> =>
      verifyDirectory(join(root, from, "changed"), chainGenesis(from), application, () => undefined);
    const application = createKvApplication();
    expect(await verified(application)).toMatchObject({ ok: true, blocks: 16, certifiedHeight: 16 });
    expect(await verified({ ...application, version: 0 })).toMatchObject({
      ok: false,
      fault: { kind: "version", height: 1, detail: expect.stringContaining("version 1 of the application") },
    });
  });
});
