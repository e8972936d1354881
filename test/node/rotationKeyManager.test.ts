/** A node deletes a former key only when no fork and no restart can need it. */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { getFormerKeyPath } from "../../src/directory/rotationKey.ts";
import { RotationKeyManager } from "../../src/node/rotationKeyManager.ts";
import { SILENT } from "../../src/system/logging.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const [key, former] = [generateNodeKey(), generateNodeKey()];
const [NEW, OLD, OTHER] = [key.publicKey, former.publicKey, generateNodeKey().publicKey];

const makeSets = (current: string[], next?: string[]) => ({
  hash: JSON.stringify([current, next]),
  current: { producers: current },
  next: next && { configuration: { producers: next } },
});

test.each([
  ["the change is final and stored", makeSets([NEW, OTHER]), 10, false],
  ["the disk does not know yet that the change is final", makeSets([NEW, OTHER]), 9, true],
  ["the change has not begun", makeSets([OLD, OTHER]), 10, true],
  ["the change is under way", makeSets([OLD, OTHER], [NEW, OTHER]), 10, true],
  ["both keys are producers", makeSets([OLD, NEW]), 10, true],
  ["the node's chain ends before either key became a producer", makeSets([OTHER]), 10, true],
])("A former key is deleted exactly when it is safe: %s", (_, sets, stored, stays) => {
  const dir = scratchDirectory();
  writeFileSync(getFormerKeyPath(dir, former), "");
  writeFileSync(join(dir, "next.key"), "");
  new RotationKeyManager({ dir, key, log: SILENT }).deleteUnneededKeys(
    { irreversible: { sets, setsAfter: sets, height: 10 } } as never,
    { readMeta: () => ({ irreversible: { height: stored } }) } as never,
  );
  expect(readdirSync(dir)).toEqual([...(stays ? [`former-${OLD.slice(0, 12)}.key`] : []), "next.key"]);
});
