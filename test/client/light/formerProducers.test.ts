/**
 * Light clients and a chain that began with one producer and has four now. A client that knows the change does not
 * accept what the first producer still signs for old heights.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { checkEvidence, LightClient } from "../../../src/client/light/index.ts";
import { ALL_KEYS, chainGenesis, type ChainShape, makeChain } from "../../fixtures/makeChain.ts";
import { copiedHistory } from "../../fixtures/copiedHistory.ts";
import { errorOf, type Forgery, ServedChain } from "../../fixtures/byzantineServer.ts";
import { withoutPauses } from "../virtual.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const HONEST = "http://honest";
const BYZANTINE = "http://byzantine";
type Engine = "raft" | "bft";
const chains = {} as Record<`${Engine} ${"true" | "false" | "named"}`, ServedChain>;

beforeAll(async () => {
  for (const engine of ["raft", "bft"] as const) {
    const shape: ChainShape = {
      engine,
      firstProducers: 1,
      blocks: 12,
      transactionsPerBlock: 2,
      valueBytes: 20,
      blocksPerCertificate: 2,
      reversible: 0,
      signed: false,
    };
    const shapes = {
      true: { ...shape, changes: [{ height: 3, producers: [0, 1, 2, 3] }] },
      // The first producer continues alone, with other blocks from the first one on.
      false: { ...shape, blocks: 30, transactionsPerBlock: 3 },
      // The first producer names other successors than the true chain has.
      named: { ...shape, transactionsPerBlock: 3, changes: [{ height: 5, producers: [0, 5] }] },
    };
    for (const name of ["true", "false", "named"] as const) {
      await makeChain(join(root, engine, name), shapes[name]);
      chains[`${engine} ${name}`] = new ServedChain(join(root, engine, name), chainGenesis(engine, 1));
    }
  }
});
afterAll(() => {
  for (const chain of Object.values(chains)) chain.close();
});

type Fetch = (url: string) => Promise<Response>;

function open(engine: Engine, nodes: Readonly<Record<string, Fetch>>, state?: unknown): Promise<LightClient> {
  const fetch = (url: string): Promise<Response> => (nodes[new URL(url).origin] as Fetch)(url);
  return LightClient.open(chainGenesis(engine, 1).value, Object.keys(nodes), {
    platform: { fetch, sleep: withoutPauses },
    ...(state === undefined ? {} : { state }),
  });
}

const idAt = (chain: ServedChain, height: number, index: number): string =>
  Buffer.from(chain.viewAt(height)!.block.transactionIds.subarray(32 * index, 32 * index + 32)).toString("hex");

describe.each(["raft", "bft"] as const)("%s: a chain that began with one producer and has four now", (engine) => {
  const real = (): ServedChain => chains[`${engine} true`];
  const forged = (): ServedChain => chains[`${engine} false`];
  /** Makes a light client that has followed the chain up to a height, and then asks these nodes. */
  const followed = async (nodes: Readonly<Record<string, Fetch>>, upTo = 12): Promise<LightClient> => {
    const before = await open(engine, { [HONEST]: real().fetch(undefined, real().proofsUpTo(upTo)) });
    expect((await before.sync()).head.height).toBe(upTo);
    return open(engine, nodes, JSON.parse(JSON.stringify(before.state)));
  };
  const holds = async (evidence: unknown): Promise<boolean> =>
    (await checkEvidence(JSON.parse(JSON.stringify(evidence)), (await open(engine, {})).genesis)).ok;

  it.each([1, 2])(
    "A false block %i signed by the former producer proves neither itself nor its transactions",
    async (height) => {
      const light = await followed({ [BYZANTINE]: forged().fetch() });
      expect((await errorOf(light.transaction(idAt(forged(), height, 2)))).message).toContain("block 3 has replaced");
      expect((await errorOf(light.block(height))).message).toContain("were replaced");
    },
  );

  it("The current producers prove old blocks, even if a node shows certificates of former producers", async () => {
    for (const forgery of [undefined, asOlderReleases(real())]) {
      const light = await followed({ [HONEST]: real().fetch(forgery) });
      for (const height of [1, 2, 3, 4, 12]) {
        expect((await light.block(height)).id).toBe(real().viewAt(height)?.block.id);
        const { blockId, certifiedHeight } = await light.transaction(idAt(real(), height, 1));
        expect([blockId, certifiedHeight > 3]).toEqual([real().viewAt(height)?.block.id, true]);
      }
    }
  });

  it.each(["nothing", "the true ones"])(
    "A node with a history by the former producer is reported as Byzantine, whichever changes it shows: %s",
    async (said) => {
      const shown = said === "nothing" ? forged() : real();
      const forgery: Forgery = (path, served) =>
        path.startsWith("/v1/proofs/producers") ? shown.answer(path) : served;
      const nodes = { [BYZANTINE]: forged().fetch(forgery), [HONEST]: real().fetch() };
      for (const light of [await followed(nodes), await followed(nodes, 4), await open(engine, nodes)]) {
        const { head, nodes: reports } = await light.sync();
        expect([head.id, ...reports.map(({ verdict }) => verdict)]).toEqual([
          real().viewAt(12)?.block.id,
          "lying",
          "current",
        ]);
        expect(reports[0]?.why).toContain("block 3 has replaced");
        expect(await holds(reports[0]?.evidence)).toBe(true);
        expect((await light.transaction(idAt(real(), 1, 1))).height).toBe(1);
        expect((await errorOf(light.transaction(idAt(forged(), 1, 2)))).code).toBe("NOT_PROVEN");
      }
    },
  );

  it.each([2, 3, 6, 20])(
    "A node that continues the true history with its own producers is reported as Byzantine: a change at %i",
    async (changed) => {
      const [first, own] = [ALL_KEYS[0]!, ALL_KEYS[5]!];
      const copying = { engine, first, own, copied: 12, newest: 40, changed };
      const copier = real().fetch(undefined, copiedHistory(real(), copying));
      const nodes = { [BYZANTINE]: copier, [HONEST]: real().fetch() };
      for (const light of [await followed(nodes), await followed(nodes, 4), await open(engine, nodes)]) {
        const { head, nodes: reports } = await light.sync();
        expect([head.height, ...reports.map(({ verdict }) => verdict)]).toEqual([12, "lying", "current"]);
      }
      expect((await errorOf((await followed({ [BYZANTINE]: copier })).sync())).code).toBe("NOT_PROVEN");
    },
  );

  it("A light client that has followed the chain does not accept blocks of the former producer, even without another node", async () => {
    const light = await followed({ [BYZANTINE]: forged().fetch() });
    const { code, details } = await errorOf(light.sync());
    expect([code, details.reports?.[0]?.verdict]).toEqual(["NOT_PROVEN", "lying"]);
    expect(light.head?.height).toBe(12);
  });

  it("A light client does not learn new producers from a single node that shows a transaction certified by them", async () => {
    const named = chains[`${engine} named`];
    const light = await followed({ [BYZANTINE]: named.fetch(), [HONEST]: real().fetch() }, 2);
    const { code, details } = await errorOf(light.transaction(idAt(named, 7, 1)));
    expect([code, await holds(details.evidence)]).toEqual(["FORKED", true]);
  });

  it("A light client looks for today's producers before it accepts a first answer", async () => {
    const light = await open(engine, { [BYZANTINE]: forged().fetch(), [HONEST]: real().fetch() });
    expect((await errorOf(light.transaction(idAt(forged(), 1, 2)))).code).toBe("NOT_PROVEN");
  });
});

/** Answers like earlier releases, which send the first certificate at or above an old block, whoever signed it. */
function asOlderReleases(chain: ServedChain): Forgery {
  return async (path, served) => {
    if (!path.startsWith("/v1/transactions/")) return served;
    const { height } = (served.body as { readonly proof: { readonly height: number } }).proof;
    return chain.answer(path, chain.proofsUpTo(height + (height % 2)));
  };
}
