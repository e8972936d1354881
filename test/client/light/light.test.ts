/** The light client with honest nodes, and with every forgery that docs/design/proofs.md mentions. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { createProvenSetLookup } from "../../../consensus/proofs/provenProducerSets.ts";
import type { ProofBuilder } from "../../../src/node/reads/proofBuilder.ts";
import {
  checkEvidence,
  LightClient,
  type LightError,
  type ForkEvidence,
  type LightState,
  type NodeReport,
  provenContent,
  provenReceipt,
} from "../../../src/client/light/index.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { errorOf, type Forgery, refused, type Served, ServedChain } from "../../fixtures/byzantineServer.ts";
import { withoutPauses } from "../virtual.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const HONEST = "http://honest";
const BYZANTINE = "http://byzantine";
const chains = {} as Record<"raft" | "bft" | "fork" | "changedRaft" | "changedBft", ServedChain>;
/** Block 3 adds a producer. Block 9 removes it, and replaces another one. */
const CHANGES = [
  { height: 3, producers: [0, 1, 2, 3, 4] },
  { height: 9, producers: [0, 1, 5, 3] },
];

beforeAll(async () => {
  const make = async (name: string, engine: "raft" | "bft", transactionsPerBlock: number): Promise<ServedChain> => {
    await makeChain(join(root, name), { ...SMALL_CHAIN, engine, transactionsPerBlock });
    return new ServedChain(join(root, name), chainGenesis(engine));
  };
  chains.raft = await make("raft", "raft", 5);
  chains.bft = await make("bft", "bft", 5);
  const changing = async (name: string, engine: "raft" | "bft"): Promise<ServedChain> => {
    const shape = { ...SMALL_CHAIN, engine, blocks: 16, blocksPerCertificate: 2, reversible: 0, changes: CHANGES };
    await makeChain(join(root, name), shape);
    return new ServedChain(join(root, name), chainGenesis(engine));
  };
  chains.changedRaft = await changing("changedRaft", "raft");
  chains.changedBft = await changing("changedBft", "bft");
  // The same producers have signed a second history, which no honest producer does.
  chains.fork = await make("fork", "raft", 4);
});
afterAll(() => {
  for (const chain of Object.values(chains)) chain.close();
});

interface Nodes {
  readonly [url: string]: (url: string) => Promise<Response>;
}

function open(nodes: Nodes, state?: unknown, engine: "raft" | "bft" = "raft"): Promise<LightClient> {
  const platform = {
    fetch: (url: string) => (nodes[new URL(url).origin] as Nodes[string])(url),
    sleep: withoutPauses,
  };
  return LightClient.open(chains[engine].genesis.value, Object.keys(nodes), {
    platform,
    ...(state === undefined ? {} : { state }),
  });
}

const idAt = (chain: ServedChain, height: number, index: number): string =>
  Buffer.from(chain.viewAt(height)!.block.transactionIds.subarray(32 * index, 32 * index + 32)).toString("hex");

describe.each(["raft", "bft"] as const)("from honest nodes, %s", (engine) => {
  it("A light client finds the newest block from the genesis alone, and continues from it", async () => {
    const chain = chains[engine];
    const light = await open({ [HONEST]: chain.fetch(undefined, chain.proofsUpTo(9)) }, undefined, engine);
    expect(light.head).toBeUndefined();
    const { head } = await light.sync();
    expect(head).toMatchObject({ height: 8, id: chain.viewAt(8)?.block.id });
    const later = await open({ [HONEST]: chain.fetch() }, light.state, engine);
    expect(later.head).toEqual(head);
    const { head: newest, nodes } = await later.sync();
    expect(newest).toMatchObject({ height: 20, id: chain.viewAt(20)?.block.id });
    expect(nodes).toEqual([{ url: HONEST, height: 20, verdict: "current" }]);
  });

  it("A light client verifies blocks with all their transactions, and a transaction with its receipt", async () => {
    const chain = chains[engine];
    const light = await open({ [HONEST]: chain.fetch() }, undefined, engine);
    for (const height of [1, 7, 20]) {
      const { id, transactions } = await light.block(height);
      expect([id, transactions.length]).toEqual([chain.viewAt(height)?.block.id, 5]);
    }
    const proven = await light.transaction(idAt(chain, 6, 3));
    expect(proven).toMatchObject({ height: 6, index: 3 });
    expect(provenContent(proven.transaction).operations).toMatchObject([{ put: { key: "key 6.3" } }]);
    expect(provenReceipt(proven)).toEqual({ ok: true, version: 6 });
  });
});

