/** Child process that measures one system once. On exit it kills the servers and removes their files. */
import { resolve } from "node:path";
import { makeScratchDir } from "../../../src/inspect/scratchDirs.ts";
import { pollUntilDefined, assertPortFree } from "../comparison/serverProcesses.ts";
import { prepareCairn } from "./cairn.ts";
import { prepareFabric } from "./fabric.ts";
import { ORGANISATIONS, PORTS_EACH } from "./ledger.ts";
import { measureLedger } from "./measurements.ts";
import type { Turn, TurnMessage } from "./measureInChildProcess.ts";

/** Time to wait for the killed servers of the previous run to release their ports, ms. */
const RELEASE_MS = 3_000;

function sendToParent(message: TurnMessage): Promise<unknown> {
  return new Promise((sent) => process.send?.(message, sent));
}

async function measureSystemOnce({ system, basePort, ...workload }: Turn): Promise<TurnMessage> {
  const start = await ("binaries" in system
    ? prepareFabric(system.binaries)
    : prepareCairn(system.checkout, system.isTrusted));
  const ports = Array.from({ length: ORGANISATIONS.length * PORTS_EACH }, (_, index) => basePort + index);
  await pollUntilDefined("free ports", RELEASE_MS, () => Promise.all(ports.map(assertPortFree)));
  const dir = resolve(makeScratchDir("cairn-ledgers-"));
  // Points HOME and TMPDIR, where commands and servers store their caches, to a new directory, so that each run starts
  // with empty caches.
  Object.assign(process.env, { HOME: dir, TMPDIR: dir });
  const note = (progress: string): void => void sendToParent({ progress });
  return { rows: await measureLedger(() => start({ dir, basePort }), workload, note) };
}

process.on("disconnect", () => process.exit());
const turn = JSON.parse(String(process.argv[2])) as Turn;
await sendToParent(await measureSystemOnce(turn).catch((error: Error) => ({ failure: error.message })));
process.exit();
