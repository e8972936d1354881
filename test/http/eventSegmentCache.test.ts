import { expect, test } from "vitest";
import type { BlockView } from "../../src/node/reads/types.ts";
import { CHUNK_BYTES } from "../../src/directory/httpLimits.ts";
import { EventSegmentCache, type SegmentText } from "../../src/http/eventSegmentCache.ts";
import { EventLoopThrottle } from "../../src/http/guards/eventLoopThrottle.ts";
import { FakeNode } from "./fakeNode.ts";

const node = new FakeNode();
for (let i = 0; i < 200; i++) node.add();

function reader() {
  const self = { isCutOff: false, disconnect: () => void (self.isCutOff = true) };
  return self;
}

interface Given {
  readonly maxBytes?: number;
  readonly keptBytes?: number;
  readonly last?: number;
  /** Length of each event, which is written in two pieces. */
  readonly bytes?: number;
}

function cacheOf({ maxBytes = 1e9, keptBytes = 0, last = 200, bytes = CHUNK_BYTES }: Given) {
  const written: string[] = [];
  const state = { last, damaged: 0 };
  const cache = new EventSegmentCache(
    { maxBytes, keptBytes },
    {
      getLastHeight: () => state.last,
      readBlock: (height) => {
        if (height === state.damaged) throw new Error("damaged");
        return node.blocks(height, 1)[0] as BlockView;
      },
      *encodeEvent({ block }, topic) {
        const { height } = block.header;
        written.push(`${height}${topic ?? ""}`);
        if (topic !== undefined && height % 60 !== 0) return;
        yield Buffer.alloc(bytes / 2, `${height} `);
        yield Buffer.alloc(bytes / 2, "-");
      },
    },
    new EventLoopThrottle(16),
  );
  return { cache, written, state };
}

const lengthOf = ({ pieces }: SegmentText) => pieces.reduce((sum, { length }) => sum + length, 0);

test("The stream cache serializes a segment once for all streams that need it", async () => {
  const { cache, written } = cacheOf({});
  const texts = await Promise.all(Array.from({ length: 5 }, () => cache.acquire(7, undefined, reader())));
  expect(new Set(texts).size).toBe(1);
  expect(texts[0]).toMatchObject({ end: 8 });
  await cache.acquire(7, "a", reader());
  expect(written.filter((each) => each.startsWith("7"))).toEqual(["7", "7a"]);
});

test("Short events share a cached segment, up to the size of a write or to the last block", async () => {
  const { cache, state } = cacheOf({ bytes: CHUNK_BYTES / 4, last: 6 });
  const first = await cache.acquire(1, undefined, reader());
  expect([first.end, first.pieces.length, lengthOf(first)]).toEqual([5, 1, CHUNK_BYTES]);
  expect(await cache.acquire(5, undefined, reader())).toMatchObject({ end: 7 });
  state.last = 8;
  expect(await cache.acquire(7, undefined, reader())).toMatchObject({ end: 9 });
});

test("A segment for a topic ends after 50 blocks, so that its events do not wait for long", async () => {
  const { cache } = cacheOf({ bytes: 10 });
  const texts = [await cache.acquire(1, "a", reader()), await cache.acquire(51, "a", reader())];
  expect(texts.map((text) => [text.end, lengthOf(text)])).toEqual([
    [51, 0],
    [101, 10],
  ]);
});

test("The stream cache keeps a segment without readers while there is room", async () => {
  const { cache, written } = cacheOf({ keptBytes: 2.5 * CHUNK_BYTES });
  const tell = async (height: number) => {
    const self = reader();
    await cache.acquire(height, undefined, self);
    cache.release(height, undefined, self);
  };
  for (const height of [1, 2, 2, 1, 3, 2, 1]) await tell(height);
  expect(written).toEqual(["1", "2", "3", "1"]);
  expect(cache.bytes).toBeLessThan(2.5 * CHUNK_BYTES);
});

test("Above its bound, the stream cache drops the oldest segments and disconnects their readers", async () => {
  const { cache } = cacheOf({ maxBytes: 2.5 * CHUNK_BYTES });
  const [slow, alsoSlow, middle, fast] = [reader(), reader(), reader(), reader()];
  await Promise.all([slow, alsoSlow].map((each) => cache.acquire(1, undefined, each)));
  await cache.acquire(2, undefined, middle);
  expect(slow.isCutOff).toBe(false);
  await cache.acquire(3, undefined, fast);
  expect([slow, alsoSlow, middle, fast].map(({ isCutOff }) => isCutOff)).toEqual([true, true, false, false]);
  const { bytes } = cache;
  expect(bytes).toBeLessThan(2.5 * CHUNK_BYTES);
  cache.release(1, undefined, slow); // a stream that is cut off does this, too
  expect(cache.bytes).toBe(bytes);
  cache.release(2, undefined, middle);
  cache.release(3, undefined, fast);
  expect(cache.bytes).toBe(0);
});

test("A segment that the stream cache drops while serializing it is abandoned, and its memory is freed", async () => {
  const { cache, written } = cacheOf({ maxBytes: CHUNK_BYTES, bytes: 2 * CHUNK_BYTES });
  const alone = reader();
  await cache.acquire(2, undefined, reader());
  const { bytes } = cache;
  expect(await cache.acquire(1, undefined, alone)).toMatchObject({ pieces: [] });
  expect([alone.isCutOff, cache.bytes, written]).toEqual([true, bytes, ["2", "1"]]);
  const none = cacheOf({ maxBytes: 0 });
  none.state.damaged = 1;
  await expect(none.cache.acquire(1, undefined, alone)).rejects.toThrow("damaged");
  expect(none.cache.bytes).toBe(0);
});

test("An unreadable block ends the segment before it, and readers of its own segment get an error", async () => {
  const { cache, state } = cacheOf({ bytes: 10 });
  state.damaged = 4;
  const self = reader();
  expect(await cache.acquire(1, undefined, self)).toMatchObject({ end: 4 });
  cache.release(1, undefined, self);
  await expect(cache.acquire(4, undefined, self)).rejects.toThrow("damaged");
  expect(cache.bytes).toBe(0);
  state.damaged = 0;
  expect(await cache.acquire(4, undefined, self)).toMatchObject({ end: 54 });
});

test("One block at a time may have more text than the bound of the stream cache", async () => {
  const { cache } = cacheOf({ maxBytes: CHUNK_BYTES, bytes: 4 * CHUNK_BYTES });
  const [first, second] = [reader(), reader()];
  expect(lengthOf(await cache.acquire(1, undefined, first))).toBe(4 * CHUNK_BYTES);
  await cache.acquire(2, undefined, second);
  expect([first.isCutOff, second.isCutOff]).toEqual([false, true]);
  cache.release(1, undefined, first);
  expect(lengthOf(await cache.acquire(2, undefined, reader()))).toBe(4 * CHUNK_BYTES);
});
