/** Prints the "ready" line of `cairn dev` and `cairn devnet` once their nodes serve requests. */
import { DEFAULT_URL } from "../flags.ts";
import { print } from "../terminal.ts";

/** Prints the node's URL, with a hint to set CAIRN_URL if it is not the default. */
export function printReadyMessage(url: string): void {
  const command = process.platform === "win32" ? `$env:CAIRN_URL="${url}"` : `export CAIRN_URL=${url}`;
  if (url !== DEFAULT_URL) print(`to point other commands at it: ${command}`);
  print(`ready ${url}`);
}
