/**
 * Loads code that needs more than V8's default stack while loading, such as the compiler of a large schema. A child
 * process with a larger stack loads it, and returns a snapshot of the runtime's memory.
 */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { deserialize, serialize } from "node:v8";
import type { Result } from "../../../base/result.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { createHostFunctions } from "./hostFunctions.ts";
import { type GuestProgram, createModuleLoader } from "./guestModules.ts";
import { type Image, Machine } from "./machine.ts";
import { CHAIN_RESOURCES } from "./wasmMetering.ts";
import { Stopped } from "./runtimeErrors.ts";

export interface Program extends GuestProgram {
  /** Whether the modules get {@link DEEP_STACK_FACTOR} times the usual stack while they load. */
  readonly loadsDeeply?: true | undefined;
}

export type LoadRequest = Program & { readonly isFounding: boolean };
export type LoadResponse = Result<Image, Pick<Stopped, "code" | "message">>;

export const DEEP_STACK_FACTOR = 4;
const V8_STACK_KIB = 1_000;
/** Path of the child process's entry, which the build bundles with the command. */
const LOAD_PROCESS_PATH = import.meta.url.endsWith(".ts") ? "loadProcess.ts" : "../../../command/loadProcess.js";

/** Evaluates the modules in a new QuickJS instance. Throws Stopped, or a NodeFault. */
export function loadProgram(program: Program, room = CHAIN_RESOURCES): Machine {
  const host = createHostFunctions({}, () => undefined);
  if (!program.loadsDeeply) return Machine.load(createModuleLoader(program), host, room);
  const { runtime, entry, modules } = program;
  const args = [
    `--stack-size=${DEEP_STACK_FACTOR * V8_STACK_KIB}`,
    fileURLToPath(new URL(LOAD_PROCESS_PATH, import.meta.url)),
  ];
  const input = serialize({ runtime, entry, modules, isFounding: room !== CHAIN_RESOURCES } satisfies LoadRequest);
  const ended = spawnSync(process.execPath, args, { input, env: {}, maxBuffer: Number.POSITIVE_INFINITY });
  if (ended.status !== 0) {
    const why = ended.error?.message ?? ended.signal ?? String(ended.stderr);
    throw new NodeFault(`the process that loads the application has failed: ${why}`);
  }
  const answer = deserialize(ended.stdout) as LoadResponse;
  if (!answer.ok) throw new Stopped(answer.error.code, answer.error.message);
  return Machine.restore(answer.value, room);
}
