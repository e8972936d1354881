/** Breaks a node's CPU time down by purpose, from a V8 profile of its main thread. */
import type { Profiler } from "node:inspector";

const PURPOSES = {
  http: "HTTP, JSON and checks of requests",
  link: "links: libp2p, noise, yamux",
  consensus: "consensus, sync and routing",
  chain: "blocks, execution and state",
  crypto: "hashes and signatures",
  storage: "journal and databases",
  node: "the program around it",
  garbage: "garbage collection",
  runtime: "Node.js itself: event loop, sockets, compiling",
  threads: "other threads: databases, V8, checks of signatures",
} as const;

export type Purpose = keyof typeof PURPOSES;
export type CpuTimes = Readonly<Record<Purpose, number>>;

/** Maps source file paths to CPU time categories. The first match wins. */
const PURPOSE_BY_PATH: readonly (readonly [RegExp, Purpose])[] = [
  [
    /\/base\/hash\.|\/src\/system\/(signatureThreadPool\.|ed25519)|\/chain\/block\/signing\.|\/sodium-native\//,
    "crypto",
  ],
  [/\/src\/storage\/|\/src\/snapshot\/|\/node_modules\/better-sqlite3\//, "storage"],
  [/\/src\/http\/|\/node_modules\/(@fastify|fastify|find-my-way|zod|pino|@prometheus-io)|^node:_http/, "http"],
  [/\/net\/link\/|\/node_modules\//, "link"],
  [/\/net\/|\/consensus\//, "consensus"],
  [/\/chain\/|\/src\/(kv|application|runtime)\//, "chain"],
  [/\/src\//, "node"],
];

/** A profile as a node writes it, with the CPU time that its main thread used meanwhile, µs. */
export interface WrittenProfile {
  readonly profile: Profiler.Profile;
  readonly mainThreadUs: number;
}

/**
 * Splits the main thread's CPU time by category, µs. A function without a category, such as one in `base` or Node.js,
 * is attributed to its caller.
 */
export function computeCpuTimes({ profile, mainThreadUs }: WrittenProfile): CpuTimes {
  const { nodes, samples = [], timeDeltas = [] } = profile;
  const own = new Map<number, number>();
  samples.forEach((id, index) => own.set(id, (own.get(id) ?? 0) + (timeDeltas[index] ?? 0)));
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const times = createZeroCpuTimes();
  // Category that each function inherits from its caller. One pass suffices, since the profile lists callers first.
  const owners = new Map<number, Purpose>();
  for (const { id, callFrame, children = [] } of nodes) {
    const owner = findCpuCategory(callFrame) ?? owners.get(id) ?? "runtime";
    for (const child of children) if (byId.has(child)) owners.set(child, owner);
    if (callFrame.functionName !== "(idle)") times[owner] += own.get(id) ?? 0;
  }
  // The profile measures wall time, so it is scaled to the thread's CPU time.
  const passed = Object.values(times).reduce((sum, each) => sum + each, 0);
  for (const purpose of listCpuCategories()) times[purpose] *= mainThreadUs / Math.max(1, passed);
  return times;
}

export function listCpuCategories(): Purpose[] {
  return Object.keys(PURPOSES) as Purpose[];
}

export function createZeroCpuTimes(): Record<Purpose, number> {
  return Object.fromEntries(listCpuCategories().map((name) => [name, 0])) as Record<Purpose, number>;
}

export function getCpuCategoryLabel(purpose: Purpose): string {
  return PURPOSES[purpose];
}

function findCpuCategory({ functionName, url }: Profiler.Profile["nodes"][number]["callFrame"]): Purpose | undefined {
  if (functionName === "(garbage collector)") return "garbage";
  return PURPOSE_BY_PATH.find(([path]) => path.test(url))?.[1];
}
