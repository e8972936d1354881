import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { Node, type NodeHost } from "../../src/node/node.ts";
import { collectGarbage } from "../fixtures/garbage.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { fillNode, startIn } from "./filledNode.ts";

test("A node that restarts within its process frees the stopped nodes, also under a lasting subscription", async () => {
  const dir = join(scratchDirectory(), "node");
  await fillNode(dir, 1);
  const open = vi.spyOn(Node, "open");
  const running = await startIn(dir);
  const replicas: WeakRef<object>[] = [];
  // The call has a frame of its own, because the test's frame would keep the first node's method.
  const unsubscribe = (() => running.api.onIrreversible(() => undefined))();
  try {
    const host: NodeHost = open.mock.calls[0]![1];
    for (let turn = 0; turn < 2; turn++) {
      replicas.push(new WeakRef((open.mock.settledResults[0]!.value as Node).replica));
      open.mockClear();
      host.restart();
      await expect.poll(() => open.mock.settledResults[0]?.type).toBe("fulfilled");
    }
    const listAlive = async (): Promise<boolean[]> => {
      await collectGarbage();
      return replicas.map((replica) => replica.deref() !== undefined);
    };
    await expect.poll(listAlive, { interval: 500 }).toEqual([false, false]);
  } finally {
    open.mockRestore();
    unsubscribe();
    await running.stop();
  }
});
