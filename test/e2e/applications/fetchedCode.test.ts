/** Nodes and commands get isolated code by themselves, and never take trusted code for it. */
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { RULES_VERSION } from "../../../chain/versions.ts";
import type { Packed } from "../../../src/runtime/loading/packedFile.ts";
import { listCodeHashesByAge, readCodeHashList } from "../../../src/directory/codeFiles.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { isolatedToy, packedToy } from "../../node/code/packedToy.ts";
import { answerOf, library, start } from "./builtOrMutated.ts";
import { backdateRules } from "../../fixtures/nodeDirectories.ts";

type Started = Awaited<ReturnType<typeof start>>;
const until = (isSo: () => boolean) => vi.waitUntil(isSo, 60_000);

/** A folder with these files in `files/`, where no command looks by itself. */
async function folderWith(files: Readonly<Record<string, Packed>>) {
  const [root, port] = [scratchDirectory(), await reservePorts()];
  mkdirSync(join(root, "files"));
  for (const [name, { bytes }] of Object.entries(files)) writeFileSync(join(root, "files", name), bytes);
  const run = (words: string) => answerOf(words.split(" "), root);
  const cairn = async (words: string) => {
    const answer = await run(words);
    expect(answer.status, `${words}: ${answer.err}`).toBe(0);
    return answer;
  };
  const places = (i: number) => `--listen 127.0.0.1:${port + 2 * i} --http 127.0.0.1:${port + 2 * i + 1}`;
  return {
    root,
    port,
    run,
    cairn,
    places,
    installedIn: (dir: string) => listCodeHashesByAge(join(root, dir), "installed"),
  };
}

async function write({ client }: Started): Promise<number> {
  const payload = await client.preparePayload(Buffer.from('{"add":1}'));
  const outcome = await client.submit(payload, { timeoutMs: 60_000 });
  expect(outcome.status).toBe("irreversible");
  return (await client.status()).irreversible.height;
}

const reaches = ({ api }: Started, height: number) => until(() => api.status().irreversible.height >= height);

test("a chain moves to isolated code, and a producer that has missed three upgrades catches up", async () => {
  const files = {
    trusted: packedToy(1),
    withdrawn: packedToy(2, 1),
    replaced: packedToy(2, 3),
    one: isolatedToy(1, 1),
    fixed: isolatedToy(1, 2),
    two: isolatedToy(2, 3, ["tag"]),
    three: isolatedToy(3, 4),
    unfit: isolatedToy(4, 5, [], 'throw new Error("broken");'),
  };
  const { root, port, run, cairn, installedIn } = await folderWith(files);
  expect((await run("init early --application files/unfit")).err).toContain("cannot be loaded");
  await cairn(`testnet net --producers 3 --application files/trusted --trusted --base-port ${port}`);
  const dirOf = (i: number): string => join(root, "net", `node${i}`);
  backdateRules([0, 1, 2].map(dirOf), 5, library);
  const [a, b, c] = (await Promise.all([0, 1, 2].map((i) => start(dirOf(i))))) as [Started, Started, Started];
  await reaches(c, await write(a));

  // The consent to trusted code ends with its proposal, also on a node whose operator has not ended that.
  const consented = async (name: "withdrawn" | "replaced"): Promise<string> => {
    await cairn(`code install net/node2 files/${name}`);
    const { out } = await cairn(`producers propose net/node0 --application files/${name} --json`);
    expect(JSON.parse(out).codeChange).toMatchObject({ isolated: false });
    await until(() => readCodeHashList(dirOf(2), "proposed")?.includes(files[name].code) === true);
    return JSON.parse(out).proposal;
  };
  await consented("replaced");
  await cairn(`producers withdraw ${await consented("withdrawn")} net/node0`);
  await until(() => installedIn("net/node2").length === 2);
  expect(installedIn("net/node2")).toEqual([files.trusted.code, files.replaced.code]);

  const moved = await cairn("producers propose net/node0 net/node1 --application files/one --upgrade");
  expect(moved.err).not.toMatch(/install|allows/);
  await reaches(c, await write(a));
  expect(c.api.producerSet()).toMatchObject({ versions: { rules: RULES_VERSION }, terms: { code: files.one.code } });
  await until(() => installedIn("net/node2").join() === [files.trusted.code, files.one.code].join());
  await c.stop();

  const unfit = await run("producers propose net/node0 --application files/unfit --force");
  expect(unfit).toMatchObject({ status: 1, err: expect.stringContaining("cannot be loaded") });
  await cairn("producers propose net/node0 net/node1 --application files/fixed");
  await write(a);
  const { proposal } = JSON.parse((await cairn("producers propose net/node0 --application files/two --json")).out);
  await until(() => b.api.code?.(files.two.code) !== undefined);
  expect(await b.client.post(`/v1/upgrade/trial?code=${files.two.code}`)).toMatchObject({ works: true });
  expect((await cairn(`producers approve ${proposal} net/node1 --yes`)).out).toMatch(
    /is isolated.*\n +new operations +tag\n +removed operations +add\n +new collections +notes2\n +removed collections +notes1\n/,
  );
  await write(a);
  await cairn("producers propose net/node0 net/node1 --application files/three");
  const height = await write(a);

  const back = await start(dirOf(2));
  const advice = new Set<string>();
  await until(() => {
    const { problems, irreversible } = back.api.status();
    for (const { message, action } of problems) advice.add(`${message}: ${action}`);
    return irreversible.height >= height;
  });
  expect([...advice, ...back.lines].filter((line) => /[iI]nstall\b|HALTED|halts/.test(line))).toEqual([]);
  await b.stop();
  await write(a);
  await until(() => installedIn("net/node2").length === 5);
  await cairn(`inspect ${a.url} verify --application files/trusted`);
  await cairn("backup create net/node2 backup");
  expect((await run("backup verify backup")).err).toContain("Trusted code does not run from a backup alone");
  await cairn("backup verify backup --genesis net/node0/genesis.json");
}, 300_000);

