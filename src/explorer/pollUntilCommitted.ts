/** Keeps the view of a block or transaction up to date until it is irreversible. */
import type { AnswerAt } from "../api/paths.ts";
import { fetchJson } from "./nodeApi.ts";
import { createElement, renderApiLinks, type View } from "./dom.ts";

/**
 * Renders a block or transaction, and polls it until it is irreversible.
 * @returns the first answer, and the view without its title
 * @throws NodeError
 */
export async function pollUntilCommitted<Request extends string>(
  request: Request,
  show: (found: AnswerAt<Request>) => readonly Node[] | Promise<readonly Node[]>,
): Promise<{ readonly first: AnswerAt<Request>; readonly view: Omit<View, "title"> }> {
  const content = createElement("div", "");
  let status: string | undefined;
  const take = async (found: AnswerAt<Request>): Promise<void> => {
    const { status: newest } = found as { readonly status: string };
    if (newest === status) return;
    content.replaceChildren(...(await show(found)), renderApiLinks(request));
    status = newest;
  };
  const first = await fetchJson(request);
  await take(first);
  const refresh = async (): Promise<void> => {
    if (status !== "irreversible") await take(await fetchJson(request));
  };
  return { first, view: { content: [content], refresh } };
}
