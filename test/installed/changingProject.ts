/** The work of a developer in a project that `cairn new` has made and installed. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { ALLOWED_RELEASES, fetchReleases } from "../fixtures/nodeReleases.ts";
import { reservePorts } from "../fixtures/resources.ts";
import { INFERRED_TYPES } from "./inferredTypes.ts";
import { installDirectory, type Shell } from "./user.ts";

/**
 * Seeds `cairn dev`, runs a typed program against it, and changes the application. The project takes a call from the oldest
 * release of Node.js that the package allows.
 */
export async function expectChangingProject(inProject: Shell): Promise<void> {
  const basePort = await reservePorts();
  const url = `http://127.0.0.1:${basePort + 1}`;
  const project = inProject.dir;
  const shell = inProject.asking(basePort).withPath(join(project, "node_modules", ".bin"));
  // The README of the project links to this page.
  expect(readdirSync(join(project, "node_modules", "cairn-ledger", "docs", "guides"))).toContain("applications.md");
  const manifest = JSON.parse(readFileSync(join(project, "package.json"), "utf8"));
  manifest.cairn.seed = "./seed.ts";
  writeFileSync(join(project, "package.json"), JSON.stringify(manifest));
  writeFileSync(
    join(project, "seed.ts"),
    `import type { Seed } from "cairn-ledger/client";
import type tickets from "./src/application.ts";
export default (async ({ as, keyOf, query }) => {
  await as("ann").open({ id: "0", title: "Seeded" });
  const [ticket] = await query.list();
  if (ticket?.[1].owner !== keyOf("ann")) throw new Error("ann has no ticket");
  console.log("seed is sown");
}) satisfies Seed<typeof tickets>;
`,
  );
  const dev = shell.start(`cairn dev --base-port ${basePort}`);
  await dev.says(`ready ${url}`);
  await dev.says("seed is sown");
  const key = (await shell.run("cairn keys generate me.key")).trim();
  const fetched = fetchReleases(installDirectory(), ALLOWED_RELEASES.slice(0, 1));
  if (typeof fetched === "string") throw new Error(fetched);
  const oldest = shell.withPath(fetched[0] as string);
  expect(await oldest.run("node --version")).toBe(`v${ALLOWED_RELEASES[0]}\n`);
  await oldest.run(`cairn call open '{"id": "a", "title": "It leaks"}' --key me`);
  const listed = JSON.parse(await shell.run(`cairn query list '{"after": "0"}'`));
  expect(listed).toEqual([["a", { title: "It leaks", owner: key }]]);

  writeFileSync(
    join(project, "program.ts"),
    `import { CairnClient, newSigner } from "cairn-ledger/client";
import type tickets from "./src/application.ts";
const app = new CairnClient("${url}").for<typeof tickets>("tickets", { signer: await newSigner() });
await app.submit.open({ id: "b", title: "So does this" });
const found: [string, { title: string }][] = await app.query.list({ after: "a" });
console.log(found[0]?.[1].title);
// @ts-expect-error: there is no such operation
const misspelt = () => app.outcome({ opened: { id: "c", title: "" } });
// @ts-expect-error: the id is text
const mistaken = () => app.events({ name: "opened", where: { id: 5 } });
for await (const event of app.events({ from: 1 })) {
  console.log(event.name, event.data.id);
  if (event.data.id === "b") break;
}
`,
  );
  writeFileSync(join(project, "types.ts"), INFERRED_TYPES);
  await shell.run("npm run typecheck");
  expect(await shell.run("node program.ts")).toBe("So does this\nopened 0\nopened a\nopened b\n");

  // `cairn dev` makes the chain again with the changed code.
  const file = join(project, "src", "application.ts");
  const source = readFileSync(file, "utf8");
  writeFileSync(file, source.replace("state.opened({ id });", 'if (id > "a") state.tickets.get("none")!.title;'));
  await dev.says("replayed 3 transactions, 1 of them failed");
  // The receipt has only the name of the error. The terminal shows the whole error to the author.
  await expect
    .poll(async () => {
      await shell.run(`cairn call open '{"id": "c", "title": "And this"}' --key me.key || true`);
      return dev.output();
    })
    .toMatch(/threw TypeError: .*'title'.*application\.ts:\d+/);

  // An upgrade is rehearsed, and a changed migration runs again between the same two transactions.
  const migrating = (mark: string): string => `import before from "./one.ts";
export default before.nextVersion({}, { tickets: (ticket) => ({ ...ticket, title: ticket.title + "${mark}" }) });`;
  const titles = async (): Promise<string> => await shell.run("cairn query list || true");
  const readyCount = (): number => dev.output().split(`ready ${url}`).length;
  const before = readyCount();
  writeFileSync(join(project, "src", "one.ts"), source);
  writeFileSync(file, migrating("!"));
  await expect.poll(readyCount).toBeGreaterThan(before);
  expect(dev.output()).toContain(
    "to rehearse the upgrade on this chain: cairn producers propose .cairn/node0 --upgrade",
  );
  await shell.run("cairn producers propose .cairn/node0 --upgrade");
  await shell.run(`cairn call open '{"id": "d", "title": "Later"}' --key me`);
  writeFileSync(file, migrating("?"));
  await expect.poll(titles).toContain("It leaks?");
  expect(await titles()).toContain('"Later"');
  await dev.stop();
}
