import { readFileSync } from "node:fs";
import { armor, Encrypter, generateHybridIdentity, identityToRecipient } from "age-encryption";
import { expect, it } from "vitest";
import { z } from "zod";
import { disclosed, isSealed, requireSealed } from "../../src/accounts/v2/index.ts";
import { toJsonSchema } from "../../src/application/schema.ts";
import { CairnClient } from "../../src/client/index.ts";
import { isDisclosureOf, newEncryptionKey, seal, unseal } from "../../src/client/sealed/index.ts";
import { SAVED_FORMS } from "../system/savedText.ts";
import { FAILING_IDENTITY, makeIdentityObject, OUTAGE } from "./keyService.ts";

const [north, south, west] = await Promise.all([newEncryptionKey(), newEncryptionKey(), newEncryptionKey()]);
const keys = [{ name: "north", ...north }, { name: "south", ...south }, { name: "west", ...west }, { name: "east" }];
const terms = { by: "north", about: "lot/7", to: ["south"] };
const value = { price: 1200, terms: { days: 30, notes: ["ü\ud83d", null] } };
const sealed = await seal(keys, value, terms);
const failure = (code: string) => expect.objectContaining({ code }) as Error;

it("The sealer and the recipients open a value, also with a file of several keys, and nobody else does", async () => {
  const file = `# public key: ${west.encryptionKey}\n${west.identity}\n${south.identity}\n`;
  for (const identity of [north.identity, file, [west.identity, south.identity]])
    expect((await unseal(sealed, identity)).value).toEqual(value);
  await expect(unseal(sealed, west.identity)).rejects.toThrow(failure("NOT_A_RECIPIENT"));
  await expect(unseal(sealed, south.encryptionKey)).rejects.toThrow(failure("INVALID_ARGUMENT"));
});

it("With several nodes, seal takes the keys only from those that are listed as own, even while these are down", async () => {
  let isDown = true;
  const fetch = async (url: string) => {
    const { port, pathname } = new URL(url);
    if (port === "1" && isDown) throw new Error("down");
    const result = port === "1" ? keys : keys.map(({ name }) => ({ name, ...west }));
    const genesis = { name: "a", application: { name: "a", version: 1 }, producers: [] };
    return Response.json(pathname === "/v1/genesis" ? genesis : { height: 1, result }, {
      headers: { "cairn-chain": "1".repeat(64) },
    });
  };
  const app = new CairnClient(["http://127.0.0.1:1", "http://127.0.0.1:2"], { platform: { fetch } }).for("a");
  await expect(seal(app, value, terms)).rejects.toThrow(/ownNodes/);
  const own = { ...terms, ownNodes: ["http://127.0.0.1:1"] };
  await expect(seal(app, value, own)).rejects.toThrow(/down/);
  isDown = false;
  expect((await unseal(await seal(app, value, own), south.identity)).value).toEqual(value);
});

it("A post-quantum identity opens what was sealed for its recipient", async () => {
  const identity = await generateHybridIdentity();
  const hybrid = [{ name: "north", encryptionKey: await identityToRecipient(identity) }];
  expect((await unseal(await seal(hybrid, 7, { ...terms, to: [] }), identity)).value).toBe(7);
});

it("A value that release 0.8.0 sealed for the most recipients opens, and a new one has the same stanzas", async () => {
  const stored = JSON.parse(readFileSync(new URL("largestSealed.json", import.meta.url), "utf8"));
  expect(isSealed({ ...stored.sealed, to: [...stored.sealed.to, "another"] })).toBe(false);
  expect((await unseal(stored.sealed, stored.identity)).value).toEqual({ price: 1200 });

  const listStanzas = ({ age }) =>
    new TextDecoder()
      .decode(armor.decode(age))
      .split("\n---")[0]
      .match(/^-> .*/gm)
      .map((line) => line.split(" "))
      .map(([, type, ...args]) => ({ type, args: args.length }));
  const sameKeys = stored.sealed.to.map((name) => ({ name, ...north }));
  expect(listStanzas(await seal(sameKeys, 1, stored.sealed))).toEqual(listStanzas(stored.sealed));
});

it.each(SAVED_FORMS)("A file of identities opens a value when it is saved as %s", async (_, save) => {
  expect((await unseal(sealed, save(`# mine\n${north.identity}\n`).toString())).value).toEqual(value);
});

it("Neither the hash nor the length of a sealed price tells the price", async () => {
  const [small, again, large] = await Promise.all([1, 1, 1e15].map((price) => seal(keys, price, terms)));
  expect(small!.hash).not.toBe(again!.hash);
  expect(small!.age.length).toBe(large!.age.length);
});

it("A value is not sealed for an organisation without a key, nor if JSON would change it", async () => {
  for (const name of ["east", "nobody"])
    await expect(seal(keys, 1, { ...terms, to: [name] })).rejects.toThrow(failure("NO_ENCRYPTION_KEY"));
  for (const lost of [undefined, new Date(0), Number.NaN])
    await expect(seal(keys, lost, terms)).rejects.toThrow(failure("INVALID_ARGUMENT"));
});

