/** `cairn explorer`: prints a link that opens a node's explorer, already signed in. */
import { LocalToken } from "../../client/request/localToken.ts";
import { isLocalToken } from "../../client/request/localTokenText.ts";
import { findToken, normalizeBaseUrl } from "../../client/request/nodePool.ts";
import { deriveExplorerToken } from "../../directory/tokens.ts";
import { createCliClient, narrowFlagsToNode, resolveTokens, resolveUrls } from "../client.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { print, printJson } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export async function explorerCommand(flags: Flags["explorer"]): Promise<ExitStatus> {
  const token = resolveTokens(flags);
  const url = normalizeBaseUrl(resolveUrls(flags)[0] as string);
  // A link to a node that is down, or with a token that it refuses, would be no success.
  await createCliClient(narrowFlagsToNode(flags, url)).status();
  const link = formatExplorerLink(url, findToken(token, url)?.trim());
  if (flags.json) printJson({ link });
  else print(link);
  return EXIT.ok;
}

/** The token stands in the fragment, which a browser sends to no server. In place of a local token, it has one that only reads. */
export function formatExplorerLink(url: string, given?: string): string {
  const local = new LocalToken(url).find();
  const token = given || local?.token;
  if (token === undefined) return `${url}/`;
  if (!isLocalToken(token)) return `${url}/#token=${encodeURIComponent(token)}`;
  return `${local?.url ?? url}/#token=${deriveExplorerToken(token)}`;
}