test("nobody names isolated code to join a private chain, or to restore, import or verify it", async () => {
  const files = { one: isolatedToy(1, 1), two: isolatedToy(2, 2), three: isolatedToy(3, 3) };
  const all = Object.values(files)
    .map(({ code }) => code)
    .sort();
  const { root, port, run, cairn, places, installedIn } = await folderWith(files);
  const member = (name: string, i: number) =>
    cairn(`member ${name} --name ${name} --address 127.0.0.1:${port + 2 * i} --listen 127.0.0.1:${port + 2 * i}`);
  for (const [i, name] of ["a", "b"].entries()) await member(name, i);
  await cairn("found a/a.member.json b/b.member.json --name c --application files/one --out files/genesis.json");
  cpSync(join(root, "files", "genesis.json"), join(root, "genesis.json"));
  cpSync(join(root, "files", "one"), join(root, "files", "one.cairn"));
  await cairn(`join a files/genesis.json ${places(0)} --yes`);
  expect((await cairn(`join b genesis.json ${places(1)} --yes`)).out).toContain("fetches the application's code");
  expect([installedIn("a"), installedIn("b")]).toEqual([[files.one.code], []]);
  expect((await run("join b genesis.json")).err).toContain("holds a node already");
  const [a] = await Promise.all([start(join(root, "a")), start(join(root, "b"))]);
  // Both producers must vote, so the second one has got its first vote record, and can never get another.
  await write(a);
  expect(existsSync(join(root, "b", "awaits-code.txt"))).toBe(false);
  for (const name of ["two", "three"]) await cairn(`producers propose a b --application files/${name}`);
  const height = await write(a);

  const { key } = JSON.parse((await cairn(`join f genesis.json --yes ${places(2)} --json`)).out);
  let doing = "";
  const starting = start(join(root, "f"), (now) => void (doing = now));
  await until(() => doing.includes("cairn followers admit"));
  await cairn(`followers admit a ${key}`);
  const follower = await starting;
  await reaches(follower, height);
  await follower.stop();

  await cairn("backup create f backup");
  await cairn("backup restore backup restored");
  await cairn(`inspect ${a.url} verify`);
  await cairn("inspect f verify");
  await cairn(`inspect ${a.url} export --out blocks`);
  await cairn("import blocks imported --genesis genesis.json");
  for (const dir of ["restored", "imported"]) expect(installedIn(dir).sort(), dir).toEqual(all);
  rmSync(join(root, "blocks.code"), { recursive: true });
  expect((await run("import blocks older --genesis genesis.json")).err).toContain(`code fetch ${files.one.code}`);
  await cairn("import blocks older --genesis f/genesis.json");

  await cairn("snapshot create f --out state");
  await cairn(`snapshot restore state s --trust-source ${places(3)}`);
  expect(installedIn("s")).toEqual([files.one.code]);
  await cairn("inspect s verify");
  rmSync(join(root, "s", "code", "received"), { recursive: true });
  await cairn(`followers admit a ${JSON.parse((await cairn("keys show s --json")).out).key}`);
  await reaches(await start(join(root, "s")), await write(a));
  // It executes no block with the second file, and gets that file all the same.
  await until(() => installedIn("s").length === all.length);
}, 300_000);

test("a node fetches the trusted code of its genesis, and does not run it without consent", async () => {
  const trusted = packedToy(1);
  const { root, cairn, places } = await folderWith({ trusted });
  await cairn(`init a --application files/trusted --trusted --open ${places(0)}`);
  cpSync(join(root, "a", "genesis.json"), join(root, "genesis.json"));
  await cairn(`join b genesis.json --yes ${places(1)}`);
  const a = await start(join(root, "a"));
  await expect(start(join(root, "b"))).rejects.toThrow(/began with trusted code.*cairn code install/);
  await cairn(`code install b ${trusted.code}`);
  await reaches(await start(join(root, "b")), await write(a));
});

test("exports of consecutive periods have the code of an upgrade in a later one", { tags: ["release"] }, async () => {
  const files = { one: isolatedToy(1, 1), two: isolatedToy(2, 2) };
  const { root, cairn, places, installedIn } = await folderWith(files);
  await cairn(`init a --application files/one ${places(0)}`);
  cpSync(join(root, "a", "genesis.json"), join(root, "genesis.json"));
  const a = await start(join(root, "a"));
  const height = await write(a);
  await cairn(`inspect ${a.url} export --to ${height} --out january`);
  await cairn("producers propose a --application files/two");
  await write(a);
  await cairn(`inspect ${a.url} export --from ${height + 1} --out february`);
  await cairn("import january february imported --genesis genesis.json");
  expect(installedIn("imported").sort()).toEqual([files.one.code, files.two.code].sort());
});
