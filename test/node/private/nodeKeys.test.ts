import { expect, test } from "vitest";
import { generateNodeKey, writeNodeKey } from "../../../src/directory/keys.ts";
import { SILENT } from "../../../src/index.ts";
import { RotationKeyManager } from "../../../src/node/rotationKeyManager.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

test("A producer gives up its old key only when more producers refuse it than may be Byzantine, and its rotation is approved [K2]", () => {
  const [dir, key, next] = [scratchDirectory(), generateNodeKey(), generateNodeKey()];
  writeNodeKey(`${dir}/next.key`, next);
  const current = [key.publicKey, "a", "b", "c"];
  const chain = (waiting?: object) =>
    ({
      getRole: (peer: string) => (current.includes(peer) ? "producer" : "follower"),
      buildProducerSetView: () => ({ engine: "bft", waiting }),
      sets: { current: { producers: current } },
    }) as never;
  const approved = chain({ producers: [{ key: next.publicKey }] });
  const keys = new RotationKeyManager({ dir, key, log: SILENT });
  expect(["a", "a", "follower"].map((peer) => keys.recordAndCheckLockout(peer, false, approved))).toEqual([
    false,
    false,
    false,
  ]);
  keys.recordAndCheckLockout("a", true, approved);
  expect(keys.recordAndCheckLockout("b", false, approved)).toBe(false);
  expect(keys.recordAndCheckLockout("c", false, chain())).toBe(false);
  expect(keys.recordAndCheckLockout("c", false, approved)).toBe(true);
});
