/** The line by which `cairn dev` and `cairn devnet` say that their nodes serve. */
import { DEFAULT_URL } from "../flags.ts";
import { print } from "../terminal.ts";

/** Prints the URL of a node, and how commands in another terminal find it if it is not the default one. */
export function printReady(url: string): void {
  if (url !== DEFAULT_URL) print(`to point other commands at it: export CAIRN_URL=${url}`);
  print(`ready ${url}`);
}
