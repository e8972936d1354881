import { expect, onTestFinished, test } from "vitest";
import { DerivedStore } from "../../src/storage/derived/derivedStore.ts";
import { unpackChanges } from "../../src/storage/derived/derivedWritePacking.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

test("A store that was opened without any collection gives the changes of one that an upgrade adds", async () => {
  const events = { onStateApplied: () => undefined, onError: () => undefined };
  const store = await DerivedStore.open(scratchDirectory(), events, {
    chainId: "00".repeat(32),
    index: false,
    collections: [],
  });
  onTestFinished(() => store.close());
  store.apply({ height: 0, id: "00".repeat(32), changes: [], blocks: [] });
  store.addCollections(["notes"]);
  store.apply({ height: 1, id: "11".repeat(32), changes: [{ key: "notes\0a", value: Uint8Array.of(1) }], blocks: [] });
  await expect.poll(() => store.readAppliedHeight()).toBe(1);
  const page = await store.readChanges({ kind: "changes", above: 0 });
  expect(page && [...unpackChanges(page.changes)]).toHaveLength(1);
});
