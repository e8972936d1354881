import { expect, test } from "vitest";
import { toHex } from "../../../base/bytes.ts";
import { CODE_FEATURE, CodeExchange } from "../../../src/node/code/codeExchange.ts";
import { packedToy } from "./packedToy.ts";

const FILE = packedToy(1);

/** Nodes that are all linked, and whose frames arrive at once. A node named "old" lacks the feature. */
function linked(files: Readonly<Record<string, Uint8Array | undefined>>) {
  const clock = { now: 0 };
  const got: Record<string, string[]> = {};
  const sent: string[] = [];
  const names = Object.keys(files);
  const exchangeOf = (self: string): CodeExchange =>
    new CodeExchange({
      now: () => clock.now,
      links: () =>
        names
          .filter((key) => key !== self)
          .map((key) => ({ key, init: { features: key === "old" ? [] : [CODE_FEATURE] } }) as never),
      wanted: () => (files[self] === undefined && got[self] === undefined ? [FILE.code] : []),
      offered: () => files[self],
      received: (_, bytes) => void (got[self] ??= []).push(toHex(bytes)),
      send: (to, frame) => {
        sent.push(`${self}>${to}`);
        if (to !== "silent") nodes[to]?.receive(self, frame);
      },
    });
  const nodes: Record<string, CodeExchange> = Object.fromEntries(names.map((name) => [name, exchangeOf(name)]));
  return { clock, got, sent, nodes };
}

test("a node asks one neighbour after the other, and takes only the bytes that have the hash", () => {
  const { nodes, got, sent } = linked({
    me: undefined,
    old: FILE.bytes,
    empty: undefined,
    byzantine: packedToy(1, 9).bytes,
    honest: FILE.bytes,
  });
  nodes["me"]?.tick();
  expect(got).toEqual({ me: [toHex(FILE.bytes)] });
  expect(sent.filter((each) => each.startsWith("me"))).toEqual(["me>empty", "me>byzantine", "me>honest"]);
});

test("a silent neighbour holds a node up for a bounded time", () => {
  const { nodes, got, clock } = linked({ me: undefined, silent: FILE.bytes, honest: FILE.bytes });
  nodes["me"]?.tick();
  nodes["me"]?.tick();
  expect(got).toEqual({});
  clock.now = 15_000;
  nodes["me"]?.tick();
  expect(got["me"]).toHaveLength(1);
});

test("a file that was not asked for is dropped, and a neighbour gets one file in two seconds", () => {
  const sizes: number[] = [];
  const host = { now: () => 0, links: () => [], wanted: () => [], offered: () => FILE.bytes };
  const send = (_: string, frame: Uint8Array): void => void sizes.push(frame.length);
  const node = new CodeExchange({ ...host, send, received: () => expect.unreachable() });
  const head = (kind: number): Buffer => Buffer.concat([Uint8Array.of(0xfc, kind), Buffer.from(FILE.code, "hex")]);
  node.receive("peer", Buffer.concat([head(1), FILE.bytes]));
  for (const frame of [head(0), head(0), head(0).subarray(0, 9), head(7)]) node.receive("peer", frame);
  expect(sizes).toEqual([34 + FILE.bytes.length, 34]);
});

test("a node stores one file in a second, and a silent neighbour costs one timeout however many files are wanted", () => {
  const files = [1, 2, 3].map((mark) => packedToy(1, mark));
  const [clock, got] = [{ now: 0 }, new Set<string>()];
  const node: CodeExchange = new CodeExchange({
    now: () => clock.now,
    links: () => ["silent", "quick"].map((key) => ({ key, init: { features: [CODE_FEATURE] } }) as never),
    wanted: () => files.map(({ code }) => code).filter((code) => !got.has(code)),
    offered: () => undefined,
    received: (code) => void got.add(code),
    send: (to, frame) => {
      const file = files.find(({ code }) => code === toHex(frame.subarray(2)));
      if (to === "quick") node.receive(to, Buffer.concat([Uint8Array.of(0xfc, 1), frame.subarray(2), file!.bytes]));
    },
  });
  const storedAt = (now: number): number => {
    clock.now = now;
    node.tick();
    return got.size;
  };
  expect([0, 15_000, 16_000, 17_000].map(storedAt)).toEqual([0, 1, 2, 3]);
});
