/** The files of users' projects for clientPackage.test.ts. */

/** An application with accounts, from the libraries of the packages with these names. */
export const applicationOf = (library: string, accounts = library): string => `
import { accounts, allow } from "${accounts}/accounts/v2";
import { application, collection, event, fail } from "${library}/application";
import { chains } from "${library}/chains/v1";
import { documents } from "${library}/documents/v1";
import { z } from "zod";

export default application("notes", { notes: collection<string>(), added: event<string>() })
  .use(accounts())
  .use(documents())
  .use(chains())
  .failures("TAKEN")
  .operation("add", z.object({ id: z.string() }), allow(["admin"]), ({ id }, { notes }) => {
    if (notes.has(id)) fail("TAKEN", "The note exists.");
    notes.set(id, "new");
    return id.length;
  })
  .query("get", z.object({ id: z.string() }), ({ id }, { notes }) => notes.get(id));
`;

export const BACK_END = `
const { CairnClient, ClientError } = require("cairn-ledger-client");
const { generateNodeKey, readNodeKey, writeNodeKey } = require("cairn-ledger-client/keys");
const { LightClient } = require("cairn-ledger-client/light");
const { newEncryptionKey, seal, unseal } = require("cairn-ledger-client/sealed");
const { url, closedUrl, keyFile, specifiers } = require("./given.json");

test.each(specifiers)("%s loads", (name) => expect(Object.keys(require(name))).not.toEqual([]));

test("An encrypted key signs a write, which is read, streamed and proven", async () => {
  const [file, passphrase] = [__dirname + "/erp.key", Buffer.from("open sesame")];
  writeNodeKey(file, { ...readNodeKey(keyFile).value, passphrase });
  expect(writeNodeKey(file, generateNodeKey()).error.code).toBe("KEY_EXISTS");
  const signer = readNodeKey(file, () => ({ ok: true, value: passphrase })).value;
  const client = new CairnClient(url);
  const app = client.for("notes", { signer });
  const { id, height } = await app.submit.add({ id: __dirname });
  expect(await app.query.get({ id: __dirname })).toBe("new");
  expect(await app.submit.add({ id: __dirname }).catch((error) => app.codeOf(error))).toBe("TAKEN");
  for await (const block of client.stream({ from: 1 })) if (block.height === height) break;
  const light = await LightClient.open(await client.genesis(), [url]);
  expect(await light.transaction(id)).toMatchObject({ id, height });
});

test("An error has the system's reason", async () => {
  const error = await new CairnClient(closedUrl).status({ timeoutMs: 30000 }).catch((error) => error);
  expect(error).toBeInstanceOf(ClientError);
  expect(error.details.systemCode).toBe("ECONNREFUSED");
});

test("A sealed value opens", async () => {
  const { identity, encryptionKey } = await newEncryptionKey();
  const sealed = await seal([{ name: "north", encryptionKey }], 12, { by: "north", about: "roof" });
  expect((await unseal(sealed, identity)).value).toBe(12);
});
`;

export const BOTH_UNDER_JEST = `
test("Both packages have the same errors and the same library", () => {
  expect(() => new (require("cairn-ledger/client").CairnClient)([])).toThrow(require("cairn-ledger-client").ClientError);
  expect(require("cairn-ledger-client/application").application).toBe(require("cairn-ledger/application").application);
});
`;

export const TYPED_CLIENT = `
import { CairnClient, type Signer } from "cairn-ledger-client";
import { generateNodeKey } from "cairn-ledger-client/keys";

export const signer: Signer = generateNodeKey();
const height = new CairnClient("").status().then(({ head }) => head.height);
export const right: Promise<number> = height;
// @ts-expect-error
export const wrong: Promise<string> = height;
`;

/** This program is both compiled and run. */
export const BOTH_PACKAGES = `
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import * as small from "cairn-ledger-client";
import * as smallDocuments from "cairn-ledger-client/documents";
import * as smallLight from "cairn-ledger-client/light";
import * as smallSealed from "cairn-ledger-client/sealed";
import notes from "./small.ts";
import mixed from "./mixed.ts";
import * as large from "cairn-ledger/client";
import { type DocumentClient, DocumentError } from "cairn-ledger/client/documents";
import { type LightClient, LightError } from "cairn-ledger/client/light";
import { SealError } from "cairn-ledger/client/sealed";
import { keyOf, testChain } from "cairn-ledger/testing";

type Small = [small.CairnClient, small.ApplicationClient<typeof notes>, smallLight.LightClient, smallDocuments.DocumentClient];
type Large = [large.CairnClient, large.ApplicationClient<typeof notes>, LightClient, DocumentClient];
export const swap = (one: Small, other: Large): [Large, Small] => [one, other];
export const add = (client: large.CairnClient) => client.for<typeof notes>("notes").submit.add({ id: "a" });

const require = createRequire(import.meta.url);
assert.equal(require("cairn-ledger-client").CairnClient, small.CairnClient);
assert.equal(require("cairn-ledger/client").CairnClient, large.CairnClient);
assert(new large.ClientError("TIMEOUT", "") instanceof small.ClientError);
assert(new smallLight.LightError("FORKED", "") instanceof LightError);
assert(new smallSealed.SealError("SEAL_BROKEN", "") instanceof SealError);
assert(new smallDocuments.DocumentError("TIMEOUT", "") instanceof DocumentError);

process.on("warning", ({ message }) => assert.doesNotMatch(message, /not isolated/));
const initialState = { organisations: { north: { title: "North", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } } };
for (const chain of [testChain(notes, { initialState }), testChain(mixed, { initialState, trusted: true })]) {
  assert.equal(chain.as("ann").add({ id: "abc" }).result satisfies number, 3);
  assert.equal(chain.state.notes.get("abc")?.toUpperCase(), "NEW");
  assert.throws(() => chain.as("ann").add({ id: "abc" }), { code: "TAKEN" });
  // @ts-expect-error
  assert.throws(() => chain.as("ann").add({ id: 1 }));
}
`;
