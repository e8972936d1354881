/**
 * The light client with nodes of two histories, which change the producers in two ways. Other nodes only seem to have a
 * second history: one is behind, one is down for some time, and one answers another question.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { ProofBuilder } from "../../../src/node/reads/proofBuilder.ts";
import { checkEvidence, type ForkEvidence, LightClient } from "../../../src/client/light/index.ts";
import { chainGenesis, type ChainShape, makeChain, type SetChange } from "../../fixtures/makeChain.ts";
import { errorOf, type Forgery, refused, ServedChain } from "../../fixtures/byzantineServer.ts";
import { withoutPauses } from "../virtual.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const OURS = "http://ours";
const THEIRS = "http://theirs";
type Engine = "raft" | "bft";
type Name = "ours" | "atOnce" | "longer";
const chains = {} as Record<`${Engine} ${Name}`, ServedChain>;

/**
 * Three histories of one chain. Two change the producers at block 3 in different ways, and the third one changes them at
 * blocks 5 and 11.
 */
const HISTORIES: Readonly<Record<Name, { readonly blocks: number; readonly changes: readonly SetChange[] }>> = {
  ours: { blocks: 12, changes: [{ height: 3, producers: [0, 1, 2, 3, 4] }] },
  atOnce: { blocks: 10, changes: [{ height: 3, producers: [0, 1, 2, 5] }] },
  longer: {
    blocks: 16,
    changes: [
      { height: 5, producers: [0, 1, 2, 5] },
      { height: 11, producers: [0, 1, 2, 3] },
    ],
  },
};

beforeAll(async () => {
  for (const engine of ["raft", "bft"] as const) {
    for (const name of Object.keys(HISTORIES) as Name[]) {
      const shape: ChainShape = {
        ...HISTORIES[name],
        engine,
        transactionsPerBlock: 1,
        valueBytes: 20,
        blocksPerCertificate: 2,
        reversible: 0,
        signed: false,
      };
      await makeChain(join(root, engine, name), shape);
      chains[`${engine} ${name}`] = new ServedChain(join(root, engine, name), chainGenesis(engine));
    }
  }
});
afterAll(() => {
  for (const chain of Object.values(chains)) chain.close();
});

type Fetch = (url: string) => Promise<Response>;

function open(
  nodes: Readonly<Record<string, Fetch>>,
  engine: Engine,
  state?: unknown,
  requireDescent = false,
): Promise<LightClient> {
  const fetch = (url: string): Promise<Response> => (nodes[new URL(url).origin] as Fetch)(url);
  const platform = { fetch, sleep: withoutPauses };
  return LightClient.open(chainGenesis(engine).value, Object.keys(nodes), {
    platform,
    ...(requireDescent && { requireDescent }),
    ...(state === undefined ? {} : { state }),
  });
}

