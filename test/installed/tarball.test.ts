/** The tarball as a security review and a server without npm get it: unpacked, with no installed package. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { RUNTIMES } from "../../chain/execution/runtimes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { REPOSITORY, sharedTarball, Shell } from "./user.ts";

const dir = scratchDirectory();
const shell = new Shell(dir);
await shell.run(`tar xzf '${await sharedTarball()}'`);
const root = join(dir, "package");
const read = (file: string, from = root): string => readFileSync(join(from, file), "utf8");

/** Lists the packages whose files the bundles name, in their comments and source maps, and those that the tarball has whole. */
function listCopiedPackages(): string[] {
  const texts = globSync("dist/{command,client,browser}/**/*.{js,mjs,cjs,map}", { cwd: root }).map((file) =>
    read(file),
  );
  const paths = texts.flatMap((text) => [...text.matchAll(/(?:^\/\/ |"[./]+)(node_modules\/[^\s"]+)/gm)]);
  const bundled = paths.map(([, path]) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)[0]);
  const whole = globSync("node_modules/{*,@*/*}/package.json", { cwd: root }).map((file) => read(file));
  const manifests = [
    ...whole,
    ...[...new Set(bundled)].map((folder) => read(join(folder, "package.json"), REPOSITORY)),
  ];
  return [...new Set(manifests.map((text) => JSON.parse(text)).map(({ name, version }) => `${name} ${version}`))];
}

test("The list of libraries and their notices are those of the copies in the tarball", () => {
  const listed = JSON.parse(read("dist/sbom.cdx.json")).components.map(({ name, version }) => `${name} ${version}`);
  const runtimes = RUNTIMES.map(({ release }) => `quickjs-wasi ${release}`);
  expect(listed.toSorted()).toEqual([...listCopiedPackages(), ...runtimes].sort());
  const notices = read("dist/THIRD-PARTY-LICENSES").split(/^-{80}$/m);
  expect(notices.map((notice) => notice.trim().split("\n")[0])).toEqual(listed);
  expect(notices.filter((notice) => !/copyright|licen[cs]e/i.test(notice))).toEqual([]);
});

test("The unpacked tarball runs a node without npm, and says what it needs to pack", async () => {
  const port = await reservePorts();
  const cairn = (words: string) => shell.asking(port).run(`node package/bin/cairn.js ${words}`);
  await cairn(`init node --listen 127.0.0.1:${port} --http 127.0.0.1:${port + 1}`);
  const node = shell.start("node package/bin/cairn.js start node");
  await node.says("listening");
  await cairn("kv put greeting hello");
  expect(await cairn("kv get greeting --verify --trust-source")).toContain("hello");
  await cairn("backup create node backup");
  await node.stop();
  await expect(cairn("pack package/templates/tickets/src/application.ts")).rejects.toThrow("npm install");
});
