/** Lets a release write a small chain with an application of its own, and all the files that users keep of a chain. */
import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { NetworkProcesses, type NodeProcess, poll, runProgram } from "../../tools/network/processes.ts";
import { entryOf } from "../soak/producerChanges.ts";

/** The first port of these chains. */
export const APPLICATION_PORT = 31_800;

/** The schema is written by hand, because zod would be most of the archive. */
const SOURCE = `import { application, collection, event, fail } from "cairn-ledger/application";
const any = { "~standard": { version: 1, vendor: "none", validate: (value) => ({ value }) } };
export default application("notes", { notes: collection(), added: event() })
  .operation("add", any, ({ id, text }, { notes, added }, { author, height, time }) => {
    if (notes.has(id)) fail("NOTE_EXISTS", id);
    notes.set(id, { text: text.toUpperCase(), author, height, day: new Date(time).toISOString() });
    added({ id });
  })
  .operation("remove", any, ({ id }, { notes }) => notes.delete(id))
  .operation("spin", any, () => { for (;;); })
  .operation("draw", any, () => Math.random())
  .query("list", any, (_, { notes }) => [...notes.entries()]);
`;

/** Gives the application in a folder the package of a checkout. */
export function linkPackage(dir: string, checkout: string): void {
  mkdirSync(join(dir, "node_modules"));
  symlinkSync(checkout, join(dir, "node_modules", "cairn-ledger"));
}

/** Writes the chain into `dir`. Packed and frozen code, private chains and backups are left out if the release lacks them. */
export async function makeApplication(checkout: string, dir: string): Promise<void> {
  const command = join(checkout, "bin", "cairn.js");
  const env = { CAIRN_URL: `http://127.0.0.1:${APPLICATION_PORT + 1}`, CAIRN_KEY: "author.key" };
  const cairn = (line: string) => runProgram(process.execPath, [command, ...line.split(" ")], { cwd: dir, env });
  const save = async (file: string, line: string) => writeFileSync(join(dir, file), await cairn(line));
  const add = (id: string) => cairn(`call add {"id":"${id}","text":"straße-${id}"} --json`);

  linkPackage(dir, checkout);
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  writeFileSync(join(dir, "notes.js"), SOURCE);
  const help = await cairn("--help");
  const canPack = /^ +pack /m.test(help);
  if (/^ +freeze /m.test(help)) {
    const project = join(dir, "project");
    cpSync(join(dir, "notes.js"), join(project, "notes.js"));
    writeFileSync(join(project, "package.json"), '{"type":"module","cairn":{"application":"./notes.js"}}');
    await runProgram(process.execPath, [command, "freeze"], { cwd: project });
  }
  if (canPack) await cairn("pack ./notes.js --out notes.cairn");
  const application = canPack ? "./notes.cairn" : "./notes.js";
  const flags = `--application ${application} --base-port ${APPLICATION_PORT}`;
  await cairn(`testnet net --producers 1 --followers 1 ${flags}`);
  await cairn("keys generate author.key");

  const network = NetworkProcesses.openDirectory(join(dir, "net"), APPLICATION_PORT);
  const [producer, follower] = network.nodes as [NodeProcess, NodeProcess];
  try {
    const often = ["--with-parent", "--set", "storage.snapshotSeconds=2"];
    await Promise.all(network.nodes.map((node) => node.start(often, command)));
    await network.awaitLeader();
    for (const id of ["a", "b"]) await add(id);
    await cairn('call remove {"id":"b"}');
    for (const failing of ['add {"id":"a","text":""}', "spin", "draw"]) await cairn(`call ${failing}`).catch(() => "");
    if (canPack) {
      await cairn(`followers admit net/node0 ${follower.node.key} --name node1`);
      await cairn("producers propose net/node0 --private");
    }
    await network.awaitConvergence();
    await cairn(`producers propose net/node0 --add ${entryOf(follower)} --engine vsr --force`);
    const { id } = JSON.parse(await add("c")) as { readonly id: string };
    await save("transaction-proof.json", `tx show ${id} --proof`);
    if (canPack) await cairn("inspect net/node0 proof key c --collection notes --out value-proof.json");
    await cairn("follow --to follow.sqlite --once");
    // The copy in SQLite lacks this note, so a later release has something to continue with.
    await add("d");
    await save("list.json", "query list");
    await poll("a signed snapshot", 60_000, async () => (await producer.fetchStatus()).snapshot);
    await cairn(`snapshot create ${producer.url} --out signed.snapshot`);
    await network.awaitConvergence();
    await network.stopAll();
  } finally {
    await network.stopAll("SIGKILL");
  }
  await cairn("snapshot create net/node0 --out newest.snapshot");
  if (canPack) await cairn("backup create net/node0 backup");
  for (const name of ["node_modules", "net/node0.log", "net/node1.log"]) rmSync(join(dir, name), { recursive: true });
}