describe.each(["raft", "bft"] as const)("two certified ways of changing one producer set, %s", (engine) => {
  const chain = (name: Name): ServedChain => chains[`${engine} ${name}`];
  const verdict = async (evidence: unknown) =>
    checkEvidence(JSON.parse(JSON.stringify(evidence)), (await open({}, engine)).genesis);

  it.each(["atOnce", "longer"] as const)(
    "Two conflicting certified producer changes give evidence that anybody can check: %s",
    async (name) => {
      for (const nodes of [
        { [OURS]: chain("ours").fetch(), [THEIRS]: chain(name).fetch() },
        { [THEIRS]: chain(name).fetch(), [OURS]: chain("ours").fetch() },
      ]) {
        const light = await open(nodes, engine);
        const { code, details } = await errorOf(light.sync());
        expect([code, details.nodes]).toEqual(["FORKED", { [OURS]: "forked", [THEIRS]: "forked" }]);
        expect(light.head).toBeUndefined();
        const height = Math.min(HISTORIES.ours.blocks, HISTORIES[name].blocks);
        expect(await verdict(details.evidence)).toMatchObject({ ok: true, height });
      }
    },
  );

  const laterFrom = async (known: number): Promise<readonly [LightClient, LightClient]> => {
    const light = await open({ [OURS]: chain("ours").fetch(undefined, chain("ours").proofsUpTo(known)) }, engine);
    expect((await light.sync()).head.height).toBe(known);
    const nodes = { [OURS]: chain("ours").fetch(), [THEIRS]: chain("longer").fetch() };
    return [light, await open(nodes, engine, light.state)];
  };

  it("A light client that meets two conflicting producer changes stops, and resumes from its saved state with nodes of one history", async () => {
    const [light, later] = await laterFrom(2);
    const { code, details } = await errorOf(later.sync());
    expect(code).toBe("FORKED");
    expect(await verdict(details.evidence)).toMatchObject({ ok: true });
    expect(later.state).toEqual(light.state);
    const { head } = await (await open({ [OURS]: chain("ours").fetch() }, engine, later.state)).sync();
    expect(head.height).toBe(12);
  });

  it.each([6, 12])(
    "A light client that knows one of two conflicting changes at height %i continues, with evidence against former producers",
    async (known) => {
      const [, later] = await laterFrom(known);
      const { head, nodes } = await later.sync();
      expect(head.height).toBe(12);
      expect(nodes.map((each) => each.verdict)).toEqual(["current", "lying"]);
      expect(nodes[1]?.why).toContain("block 3 has replaced");
      expect(await verdict(nodes[1]?.evidence)).toMatchObject({ ok: true, height: known });
    },
  );

  it("Evidence of two histories is valid only with the producer changes that each certificate needs", async () => {
    const light = await open({ [OURS]: chain("ours").fetch(), [THEIRS]: chain("atOnce").fetch() }, engine);
    const evidence = (await errorOf(light.sync())).details.evidence as ForkEvidence;
    const { producers, secondProducers, ...rest } = evidence;
    const wrong: Readonly<Record<string, unknown>> = {
      "one way for both": { ...rest, producers },
      "the other for both": { ...rest, producers: secondProducers },
      "each other's": { ...rest, producers: secondProducers, secondProducers: producers },
      "none for the second": { ...rest, producers, secondProducers: [] },
      none: rest,
      "no list": { ...evidence, secondProducers: {} },
    };
    for (const [name, value] of Object.entries(wrong)) expect((await verdict(value)).ok, name).toBe(false);
    expect((await verdict(evidence)).ok).toBe(true);
  });

  it("A change that the earlier producers have not certified is a forgery, and not a second history", async () => {
    const theirs = chain("atOnce");
    const unsigned: Forgery = (path, served) => {
      if (!path.startsWith("/v1/proofs/producers")) return served;
      const body = served.body as { readonly changes: readonly { readonly certificate: string }[] };
      const changes = body.changes.map((each) => ({ ...each, certificate: flipped(each.certificate) }));
      return { ...served, body: { ...body, changes } };
    };
    const light = await open({ [OURS]: chain("ours").fetch(), [THEIRS]: theirs.fetch(unsigned) }, engine);
    const { head, nodes } = await light.sync();
    expect([head.height, ...nodes.map(({ verdict: of }) => of)]).toEqual([12, "current", "lying"]);
  });
});

/** Flips a bit of the last signature. */
function flipped(text: string): string {
  const at = text.length - 12;
  return `${text.slice(0, at)}${text[at] === "A" ? "B" : "A"}${text.slice(at + 1)}`;
}

