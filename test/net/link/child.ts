// Process with one link node: node child.ts SEED TARGET LIMITS. It prints "up" at its first link, and runs until it is
// killed or its standard input ends.

import { initOf, startNode } from "./nodes.ts";

const [seed, target, limits] = process.argv.slice(2);
const node = await startNode({
  seed: Number(seed),
  // Start nonces are counted from 1 in each process. This nonce must differ from those of the test's own nodes.
  init: initOf({ name: "child", startNonce: "f".repeat(8) + process.pid.toString(16).padStart(8, "0") }),
  limits: JSON.parse(limits ?? "{}"),
});
if (target !== undefined) node.links.setDialTarget(target);
process.stdin.resume().once("end", () => process.exit(0));
await node.seen.first("up");
process.stdout.write("up\n");
