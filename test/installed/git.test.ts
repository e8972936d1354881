/** The package from a git address, which npm clones and builds. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CAIRN } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";
import {
  installGlobally,
  installDirectory,
  INSTALLS_WITHIN_MS,
  makeGitAddress,
  OLDEST_NODE,
  REPOSITORY,
  Shell,
} from "./user.ts";

// A test has several installations. A command that hangs meets its own limit first, whose error has its output.
const limit = { timeout: 2 * INSTALLS_WITHIN_MS };

// The same build as that of a tarball needs no second trial of its commands and projects (commands.test.ts).
test(
  `A global install from git under Node.js ${OLDEST_NODE.major} has the checkout's build, and runs a node`,
  limit,
  async () => {
    const shell = await installGlobally(await makeGitAddress(REPOSITORY));
    expect(await shell.run("cairn --version")).toBe(await shell.run(`'${process.execPath}' '${CAIRN}' --version`));
    const basePort = await reservePorts();
    const devnet = shell.start(`cairn devnet --producers 1 --followers 0 --base-port ${basePort}`);
    await devnet.says("ready http");
    expect(await shell.asking(basePort).run("cairn kv put a b")).toContain("irreversible at height");
    await devnet.stop();
  },
);

// The test above has the real build, which takes minutes. This package has Cairn's script `prepare` and a build of one file.
test(`A project gets a built tarball from a git address under Node.js ${OLDEST_NODE.major}`, limit, async () => {
  const sources = installDirectory();
  const manifest = { name: "cairn-ledger", version: "1.0.0", scripts: { prepare: "node scripts/prepare.mjs" } };
  writeFileSync(join(sources, "package.json"), JSON.stringify(manifest));
  cpSync(join(REPOSITORY, "scripts", "prepare.mjs"), join(sources, "scripts", "prepare.mjs"));
  writeFileSync(join(sources, "scripts", "build.mjs"), 'import fs from "node:fs"; fs.writeFileSync("built.js", "");');

  const shell = new Shell(installDirectory());
  await shell.run(`node '${CAIRN}' new tickets --no-install --package '${await makeGitAddress(sources)}'`);
  const { dependencies } = JSON.parse(await shell.run("cat tickets/package.json"));
  expect(dependencies["cairn-ledger"]).toBe("file:./cairn-ledger-1.0.0.tgz");
  expect(await shell.run("tar -tzf tickets/cairn-ledger-1.0.0.tgz")).toContain("package/built.js");
});
