/** The package from a git address, which npm clones and builds. */
import { test } from "vitest";
import { CAIRN } from "../../tools/network/processes.ts";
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
const limit = { timeout: INSTALLS_WITHIN_MS };

test(`A global install from git under Node.js ${OLDEST_NODE.major} makes a project that works`, limit, async () => {
  const shell = await installGlobally(address);
  await shell.run("cairn new tickets");
  await expectWorkingProject(shell.cd("tickets"), "cairn");
});

test(`A project that installs the package from git under Node.js ${OLDEST_NODE.major} works`, limit, async () => {
  const shell = new Shell(installDirectory());
  await shell.run(`node '${CAIRN}' new tickets --package '${address}'`);
  await expectWorkingProject(shell.cd("tickets"), "npx cairn");
});