it("A light client says under which condition its proofs are reliable", async () => {
  expect((await open({ [HONEST]: chains.raft.fetch() })).trust).toContain("no producer is Byzantine");
  expect((await open({ [HONEST]: chains.bft.fetch() }, undefined, "bft")).trust).toContain("third");
  const vsr = { ...(chains.raft.genesis.value as object), engine: "vsr" };
  expect((await LightClient.open(vsr, [HONEST])).trust).toContain("no producer is Byzantine");
});

describe("a node behind the others", () => {
  const verdicts = (nodes: readonly NodeReport[]): string[] => nodes.map(({ verdict }) => verdict);

  it("A light client takes the highest proven head, and reports the node with a lower one as behind", async () => {
    const { raft } = chains;
    const light = await open({ [BYZANTINE]: raft.fetch(undefined, raft.proofsUpTo(12)), [HONEST]: raft.fetch() });
    const { head, nodes } = await light.sync();
    expect(head.height).toBe(20);
    expect(verdicts(nodes)).toEqual(["behind", "current"]);
  });

  it("A node that withholds a block which it has shown before is reported", async () => {
    const { raft } = chains;
    let proofs: ProofBuilder = raft.proofsUpTo(20);
    const wavering: Nodes[string] = (url) => raft.fetch(undefined, proofs)(url);
    const light = await open({ [BYZANTINE]: wavering, [HONEST]: raft.fetch() });
    await light.sync();
    proofs = raft.proofsUpTo(12);
    const { nodes } = await light.sync();
    expect(verdicts(nodes)).toEqual(["wentBack", "current"]);
  });

  it("A single node cannot show an older block as the newest", async () => {
    const { raft } = chains;
    const light = await open({ [HONEST]: raft.fetch() });
    await light.sync();
    const alone = await open({ [BYZANTINE]: raft.fetch(undefined, raft.proofsUpTo(12)) }, light.state);
    expect((await errorOf(alone.sync())).code).toBe("NOT_PROVEN");
    expect(alone.head?.height).toBe(20);
  });
});

type Proof = Record<string, unknown>;
const changed = (served: Served, change: (proof: Proof) => Proof): Served => ({
  ...served,
  body: change(served.body as Proof),
});
const flippedText = (text: unknown): string => {
  const first = (text as string).at(40) === "A" ? "B" : "A";
  return `${(text as string).slice(0, 40)}${first}${(text as string).slice(41)}`;
};
const shorter = (list: unknown): unknown => (list as unknown[]).slice(0, -1);

/** Forged proofs of a head, a block or a transaction of the chain with `transactionsPerBlock` 5. */
const FORGERIES: Readonly<Record<string, Forgery>> = {
  "a forged certificate": (_, served) =>
    changed(served, (proof) => ({ ...proof, certificate: flippedText(proof["certificate"]) })),
  "a truncated tree": (_, served) =>
    changed(served, (proof) => ({ ...proof, historyPath: shorter(proof["historyPath"]) })),
  "another chain": async (path) => chains.bft.answer(path),
  "another format": (_, served) => changed(served, (proof) => ({ ...proof, format: "cairn-block-proof-0" })),
  "a member more": (_, served) => changed(served, (proof) => ({ ...proof, note: "believe me" })),
  "no JSON of a proof": () => ({ status: 200, body: [1, 2, 3] }),
};

describe.each(Object.entries(FORGERIES))("a Byzantine node: %s", (_, forgery) => {
  it("A light client reports a node that forges proofs, and continues with an honest node", async () => {
    const { raft } = chains;
    const known = await open({ [HONEST]: raft.fetch(undefined, raft.proofsUpTo(8)) });
    await known.sync();
    const light = await open({ [BYZANTINE]: raft.fetch(forgery), [HONEST]: raft.fetch() }, known.state);
    const { head, nodes } = await light.sync();
    expect(head.height).toBe(20);
    expect(nodes.map(({ verdict }) => verdict)).toEqual(["lying", "current"]);
    // Height 5 has no certificate of its own, so its proof needs a path.
    expect((await light.block(5)).id).toBe(raft.viewAt(5)?.block.id);
  });

  it("A light client whose only node forges proofs accepts nothing", async () => {
    const { raft } = chains;
    const light = await open({ [BYZANTINE]: raft.fetch(forgery) });
    expect((await errorOf(light.sync())).code).toBe("NOT_PROVEN");
    expect((await errorOf(light.block(5))).code).toBe("NOT_PROVEN");
    expect(light.head).toBeUndefined();
  });
});

