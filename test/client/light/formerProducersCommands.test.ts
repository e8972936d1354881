/**
 * Commands that check proofs, for a chain that began with one producer and has four now. The first producer alone has
 * signed the proofs. Some are old and right, and some were made up later.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { verifyTransaction } from "../../../src/explorer/verify.ts";
import { chainGenesis, type ChainShape, makeChain } from "../../fixtures/makeChain.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { type Forgery, listen, ServedChain } from "../../fixtures/byzantineServer.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const PYTHON = fileURLToPath(new URL("../../../tools/proofs/check_proof.py", import.meta.url));
const root = scratchDirectory();
const genesis = join(root, "genesis.json");
const producers = join(root, "producers.json");
const servers = [createServer(), createServer()] as const;
const chains: ServedChain[] = [];
let [honest, byzantine] = ["", ""];

beforeAll(async () => {
  const shape: ChainShape = {
    firstProducers: 1,
    blocks: 12,
    transactionsPerBlock: 2,
    valueBytes: 20,
    blocksPerCertificate: 2,
    reversible: 0,
    signed: false,
  };
  await makeChain(join(root, "true"), { ...shape, changes: [{ height: 3, producers: [0, 1, 2, 3] }] });
  await makeChain(join(root, "false"), { ...shape, transactionsPerBlock: 3 });
  for (const name of ["true", "false"]) chains.push(new ServedChain(join(root, name), chainGenesis("raft", 1)));
  writeFileSync(genesis, JSON.stringify(chainGenesis("raft", 1).value));
  honest = await listen(servers[0], chains[0]!.fetch());
  byzantine = await listen(servers[1], chains[1]!.fetch());
  writeFileSync(producers, (await run("producers", "prove", "--url", honest)).out);
});
afterAll(() => {
  for (const each of [...servers, ...chains]) each.close();
});

const run = (...args: readonly string[]) => answerOf(args, root);
const verify = (file: string, ...more: readonly string[]) => run("tx", "verify", file, "--genesis", genesis, ...more);
/** Id of the last transaction of block 1, which the other chain does not have. */
const idOf = (chain: ServedChain): string =>
  Buffer.from(chain.viewAt(1)!.block.transactionIds.subarray(-32)).toString("hex");

/** Saves a proof from the time before the change of the producers. */
async function saved(chain: ServedChain): Promise<string> {
  const file = join(root, `saved-${idOf(chain)}.json`);
  const { body } = await chain.answer(`/v1/transactions/${idOf(chain)}?proof=true`, chain.proofsUpTo(2));
  writeFileSync(file, JSON.stringify(body));
  return file;
}

describe("tx verify", () => {
  it("`cairn tx verify` can check a proof with the genesis alone, because the proof has the changes of the producers", async () => {
    const file = join(root, "proof.json");
    const shown = await run("tx", "show", idOf(chains[0]!), "--proof", "--url", honest);
    writeFileSync(file, shown.out);
    for (const more of [[], ["--producers", producers]]) {
      const { status, out } = await verify(file, ...more);
      expect([status, out]).toEqual([0, expect.stringContaining("changes of the producers up to block 3")]);
    }
  });

  it.each([0, 1])(
    "A proof signed by the first producer alone verifies only until the producer change is known: chain %i",
    async (which) => {
      const file = await saved(chains[which]!);
      const before = await verify(file);
      expect([before.status, before.out]).toEqual([0, expect.stringContaining("no change of the producers")]);
      expect(JSON.parse((await verify(file, "--json")).out)).toMatchObject({ ok: true, producerChanges: 0 });
      const after = await verify(file, "--producers", producers);
      expect([after.status, after.out]).toEqual([
        1,
        expect.stringContaining("a producer set that block 3 has replaced"),
      ]);
      expect(after.out).toContain("get a new proof with cairn tx show ID --proof");
      const { out } = await verify(file, "--producers", producers, "--json");
      expect(JSON.parse(out)).toMatchObject({ ok: false, code: "PRODUCERS_REPLACED", field: "certificate" });
    },
  );

  it("The producer changes inside a proof do not override those given by --producers", async () => {
    const others = join(root, "others");
    const changes = [{ height: 5, producers: [0, 5] }];
    const shape = { firstProducers: 1, blocks: 8, transactionsPerBlock: 3, valueBytes: 20, blocksPerCertificate: 2 };
    await makeChain(others, { ...shape, reversible: 0, signed: false, changes });
    const chain = new ServedChain(others, chainGenesis("raft", 1));
    const { body } = await chain.answer(`/v1/transactions/${idOf(chain)}?proof=true`);
    const file = join(root, "others.json");
    writeFileSync(
      file,
      JSON.stringify({ ...(body as object), producers: [(await chain.answer("/v1/proofs/producers")).body] }),
    );
    chain.close();
    expect((await verify(file)).status).toBe(0);
    const { status, out } = await verify(file, "--producers", producers);
    expect([status, out]).toEqual([1, expect.stringContaining("contradict those that were given")]);
  });
});

