/** `cairn producers propose --engine`: what operators are told before another engine commits. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import type { EngineName } from "../../chain/genesis.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { EXAMPLE_EVIDENCE } from "../../src/api/evidence.ts";
import { EXIT } from "../../src/cli/error.ts";
import { writeNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { nodeKeyFromSeed } from "../../src/directory/keys.ts";
import { describeFaultTolerance } from "../../src/governance/faultTolerance.ts";
import { startHttp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import { type Answer, answerOf } from "../fixtures/commandLine.ts";
import { FakeNode } from "../http/fakeNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const KEYS = [7, 1, 2, 3].map((fill) => nodeKeyFromSeed(new Uint8Array(32).fill(fill)));
const SET = KEYS.map(({ publicKey: key }, index) => ({ key, name: `node${index}`, address: "" }));

it.each([
  ["raft", 1, "under raft, none of 1 producers can crash or be Byzantine"],
  ["raft", 2, "under raft, none of 2 producers can crash or be Byzantine"],
  ["vsr", 3, "under vsr, 1 of 3 producers can crash, and none can be Byzantine"],
  ["raft", 7, "under raft, 3 of 7 producers can crash, and none can be Byzantine"],
  ["bft", 3, "under bft, none of 3 producers can crash or be Byzantine"],
  ["bft", 6, "under bft, 1 of 6 producers can crash or be Byzantine"],
  ["bft", 7, "under bft, 2 of 7 producers can crash or be Byzantine"],
] as const)("The tolerated failures of %s with %d producers are described as: %s", (engine, producers, text) => {
  const set = Array.from({ length: producers }, () => SET[0] as (typeof SET)[number]);
  expect(describeFaultTolerance(set, engine)).toBe(text);
});

describe("A proposal of another engine", () => {
  const root = scratchDirectory();
  let node: FakeNode;
  let server: Awaited<ReturnType<typeof startHttp>>;

  beforeAll(async () => {
    node = new FakeNode();
    server = await startHttp(node, { host: "127.0.0.1", port: 0, log: SILENT });
    const made = writeNodeDirectory(join(root, "node0"), { genesis: node.genesis, key: KEYS[0]!, settings: {} });
    expect(made.ok).toBe(true);
  });
  beforeEach(() => rmSync(join(root, "proposal.json"), { force: true }));
  afterAll(async () => {
    await server.close();
  });

  /** Lets the node say who produces, by which engine and rules, and who is Byzantine. */
  function serve(engine: EngineName, producers: number, { rules = 4, byzantine = -1 } = {}): void {
    const set = SET.slice(0, producers).map((each) => ({ ...each, state: "active" }));
    const accused = EXAMPLE_EVIDENCE.evidence.map((each) => ({ ...each, producer: SET[byzantine]?.key }));
    const setting = { versions: { rules, application: 1 }, engine, approval: { rule: "quorum", needed: 2 } };
    const keys = set.map(({ key }) => key);
    const { hash } = makeConfiguration(keys, rules > 1 ? { rules } : {}, engine);
    const before = new FakeNode(node.genesis).producerSet();
    Object.assign(node, {
      producers: () => set,
      producerSet: () => ({ ...before, config: hash, ...setting }),
      evidence: () => (byzantine < 0 ? [] : accused),
    });
  }
  const propose = (...flags: readonly string[]): Promise<Answer> =>
    answerOf(["producers", "propose", "node0", "--url", server.url, ...flags], root);
  const proposal = (): { readonly engine?: string } => JSON.parse(readFileSync(join(root, "proposal.json"), "utf8"));

  it("A proposal of another engine begins with the failures that the producers tolerate, as text and as JSON", async () => {
    serve("raft", 4);
    const { status, out, err } = await propose("--engine", "bft", "--json");
    const first = "cairn: under bft, 1 of 4 producers can crash or be Byzantine\n";
    expect([status, err.slice(0, first.length)]).toEqual([EXIT.ok, first]);
    const told = { engine: "bft", tolerates: { crashed: 1, lying: 1 } };
    expect(JSON.parse(out)).toMatchObject({ status: "approvals missing", ...told });
    const approved = await answerOf(
      ["producers", "approve", "proposal.json", "node0", "--yes", "--json", "--url", server.url],
      root,
    );
    expect([approved.err, JSON.parse(approved.out)]).toEqual([first, expect.objectContaining(told)]);
  });

  it("A proposal of another engine needs --force if the producers tolerate no failure", async () => {
    serve("raft", 3);
    const refused = await propose("--engine", "bft", "--json");
    expect([refused.status, refused.err]).toEqual([EXIT.no, expect.stringContaining("at least 4, or override")]);
    expect(JSON.parse(refused.out)).toEqual({
      status: "not proposed",
      engine: "bft",
      tolerates: { crashed: 0, lying: 0 },
    });
    expect((await propose("--engine", "bft", "--force")).status).toBe(EXIT.ok);
    expect(proposal().engine).toBe("bft");
  });

  it("A proposal of another engine on a chain with older rules names the upgrade that it needs", async () => {
    serve("raft", 4, { rules: 3 });
    const { status, err } = await propose("--engine", "bft", "--force");
    expect([status, err]).toEqual([EXIT.no, expect.stringMatching(/has version 3 .* needs version 4\n.*--upgrade/)]);
  });

  it("A change from BFT to an engine that trusts producers is refused unless it removes a proven Byzantine producer", async () => {
    serve("bft", 4, { byzantine: 2 });
    const refused = await propose("--engine", "raft", "--json");
    expect([refused.status, refused.err]).toEqual([EXIT.no, expect.stringContaining("trusts every producer: node2")]);
    expect(JSON.parse(refused.out)).toMatchObject({ status: "not proposed", liars: [SET[2]?.key] });
    expect((await propose("--engine", "raft", "--remove", "node2")).status).toBe(EXIT.ok);
    expect(proposal()).toMatchObject({ engine: "raft", producers: [{}, {}, {}] });
  });

  it("Proposing the current engine alone is refused, and with another change the proposal omits the engine", async () => {
    serve("bft", 4);
    const { status, err } = await propose("--engine", "bft");
    expect([status, err]).toEqual([EXIT.no, "cairn: --engine: the chain already uses bft\n"]);
    serve("raft", 4, { rules: 1 });
    expect((await propose("--engine", "raft", "--remove", "node3")).status).toBe(EXIT.ok);
    expect(proposal()).not.toHaveProperty("engine");
  });
});
