import { expect, test } from "vitest";
import { z } from "zod";
import { application, collection, event } from "../../src/application/index.ts";
import { checkSaved } from "../../src/client/light/index.ts";
import { testChain } from "../../tools/sim/testChain.ts";

const notes = application("notes", { notes: collection<number>(), noted: event<number>() }).operation(
  "note",
  z.object({ value: z.number() }),
  ({ value }, state) => {
    state.notes.set("a", value);
    state.noted(value);
  },
);

test("The proofs of a test chain hold for its genesis, and for that of no other test chain", async () => {
  const [chain, other] = [testChain(notes, { trusted: true }), testChain(notes, { trusted: true })];
  const absence = chain.proveEntry("notes", "a");
  const [first] = [1, 2].map((value) => chain.as("ann").note({ value }));
  const proofs = [absence, chain.proveEntry("notes", "a"), chain.proveTransaction(first)];
  const [absent, entry, transaction] = await Promise.all(proofs.map((proof) => checkSaved(proof, chain.genesis)));
  expect(absent).toMatchObject({ proven: { entries: [] } });
  expect(Buffer.from(entry.proven.entries[0].value).toString()).toBe("2");
  expect(Buffer.from(transaction.proven.receipt).toString()).toContain('{"noted":1}');
  for (const proof of proofs) expect((await checkSaved(proof, other.genesis)).kind).toBe("nothing");
  expect(() => other.proveTransaction(first)).toThrow("an operation of this chain");
});
