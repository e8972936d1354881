/** Shows an answer of the node as JSON. A plain link to the route would carry no token. */
import { indentJson } from "../../base/indentedJson.ts";
import { createElement, type View } from "./dom.ts";
import { fetchJson, NodeError } from "./nodeApi.ts";
import { toRequestUrl } from "./pageRoutes.ts";

export async function renderJsonView(request: string): Promise<View> {
  // Anybody can write such an address, so the request must not lead the token to another path behind the same proxy.
  const resolve = (path: string): string => new URL(toRequestUrl(path), location.href).href;
  if (!resolve(request).startsWith(resolve("/v1/")))
    throw new NodeError(`${request} is not a route of the node`, "NOT_FOUND", 400);
  const heading = createElement("h2", "", createElement("code", "", `GET ${request}`));
  return { title: request, content: [heading, createElement("pre", "", indentJson(await fetchJson(request)))] };
}
