import { expect, it } from "vitest";
import { LeafCache, UNLOADED_LEAF } from "../../../../chain/state/tree/leafCache.ts";

const hashOf = (n: number): string => String.fromCharCode(n >> 8, n & 0xff).repeat(16);

/** Adds a leaf with two entries. @returns its place and its hash */
function add(leaves: LeafCache, n: number): { place: number; readonly hash: string } {
  const place = leaves.add([`key ${n}`, `key ${n}.`], [hashOf(n), hashOf(n + 1)], 2);
  return { place, hash: leaves.hash(place) };
}

it("Leaves that are used stay when others fill the memory, which has a limit", () => {
  const leaves = new LeafCache(100_000);
  const [used, unused] = [add(leaves, 1), add(leaves, 2)];
  for (let n = 3; n < 10_000; n++) {
    add(leaves, n);
    if (n % 10 === 0) used.place = leaves.find(used.place, used.hash, 0);
    leaves.trim(Number.POSITIVE_INFINITY);
    expect(leaves.bytes).toBeLessThanOrEqual(100_000);
  }
  expect(leaves.readEntries(used.place)).toMatchObject({ keys: ["key 1", "key 1."], hashes: [hashOf(1), hashOf(2)] });
  expect(leaves.find(unused.place, unused.hash, 0)).toBe(UNLOADED_LEAF);
});

it("A leaf that has changed is not taken for the earlier one", () => {
  const leaves = new LeafCache();
  const { place, hash } = add(leaves, 1);
  expect(leaves.find(place, `before${hash}`, 6)).toBe(place);
  expect(leaves.set(place, "key 1.", hashOf(7), 4)).toBe(place);
  const changed = leaves.hash(place);
  expect(changed).not.toBe(hash);
  expect([leaves.find(place, hash, 0), leaves.find(place, changed, 0)]).toEqual([UNLOADED_LEAF, place]);
  expect(leaves.hash(leaves.add(["key 1", "key 1."], [hashOf(1), hashOf(7)], 2))).toBe(changed);
});

it("Leaves of a small state take little memory, however often they change", () => {
  const leaves = new LeafCache(1024 * 1024 * 1024);
  const keys = ["key".repeat(1_000)];
  for (let i = 0; i < 10_000; i++) leaves.add(keys, ["h".repeat(32)], 1);
  expect(leaves.bytes).toBeGreaterThan(20_000_000);
  leaves.trim(1_000);
  expect(leaves.bytes).toBeLessThan(17_000_000);
});

it("A leaf that grows among other leaves moves only a few times, and leaves its neighbours whole", () => {
  const leaves = new LeafCache();
  let { place } = add(leaves, 1);
  const places = new Set<number>();
  const others = Array.from({ length: 30 }, (_, i) => {
    const other = add(leaves, 100 + i);
    places.add((place = leaves.set(place, `key 1.${i}`, hashOf(i), 0)));
    return other;
  });
  expect(places.size).toBeLessThanOrEqual(7);
  expect(leaves.countEntries(place)).toBe(32);
  for (const other of others) expect(leaves.hash(other.place)).toBe(other.hash);
});
