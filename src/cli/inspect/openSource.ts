/** Opens the node or the directory that a user names. */
import { existsSync } from "node:fs";
import { directorySource, nodeSource, type Source } from "../../inspect/source/source.ts";
import { ChainDirectory } from "../../inspect/chainDirectory.ts";
import { clientOf } from "../client.ts";

/** Throws StorageError or CliError. */
export async function openSource(
  where: string,
  { token, application }: { readonly token?: string; readonly application?: string } = {},
): Promise<Source> {
  if (isUrlOf(where)) return nodeSource(clientOf({ url: where, token }));
  return directorySource(ChainDirectory.open(where, application));
}

/** Whether the user names a node. `HOST:PORT` is one, too, unless there is a directory of that name. */
export function isUrlOf(where: string): boolean {
  return /^https?:\/\//i.test(where) || (/^[^/\\]+:\d+$/.test(where) && !existsSync(where));
}
