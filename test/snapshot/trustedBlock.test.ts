import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { resolveConfig } from "../../src/directory/config.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { fillNode, startIn } from "../node/filledNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = join(scratchDirectory(), "node");

it("a node whose chain has another block than the one that its operator trusts does not start", async () => {
  const other = "ab".repeat(32);
  await fillNode(dir, 5, { "p2p.listen": "127.0.0.1:0", "node.trustedBlock": `3:${other}` });
  await expect(startIn(dir)).rejects.toThrow("this node is not on the chain that you trust");
  const chain = ChainReader.open(dir);
  const id = chain.readIdAt(3)!;
  chain.close();
  const file = join(dir, "config.toml");
  writeFileSync(file, readFileSync(file, "utf8").replace(other, id));
  const node = await startIn(dir);
  await node.stop();
});

it.each(["12", `12:${"a".repeat(63)}`, `-1:${"ab".repeat(32)}`, `1 2:${"ab".repeat(32)}`])(
  "%s names no block",
  (text) => {
    const read = resolveConfig(`[node]\ntrustedBlock = "${text}"`, "config.toml", {});
    expect(read).toMatchObject({ ok: false, error: { problems: [expect.stringContaining("must be HEIGHT:ID")] } });
  },
);
