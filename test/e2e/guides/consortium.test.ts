/** The commands of docs/guides/consortium.md, taken from its text. Files move between folders only where it hands them over. */
import { copyFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import { reservePorts } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";
import { Guide } from "./guide.ts";
import { Organisations } from "./organisations.ts";

const NAMES = ["north", "south", "west", "east", "auditor", "outsider"];
const organisations = new Organisations(NAMES, await reservePorts());
const of = (name: string) => organisations.of(name);
symlinkSync(fileURLToPath(new URL("../../../examples/registry", import.meta.url)), join(of("north").dir, "registry"));

const guide = new Guide("consortium", organisations)
  .learn("ID", /producers approve ([0-9a-f]+) /)
  .learn("HASH", /^code +([0-9a-f]{64})/m)
  .learn("TRANSACTION", /^([0-9a-f]{64}) /m);

const suspend = (suspended: boolean) =>
  of("south").type(`cairn call suspend '{"id": "south/1", "suspended": ${suspended}}' --key ann`);

const step = story("Organisations found and govern a chain as the guide says");

step("Three organisations found a private BFT chain, and see the same fingerprint", async () => {
  let said = "";
  for (const heading of ["Create your keys", "Found the chain", "Join and start"]) said += await guide.follow(heading);
  const fingerprints = said.match(/^fingerprint .*/gm);
  expect(fingerprints).toEqual(Array.from({ length: 4 }, () => fingerprints?.[0]));
  expect(said).toMatch(/access +private/);
  expect(said).toMatch(/consensus +bft/);
  const bob = (await of("west").type("cairn keys show bob.key")).trim();
  expect(said).toMatch(new RegExp(`organisation +west: .*"bob":"${bob}"`));
  expect(said).toContain("send it, genesis.state and registry-1.cairn to every member");
});

step("A certificate is valid on another organisation's node, and an outsider checks its proof", async () => {
  const governing = { ...organisations.effort };
  const said = await guide.follow("Issue and verify a certificate");
  // Using the application is no part of the effort of governing.
  Object.assign(organisations.effort, governing);
  expect(said).toMatch(/"status": "valid"/);
  expect(said).toContain("south/office");
});

step("One producer admits a follower", async () => {
  await guide.follow("Add a follower");
  await of("auditor").type("cairn wait");
  expect(await of("auditor").type(`cairn query certificate '{"id": "south/1"}'`)).toContain("Diploma in welding");
});

step("A fourth producer votes", async () => {
  await guide.follow("Add a producer");
  expect(await of("east").type("cairn wait --until votes")).toContain("east: votes");
  // Each approver has dialed east with a key for that one use.
  expect(await of("east").type("cairn status")).not.toContain("followers admit");
});

step("All nodes change to the second version of the application", async () => {
  const said = await guide.follow("Upgrade the application");
  await suspend(true);
  expect(said).toContain("version 2 of the application is in force");
  expect(said).toMatch(/new operations +suspend/);
  expect(said).toMatch(/^\+.*"suspend"/m);
  for (const name of ["north", "west", "east", "auditor"])
    expect(await of(name).type(`cairn query certificate '{"id": "south/1"}' --linearizable`)).toMatch(
      /"status": "suspended"/,
    );
});

step("A producer votes with its new key", async () => {
  await organisations.type("# west:");
  const said = await organisations.type("cairn keys rotate node --key governance");
  const [, key] = /^new key +(\w+)/m.exec(said) ?? [];
  const [, id] = /producers approve ([0-9a-f]+) /.exec(said) ?? [];
  await organisations.type("# north, south:");
  expect(await organisations.type(`cairn producers approve ${id} node --key governance`)).toContain("new set active");
  await of("west").type("cairn wait --until votes");
  expect((await of("west").status())?.node).toMatchObject({ key, role: "producer" });
});

step("A removed member and an outsider get no block, and have no link", async () => {
  const outsider = of("outsider");
  for (const file of ["registry-2.cairn", "genesis.state"])
    copyFileSync(join(of("north").dir, file), join(outsider.dir, file));
  await outsider.type("cairn member node --name $ME --address $ADDRESS");
  await outsider.type("cairn join node genesis.json --application registry-2.cairn --follower");
  await outsider.type("cairn start node 2>>cairn.log &");
  await guide.follow("Remove an organisation");
  await suspend(false);
  expect(await of("auditor").type(`cairn query certificate '{"id": "south/1"}' --linearizable`)).toMatch(
    /"status": "valid"/,
  );

  for (const name of ["east", "outsider"]) {
    const problems = async () => (await of(name).status())?.problems?.map(({ code }) => code);
    await expect.poll(problems, { message: name }).toContain("LOCKED_OUT");
    expect(JSON.parse(await of(name).type("cairn peers --json")).peers, name).toEqual([]);
  }
  expect((await outsider.status())?.head.height).toBe(0);
  expect(await of("east").type(`cairn query certificate '{"id": "south/1"}' --at head`)).toMatch(
    /"status": "suspended"/,
  );
});

step("Founding and governing take at most 36 commands and 8 hand-overs in all", () => {
  expect(organisations.effort.commands).toBeLessThanOrEqual(36);
  expect(organisations.effort.handOvers).toBeLessThanOrEqual(8);
});

step("No private key is in the folders of two organisations", async () => {
  await Promise.all(NAMES.map((name) => of(name).close()));
  const secrets = NAMES.flatMap((owner) =>
    [...of(owner).files("**/*.key")].map(([path, text]) => ({ owner, path, secret: secretIn(text.toString()) })),
  );
  expect(secrets.length).toBeGreaterThanOrEqual(NAMES.length + 7);
  for (const name of NAMES)
    for (const [file, content] of of(name).files("**")) {
      const found = secrets.filter(({ owner, secret }) => owner !== name && content.includes(secret));
      expect(found, `${name}/${file}`).toEqual([]);
    }
});

/** A key file is PEM, with the secret in its second line. */
function secretIn(keyFile: string): string {
  return keyFile.split("\n")[1] as string;
}
