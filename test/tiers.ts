/** The tiers of the tests. The folder of a test file decides its tier, and each tier is a project of vitest. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Mode } from "./modes.ts";

const REPOSITORY = join(import.meta.dirname, "..");

/** Folders of `test` by tier, with everything below them that is not named itself. */
export const TIERS = {
  /** Functions and classes in memory, and checks of the repository. */
  unit: [
    "accounts",
    "api",
    "application",
    "base",
    "chain",
    "client",
    "consensus",
    "explorer",
    "kv",
    "net/transport",
    "project",
    "proto",
    "runtime/sandbox",
  ],
  /** One short run of real nodes, started from the sources. */
  smoke: ["smoke"],
  /** Whole networks in virtual time, searches of models, and fuzzing. */
  sim: ["fuzz", "model", "playground", "sim", "sweeps"],
  /** Files, sockets, threads and child processes, from the sources. */
  io: [
    "accounts/chains",
    "backup",
    "cli",
    "client/light",
    "devnet",
    "diagnosis",
    "directory",
    "follow",
    "gateway",
    "governance",
    "http",
    "inspect",
    "names",
    "net/link",
    "node",
    "readers",
    "recovery",
    "runtime/isolation",
    "runtime/packages",
    "scripts",
    "snapshot",
    "storage",
    "system",
  ],
  /** The built command and the package, as users get them. */
  built: ["bench", "e2e", "installed", "stored"],
} as const satisfies Record<string, readonly string[]>;

export type Tier = keyof typeof TIERS;

/** Returns the patterns of a tier's files, from the root of the repository. A mode excludes those that it does not load. */
export function filesOf(tier: Tier, mode?: Mode): { include: string[]; exclude: string[] } {
  const own: readonly string[] = TIERS[tier];
  const below = Object.values(TIERS)
    .flat()
    .filter((folder) => own.some((parent) => folder.startsWith(`${parent}/`)));
  const pattern = (folder: string): string => `test/${folder}/**/*.test.ts`;
  const include = own.map(pattern);
  const exclude = [pattern("runtime/packages/node_modules"), ...below.map(pattern)];
  if (mode === undefined) return { include, exclude };
  const others = globSync(include, { cwd: REPOSITORY, exclude: ["**/node_modules"] })
    .filter((file) => !mode.loads(readFileSync(join(REPOSITORY, file), "utf8")))
    .map((file) => file.replaceAll("\\", "/"));
  return { include, exclude: [...exclude, ...others] };
}
