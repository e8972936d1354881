/** The package from a git address, which npm clones and builds. */
import { expect, test } from "vitest";
import { CAIRN } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";
import {
  expectWorkingProject,
  installGlobally,
  installDirectory,
  INSTALLS_WITHIN_MS,
  makeGitAddress,
  OLDEST_NODE,
  Shell,
} from "./user.ts";

const address = await makeGitAddress();
// A test has several installations. A command that hangs meets its own limit first, whose error has its output.
const limit = { timeout: 2 * INSTALLS_WITHIN_MS };

// The same build as that of a tarball needs no second trial of its commands and projects (commands.test.ts).
test(
  `A global install from git under Node.js ${OLDEST_NODE.major} has the checkout's build, and runs a node`,
  limit,
  async () => {
    const shell = await installGlobally(address);
    expect(await shell.run("cairn --version")).toBe(await shell.run(`'${process.execPath}' '${CAIRN}' --version`));
    const basePort = await reservePorts();
    const devnet = shell.start(`cairn devnet --producers 1 --followers 0 --base-port ${basePort}`);
    await devnet.says("ready http");
    expect(await shell.asking(basePort).run("cairn kv put a b")).toContain("irreversible at height");
    await devnet.stop();
    expect(await shell.run("cairn new tickets --no-install >&2; ls tickets")).toMatch(/^cairn-ledger-.*\.tgz$/m);
  },
);

test(`A project that gets the package from git under Node.js ${OLDEST_NODE.major} works`, limit, async () => {
  const shell = new Shell(installDirectory());
  await shell.run(`node '${CAIRN}' new tickets --package '${address}'`);
  await expectWorkingProject(shell.cd("tickets"), "npx cairn");
});