it("A value is not sealed for a key of low order, which would let everybody open it", async () => {
  const weak = [...keys, { name: "weak", encryptionKey: `age1${"q".repeat(52)}5cu47z` }];
  await expect(seal(weak, 1, { ...terms, to: ["weak"] })).rejects.toThrow(/age refuses the key of one of north, weak/);
});

it("A copy under another name or for another deal has no disclosure", async () => {
  const disclosure = await unseal(sealed, south.identity);
  for (const edit of [{ by: "west" }, { about: "lot/8" }]) {
    expect(() => requireSealed(sealed, { ...terms, ...edit })).toThrow(failure("WRONG_SEAL"));
    expect(() => disclosed({ ...sealed, ...edit }, disclosure)).toThrow(failure("WRONG_DISCLOSURE"));
    await expect(unseal({ ...sealed, ...edit }, south.identity)).rejects.toThrow(failure("SEAL_BROKEN"));
  }
  expect(() => requireSealed(sealed, { ...terms, to: ["west"] })).toThrow(failure("WRONG_SEAL"));
});

it("A recipient notices a sealer who encrypts another value than the hash has, or one of another type", async () => {
  const { age } = await seal(keys, { ...value, price: 1 }, terms);
  const encrypter = new Encrypter();
  encrypter.addRecipient(south.encryptionKey);
  const junk = armor.encode(await encrypter.encrypt("no JSON"));
  for (const other of [age, junk, sealed.age.replace(/.{8}\n-----END/, "AAAAAAAA\n-----END")])
    await expect(unseal({ ...sealed, age: other }, south.identity)).rejects.toThrow(failure("SEAL_BROKEN"));
  await expect(unseal<unknown>(sealed, south.identity, z.int())).rejects.toThrow(failure("SEAL_BROKEN"));
});

it("A recipient notices a value that its schema changes, which no operation could take as a disclosure", async () => {
  const price = z.object({ price: z.int() });
  await expect(unseal(sealed as never, south.identity, price)).rejects.toThrow(failure("SEAL_BROKEN"));
  expect((await unseal(sealed as never, south.identity, price.loose())).value).toEqual(value);
});

it("A sealed empty object is no commitment to every date that a schema makes", async () => {
  const empty = await seal(keys, {}, terms);
  const { salt } = await unseal(empty, south.identity);
  expect(isDisclosureOf(empty, { salt, value: new Date(0) })).toBe(false);
});

it("A disclosure holds in any order of its fields, and only with its own value and salt", async () => {
  const { salt } = await unseal(sealed, south.identity);
  expect(isDisclosureOf(sealed, { salt, value: { terms: value.terms, price: 1200 } })).toBe(true);
  for (const wrong of [
    { salt, value: { ...value, price: 1201 } },
    { salt: "00".repeat(16), value },
    { salt: "x", value },
  ])
    expect(isDisclosureOf(sealed, wrong)).toBe(false);
});

it("The hash of a sealed value is the same in every release", () => {
  // printf '["north","lot/7",{"a":[1,null],"b":"ü"}]' | openssl mac -digest sha256 -macopt hexkey:0101...01 hmac
  const disclosure = { salt: "01".repeat(16), value: { b: "ü", a: [1, null] } };
  expect(
    isDisclosureOf({ ...terms, hash: "1c5ad477ed709a6718d4f4967bfcaa418a9b943b5c102852b64d41d59919bbed" }, disclosure),
  ).toBe(true);
});

it("A schema refuses a plain value and hidden fields, and still describes the rest of the input", () => {
  for (const wrong of [1200, null, { ...sealed, price: 1200 }, { ...sealed, age: "1200" }])
    expect(isSealed(wrong)).toBe(false);
  const input = z.object({ lot: z.string(), price: z.custom(isSealed) });
  expect(toJsonSchema(input)).toMatchObject({ properties: { lot: { type: "string" }, price: {} } });
});

it("An identity object opens a value, and its failure is not blamed on the value", async () => {
  const own = makeIdentityObject(south.identity);
  for (const identities of [own, [west.identity, FAILING_IDENTITY, own], [FAILING_IDENTITY, south.identity]])
    expect((await unseal(sealed, identities)).value).toEqual(value);
  await expect(unseal(sealed, makeIdentityObject(west.identity))).rejects.toThrow(failure("NOT_A_RECIPIENT"));
  await expect(unseal(sealed, FAILING_IDENTITY)).rejects.toMatchObject({ code: "IDENTITY_FAILED", cause: OUTAGE });
  await expect(unseal(sealed, { unwrapFileKey: () => "text" as never })).rejects.toThrow(failure("IDENTITY_FAILED"));
  for (const wrong of [{}, undefined])
    await expect(unseal(sealed, wrong as never)).rejects.toThrow(failure("INVALID_ARGUMENT"));
});
