/**
 * Loads code whose modules nest more calls than V8's usual stack can hold, such as the compiler of a large schema. A process with
 * a larger stack loads it, and hands over the image.
 */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { deserialize, serialize } from "node:v8";
import type { Result } from "../../../base/result.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { hostOf } from "./border.ts";
import { type GuestModule, modulesOf } from "./guestModules.ts";
import { type Image, Machine } from "./machine.ts";
import { CHAIN_ROOM } from "./meter.ts";
import { Stopped } from "./stops.ts";

export interface Program {
  readonly entry: string;
  readonly modules: readonly GuestModule[];
  /** Whether the modules get {@link DEEP_FACTOR} times the usual stack while they load. */
  readonly loadsDeeply?: true | undefined;
}

export type LoadRequest = Program & { readonly isFounding: boolean };
export type LoadAnswer = Result<Image, Pick<Stopped, "code" | "message">>;

export const DEEP_FACTOR = 4;
const V8_STACK_KIB = 1_000;
/** Path of the child process's entry, which the build bundles with the command. */
const PROGRAM = import.meta.url.endsWith(".ts") ? "loadProcess.ts" : "../../../command/loadProcess.js";

/** Evaluates the modules in a new machine. Throws Stopped, or a NodeFault. */
export function loadProgram({ entry, modules, loadsDeeply }: Program, room = CHAIN_ROOM): Machine {
  const host = hostOf({}, () => undefined);
  if (!loadsDeeply) return Machine.load(modulesOf(entry, modules), host, room);
  const args = [`--stack-size=${DEEP_FACTOR * V8_STACK_KIB}`, fileURLToPath(new URL(PROGRAM, import.meta.url))];
  const input = serialize({ entry, modules, isFounding: room !== CHAIN_ROOM } satisfies LoadRequest);
  const ended = spawnSync(process.execPath, args, { input, env: {}, maxBuffer: Number.POSITIVE_INFINITY });
  if (ended.status !== 0) {
    const why = ended.error?.message ?? ended.signal ?? String(ended.stderr);
    throw new NodeFault(`the process that loads the application has failed: ${why}`);
  }
  const answer = deserialize(ended.stdout) as LoadAnswer;
  if (!answer.ok) throw new Stopped(answer.error.code, answer.error.message);
  return Machine.restore(answer.value, room);
}
