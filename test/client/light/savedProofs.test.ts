/**
 * Files with proofs and evidence, saved by each part that gives them, and checked by each part that reads them: the light
 * client, which the page for files uses, `cairn`, and the verifier in Python. The chain began with three producers under
 * Raft and has four under BFT, so nothing holds without the changes of the producers.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { toHex } from "../../../base/bytes.ts";
import { checkSaved, LightClient } from "../../../src/client/light/index.ts";
import { chainGenesis, makeChain } from "../../fixtures/makeChain.ts";
import { type Answer, answerOf } from "../../fixtures/commandLine.ts";
import { listen, ServedChain } from "../../fixtures/byzantineServer.ts";
import { FakeNode } from "../../http/fakeNode.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { ChainDirectory } from "../../../src/inspect/chainDirectory.ts";
import { createDirectorySource } from "../../../src/inspect/source/chainSource.ts";
import { forksRoute } from "../../../src/api/chain.ts";
import { usePythonVerifier } from "./pythonVerifier.ts";

const runPython = usePythonVerifier();
const root = scratchDirectory();
const dir = join(root, "chain");
const genesis = join(dir, "genesis.json");
const producers = join(root, "producers.json");
const server = createServer();
let chain: ServedChain;
let url = "";
let id = "";
/** The saved files, by what they have and who saved them. */
const saved = new Map<string, string>();

const run = (...args: readonly string[]): Promise<Answer> => answerOf(args, root);
const parsed = (text: string): Record<string, unknown> => JSON.parse(text) as Record<string, unknown>;

beforeAll(async () => {
  const changes = [{ height: 7, producers: [0, 1, 2, 3], engine: "bft" as const }];
  const shape = { blocks: 14, transactionsPerBlock: 2, valueBytes: 20, blocksPerCertificate: 2, reversible: 0 };
  await makeChain(dir, { ...shape, signed: false, changes });
  chain = new ServedChain(dir, chainGenesis());
  const { evidence } = parsed((await run("inspect", dir, "evidence", "--json")).out);
  const directory = ChainDirectory.open(dir);
  const history = await createDirectorySource(directory).getProducerHistory();
  directory.close();
  url = await listen(server, async (asked) => {
    const path = new URL(asked).pathname;
    if (path === "/v1/genesis") return Response.json(chain.genesis.value);
    if (path === "/v1/evidence") return Response.json({ evidence });
    if (path === "/v1/status") return Response.json(new FakeNode(chainGenesis()).status());
    if (path === "/v1/producers/history") return Response.json(history);
    if (path === "/v1/forks") return Response.json(forksRoute.example);
    return chain.fetch()(asked);
  });
  id = toHex(chain.viewAt(2)!.block.transactionIds.subarray(0, 32));
  const light = await LightClient.open(chain.genesis.value, [url]);
  const json = async (value: unknown): Promise<string> => JSON.stringify(await value);
  const answer = async (path: string): Promise<string> => (await fetch(url + path)).text();
  const printed = async (...args: readonly string[]): Promise<string> => (await run(...args)).out;
  writeFileSync(producers, await printed("producers", "prove", "--url", url));
  for (const [name, content] of Object.entries({
    "transaction, cairn": () => printed("tx", "show", id, "--proof", "--url", url),
    "transaction, light client": () => json(light.transaction(id)),
    "transaction, node": () => answer(`/v1/transactions/${id}?proof=true`),
    "value, cairn": () => printed("kv", "get", "key 2.0", "--verify", "--trust-source", "--json", "--url", url),
    "no value, cairn": () => printed("kv", "get", "nothing", "--verify", "--trust-source", "--json", "--url", url),
    "no value, node": async () => {
      // A node proves in its 404 that there is no such key.
      const { proof, producers: changes, error } = parsed(saved.get("no value, cairn") as string);
      return JSON.stringify({ error: { ...(error as object), details: { proof } }, producers: changes });
    },
    "value, light client": () => json(light.get("key 2.0")),
    "block, light client": () => json(light.block(2)),
    "head, light client": () => json(light.sync().then(() => light.state)),
    "block, node": () => answer("/v1/blocks/2/proof"),
    "head, node": () => answer("/v1/proofs/head?from=2"),
    "evidence, cairn": () => printed("inspect", dir, "evidence", "--json"),
    "evidence, cairn of a node": () => printed("inspect", url, "evidence", "--json"),
    "evidence, node": () => answer("/v1/evidence"),
    "evidence, one piece": () => json((evidence as unknown[])[0]),
  }))
    saved.set(name, await content()); // commands run one at a time
});
afterAll(() => {
  server.close();
  chain.close();
});

interface Given {
  readonly changes?: string;
  readonly withPython?: boolean;
}