describe("forged blocks and transactions", () => {
  const alone = (forgery: Forgery): Promise<LightClient> => open({ [BYZANTINE]: chains.raft.fetch(forgery) });

  it("A block with other transactions than its proven header is refused", async () => {
    const forgery: Forgery = async (path, served) =>
      path === "/v1/blocks/5" ? chains.raft.answer("/v1/blocks/6") : served;
    expect((await errorOf((await alone(forgery)).block(5))).message).toContain("transactionRoot");
  });

  it("A block that lacks a transaction is refused", async () => {
    const forgery: Forgery = (path, served) =>
      path === "/v1/blocks/5"
        ? changed(served, (block) => ({ ...block, transactions: shorter(block["transactions"]) }))
        : served;
    expect((await errorOf((await alone(forgery)).block(5))).message).toContain("transactionRoot");
  });

  it("Valid proofs of another height and of another transaction are refused", async () => {
    const { raft } = chains;
    const light = await alone(async (path, served) => {
      if (path.startsWith("/v1/transactions/")) return raft.answer(`/v1/transactions/${idAt(raft, 6, 2)}?proof=true`);
      return path === "/v1/proofs/head?from=5" ? raft.answer("/v1/proofs/head?from=6") : served;
    });
    expect((await errorOf(light.block(5))).message).toContain("asked for");
    expect((await errorOf(light.transaction(idAt(raft, 6, 3)))).message).toContain("asked for");
  });

  it("A valid certificate of another height is refused", async () => {
    const { raft } = chains;
    const below = (await raft.answer("/v1/proofs/head?from=4", raft.proofsUpTo(12))).body as Proof;
    const light = await alone((path, served) =>
      path === "/v1/proofs/head?from=5"
        ? changed(served, (proof) => ({ ...proof, certificate: below["certificate"] }))
        : served,
    );
    expect((await errorOf(light.block(5))).message).toContain("historyPath");
  });

  it("A node without a proof is not reported as Byzantine, and proves nothing", async () => {
    const error = await errorOf((await alone(() => refused(409, "NO_PROOF"))).block(5));
    expect([error.code, error.details.nodes?.[BYZANTINE]]).toEqual(["NOT_PROVEN", "no_proof"]);
  });
});

describe("two histories", () => {
  const evidenceOf = async (promise: Promise<unknown>): Promise<ForkEvidence> => {
    const { code, details } = await errorOf(promise);
    expect(code).toBe("FORKED");
    return details.evidence as ForkEvidence;
  };
  const verdict = (value: unknown) =>
    LightClient.open(chains.raft.genesis.value, [HONEST]).then(({ genesis }) =>
      checkEvidence(JSON.parse(JSON.stringify(value)), genesis),
    );

  it.each([
    ["at one height", 20, 20],
    ["one further than the other", 12, 20],
  ])("Two certified histories, %s, give evidence that anybody can check", async (_, mine, theirs) => {
    const { raft, fork } = chains;
    const light = await open({
      [HONEST]: raft.fetch(undefined, raft.proofsUpTo(mine)),
      [BYZANTINE]: fork.fetch(undefined, fork.proofsUpTo(theirs)),
    });
    const evidence = await evidenceOf(light.sync());
    expect(await verdict(evidence)).toMatchObject({ ok: true, height: Math.min(mine, theirs) });
    expect(light.head).toBeUndefined();
  });

  it("A node whose proof starts from another block than the known one gives evidence of two histories", async () => {
    const { raft, fork } = chains;
    const light = await open({ [HONEST]: raft.fetch(undefined, raft.proofsUpTo(8)) });
    await light.sync();
    const later = await open({ [BYZANTINE]: fork.fetch() }, light.state);
    const evidence = await evidenceOf(later.sync());
    expect(await verdict(evidence)).toMatchObject({ ok: true, height: 8 });
  });

  it("Invalid evidence of two histories is refused", async () => {
    const { raft, fork } = chains;
    const light = await open({ [HONEST]: raft.fetch(), [BYZANTINE]: fork.fetch() });
    const evidence = await evidenceOf(light.sync());
    const wrong: Record<string, unknown> = {
      "the same block twice": { ...evidence, second: evidence.first },
      "different heights": { ...evidence, second: (await fork.answer("/v1/blocks/7/proof")).body },
      "a forged certificate": {
        ...evidence,
        second: { ...evidence.second, certificate: flippedText(evidence.second.certificate) },
      },
      "another chain": { ...evidence, chainId: "00".repeat(32) },
      "a member more": { ...evidence, note: 1 },
    };
    for (const [name, value] of Object.entries(wrong)) expect((await verdict(value)).ok, name).toBe(false);
  });
});

