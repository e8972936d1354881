import { describe, expect, it } from "vitest";
import { z } from "zod";
import { createSeededRandom } from "../../../base/random.ts";
import { collection, fail } from "../../../src/application/index.ts";
import { decodeKey, encodeKey } from "../../../src/application/key.ts";
import { isEntryAwaitingRewrite, isScanUnfinished } from "../../../src/application/upgrading/migrationRecord.ts";
import { loadSandboxedCopy } from "../../../tools/sim/world/sandboxedApplication.ts";
import { hostile } from "../../runtime/isolation/guests.ts";
import { ENTRIES, first, HEAVY, LOOPS, makeKey, RARE, second, secondParts, third, THROWS } from "./stock.ts";
import { TwinChains } from "./twinChains.ts";

const INDEXES = ["same", "amount", "amount", "rare", "dropped", "added"];
const corrected = { items: ({ amount }: { amount: number }) => ({ amount: 7 * Math.abs(amount) }) };

function write(chains: TwinChains, place: number, amount: number | null): void {
  expect(chains.compare((chain) => chain.submit({ write: { name: "items", place, amount } }))).toContain('"ok":true');
}

/** Gives chains on which the first piece of a phase has run. */
function reachPhase(phase: "building" | "converting"): TwinChains {
  const chains = new TwinChains(first);
  chains.upgrade(second);
  chains.runUntil(() => chains.migration?.phase === phase && chains.migration.entries > 0);
  return chains;
}

function runToFailure(chains: TwinChains): string {
  chains.runUntil(() => chains.migration?.failure !== undefined);
  expect([chains.runPiece(), chains.version]).toEqual([false, 1]);
  return `${chains.migration?.failure?.code}: ${chains.migration?.failure?.message}`;
}

/** Writes and reads near the cursor, near the last key, or anywhere. */
function actAtRandom(chains: TwinChains, below: (bound: number) => number): void {
  const cursor = chains.migration?.cursor;
  const centres = [cursor ? (decodeKey(cursor) as [string, number])[1] : 0, ENTRIES, below(ENTRIES)];
  const centre = centres[below(3)] as number;
  const pickEntry = () => ({ name: below(3) === 0 ? "notes" : "items", place: centre + (below(7) - 3) / 2 });
  const pickWrite = () => ({ write: { ...pickEntry(), amount: below(4) === 0 ? null : below(RARE + 1) } });
  const transaction = below(5) === 0 ? { raise: below(20) } : [pickWrite(), pickWrite()];
  chains.compare((chain) => [chain.screen(transaction), chain.submit(transaction)]);
  const value = below(2) === 0 ? 10 : below(20);
  const input = { ...pickEntry(), index: INDEXES[below(INDEXES.length)], value, reverse: below(2) === 0 };
  for (const query of ["entries", "index", "history"]) chains.compare((chain) => chain.ask(query, input));
}

