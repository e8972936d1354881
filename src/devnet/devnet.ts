/** Runs a local network on loopback, one process per node. `devnet.json` in its directory allows it to be resumed. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { ENGINE_NAMES } from "../../chain/genesis.ts";
import type { NodeStatus } from "../api/node.ts";
import type { NetworkNode, NetworkPlan } from "../directory/testnetDirectories.ts";
import { toValueIssue } from "../directory/zodIssue.ts";
import { Failure } from "../system/failure.ts";
import { readJson } from "../system/textFile.ts";
import type { DevNodeProcess } from "./nodeProcess.ts";
import { formatJsonFile, writeExclusive } from "../system/atomicFile.ts";

const STATUS_TIMEOUT_MS = 2_000;
/** Time after which a node that has not stopped is killed. It is longer than a graceful shutdown takes. */
const STOP_TIMEOUT_MS = 20_000;

/** The content of `devnet.json`: how the devnet was made, and its nodes. */
const devnetSchema = z.strictObject({
  engine: z.enum(ENGINE_NAMES),
  producers: z.number().int().min(1).max(200),
  followers: z.number().int().min(0).max(200),
  basePort: z.number().int().min(1).max(65_535),
  nodes: z.array(
    z.strictObject({
      name: z.string(),
      role: z.enum(["producer", "follower"]),
      key: z.string(),
      address: z.string(),
      url: z.string(),
    }),
  ),
});

export interface Devnet extends Pick<NetworkPlan, "engine" | "producers" | "followers" | "basePort"> {
  readonly nodes: readonly NetworkNode[];
}

/** Writes `devnet.json` for a new network. */
export function writeDevnetFile(dir: string, { engine, producers, followers, basePort, nodes }: Devnet): void {
  const content = { engine, producers, followers, basePort, nodes: nodes.map(({ dir: _, ...node }) => node) };
  writeExclusive(getDevnetFile(dir), formatJsonFile(content));
}

/** The devnet in a directory; undefined if there is none. Throws a Failure. */
export function readDevnetFile(dir: string): Devnet | undefined {
  const file = getDevnetFile(dir);
  if (!existsSync(file)) return undefined;
  const value = readJson(file);
  const parsed = devnetSchema.safeParse(value);
  if (!parsed.success) {
    const { path, message } = toValueIssue(parsed.error, value);
    throw new Failure("unavailable", `${file}: ${path}: ${message}`);
  }
  return { ...parsed.data, nodes: parsed.data.nodes.map((node) => ({ ...node, dir: join(dir, node.name) })) };
}

function getDevnetFile(dir: string): string {
  return join(dir, "devnet.json");
}

/** Resolves when all nodes serve requests. Rejects with a Failure as soon as a node exits without having started. */
export async function awaitAllNodesServing(processes: readonly DevNodeProcess[]): Promise<void> {
  const serve = async (child: DevNodeProcess): Promise<void> => {
    if (await child.serving) return;
    const what = `${child.node.name} did not start (${child.ending}); the devnet is stopped`;
    throw new Failure("unavailable", `${what}\n${child.readLogTail().replaceAll("cairn: ", "")}`);
  };
  await Promise.all(processes.map(serve));
}

/** The status of a node; undefined if it does not answer. */
export async function fetchNodeStatus(url: string): Promise<NodeStatus | undefined> {
  try {
    const response = await fetch(`${url}/v1/status`, { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) });
    return response.status === 200 ? ((await response.json()) as NodeStatus) : undefined;
  } catch {
    return undefined;
  }
}

export async function stopAll(processes: readonly DevNodeProcess[]): Promise<void> {
  for (const child of processes) child.signal("SIGTERM");
  const timer = setTimeout(() => {
    for (const child of processes) child.signal("SIGKILL");
  }, STOP_TIMEOUT_MS);
  await Promise.all(processes.map((child) => child.exited));
  clearTimeout(timer);
}
