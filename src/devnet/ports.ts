/** Finds free ports on loopback for the nodes of a new network. */
import { createServer } from "node:net";
import { isPortRangeValid, computeNodePorts } from "../directory/testnetDirectories.ts";
import { Failure } from "../system/failure.ts";

/** Distance between the base ports that are tried. */
const BASE_PORT_STEP = 100;
const ATTEMPTS_MAX = 50;

/**
 * Finds a base port for which all ports of a new devnet are free. Throws a Failure if there is none.
 * @param isGiven whether the user chose the base port, in which case no other is tried
 */
export async function findFreeBasePort(nodes: number, wanted: number, isGiven: boolean): Promise<number> {
  const taken = await findUsedPort(wanted, nodes);
  if (taken === undefined) return wanted;
  for (
    let base = wanted + BASE_PORT_STEP;
    !isGiven && base <= wanted + ATTEMPTS_MAX * BASE_PORT_STEP && isPortRangeValid(base, nodes);
    base += BASE_PORT_STEP
  )
    if ((await findUsedPort(base, nodes)) === undefined) return base;
  throw new Failure("unavailable", `port ${taken} is in use by another program; choose others with --base-port`);
}

async function findUsedPort(base: number, nodes: number): Promise<number | undefined> {
  for (let index = 0; index < nodes; index++) {
    const { peers, http } = computeNodePorts(base, index);
    for (const port of [peers, http]) if (!(await isPortFree(port))) return port;
  }
  return undefined;
}

function isPortFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
      .once("error", () => resolve(false))
      .listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