describe("a migration in the background", () => {
  const seeds = [1, 2, 3].map((seed) => ({ seed, isIsolated: false }));
  for (const { seed, isIsolated } of [...seeds, { seed: 5, isIsolated: true }])
    it(
      `gives the answers and the state of one step, with seed ${seed}, isolated: ${isIsolated}`,
      { tags: seed === 1 ? [] : ["slow"] },
      () => {
        const random = createSeededRandom(seed);
        const below = (bound: number) => random.below(bound);
        const chains = new TwinChains(first);
        const seen = new Set<string>();
        chains.upgrade(second, isIsolated ? { tested: loadSandboxedCopy(second, {}) } : {});
        let piecesBeforeThird = isIsolated ? Infinity : below(16);
        while (chains.migration !== undefined) {
          const { phase, cursor, sweeps } = chains.migration;
          seen.add(cursor === undefined && sweeps[0]?.into !== undefined ? "moving a shadow" : phase);
          for (let count = 0; count < (isIsolated ? 2 : 6); count++) actAtRandom(chains, below);
          if (piecesBeforeThird-- === 0) chains.upgrade(third);
          expect(chains.runPiece(), chains.migration?.failure?.message).toBe(true);
        }
        chains.finish(piecesBeforeThird < 0 ? 3 : 2);
        expect([...seen].sort()).toEqual(["building", "converting", "moving a shadow"]);
      },
    );

  it("builds an index of the same name only once the rows of some entry differ", { tags: ["slow"] }, () => {
    const chains = reachPhase("building");
    const listShadows = () => chains.migration?.passes.flatMap(({ shadow }) => shadow ?? []);
    expect(listShadows()).toEqual(["amount"]);
    write(chains, 0, RARE);
    chains.runUntil(() => Number(chains.migration?.entries) > ENTRIES);
    expect(listShadows()).toEqual(["amount", "rare"]);
    chains.finish(2);
  });

  it("deletes stray rows of an index before it builds that index", { tags: ["slow"] }, () => {
    const chains = new TwinChains(first);
    const row = `items.added\0${encodeKey([1, "gone", 1])}`;
    chains.compare((chain) => chain.edit((state) => state.put(row, Buffer.from("9"))));
    chains.upgrade(second);
    chains.finish(2);
  });

  it("finishes in the upgrade's block if the collections that change are small", () => {
    const chains = new TwinChains(first);
    chains.upgrade(first.nextVersion({ notes: collection<unknown>().counted() }));
    expect([chains.version, chains.migration]).toEqual([2, undefined]);
  });

  it("A migration is not outrun by appends", { tags: ["slow"] }, () => {
    const chains = reachPhase("building");
    for (let round = 1; chains.migration?.passes.slice(0, 1).some(isScanUnfinished) === true; round++) {
      const writes = Array.from({ length: 150 }, (_, i) => ({ name: "items", place: 1_000 * round + i, amount: 1 }));
      chains.compare((chain) => chain.submit(writes.map((each) => ({ write: each }))));
      chains.runPiece();
      expect(round).toBeLessThan(10);
    }
    chains.finish(2);
  });

  it("refuses an operation of the new version until the switch, and says why", () => {
    expect(JSON.stringify(reachPhase("building").tested.screen({ mark: 1 }))).toMatch(
      /no such operation yet.*after the migration/,
    );
  });

  it("admits the old version's input just before the upgrade's block, unless that version is sure to end", () => {
    const { tested } = new TwinChains(first);
    const answers = [secondParts, {}].map((parts) => {
      tested.name(
        first.nextVersion(parts).operation("raise", z.string(), () => undefined),
        2,
      );
      return tested.screen({ raise: 1 });
    });
    expect(answers).toMatchObject([{ ok: true }, { error: { code: "INVALID_INPUT" } }]);
  });

  it("rebuilds an index whose stored rows are not those of its function", { tags: ["slow"] }, () => {
    const chains = new TwinChains(first);
    chains.compare((chain) => chain.edit((state) => state.delete(`items.same\0${encodeKey([1, ...makeKey(400)])}`)));
    chains.upgrade(second);
    chains.finish(2);
  });

  it("tells a node which entries still have the old form", () => {
    const chains = reachPhase("converting");
    write(chains, 400, 1);
    const awaits = (place: number) =>
      chains.migration &&
      isEntryAwaitingRewrite(chains.tested.state, chains.migration, "items", encodeKey(makeKey(place)));
    expect([0, 400, 401, ENTRIES].map(awaits)).toEqual([false, false, true, false]);
  });
});

