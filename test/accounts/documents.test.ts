import { expect, test } from "vitest";
import { z } from "zod";
import { attachDocument, documents, eraseDocument, shareDocument } from "../../src/accounts/documents/index.ts";
import { accounts, allow } from "../../src/accounts/v2/index.ts";
import { application } from "../../src/application/index.ts";
import { keyOf, testChain } from "../../tools/sim/testChain.ts";
import { testDocument, testGrant } from "../../tools/sim/testDocument.ts";

const input = z.object({ value: z.any(), to: z.array(z.string()).default([]) });
const letters = application("letters", {})
  .use(accounts({ inbox: true }))
  .use(documents())
  .operation("send", input, allow(), ({ value, to }, state, { caller }) =>
    attachDocument(state, value, { by: caller.organisation, about: "a", to }),
  )
  .operation("share", input, allow(), ({ value, to }, state, { caller }) =>
    shareDocument(state, value, { by: caller.organisation, to }),
  )
  .operation("erase", input, allow(), ({ value }, state, { caller }) =>
    eraseDocument(state, value, { by: caller.organisation }),
  );

const OTHERS = Array.from({ length: 30 }, (_, at) => `other-${at}`);
const letter = testDocument({ by: "north", about: "a", to: ["south"] });
const { id } = letter;
const grant = (by: string, ...to: string[]) => ({ value: testGrant({ document: id, by, to }), to });
const renewal = (by: string, round: number) => ({ ...grant(by).value, key: { root: keyOf(by + round), bytes: 1 } });
const expectFailure = (call: () => unknown, code: string) => expect(call).toThrow(expect.objectContaining({ code }));

function startChain() {
  const found = (name: string) => [name, { title: name, admins: { a: keyOf(name), b: keyOf(`${name} b`) } }];
  const organisations = Object.fromEntries(["north", "south", "west", ...OTHERS].map(found));
  const chain = testChain(letters, { initialState: { organisations }, trusted: true });
  chain.as("north").send({ value: letter });
  return { chain, north: chain.as("north"), south: chain.as("south"), west: chain.as("west") };
}

test("A reference is refused unless it is new, well-formed and made under the operation's terms", () => {
  const { north, west } = startChain();
  expectFailure(() => north.send({ value: letter }), "DOCUMENT_EXISTS");
  expectFailure(() => west.send({ value: letter }), "WRONG_DOCUMENT");
  expectFailure(() => west.send({ value: { ...letter, by: "west", to: ["west"] } }), "WRONG_DOCUMENT");
  expectFailure(() => north.send({ value: letter, to: ["west"] }), "WRONG_DOCUMENT");
  expectFailure(() => north.send({ value: { ...letter, to: ["north", "nobody"] } }), "NO_ORGANISATION");
  for (const wrong of [
    { about: "b" },
    { to: ["south"] },
    { to: ["north", "north"] },
    { size: 1 },
    { size: 2_000 },
    { key: letter.body },
    { name: "x" },
  ])
    expectFailure(() => north.send({ value: { ...letter, ...wrong } }), "WRONG_DOCUMENT");
});

test("Only a recipient shares, renews or erases, and a grant adds exactly whom the operation names", () => {
  const { south, west } = startChain();
  expectFailure(() => west.share(grant("west", "west")), "NOT_A_RECIPIENT");
  expectFailure(() => west.renewDocumentKeys({ grants: [renewal("south", 0)] }), "NOT_A_RECIPIENT");
  expectFailure(() => west.erase({ value: id }), "NOT_A_RECIPIENT");
  expectFailure(() => south.erase({ value: "" }), "NO_DOCUMENT");
  for (const wrong of [grant("north", "west"), grant("south", "north"), { ...grant("south", "other-0"), to: ["west"] }])
    expectFailure(() => south.share(wrong), "WRONG_DOCUMENT");
  expectFailure(() => south.renewDocumentKeys({ grants: [grant("south", "west").value] }), "WRONG_DOCUMENT");
});

test("Each change moves a document to the end of its recipients' feeds, and an erasure is final", () => {
  const { chain, north, south, west } = startChain();
  south.share(grant("south", "west"));
  expect(chain.query.findDocument({ id })?.recipients.at(-1)).toEqual({ organisation: "west", file: 2 });
  expect(west.erase({ value: id }).events).toEqual([{ documentChanged: { id, what: "erased" } }]);
  north.erase({ value: id });
  north.renewDocumentKeys({ grants: [renewal("north", 0)] });
  expectFailure(() => north.send({ value: letter }), "DOCUMENT_ERASED");
  expectFailure(() => north.share(grant("north", "other-0")), "DOCUMENT_ERASED");
  expect([...chain.state.documentChanges.keys()].join(" ")).toBe("north,3 south,3 west,3");
  expect(chain.query.findDocument({ id })).toMatchObject({ files: [], erased: true, change: 3 });
});

test("Recipients and renewals are bounded, and the largest record can be erased", { tags: ["slow"] }, () => {
  const { chain, north } = startChain();
  north.share(grant("north", ...OTHERS));
  expectFailure(() => north.share(grant("north", "west")), "TOO_MANY_GRANTS");
  for (const name of ["north", "south", ...OTHERS])
    chain.as(name).renewDocumentKeys({ grants: Array.from({ length: 8 }, (_, round) => renewal(name, round)) });
  expectFailure(() => north.renewDocumentKeys({ grants: [renewal("north", 8)] }), "TOO_MANY_GRANTS");
  expect(north.erase({ value: id }).events).toHaveLength(1);
});

test("Two administrators name an organisation's nodes", () => {
  const { chain, north } = startChain();
  const nodes = [keyOf("node")];
  const { result } = north.setDocumentNodes({ nodes });
  expect(chain.state.documentNodes.get("north")).toBeUndefined();
  chain.as("north b").approve({ request: (result as { request: string }).request });
  expect(chain.state.documentNodes.get("north")).toEqual({ nodes });
});

test("Naming nodes takes the adminApprovals of accounts, also when a later version changes them", () => {
  const admins = { a: keyOf("a"), b: keyOf("b"), c: keyOf("c") };
  const initialState = { organisations: { north: { title: "North", admins } } };
  const first = application("letters", {})
    .use(accounts({ adminApprovals: 1 }))
    .use(documents());
  const raise = () => first.nextVersion().use(accounts({ adminApprovals: 3 }));
  for (const second of [raise(), raise().use(documents())]) {
    const chain = testChain(first, { initialState, trusted: true });
    expect(chain.as("a").setDocumentNodes({ nodes: [] }).result).toMatchObject({ missing: 0 });
    expect(chain.upgrade(second).as("a").setDocumentNodes({ nodes: [] }).result).toMatchObject({ missing: 2 });
  }
});

test("Documents need accounts", () => {
  expect(() => application("bare", {}).use(documents())).toThrow("put .use(accounts())");
});
