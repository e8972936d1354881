/** `cairn producers propose` does not remove an organisation's node and leave its accounts by oversight. */
// @module-tag release
import { join } from "node:path";
import { expect, test } from "vitest";
import { answerOfBuilt, runBuilt } from "../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { REPOSITORY } from "../installed/user.ts";
import { start } from "./applications/builtNode.ts";

test("A removal is refused while an organisation of the producer's name has accounts, even with --force", async () => {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  const cairn = (line: string) => runBuilt(line.split(" "), root);
  const names = ["north", "east"];
  await runBuilt(["pack", "--out", join(root, "registry.cairn")], join(REPOSITORY, "examples/registry"));
  for (const [index, name] of names.entries())
    await cairn(`member ${name} --address 127.0.0.1:${port + 10 * index} --admin ${name}-ann --admin ${name}-bob`);
  await cairn(
    "found north/north.member.json east/east.member.json --name pair --engine raft --application registry.cairn",
  );
  for (const name of names) await cairn(`join ${name} genesis.json --yes`);
  const [{ url }] = [await start(join(root, "north")), await start(join(root, "east"))];
  await cairn(`wait --until votes --url ${url}`);

  const remove = "producers propose north --remove east --force";
  expect(await answerOfBuilt(remove.split(" "), root)).toMatchObject({
    status: 1,
    err: expect.stringContaining(`cairn call removeOrganisation '{"name":"east"}'`),
  });
  expect(await cairn(`${remove} --keep-accounts`)).toContain("1 of 2 approvals");
});