describe.each(["raft", "bft"] as const)("a chain whose producers change, %s", (engine) => {
  const chain = (): ServedChain => chains[engine === "raft" ? "changedRaft" : "changedBft"];
  const from = (forgery?: Forgery): Promise<LightClient> =>
    open({ [BYZANTINE]: chain().fetch(forgery) }, undefined, engine);
  const both = async (): Promise<Proof> => (await chain().answer("/v1/proofs/producers")).body as Proof;
  const instead =
    (body: unknown): Forgery =>
    (path, served) =>
      path.startsWith("/v1/proofs/producers") ? { status: 200, body } : served;

  it("A light client follows producer changes from the genesis on, and from its saved state", async () => {
    const light = await from();
    const { head, nodes } = await light.sync();
    expect(head).toMatchObject({ height: 16, id: chain().viewAt(16)?.block.id });
    expect(nodes).toEqual([{ url: BYZANTINE, height: 16, verdict: "current" }]);
    expect(light.genesis.changes?.map(({ height, next }) => [height, next.producers.length])).toEqual([
      [3, 5],
      [9, 4],
    ]);
    const { id } = await light.block(5);
    expect(id).toBe(chain().viewAt(5)?.block.id);
    expect(await light.transaction(idAt(chain(), 12, 1))).toMatchObject({ height: 12, index: 1 });
    const kept = JSON.parse(JSON.stringify(light.state)) as unknown;
    const later = await open({ [HONEST]: chain().fetch(instead([])) }, kept, engine);
    expect((await later.sync()).head).toEqual(head);
  });

  it("Several nodes can prove the same producer changes to a light client at the same time", async () => {
    const light = await open({ [BYZANTINE]: chain().fetch(), [HONEST]: chain().fetch() }, undefined, engine);
    const { nodes } = await light.sync();
    expect(nodes.map(({ verdict }) => verdict)).toEqual(["current", "current"]);
  });

  it("A light client refuses a missing, invented or late producer change", async () => {
    const whole = await both();
    const [first, second] = whole["changes"] as [Proof, Proof];
    const without = async (change: Record<string, unknown>): Promise<string> => {
      const light = await from(instead({ ...whole, ...change }));
      const error = await errorOf(light.sync());
      expect([error.code, light.head]).toEqual(["NOT_PROVEN", undefined]);
      return error.details.nodes?.[BYZANTINE] ?? "";
    };
    expect(await without({ changes: [second] })).toContain("a change is missing, or made up");
    expect(await without({ changes: [] })).toContain("no change has introduced");
    const mine = (second["producers"] as string[]).map(() => "ab".repeat(32));
    expect(await without({ changes: [{ ...first, producers: mine }, second] })).toContain("producers");
    expect(await without({ changes: [{ ...first, producers: second["producers"] }] })).toContain("header proposes");
    expect(await without({ changes: [{ ...first, certificate: flippedText(first["certificate"]) }, second] })).toMatch(
      /producers/,
    );
    const silent = await from((path, served) =>
      path.startsWith("/v1/proofs/producers") ? refused(409, "NO_PROOF") : served,
    );
    expect((await silent.sync().catch((error: LightError) => error.code)) as unknown).toBe("NOT_PROVEN");
  });

  it("A certificate of replaced producers proves no later block", async () => {
    const light = await from();
    await light.sync();
    const { configuration, changes = [] } = light.genesis;
    const named = createProvenSetLookup(configuration, changes);
    expect([3, 4, 16].map((height) => named(configuration.hash, height) !== undefined)).toEqual([true, false, false]);
    const next = changes[0]?.next.hash ?? "";
    expect([3, 4, 5, 9, 10].map((height) => named(next, height) !== undefined)).toEqual([
      false,
      false,
      true,
      true,
      false,
    ]);
  });

  it("A light client refuses saved producer changes that were altered on disk", async () => {
    const light = await from();
    await light.sync();
    const state = light.state as LightState;
    const [proof] = state.producers ?? [];
    const altered = { ...state, producers: [{ ...proof, changes: proof?.changes.slice(1) }] };
    expect((await errorOf(open({ [HONEST]: chain().fetch() }, altered, engine))).code).toBe("STATE_INVALID");
    const { producers: _, ...without } = state;
    expect((await errorOf(open({ [HONEST]: chain().fetch() }, without, engine))).code).toBe("STATE_INVALID");
  });
});

it("A light client refuses a state that was changed on disk, and an invalid genesis", async () => {
  const { raft } = chains;
  const light = await open({ [HONEST]: raft.fetch() });
  await light.sync();
  const state = { ...light.state, certificate: flippedText(light.state?.certificate) };
  expect((await errorOf(open({ [HONEST]: raft.fetch() }, state))).code).toBe("STATE_INVALID");
  expect((await errorOf(LightClient.open({ engine: "raft", producers: [] }, [HONEST]))).code).toBe("GENESIS_INVALID");
});
