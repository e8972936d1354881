/** An application whose second version converts its claims, removes a collection, and adds one. */
import { z } from "zod";
import { application, collection, type Key } from "../../../src/application/index.ts";

const first = application("claims", {
  claims: collection<{ insurer: string; at: number; text: string }, number>().index(
    "insurer",
    ({ insurer }) => insurer,
  ),
  drafts: collection<unknown, Key>(),
  lines: collection<unknown, [string, number]>({ key: ["order", "position"] }),
  notes: collection<unknown, Key>().versioned(),
})
  .operation("file", z.tuple([z.int(), z.int(), z.int()]), ([from, before, bytes], { claims }, { height }) => {
    for (let id = from; id < before; id++)
      claims.set(id, { insurer: id % 2 ? "boreal" : "alba", at: height, text: "x".repeat(bytes) });
  })
  .operation("note", z.array(z.tuple([z.any(), z.any()])), (entries, { notes }) => {
    for (const [key, value] of entries) notes.set(key as Key, value);
  })
  .operation("order", z.string(), (order, { lines }) => lines.set([order, 1], { order }));

export default application("claims", {
  claims: collection<{ insurer: string; isNew?: true }, number>().index("insurer", ({ insurer }) => insurer),
  notes: collection<unknown, Key>().versioned(),
  lines: collection<unknown, [string, number]>({ key: ["order", "position"] }),
  letters: collection<string>().versioned(),
}).upgradeFrom(first, { claims: (claim) => ({ ...claim, isNew: true as const }), drafts: "removed", letters: "empty" });
