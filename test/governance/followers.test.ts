/** A program admits and revokes followers in the directory of a stopped producer, without the command line. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { admitFollower, listFollowers, revokeFollower } from "../../src/governance/followers.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { fillNode } from "../node/filledNode.ts";

async function stoppedProducer() {
  const dir = join(scratchDirectory(), "node");
  await fillNode(dir, 1);
  return dir;
}

test("An admitted follower is listed until it is revoked by its name", async () => {
  const dir = await stoppedProducer();
  const follower = { key: generateNodeKey().publicKey, name: "ann" };
  expect(await admitFollower(dir, follower)).toMatchObject({ ...follower, admitted: true, inForce: false });
  expect(listFollowers(dir).followers).toMatchObject([follower]);
  expect(await revokeFollower(dir, "ann")).toMatchObject({ ...follower, admitted: false });
  expect(listFollowers(dir).followers).toEqual([]);
});

test("A failed admission says whether it was refused, was invalid, or found no directory", async () => {
  const dir = await stoppedProducer();
  const admit = (name: string, at = dir) => admitFollower(at, { key: generateNodeKey().publicKey, name });
  await admit("ann");
  await expect(admit("ann")).rejects.toMatchObject({ kind: "refused" });
  await expect(admit("a\nb")).rejects.toMatchObject({ kind: "invalid" });
  await expect(admit("bob", join(dir, "missing"))).rejects.toMatchObject({ kind: "unavailable" });
});
