import { existsSync } from "node:fs";
import { expect, it } from "vitest";
import { computeCpuTimes } from "../../tools/bench/cpuBreakdown.ts";

const node = (id, functionName, url = "", children = []) => ({
  id,
  callFrame: { functionName, url, scriptId: "0", lineNumber: 0, columnNumber: 0 },
  children,
});

it("A profile's time counts for the file that asked for it, and idle time for nobody", () => {
  const profile = {
    nodes: [
      node(1, "(root)", "", [2, 3, 4, 5]),
      node(2, "(idle)"),
      node(3, "(garbage collector)"),
      node(4, "onread", "node:net", [6]),
      node(5, "step", "file:///app/dist/consensus/replica/replica.js", [7, 8]),
      node(6, "received", "file:///app/dist/net/link/layer.js"),
      node(7, "concatBytes", "file:///app/dist/base/bytes.js"),
      node(8, "sha256", "file:///app/dist/base/hash.js", [9]),
      node(9, "hash", "node:internal/crypto/hash"),
    ],
    startTime: 0,
    endTime: 100,
    samples: [2, 3, 4, 5, 6, 7, 8, 9],
    timeDeltas: [1000, 2, 4, 8, 16, 32, 64, 128],
  };
  // The thread had the CPU for half of the time that passed.
  const times = computeCpuTimes({ profile, mainThreadUs: (2 + 4 + 8 + 16 + 32 + 64 + 128) / 2 });
  expect(times).toMatchObject({
    garbage: 1,
    runtime: 2,
    consensus: 4 + 16,
    link: 8,
    crypto: 32 + 64,
    chain: 0,
    threads: 0,
  });
});

it.each([
  "base/hash.ts",
  "chain/block/signing.ts",
  "src/system/signatureThreadPool.ts",
  "src/system/ed25519Libraries.ts",
  "node_modules/sodium-native/index.js",
])("Time in %s counts for hashes and signatures", (path) => {
  expect(existsSync(new URL(`../../${path}`, import.meta.url))).toBe(true);
  const nodes = [node(1, "work", `file:///app/${path}`)];
  const profile = { nodes, startTime: 0, endTime: 1, samples: [1], timeDeltas: [1] };
  expect(computeCpuTimes({ profile, mainThreadUs: 1 }).crypto).toBe(1);
});