describe("single histories", () => {
  const chain = (name: Name): ServedChain => chains[`raft ${name}`];
  /** A node whose newest block the test can set. */
  const showing = (served: ServedChain, newest: number) => {
    let proofs: ProofBuilder = served.proofsUpTo(newest);
    return {
      fetch: ((url) => served.fetch(undefined, proofs)(url)) as Fetch,
      newest: (height: number): void => void (proofs = served.proofsUpTo(height)),
    };
  };
  const verdicts = async (light: LightClient) =>
    (await light.sync()).nodes.map(({ verdict, height }) => [verdict, height]);

  it("A light client reports a node that gets no new blocks as behind, and not as having gone back", async () => {
    const [stays, goes] = [showing(chain("ours"), 6), showing(chain("ours"), 6)];
    const light = await open({ [OURS]: goes.fetch, [THEIRS]: stays.fetch }, "raft");
    await light.sync();
    goes.newest(10);
    const behind = [
      ["current", 10],
      ["behind", 6],
    ];
    expect(await verdicts(light)).toEqual(behind);
    // The client asks the node for a proof from its own newest block, because the node lacks that of the others.
    expect(await verdicts(light)).toEqual(behind);
    stays.newest(8);
    expect((await verdicts(light))[1]).toEqual(["behind", 8]);
    stays.newest(4);
    expect((await verdicts(light))[1]?.[0]).toBe("wentBack");
  });

  it("A node on another history is reported even if it never reaches the known height", async () => {
    const light = await open({ [OURS]: chain("ours").fetch() }, "raft");
    await light.sync();
    const theirs = showing(chain("longer"), 8);
    const later = await open({ [OURS]: chain("ours").fetch(), [THEIRS]: theirs.fetch }, "raft", light.state);
    const { head, nodes } = await later.sync();
    expect([head.height, nodes[1]?.verdict, nodes[1]?.evidence?.first.height]).toEqual([12, "lying", 8]);
  });

  it("A node that is down for some time is unreachable, then current, and the client follows the others", async () => {
    let isDown = false;
    const flaky: Fetch = (url) => (isDown ? Promise.reject(new TypeError("refused")) : chain("ours").fetch()(url));
    const steady = showing(chain("ours"), 6);
    const light = await open({ [OURS]: steady.fetch, [THEIRS]: flaky }, "raft");
    await light.sync();
    isDown = true;
    steady.newest(12);
    expect((await verdicts(light)).map(([verdict]) => verdict)).toEqual(["current", "unreachable"]);
    isDown = false;
    expect((await verdicts(light)).map(([verdict]) => verdict)).toEqual(["current", "current"]);
  });

  it("A node that has deleted the known block is not reported as Byzantine, and another one continues from it", async () => {
    const steady = showing(chain("ours"), 6);
    const light = await open({ [OURS]: steady.fetch }, "raft");
    await light.sync();
    steady.newest(12);
    const gone: Forgery = (path, served) => (path.startsWith("/v1/proofs/head") ? refused(410, "BLOCKS_GONE") : served);
    const nodes = { [THEIRS]: chain("ours").fetch(gone), [OURS]: steady.fetch };
    expect((await verdicts(await open(nodes, "raft", light.state))).map(([verdict]) => verdict)).toEqual([
      "gone",
      "current",
    ]);
  });

  /** A node that has pruned the blocks below `first`. */
  const pruned = (served: ServedChain, first: number, newest = 99, code = "BLOCKS_GONE"): Fetch =>
    served.fetch(
      (path, answer) => {
        const from = Number(/head\?from=(\d+)/.exec(path)?.[1]);
        return from > 0 && from < first ? refused(code === "BLOCKS_GONE" ? 410 : 404, code) : answer;
      },
      served.proofsUpTo(Math.min(newest, served.newestHeight)),
    );
  const stateAt = async (served: ServedChain, newest: number) => {
    const light = await open({ [OURS]: showing(served, newest).fetch }, "raft");
    await light.sync();
    return light.state;
  };

  it("A light client goes on through changes of producers after its only node has pruned its head, unless it requires descent", async () => {
    const [nodes, state] = [{ [OURS]: pruned(chain("longer"), 14) }, await stateAt(chain("longer"), 4)];
    const light = await open(nodes, "raft", state);
    expect(await verdicts(light)).toEqual([["current", 16]]);
    expect(light.genesis.changes?.map(({ height }) => height)).toEqual([5, 11]);
    const { details } = await errorOf((await open(nodes, "raft", state, true)).sync());
    expect(details.reports?.[0]?.verdict).toBe("gone");
  });

  it.each([4, 6])(
    "A node that shows only block %i does not hold a light client back once the others have pruned its head",
    async (newest) => {
      const nodes = { [OURS]: pruned(chain("ours"), 10), [THEIRS]: showing(chain("ours"), newest).fetch };
      const light = await open(nodes, "raft", await stateAt(chain("ours"), 4));
      expect(await verdicts(light)).toEqual([
        ["current", 12],
        ["behind", newest],
      ]);
    },
  );

  it("A second history is noticed although the node of the first has pruned the known block", async () => {
    const nodes = { [OURS]: pruned(chain("ours"), 10), [THEIRS]: chain("longer").fetch() };
    const light = await open(nodes, "raft", await stateAt(chain("ours"), 2));
    expect([(await errorOf(light.sync())).code, light.head?.height]).toEqual(["FORKED", 2]);
  });

  it.each([
    ["that lacks a known change of producers", "ours", 6, "longer", 16],
    ["that is not above the known head", "ours", 2, "ours", 2],
  ] as const)(
    "A claim of pruning does not make a light client accept a head %s",
    async (_, own, known, other, newest) => {
      const nodes = { [THEIRS]: pruned(chain(other), 14, newest) };
      const light = await open(nodes, "raft", await stateAt(chain(own), known));
      expect([(await errorOf(light.sync())).code, light.head?.height]).toEqual(["NOT_PROVEN", known]);
    },
  );

  it("A node cannot avoid the proof of descent by denying that it has the known block yet", async () => {
    const nodes = { [THEIRS]: pruned(chain("ours"), 10, 12, "BLOCK_NOT_FOUND") };
    const light = await open(nodes, "raft", await stateAt(chain("ours"), 6), true);
    expect((await errorOf(light.sync())).code).toBe("NOT_PROVEN");
  });

  it("A light client can fetch the changes of producers that its head does not need", async () => {
    let proofs = chain("longer").proofsUpTo(4);
    const node: Fetch = (url) => chain("longer").fetch(undefined, url.includes("/head") ? proofs : undefined)(url);
    const light = await open({ [OURS]: node }, "raft");
    await light.sync();
    expect(light.genesis.changes).toBeUndefined();
    await light.syncWithChanges();
    expect(light.state?.producers?.[0]?.changes).toHaveLength(2);
    proofs = chain("longer").proofsUpTo(16);
    expect((await light.sync()).head.height).toBe(16);
  });

  it("A light client ignores a higher head if its node will not prove its block at the height of another node's head", async () => {
    const silent = chain("longer").fetch((path, served) =>
      path.endsWith("?from=12") ? refused(409, "NO_PROOF") : served,
    );
    const light = await open({ [THEIRS]: silent, [OURS]: chain("ours").fetch() }, "raft");
    const { head, nodes } = await light.sync();
    expect([head.height, head.id]).toEqual([12, chain("ours").viewAt(12)?.block.id]);
    expect(nodes.map(({ verdict }) => verdict)).toEqual(["wentBack", "current"]);
  });

  it("A proof that starts from another block than requested is not evidence", async () => {
    const light = await open({ [OURS]: chain("ours").fetch() }, "raft");
    await light.sync();
    const other: Forgery = (path, served) =>
      path.startsWith("/v1/proofs/head") ? chain("ours").answer("/v1/proofs/head?from=5") : served;
    const later = await open(
      { [THEIRS]: chain("ours").fetch(other), [OURS]: chain("ours").fetch() },
      "raft",
      light.state,
    );
    expect((await verdicts(later)).map(([verdict]) => verdict)).toEqual(["lying", "current"]);
  });

  it("An answer that is larger than any proof is not read completely", async () => {
    let read = 0;
    const endless: Fetch = async () => {
      const pull = (controller: ReadableStreamDefaultController): void => {
        read += 65_536;
        controller.enqueue(new Uint8Array(65_536).fill(0x5b));
      };
      return new Response(new ReadableStream({ pull }), { status: 200 });
    };
    const light = await open({ [THEIRS]: endless, [OURS]: chain("ours").fetch() }, "raft");
    expect((await verdicts(light)).map(([verdict]) => verdict)).toEqual(["unreachable", "current"]);
    expect(read).toBeLessThan(2 * 1024 * 1024);
  });
});