describe("a conversion that fails", () => {
  it.each([
    { place: 400, repair: first.nextVersion(secondParts, corrected) },
    { place: 0, repair: first.nextVersion(secondParts, corrected, { version: 3 }) },
    { place: 900, repair: first.nextVersion() },
  ])(
    "names entry $place, lets the old version serve, and is repaired by other code",
    { tags: ["slow"] },
    ({ place, repair }) => {
      const chains = reachPhase("building");
      // The last pass is under way, so it comes only to entry 400.
      chains.runUntil(() => chains.migration?.passes.at(-1)?.cursor !== "");
      write(chains, place, THROWS);
      const failure = runToFailure(chains);
      expect(failure).toContain("NEGATIVE: an amount is below zero");
      expect(failure).toContain(`entry ${JSON.stringify(makeKey(place))} of items`);
      write(chains, 1, 33);
      chains.upgrade(repair);
      expect(chains.migration?.failure).toBeUndefined();
      write(chains, 2, 34);
      chains.finish(repair.version);
    },
  );

  it("does no harm if the entry is corrected before the switch", () => {
    const chains = reachPhase("building");
    for (const place of [0, 1]) write(chains, place, THROWS);
    write(chains, 0, 3);
    write(chains, 1, null);
    chains.finish(2);
  });

  it(
    "names an entry that loops, after passing a heavy one, and spares all writes until another file comes",
    { tags: ["slow"] },
    () => {
      const chains = new TwinChains(first);
      write(chains, 0, HEAVY);
      write(chains, 1, LOOPS);
      chains.upgrade(second, { tested: loadSandboxedCopy(second, {}) });
      expect(runToFailure(chains)).toMatch(/^TOO_MANY_STEPS.*entry \["a",1\] of items/);
      write(chains, 0, LOOPS);
      for (const place of [0, 1]) write(chains, place, 1);
      chains.upgrade(second, { tested: { ...loadSandboxedCopy(second, {}), code: "ab".repeat(32) } });
      expect([chains.migration?.failure, chains.runPiece()]).toEqual([undefined, true]);
    },
  );

  it("leaves the old version in force if setUp throws", () => {
    const chains = new TwinChains(first);
    chains.upgrade(first.nextVersion(secondParts, corrected).setUp(() => fail("NO", "not yet")));
    expect(runToFailure(chains)).toContain("setUp of version 2");
    write(chains, 1, 33);
  });
});

describe.each(["building", "converting"] as const)("code that comes while %s", { tags: ["slow"] }, (phase) => {
  it("finishes everything in one step if it has a generator", () => {
    const chains = reachPhase(phase);
    write(chains, 400, 1);
    chains.upgrade(
      second.nextVersion({}, function* ({ items, marks }) {
        marks.set(
          "sum",
          [...items.values()].reduce((sum, { amount }) => sum + amount, 0),
        );
        yield;
      }),
    );
    expect(chains.migration).toBeUndefined();
    chains.finish(3);
  });

  it("lets the migration go on if its own version is skipped", () => {
    const chains = reachPhase(phase);
    chains.upgrade(second.nextVersion({}, () => fail("NO", "a faulty generator")));
    expect(chains.tested.errors).toEqual(["a faulty generator"]);
    write(chains, 400, 1);
    chains.finish(2);
  });

  it("finishes everything in one step if it cannot run calls", () => {
    const chains = reachPhase(phase);
    chains.upgrade(third, { hasCalls: false });
    expect(chains.version).toBe(3);
    chains.compare((chain) => chain.dump());
  });
});

it.each([
  { remedy: "propose code that has its migration", load: () => first.nextVersion(secondParts) },
  { remedy: "pack the application with a release after 0.4.0", load: () => hostile('() => "+true"', 2) },
])("keeps unfit code from half-converted entries, and says: $remedy", { tags: ["slow"] }, ({ remedy, load }) => {
  const chains = reachPhase("converting");
  chains.upgrade(load());
  expect(chains.tested.errors[0]).toContain(remedy);
  expect(chains.tested.submit({ raise: 1 })).toContain("MIGRATION_MISSING");
  expect(chains.tested.ask("entries", {})).toBe("TransactionFailed");
  chains.runPiece();
  chains.upgrade(second);
  chains.finish(2);
});