it("check_proof.py refuses a proof signed by former producers, and says what to ask for", async () => {
  const proof = join(root, "bare.json");
  const { proof: bare } = JSON.parse(readFileSync(await saved(chains[1]!), "utf8")) as { readonly proof: unknown };
  writeFileSync(proof, JSON.stringify(bare));
  const [change] = JSON.parse(readFileSync(producers, "utf8")) as [unknown];
  writeFileSync(join(root, "change.json"), JSON.stringify(change));
  const python = (...more: readonly string[]) =>
    spawnSync("python3", [PYTHON, "--genesis", genesis, ...more, proof], { encoding: "utf8" });
  if (python().error !== undefined) return;
  expect(python().status).toBe(0);
  const { status, stdout } = python("--producers", join(root, "change.json"));
  expect([status, stdout]).toEqual([1, expect.stringContaining("block 3 has replaced; ask a node for a new proof")]);
});

it("`cairn tx show --proof` prints the proof alone if the node's changes of the producers cannot be read", async () => {
  const [today] = chains as [ServedChain];
  const forgery: Forgery = (path, served) => {
    if (!path.startsWith("/v1/proofs/producers")) return served;
    const changes = served.body.changes.map((change) => ({ ...change, header: "AAAA" }));
    return { ...served, body: { ...served.body, changes } };
  };
  const server = createServer();
  const url = await listen(server, today.fetch(forgery));
  const { status, out, err } = await run("tx", "show", idOf(today), "--proof", "--url", url);
  server.close();
  expect([status, err]).toEqual([0, ""]);
  expect(JSON.parse(out)).toMatchObject({ proof: { id: idOf(today) } });
  expect(JSON.parse(out)).not.toHaveProperty("producers");
});

it("The page of a node refuses a proof signed by former producers", async () => {
  const [today, forged] = chains as [ServedChain, ServedChain];
  // The node shows the true chain, and an old transaction that this chain never had.
  const forgery: Forgery = (path, served) => (path.includes(idOf(forged)) ? forged.answer(path) : served);
  const server = createServer();
  const url = await listen(server, async (asked) => {
    const isGenesis = asked.endsWith("/v1/genesis");
    return isGenesis ? Response.json(chainGenesis("raft", 1).value) : today.fetch(forgery)(asked);
  });
  const [bad, good] = [
    await verifyTransaction(url, { id: idOf(forged) }, "", () => undefined),
    await verifyTransaction(url, { id: idOf(today) }, "", () => undefined),
  ];
  server.close();
  expect(good).toMatchObject({ holds: true });
  expect(bad.steps.find(({ state }) => state === "fails")).toMatchObject({
    check: "certificates",
    text: expect.stringContaining("a producer set that block 3 has replaced"),
  });
});

it("cairn audit follows a change of the producers, names a node with a history by former ones, and keeps the evidence", async () => {
  const dir = join(root, "audit");
  const audit = (...urls: readonly string[]) => run("audit", ...urls, "--genesis", genesis, "--dir", dir, "--once");
  const quiet = await audit(honest);
  expect([quiet.status, quiet.out]).toEqual([0, expect.stringContaining("current at 12")]);
  const { status, out } = await audit(honest, byzantine);
  expect([status, out]).toEqual([1, expect.stringMatching(/lying.*block 3 has replaced/)]);
  const file = join(dir, "former-producers.json");
  expect(out).toContain(file);
  const verified = await run("audit", "verify", file, "--genesis", genesis);
  expect([verified.status, verified.out]).toEqual([0, expect.stringContaining("two histories: height 12")]);
  expect(verified.out).toContain(
    "the first history counts: its block 3 replaced the producers who signed the other history",
  );
  expect((await audit(honest)).status).toBe(0);
});
