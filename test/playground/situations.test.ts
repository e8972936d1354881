/** Examples of the playground: each run shows what the two sentences of its example say, under each engine. */
import { describe, expect, it } from "vitest";
import type { EngineName } from "../../chain/genesis.ts";
import { readDescription, writeDescription } from "../../tools/playground/run/runDescription.ts";
import { PlaygroundRun } from "../../tools/playground/run/playgroundRun.ts";
import { SITUATIONS } from "../../tools/playground/run/examples.ts";
import type { BlockView, EventView, NodeView, View } from "../../tools/playground/run/runView.ts";

/** A run that is observed at several times. */
class Shown {
  readonly #run: PlaygroundRun;
  readonly events: EventView[] = [];
  constructor(text: string) {
    const read = readDescription(text);
    if (!read.ok) throw new Error(read.error);
    expect(writeDescription(read.value)).toBe(text);
    this.#run = new PlaygroundRun(read.value);
  }
  at(ms: number): View {
    this.#run.runUntil(ms);
    const view = this.#run.buildView();
    this.events.push(...view.events);
    expect(view.violation).toBeUndefined();
    return view;
  }
  end(): View {
    return this.at(Infinity);
  }
}

const leaderOf = ({ nodes }: View): NodeView => nodes.find(({ role }) => role === "leader") as NodeView;
const blockAt = ({ blocks }: View, height: number): BlockView[] => blocks.filter((block) => block.height === height);
const committed = ({ nodes }: View): number[] => nodes.map(({ irreversible }) => irreversible.height);

