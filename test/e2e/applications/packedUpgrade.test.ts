/** A chain moves from unpacked to trusted code and upgrades it, while nodes lack the consent of their operators or are away. */
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test, vi } from "vitest";
import { listCodeHashesByAge } from "../../../src/directory/codeFiles.ts";
import { answerOfBuilt } from "../../fixtures/builtPackage.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { start } from "./builtNode.ts";

const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const HEAD = `import { application, collection } from "cairn-ledger/application";
const any = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
`;
const SOURCES = {
  "package.json": '{"type":"module"}',
  "first.js": `${HEAD}export default application("notes", { notes: collection() })
    .operation("add", any, (id, { notes }) => notes.set(id, 1));`,
  "faulty.js": `${HEAD}import first from "./first.js";
    export default first.nextVersion({}, { notes: () => { throw new Error("faulty"); } });`,
  "second.js": `${HEAD}import first from "./first.js";
    export default first.nextVersion({ tags: collection() }, { notes: (count) => count + 1 })
      .operation("tag", any, (id, { tags }) => tags.set(id, true));`,
};

type Started = Awaited<ReturnType<typeof start>>;

const until = (isSo: () => boolean) => vi.waitUntil(isSo, 60_000);

test(
  "one proposal and one approval upgrade the code, and no node runs it without consent",
  { timeout: 300_000 },
  async () => {
    const [root, port] = [scratchDirectory(), await reservePorts()];
    mkdirSync(join(root, "node_modules"));
    symlinkSync(REPOSITORY, join(root, "node_modules", "cairn-ledger"));
    for (const [name, text] of Object.entries(SOURCES)) writeFileSync(join(root, name), text);
    const run = (words: string) => answerOfBuilt(words.split(" "), root);
    const cairn = async (words: string) => {
      const { status, out, err } = await run(`${words} --json`);
      expect(status, err).toBe(0);
      return { ...JSON.parse(out), err };
    };
    const [first, faulty, second] = [
      await cairn("pack ./first.js --trusted"),
      await cairn("pack ./faulty.js --trusted --out faulty.cairn"),
      await cairn("pack ./second.js --trusted"),
    ];
    await cairn(`testnet net --producers 3 --application ./first.js --trusted --open --base-port ${port}`);
    const dirOf = (i: number): string => join(root, "net", `node${i}`);
    const [a, b, c] = (await Promise.all([0, 1, 2].map((i) => start(dirOf(i))))) as [Started, Started, Started];
    const write = async (operation: object): Promise<void> => {
      expect(
        (
          await a.client.submit(await a.client.preparePayload(Buffer.from(JSON.stringify(operation))), {
            timeoutMs: 60_000,
          })
        ).status,
      ).toBe("irreversible");
    };
    const hasCaughtUp = ({ api }: Started) =>
      until(() => api.status().irreversible.height >= a.api.status().irreversible.height);
    const waitsForCode = ({ api }: Started) => until(() => api.status().health?.code === "CODE_MISSING");
    await write({ add: "unpacked" });
    await Promise.all([b, c].map(hasCaughtUp));

    // The third operator is not asked. That node fetches the file, stops before the first block of it, and goes on later.
    const moved = await cairn(`producers propose net/node0 net/node1 --application ${first.file}`);
    expect(moved.err).toContain("run cairn code install first: node2");
    await write({ add: "packed" });
    await waitsForCode(c);
    // If that node leads, it halts before its last block leaves, and the next leader ends the change in a later one.
    expect(c.api.status().head.height).toBeLessThan(moved.activeFrom);
    await until(() => c.api.code?.(first.code)?.isInstalled === false);
    await cairn(`code install net/node2 ${first.code}`);
    await hasCaughtUp(c);
    await c.stop();

    const refused = await run(`producers propose net/node0 --application ${faulty.file}`);
    expect(refused).toMatchObject({ status: 1, err: expect.stringContaining("fails its trial") });
    expect(listCodeHashesByAge(dirOf(0), "installed")).not.toContain(faulty.code);

    // A withdrawal takes the consent back, unless the operator has approved the same code in another proposal.
    const proposeSecond = (more: string) => cairn(`producers propose net/node0 --application ${second.file}${more}`);
    const withdraw = async (id: string): Promise<string[]> => {
      await cairn(`producers withdraw ${id} net/node0`);
      return listCodeHashesByAge(dirOf(0), "installed");
    };
    const mistaken = await proposeSecond(" --remove node1 --remove node2");
    expect(await withdraw(mistaken.proposal)).not.toContain(second.code);
    const [repeated, { proposal }] = [await proposeSecond(" --remove node2"), await proposeSecond("")];
    expect(await withdraw(repeated.proposal)).toContain(second.code);
    await until(() => b.api.code?.(second.code)?.isInstalled === false);
    await cairn(`code fetch ${second.code} --url ${b.url} --out read.cairn`);
    expect(readFileSync(join(root, "read.cairn"))).toEqual(readFileSync(join(root, second.file)));
    expect(await b.client.post(`/v1/upgrade/trial?code=${second.code}`).catch(String)).toContain("has not installed");
    expect(await a.client.get("/openapi.json")).not.toSatisfy(hasTag);
    const approved = await cairn(`producers approve ${proposal} net/node1 --yes`);
    expect(approved).toMatchObject({
      status: "active",
      trials: [{ trial: { collections: [{ name: "notes", changed: 2 }] } }],
    });
    await write({ tag: "new" });
    expect(await a.client.get("/openapi.json")).toSatisfy(hasTag);
    expect(await a.client.get("/v1/collections/tags")).toMatchObject({ entries: [{ key: "new" }] });
    expect(a.api.operations()).toContainEqual(expect.objectContaining({ name: "tag", failed: 0 }));
    await expect
      .poll(async () => JSON.stringify(await a.client.get("/v1/changes")), { timeout: 60_000 })
      .toContain('"tags"');

    // A node that was away, and a new node with the newest file alone, need no source files.
    for (const name of Object.keys(SOURCES)) rmSync(join(root, name));
    const places = `--listen 127.0.0.1:${port + 30} --http 127.0.0.1:${port + 31}`;
    await cairn(`join net/node3 net/node0/genesis.json --yes --application ${second.file} ${places}`);
    const [back, joined] = [await start(dirOf(2)), await start(dirOf(3))];
    await waitsForCode(back);
    await until(() => back.api.code?.(second.code) !== undefined);
    await cairn(`code install net/node2 ${second.code}`);
    await Promise.all([back, joined].map(hasCaughtUp));
    await Promise.all([a, b, back, joined].map(({ stop }) => stop()));
    await cairn("inspect net/node0 verify");
  },
);

function hasTag(document: unknown): boolean {
  return JSON.stringify(document).includes('"title":"tag"');
}
