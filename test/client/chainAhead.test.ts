/** A client of a chain whose time is ahead of the client's clock, and may stand still. */
import { expect, test } from "vitest";
import { genesisRoute } from "../../src/api/chain.ts";
import { json, START, VirtualNodes } from "./virtual.ts";

const LIMIT_MS = 600_000;
const DAY_MS = 86_400_000;

/** Returns a client that has prepared one transaction, and has then been idle for longer than the chain's limit. */
async function idleAt(getTime: (now: number) => number) {
  const node = { isDown: false };
  const nodes = new VirtualNodes({
    a: ({ at }) => {
      const headers = {
        "cairn-chain": "a".repeat(64),
        "cairn-time": `${getTime(at)}`,
        "cairn-lifetime": `${LIMIT_MS}`,
      };
      return node.isDown
        ? "down"
        : json({ ...genesisRoute.example, application: { name: "notes", version: 1 } }, 200, headers);
    },
  });
  const client = nodes.client().for("notes");
  const prepare = async () => (await nodes.run(client.prepare({ add: {} }))).expiresAt;
  await prepare();
  nodes.time.now += 2 * LIMIT_MS;
  return { node, nodes, prepare };
}

test("An idle client chooses an expiry that a chain allows whose time stands still", async () => {
  const { prepare } = await idleAt(() => START + DAY_MS);
  expect(await prepare()).toBe(START + DAY_MS + LIMIT_MS / 2);
});

test("An idle client whose clock is right prepares without asking a node again", async () => {
  const { nodes, prepare } = await idleAt((now) => now);
  await prepare();
  expect(nodes.asked).toHaveLength(1);
});

test("An idle client whose clock is slow prepares while the nodes are down", async () => {
  const { node, nodes, prepare } = await idleAt((now) => now + DAY_MS);
  node.isDown = true;
  expect(await prepare()).toBe(nodes.time.now + DAY_MS + LIMIT_MS / 2);
});