/** Checks of each example. `run` is at its start. */
const SHOWS: Record<string, (run: Shown, engine: EngineName) => void> = {
  normal: (run) => {
    const before = run.at(990);
    const action = run.at(1_000).events.at(-1)?.text;
    expect(action).toMatch(/^A transaction is submitted at/);
    expect(action).not.toContain(`at ${leaderOf(before).name}`);
    const [block] = blockAt(run.end(), 2) as [BlockView];
    expect(block).toMatchObject({ producer: leaderOf(before).index, transactions: 1 });
    expect(block.irreversibleAt).toHaveLength(before.nodes.length);
  },
  "follower-dies": (run) => {
    const leader = leaderOf(run.at(900)).index;
    const without = run.at(1_990);
    const down = without.nodes.find(({ isUp }) => !isUp) as NodeView;
    expect(down.index).not.toBe(leader);
    expect(blockAt(without, 2)[0]?.heldBy).toHaveLength(without.nodes.length - 1);
    expect(committed(without)[leader]).toBe(2);
    expect(run.end().nodes[down.index]?.irreversible.height).toBe(2);
  },
  "leader-dies": (run) => {
    const before = leaderOf(run.at(990));
    const after = run.end();
    expect(after.nodes[before.index]?.isUp).toBe(false);
    expect(leaderOf(after).view).toBeGreaterThan(before.view);
    expect(
      after.blocks.filter(({ transactions }) => transactions > 0).map(({ irreversibleAt }) => irreversibleAt),
    ).toEqual([after.nodes.filter(({ isUp }) => isUp).map(({ index }) => index)]);
  },
  "catch-up": (run) => {
    const away = run.at(2_490);
    const last = away.nodes.at(-1) as NodeView;
    expect(last).toMatchObject({ isUp: false, isProducer: false });
    expect(committed(away)[0]).toBe(last.irreversible.height + 4);
    expect(new Set(committed(run.end())).size).toBe(1);
  },
  idle: (run) => {
    const { height } = leaderOf(run.at(1_000)).head;
    const kinds = new Set<string>();
    for (let ms = 1_000; ms < 5_000; ms += 7)
      for (const message of run.at(ms).messages) if (!message.isRoutine) kinds.add(message.kind);
    expect([...kinds].filter((kind) => kind !== "hello")).toEqual([]);
    expect(leaderOf(run.end()).head.height).toBe(height);
  },
  "cut-off-leader": (run, engine) => {
    const old = leaderOf(run.at(900)).index;
    const apart = run.at({ raft: 1_410, vsr: 2_090, bft: 4_290 }[engine]);
    const own = blockAt(apart, 2).find(({ producer }) => producer === old);
    expect(own?.heldBy).toEqual([old]);
    expect(
      leaderOf({ ...apart, nodes: apart.nodes.filter(({ index }) => index !== old) }).irreversible.height,
    ).toBeGreaterThan(1);
    const after = run.end();
    expect(blockAt(after, 2).find(({ id }) => id === own?.id)?.irreversibleAt).toEqual([]);
    expect(new Set(after.nodes.map(({ head }) => head.id)).size).toBe(1);
  },
  "no-majority": (run) => {
    const alone = run.at(2_990);
    expect(alone.nodes.filter(({ isUp }) => isUp)).toHaveLength(1);
    expect(Math.max(...committed(alone))).toBe(1);
    const after = run.end();
    expect(after.nodes.filter(({ isUp }) => isUp)).toHaveLength(2);
    expect(after.blocks.find(({ transactions }) => transactions > 0)?.irreversibleAt).toHaveLength(2);
  },
  "split-vote": (run) => {
    const split = run.at(1_150);
    expect(split.nodes.filter(({ role }) => role === "candidate").length).toBeGreaterThan(1);
    expect(new Set(split.nodes.filter(({ isUp }) => isUp).map(({ view }) => view))).toEqual(new Set([2]));
    expect(leaderOf(split)).toBeUndefined();
    expect(leaderOf(run.end()).view).toBe(3);
  },
  "figure-8": (run) => {
    const spread = run.at(2_190);
    const old = blockAt(spread, 2).find(({ view }) => view === 1) as BlockView;
    expect(old.heldBy).toHaveLength(4);
    expect(old.irreversibleAt).toEqual([]);
    const after = blockAt(run.end(), 2);
    expect(after.find(({ id }) => id === old.id)?.irreversibleAt).toEqual([]);
    expect(after.find(({ view }) => view === 2)?.irreversibleAt).toHaveLength(3);
  },
  "joint-consensus": (run) => {
    const producers = ({ nodes }: View): number[] =>
      nodes.filter(({ isProducer }) => isProducer).map(({ index }) => index);
    const before = producers(run.at(990));
    const after = run.end();
    expect(producers(after)).toHaveLength(before.length);
    expect(producers(after).filter((index) => !before.includes(index))).toHaveLength(2);
    const texts = run.events.map(({ text }) => text);
    const [begun, changed] = ["a change of the producer set has begun", "the producer set has changed"].map((what) =>
      texts.findIndex((text) => text.endsWith(what)),
    ) as [number, number];
    expect(begun).toBeGreaterThan(0);
    expect(changed).toBeGreaterThan(begun);
    expect(after.blocks.at(-1)?.transactions).toBe(1);
  },
  "other-engine": (run) => {
    const before = run.at(1_490);
    expect(before.nodes.map(({ engine }) => engine)).toEqual(Array(4).fill("raft"));
    expect(before.sets).toEqual([[0, 1, 2]]);
    const after = run.end();
    expect(after.nodes.map(({ engine }) => engine)).toEqual(Array(4).fill("bft"));
    expect([after.sets, after.engines]).toEqual([[[0, 1, 2, 3]], ["bft"]]);
    // The chain has the blocks of both, with the proposal and its confirmation.
    expect(after.blocks.filter(({ transactions }) => transactions > 0).map(({ height }) => height)).toHaveLength(4);
    expect(new Set(committed(after)).size).toBe(1);
  },
  "lost-disk": (run) => {
    expect(run.at(1_990).nodes[0]).toMatchObject({ role: "down", promises: [], head: { height: 0 } });
    expect(run.at(2_200).nodes[0]?.role).toBe("recovering");
    const after = run.end();
    expect(after.nodes[0]).toMatchObject({ role: "follower", irreversible: { height: 3 } });
    expect(run.events.map(({ text }) => text)).toContainEqual(
      expect.stringContaining("the others told what it may have promised"),
    );
  },
  "liar-caught": (run) => {
    const byzantine = leaderOf(run.at(890)).index;
    const proven = run.at(1_190);
    expect(blockAt(proven, 2).map(({ producer }) => producer)).toEqual([byzantine, byzantine]);
    for (const { index, accuses } of proven.nodes) if (index !== byzantine) expect(accuses).toEqual([byzantine]);
    const [first, second] = proven.contradiction?.ids ?? [];
    expect(new Set([first, second])).toEqual(new Set(blockAt(proven, 2).map(({ id }) => id)));
    const after = run.end();
    expect(after.sets).toEqual([[0, 2, 3, 4]]);
    expect(leaderOf(after).index).not.toBe(byzantine);
  },
  "old-keys": (run) => {
    const before = run.at(6_150);
    expect(before.sets).toEqual([[1, 2, 3, 4]]);
    const first = blockAt(before, 1);
    const after = run.end();
    expect(run.events.map(({ text }) => text)).toContainEqual(
      expect.stringContaining("former producers have signed a block that is not in the chain"),
    );
    expect(blockAt(after, 1)).toEqual(first);
    expect(Math.min(...committed(after))).toBeGreaterThan(Math.max(...committed(before)));
  },
};

describe.each(SITUATIONS)("$title", ({ name, text, runs }) => {
  it.each(Object.entries(runs))("The run under %s shows what the text says", (engine, run) => {
    expect(text.match(/[.](?= |$)/g)).toHaveLength(2);
    SHOWS[name]?.(new Shown(run), engine as EngineName);
    expect(SHOWS).toHaveProperty([name]);
  });
});