/** Gives a file to `cairn`, and to the verifier in Python if asked. Returns whether each of them accepts it. */
async function verdicts(bytes: string | Buffer, { changes, withPython = false }: Given = {}): Promise<boolean[]> {
  const file = join(root, "file.json");
  writeFileSync(file, bytes);
  const command = bytes.toString().includes("cairn-producer-evidence-1") ? "audit" : "tx";
  const given = [file, "--genesis", genesis, ...(changes === undefined ? [] : ["--producers", changes])];
  const { status } = await run(command, "verify", ...given);
  const python = withPython && runPython ? [(await runPython(given)).status] : [];
  return [status, ...python].map((each) => each === 0);
}

const FORMS = [
  "transaction, cairn",
  "transaction, light client",
  "value, cairn",
  "no value, cairn",
  "value, light client",
  "block, light client",
  "head, light client",
  "evidence, cairn",
  "evidence, cairn of a node",
  "no value, node",
];
const BARE = ["transaction, node", "block, node", "head, node", "evidence, node", "evidence, one piece"];

describe("A saved file", () => {
  it.each(FORMS)("A saved proof verifies with nothing but the genesis: %s", async (name) => {
    const content = saved.get(name) as string;
    expect((await checkSaved(parsed(content), chain.genesis.value)).kind).not.toBe("nothing");
    expect(await verdicts(content)).not.toContain(false);
    // Changes that the file has, too, do no harm.
    expect(
      (await checkSaved(parsed(content), chain.genesis.value, parsed(readFileSync(producers, "utf8")))).kind,
    ).not.toBe("nothing");
    expect(await verdicts(content, { changes: producers })).not.toContain(false);
  });

  it.each(BARE)("A proof saved from a node verifies together with the producer changes: %s", async (name) => {
    const content = saved.get(name) as string;
    const known = parsed(readFileSync(producers, "utf8"));
    expect(await checkSaved(parsed(content), chain.genesis.value)).toMatchObject({ code: "PRODUCERS_UNKNOWN" });
    expect(await verdicts(content)).not.toContain(true);
    expect((await checkSaved(parsed(content), chain.genesis.value, known)).kind).not.toBe("nothing");
    expect(await verdicts(content, { changes: producers })).not.toContain(false);
    // The node's own answer is as good as what `cairn producers prove` prints.
    const answer = join(root, "answer.json");
    writeFileSync(answer, await (await fetch(`${url}/v1/proofs/producers`)).text());
    expect(await verdicts(content, { changes: answer })).not.toContain(false);
  });

  it("A saved proof still verifies after an editor or a shell has changed its encoding and line ends", async () => {
    const value = parsed(saved.get("transaction, cairn") as string);
    const text = `${JSON.stringify(value, null, "\t").replaceAll("\n", "\r\n")}\r\n`;
    for (const bytes of [
      Buffer.from(`\ufeff${text}`),
      Buffer.from(`\ufeff${text}`, "utf16le"),
      Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
      Buffer.from(text.replace('"height": 2', '"height": 0.2e1')),
    ])
      expect(await verdicts(bytes, { withPython: true })).not.toContain(false);
  });

  it("A saved proof gets the same verdict from the Python verifier", async () => {
    for (const [name, content] of saved) {
      const changes = BARE.includes(name) ? producers : undefined;
      expect(await verdicts(content, { withPython: true, ...(changes && { changes }) }), name).not.toContain(false);
    }
    const [both, bare] = ["transaction, cairn", "evidence, node"].map((name) => saved.get(name)) as [string, string];
    expect(await verdicts(both, { withPython: true, changes: producers })).not.toContain(false);
    expect(await verdicts(bare, { withPython: true })).not.toContain(true);
  });

  it("A saved proof of another chain is reported as such, also if it has producer changes", async () => {
    const genesisOf = (more: object): object => ({ ...(chain.genesis.value as object), name: "other", ...more });
    for (const name of ["transaction, cairn", "value, cairn", "evidence, cairn"]) {
      const file = parsed(saved.get(name) as string);
      expect(await checkSaved(file, genesisOf({}))).toMatchObject({ field: "chainId" });
      const { chainId } = chain.genesis;
      expect(await checkSaved(file, genesisOf({ continues: { chainId, height: 9 } }))).toMatchObject({
        why: expect.stringContaining("It counts here up to height 9"),
      });
    }
  });

  it("A file with neither proof nor evidence is refused, and a file of another kind gets the right command named", async () => {
    const refused = async (command: string, content: string): Promise<string> => {
      const file = join(root, "other.json");
      writeFileSync(file, content);
      const { status, out } = await run(command, "verify", file, "--genesis", genesis);
      expect(status, out).toBe(1);
      return out;
    };
    expect(await refused("tx", readFileSync(genesis, "utf8"))).toContain("no proof and no evidence");
    expect(await refused("tx", readFileSync(producers, "utf8"))).toContain("only changes of the producers");
    expect(await refused("tx", saved.get("evidence, cairn") as string)).toContain("cairn audit verify");
    expect(await refused("audit", saved.get("block, node") as string)).toContain("the producers have changed");
    expect(await refused("audit", saved.get("value, cairn") as string)).toContain("cairn tx verify");
  });
});
