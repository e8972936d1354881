/** The sizes that follow from `node.memoryMegabytes`, in the launcher and in the node. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { chooseMemoryFlags } from "../../bin/memoryFlags.js";
import { hashEntry, LeafCache } from "../../chain/state/tree/leafCache.ts";
import { loadConfig } from "../../src/directory/config.ts";
import { MemoryMonitor } from "../../src/node/health/memoryMonitor.ts";
import { openWriter } from "../../src/storage/connection.ts";
import * as budget from "../../src/system/memoryBudget.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const MIB = 2 ** 20;

afterEach(() => {
  vi.restoreAllMocks();
  budget.setMemoryBudget();
});

test.each([
  { setting: 256, container: 0, sizes: [8, 4, 1, 4, 30, 1] },
  { setting: 512, container: 0, sizes: [16, 8, 2, 8, 50, 2] },
  { setting: 1024, container: 0, sizes: [32, 16, 4, 16, 100, 8] },
  { setting: 1024, container: 512, sizes: [12, 6, 1, 4, 30, 1] },
])("Caches and flags follow a setting of $setting and a container of $container", ({ setting, container, sizes }) => {
  vi.spyOn(process, "constrainedMemory").mockReturnValue(container * MIB);
  budget.setMemoryBudget(setting);
  const file = join(scratchDirectory(), "pages.db");
  const connection = openWriter(file, { durable: false, pageBytes: 4_096, cacheBytes: 16 * MIB });
  const pages = -Number(connection.pragma("cache_size", { simple: true })) / 1024;
  connection.close();
  const { young, old, arenas } = chooseMemoryFlags(["--set", `node.memoryMegabytes=${setting}`], {});
  const flags = [young, old, arenas].map((flag) => Number(flag.split("=").at(-1)));
  expect([budget.computeLeafCacheBytes() / MIB, pages, budget.countAffordableReaders(), ...flags]).toEqual(sizes);
});

test.each([
  "[node]\n# memoryMegabytes = 256\nmemoryMegabytes = 1_024 # more\r\n",
  'node = { name = "a", "memoryMegabytes"=0x400 }',
  Buffer.from("\ufeffnode.memoryMegabytes = 1024", "utf16le"),
])("The launcher reads file %# as the node does, below environment and flags", (text) => {
  const dir = scratchDirectory();
  writeFileSync(join(dir, "config.toml"), text);
  expect(loadConfig(dir).value.config.memoryMegabytes).toBe(1024);
  const environment = { CAIRN_NODE_MEMORY_MEGABYTES: "256" };
  expect(chooseMemoryFlags(["--log-level", "warn", dir], {}).arenas).toBe("8");
  expect(chooseMemoryFlags([dir], environment).arenas).toBe("1");
  expect(chooseMemoryFlags([dir, "--set=node.memoryMegabytes=600"], environment).arenas).toBe("2");
});

test("The nodes of a devnet get the launcher's default flags", () => {
  const { young, old } = chooseMemoryFlags([], {});
  expect([young, old]).toEqual(budget.HEAP_FLAGS);
});

test("Memory is reported after a whole minute above the setting", () => {
  const monitor = new MemoryMonitor();
  const rss = vi.spyOn(process.memoryUsage, "rss");
  const reported = [513, 513, 512, 513, 513, 513, 512].map((megabytes, index) => {
    rss.mockReturnValue(megabytes * MIB);
    return monitor.findExcess(30_000 * index) !== undefined;
  });
  expect(reported).toEqual([false, false, false, false, false, true, false]);
});

test("The leaf cache borrows unused memory only after misses, and gives it back", () => {
  const leaves = new LeafCache(MIB, budget.measureRoomForCache);
  const [key, value] = ["k".repeat(50_000), new Uint8Array(1)];
  const hash = hashEntry(key, value);
  const repeat = (otherMegabytes: number, use: () => void): number => {
    vi.spyOn(process.memoryUsage, "rss").mockImplementation(() => otherMegabytes * MIB + leaves.bytes);
    for (let turn = 0; turn < 200; turn++) {
      use();
      leaves.trim(1_000_000);
    }
    return Math.round(leaves.bytes / MIB);
  };
  const append = () => leaves.add([key], [hash], 0);
  const miss = () => leaves.loadLeafFromState(hash, key, undefined, () => [{ key, value }]);
  const hit = () => undefined;
  const sizes = [repeat(100, append), repeat(337, miss), repeat(400, miss), repeat(337, miss), repeat(400, hit)];
  expect(sizes).toEqual([1, 4, 1, 4, 1]);
});

test("The memory of evicted leaves is free at once, so that the cache gives back only what the process lacks", () => {
  const leaves = new LeafCache();
  for (let count = 0; count < 100; count++) leaves.add(["k".repeat(100_000)], ["h".repeat(32)], 0);
  const [{ bytes }, before] = [leaves, process.memoryUsage().arrayBuffers];
  leaves.clear();
  expect(before - process.memoryUsage().arrayBuffers).toBeGreaterThan(0.9 * bytes);
});
