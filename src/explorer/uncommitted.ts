/** Views of blocks and transactions, which change until they are irreversible. */
import type { AnswerAt } from "../api/paths.ts";
import { ask } from "./answers.ts";
import { element, jsonLinks, type View } from "./dom.ts";

/**
 * Renders a block or transaction, and polls it until it is irreversible.
 * @returns the first answer, and the view without its title
 * @throws NodeError
 */
export async function followUntilCommitted<Request extends string>(
  request: Request,
  show: (found: AnswerAt<Request>) => readonly Node[] | Promise<readonly Node[]>,
): Promise<{ readonly first: AnswerAt<Request>; readonly view: Omit<View, "title"> }> {
  const content = element("div", "");
  let status: string | undefined;
  const take = async (found: AnswerAt<Request>): Promise<void> => {
    const { status: newest } = found as { readonly status: string };
    if (newest === status) return;
    content.replaceChildren(...(await show(found)), jsonLinks(request));
    status = newest;
  };
  const first = await ask(request);
  await take(first);
  const refresh = async (): Promise<void> => {
    if (status !== "irreversible") await take(await ask(request));
  };
  return { first, view: { content: [content], refresh } };
}
