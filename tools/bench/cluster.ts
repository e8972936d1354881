/** Runs a temporary cluster of real node processes for one measurement. */
import { join } from "node:path";
import { HARD_LIMITS } from "../../chain/constants.ts";
import type { EngineName } from "../../chain/genesis.ts";
import { NetworkProcesses, type NodeProcess, withCustomNetwork } from "../network/processes.ts";
import { readResourceUsage } from "../network/resourceUsage.ts";
import { sumBy } from "./statistics.ts";
import { makeProject } from "./project.ts";

export interface ClusterPlan {
  readonly engine: EngineName;
  readonly producers: number;
  readonly basePort: number;
  /** Source of the application, a TypeScript module that runs as trusted code. Default: the key-value application. */
  readonly source?: string | undefined;
  /** The initial state of that source. */
  readonly initialState?: unknown;
}

/** Starts producers in a temporary directory, runs `measure` when they have a leader, and removes them again. */
export function withCluster<T>(
  { engine, producers, basePort, source, initialState = null }: ClusterPlan,
  measure: (leader: NodeProcess, network: NetworkProcesses) => Promise<T>,
): Promise<T> {
  const create = (dir: string): NetworkProcesses => {
    const project = source !== undefined && {
      application: { ...makeProject(dir, source), initialState },
      isTrusted: true,
    };
    return NetworkProcesses.create({
      dir: join(dir, "network"),
      engine,
      producers,
      followers: 0,
      basePort,
      ...project,
    });
  };
  return withCustomNetwork(create, async (network) => {
    // Raises the transaction size limit, because by default a node refuses transactions above 64 KiB.
    const limit = `production.transactionBytes=${HARD_LIMITS.transactionBytes}`;
    await network.startAll(["--log-level", "warn", "--set", limit]);
    return measure(await network.awaitLeader(), network);
  });
}

/** CPU time that all nodes have used, seconds. */
export function sumCpuSeconds({ nodes }: NetworkProcesses): number {
  return sumBy(nodes, (node) => readResourceUsage(node).processorSeconds);
}
