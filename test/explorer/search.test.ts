/** The explorer's search, with a node that answers when the test lets it. */
import { afterEach, expect, test, vi } from "vitest";
import { renderSearchView } from "../../src/explorer/search.ts";

afterEach(() => void vi.unstubAllGlobals());

test.each([
  ["leads a reader who has waited to its only hit", "#/find/block%207", [["#/block/7"]]],
  ["leaves a reader who has opened another page meanwhile", "#/producers", []],
])("A slow search %s", async (_, hash, replaced) => {
  const answers = Promise.withResolvers<void>();
  const location = { hash: "#/find/block%207", replace: vi.fn<(address: string) => void>() };
  vi.stubGlobal("location", location);
  vi.stubGlobal("fetch", async (url: string) => {
    await answers.promise;
    return url.startsWith("./v1/blocks?") ? Response.json({ blocks: [{}] }) : Response.json({}, { status: 404 });
  });
  const search = renderSearchView("block 7");
  location.hash = hash;
  answers.resolve();
  await search;
  expect(location.replace.mock.calls).toEqual(replaced);
});
