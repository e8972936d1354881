/** Opens the node's URL or directory that the user gave to a command. */
import { existsSync } from "node:fs";
import type { OnStale } from "../../client/request/staleResponses.ts";
import { createDirectorySource, createHttpSource, type ChainSource } from "../../inspect/source/chainSource.ts";
import { ChainDirectory } from "../../inspect/chainDirectory.ts";
import { describeWithSalvageHint } from "../../inspect/lastGoodBlock.ts";
import { createCliClient, type ClientFlags } from "../client.ts";
import { findTruncationError } from "../../storage/chain/chainReader.ts";
import { StorageError } from "../../storage/types.ts";
import { Failure } from "../../system/failure.ts";
import { printError } from "../terminal.ts";

export interface SourceOptions extends Pick<ClientFlags, "token"> {
  readonly application?: string;
  readonly mode?: "salvage" | undefined;
  readonly onStale?: OnStale | undefined;
}

/** Opens a node's URL or directory as a chain source. Throws StorageError or Failure. */
export function openChainSource(where: string, { token, application, mode, onStale }: SourceOptions = {}): ChainSource {
  if (isUrlArgument(where)) return createHttpSource(createCliClient({ url: where, token }, undefined, onStale));
  const source = createDirectorySource(ChainDirectory.open(where, application, mode));
  const truncation = mode && findTruncationError(where);
  if (truncation !== undefined) printError(`warning: ${truncation.message}`);
  return source;
}

/** Whether the argument is a URL. `HOST:PORT` counts as one, unless a directory has that name. */
export function isUrlArgument(where: string): boolean {
  return /^https?:\/\//i.test(where) || (/^[^/\\]+:\d+$/.test(where) && !existsSync(where));
}

/** Converts a damaged-database error to a Failure that reports the last good block. Returns other errors unchanged. */
export function explainDatabaseDamage(error: unknown, where: string): unknown {
  const isDamage = error instanceof StorageError && (error.code === "DAMAGED" || error.code === "TRUNCATED");
  return isDamage ? new Failure("refused", describeWithSalvageHint(error, where)) : error;
}
