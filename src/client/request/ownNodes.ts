/** Limits requests to the nodes of the user's organisation, for answers on which a secret depends. */
import { isListOf, isText } from "../../../base/jsonGuards.ts";
import { HttpCaller } from "./httpRequest.ts";
import { isSameNode } from "./nodePool.ts";

/** A client with several URLs needs the list `urls`, since any node could claim to belong to the organisation. */
export function createOwnNodesCaller(
  caller: HttpCaller,
  urls: readonly string[] | undefined,
  refuse: (message: string) => never,
): HttpCaller {
  const { nodes, platform, onStale } = caller;
  if (urls === undefined && nodes.all.length === 1) return caller;
  if (!isListOf(urls, isText) || urls.length === 0)
    refuse("list the URLs of your organisation's nodes in ownNodes; another member's node could read your secrets");
  const own = urls.map(
    (url) => nodes.all.find((node) => isSameNode(node.url, url)) ?? refuse(`ownNodes: the client lacks ${url}`),
  );
  return new HttpCaller(nodes.copy(own), platform, onStale);
}
