/** The readers of blocks on a chain with caps, whose blocks have a bill. */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { encodeCap } from "../../chain/producers/usageCaps.ts";
import { CLAUSE, formatClauses } from "../../chain/producers/clauses.ts";
import { readExport } from "../../src/inspect/exportChain.ts";
import { makeChain, PRODUCER_KEYS, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { at, cairn, followerOn, running, start, stop } from "./nodes.ts";

const clauses = formatClauses(
  PRODUCER_KEYS.raft.map(({ publicKey }, account) => [
    CLAUSE.cap + publicKey,
    encodeCap({ account, stepsPerSecond: null, bytesPerDay: 1_000_000 }),
  ]),
);

beforeAll(async () => {
  const changes = [{ height: 5, producers: [0, 1, 2], terms: { private: true, clauses } }];
  await makeChain(at("capped"), { ...SMALL_CHAIN, reversible: 0, firstPort: await reservePorts(), changes });
  await followerOn("capped", "billed", "--listen 127.0.0.1:0");
  await start("billed");
});
afterAll(() => stop("billed"));

test.each(["jsonl", "protobuf"])("An export as %s has the bills, from a directory and from a URL", async (format) => {
  for (const [index, where] of ["capped", running.get("billed")!.url].entries()) {
    const file = at(`${index}.${format}`);
    await cairn(`inspect ${where} export --format ${format} --from 1 --to ${SMALL_CHAIN.blocks} --out ${file}`);
    const blocks = await Array.fromAsync(readExport(ReadableStream.from([readFileSync(file)])));
    expect(blocks).toHaveLength(SMALL_CHAIN.blocks);
    expect(blocks.at(-1)?.block.bill?.length).toBeGreaterThan(0);
  }
});

test("A block with a bill is shown and verified over a URL", async () => {
  const { url } = running.get("billed")!;
  const show = async (where: string) => JSON.parse(await cairn(`inspect ${where} block ${SMALL_CHAIN.blocks} --json`));
  expect(await show(url)).toMatchObject({ bill: (await show("capped")).bill as string });
  expect(await cairn(`inspect ${url} verify --genesis capped/genesis.json`)).toContain(
    "ok: everything checked is right",
  );
});
