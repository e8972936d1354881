/** A new cluster of real processes for the time of a measurement. */
import { join } from "node:path";
import { HARD_LIMITS } from "../../chain/constants.ts";
import type { EngineName } from "../../chain/genesis.ts";
import { makeScratch, removeScratch } from "../../src/inspect/scratch.ts";
import { NetworkProcesses, type NodeProcess } from "../network/processes.ts";
import { usageOf } from "../network/usage.ts";
import { sumOf } from "./common.ts";
import { makeProject } from "./project.ts";

export interface ClusterPlan {
  readonly engine: EngineName;
  readonly producers: number;
  readonly basePort: number;
  /** Source of the application, a TypeScript module. Default: the key-value application. */
  readonly source?: string | undefined;
}

/** Starts producers in a temporary directory, runs `measure` when they have a leader, and removes them again. */
export async function withCluster<T>(
  { engine, producers, basePort, source }: ClusterPlan,
  measure: (leader: NodeProcess, network: NetworkProcesses) => Promise<T>,
): Promise<T> {
  const dir = makeScratch("cairn-bench-");
  try {
    const network = NetworkProcesses.create({
      dir: join(dir, "network"),
      engine,
      producers,
      followers: 0,
      basePort,
      ...(source !== undefined && { application: makeProject(dir, source) }),
    });
    try {
      // The default limit of a node for transactions is 64 KiB.
      await network.startAll([
        "--log-level",
        "warn",
        "--set",
        `production.transactionBytes=${HARD_LIMITS.transactionBytes}`,
      ]);
      return await measure(await network.awaitLeader(), network);
    } finally {
      await network.endAll("SIGKILL");
    }
  } finally {
    removeScratch(dir);
  }
}

/** CPU time that all nodes have used, seconds. */
export function processorSeconds({ nodes }: NetworkProcesses): number {
  return sumOf(nodes, (node) => usageOf(node).processorSeconds);
}
