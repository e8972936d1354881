/** Built checkouts of Cairn to compare. Each checkout is driven through its own CLI and client library. */
import { existsSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { InvalidArgumentError } from "@commander-js/extra-typings";
import type * as ClientModule from "../../../src/client/index.ts";
import { runProgram } from "../../network/processes.ts";
import type { ComparedSystem } from "./interleavedRuns.ts";

export type Client = typeof ClientModule;

export const COMMAND = join("bin", "cairn.js");
const CLIENT = join("dist", "src", "client", "index.js");

/** Reads a value of the repeatable flag `--cairn`. */
export function collectCheckoutFlag(dir: string, earlier: readonly string[] | undefined): string[] {
  if (!existsSync(join(dir, COMMAND)) || !existsSync(join(dir, CLIENT)))
    throw new InvalidArgumentError("must be a checkout of Cairn after npm ci and npm run build");
  return [...(earlier ?? []), resolve(dir)];
}

export async function importClientLibrary(checkout: string): Promise<Client> {
  return (await import(pathToFileURL(join(checkout, CLIENT)).href)) as Client;
}

export async function readVersion(checkout: string): Promise<string> {
  return (await runProgram(process.execPath, [join(checkout, COMMAND), "--version"])).trim();
}

/** Returns a heading such as "bft@before" that none of the other columns has. */
export function makeColumnName(system: string, checkout: string, others: readonly ComparedSystem[]): string {
  let heading = `${system}@${basename(checkout)}`;
  while (others.some(({ name }) => name === heading)) heading += "'";
  return heading;
}
