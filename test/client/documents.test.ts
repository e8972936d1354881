/** The client of documents against imitated nodes that share their files, in virtual time. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { Decrypter } from "age-encryption";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { PART_BYTES } from "../../chain/documents/records.ts";
import { isDocument } from "../../src/accounts/documents/index.ts";
import { DocumentClient, type DocumentReference, verifyDocument } from "../../src/client/documents/index.ts";
import { readContentChunks } from "../../src/client/documents/streams.ts";
import { uploadFile } from "../../src/client/documents/transfers.ts";
import { CairnClient } from "../../src/client/index.ts";
import { newEncryptionKey } from "../../src/client/sealed/index.ts";
import { SAVED_FORMS } from "../system/savedText.ts";
import { FAILING_IDENTITY, makeIdentityObject, OUTAGE } from "./keyService.ts";

const HEX = "1".repeat(64);
const { identity, encryptionKey } = await newEncryptionKey();
const keys = ["north", "south"].map((name) => ({ name, encryptionKey }));
const [FOREIGN, ...ownNodes] = [3, 1, 2].map((port) => `http://127.0.0.1:${port}`);
const about = "a";
const refuse = (status: number, code: string) => Response.json({ error: { code, message: code } }, { status });
const expectError = (work: Promise<unknown>, code: string) =>
  expect(work).rejects.toMatchObject({ name: "DocumentError", code });

class Network {
  readonly files = new Map<string, Buffer>();
  readonly uploads: Record<string, Uint8Array[]> = {};
  readonly signer = { publicKey: HEX, sign: vi.fn(() => new Uint8Array(64)) };
  readonly discarded: string[] = [];
  status: Record<string, unknown> = {};
  time = 0;
  intercept = (_: URL): Response | undefined => undefined;
  readonly client = new CairnClient([FOREIGN, ...ownNodes], {
    platform: {
      fetch: async (url, init) => this.intercept(new URL(url)) ?? this.answer(new URL(url), init.body),
      now: () => this.time,
      // Pauses pass at once, and time limits never do.
      sleep: async (ms) => (ms <= 2_000 ? void (this.time += ms) : new Promise(() => undefined)),
    },
  });
  readonly documents = new DocumentClient(this.client, { signer: this.signer, identities: identity, ownNodes });

  answer({ pathname, searchParams }: URL, body: unknown): Response {
    const [first, second, third, part] = pathname.split("/").slice(3);
    if (first === "accountOfKey") return Response.json({ height: 1, result: { organisation: "north" } });
    if (first === "listOrganisations") return Response.json({ height: 1, result: keys });
    if (first === "node") return Response.json({ node: HEX, chainId: HEX, time: 1, organisations: ["north"] });
    if (second === "files")
      return new Response(this.files.get(third)!.subarray((Number(searchParams.get("from")) - 1) * PART_BYTES));
    if (first !== "uploads") return Response.json(this.status);
    if (third === "discard") return Response.json({ discarded: this.discarded.push(second) > 0 });
    if (part) (this.uploads[second] ??= [])[Number(part) - 1] = body as Uint8Array;
    else this.files.set(JSON.parse(body as string).root, Buffer.concat(this.uploads[second]));
    return Response.json({});
  }

  /** Does what an operation would. */
  record(reference: DocumentReference, files = [reference.body, reference.key]): DocumentReference {
    const recipients = reference.to.map((organisation) => ({ organisation }));
    this.status = {
      id: reference.id,
      record: { ...reference, files, recipients },
      state: "held",
      heldFiles: [...files.keys()],
    };
    return reference;
  }

  async send(content: Uint8Array): Promise<DocumentReference> {
    return this.record(await this.documents.attach(content, { about, to: ["south"] }));
  }

  async read(reference: DocumentReference, options = {}): Promise<Buffer> {
    return Buffer.concat(await Array.fromAsync((await this.documents.open(reference, options)).stream));
  }
}

// These sizes lie at the ends of a chunk of age, of the bytes that are read for the header, and of a part.
test.each([0, 64_512, 64_513, 68_760, 68_761, 260_872, 260_873, 1_400_000])(
  "A document of %i bytes returns unchanged",
  async (size) => {
    const [network, content, onProgress] = [new Network(), randomBytes(size), vi.fn()];
    const reference = await network.send(content);
    expect(isDocument(reference)).toBe(true);
    expect(content.equals(await network.read(reference, { onProgress }))).toBe(true);
    expect(onProgress).toHaveBeenLastCalledWith({ bytes: size, total: size });
    expect(network.signer.sign).toHaveBeenCalledTimes(2);
  },
);

// Users keep such files for years, so the sample never changes.
test("The stored sample of cairn-document/1 opens, and its proof verifies", async () => {
  const sample = JSON.parse(readFileSync(new URL("../vectors/document.json", import.meta.url), "utf8"));
  const { content, identities, reference, files, proof, genesis } = sample;
  const network = new Network();
  for (const root of Object.keys(files)) network.files.set(root, Buffer.from(files[root], "base64"));
  const documents = new DocumentClient(network.client, { signer: network.signer, identities, ownNodes });
  const { name, stream } = await documents.open(network.record(reference));
  expect([name, await new Response(stream).text()]).toEqual(["bill.txt", content]);
  expect(await verifyDocument(Buffer.from(content), proof, genesis)).toMatchObject({ id: reference.id, about: "bill" });
  await expectError(verifyDocument(Buffer.from(content.toUpperCase()), proof, genesis), "NOT_PROVEN");
});

test("A file keeps its name and type, and JSON hides its exact length", async () => {
  const network = new Network();
  const { documents } = network;
  const file = network.record(await documents.attach(new File(["x"], "ä.txt", { type: "text/plain" }), { about }));
  expect(await documents.open(file)).toMatchObject({ name: "ä.txt", type: "text/plain", size: 1 });
  await expectError(documents.openJson(file), "DOCUMENT_BROKEN");
  const json = network.record(await documents.attachJson("Ann", { about }));
  expect([json.size, await documents.openJson(json, z.string())]).toEqual([256, "Ann"]);
  await expectError(documents.openJson(json, z.int()), "DOCUMENT_BROKEN");
});

test("JSON opens in the encodings of editors, and never as another value than it has", async () => {
  const network = new Network();
  const open = async (bytes: Buffer) => network.documents.openJson(await network.send(bytes));
  for (const [, save] of SAVED_FORMS) expect(await open(save('{"ä":1}'))).toEqual({ ä: 1 });
  await expect(open(Buffer.from("{}", "utf16le"))).rejects.toThrow("is not JSON in UTF-8");
  for (const text of ["[9007199254740993]", '{"99":1,"99":2}', "1e999"])
    await expect(open(Buffer.from(text))).rejects.toMatchObject({
      code: "DOCUMENT_BROKEN",
      message: expect.not.stringContaining("99"),
    });
});

test("A key file may quote a shortened key in a comment, or have lost its line ends", async () => {
  const network = new Network();
  const reference = await network.send(Buffer.from("1"));
  for (const identities of [`# replaces AGE-SECRET-KEY-1QQ...\r\n${identity}\r\n`, `# created today ${identity}`]) {
    const documents = new DocumentClient(network.client, { signer: network.signer, identities, ownNodes });
    expect(await documents.openJson(reference)).toBe(1);
  }
});

test.each(["/node", "/parts/", "/files/"])("A gateway's Retry-After holds for requests to %s", async (path) => {
  const network = new Network();
  const refusedAt = new Map<string, number>();
  const pauses: number[] = [];
  network.intercept = ({ pathname, port }) => {
    if (refusedAt.has(port)) return void pauses.push(network.time - refusedAt.get(port)!);
    if (!pathname.includes(path)) return undefined;
    refusedAt.set(port, network.time);
    return new Response("slow down", { status: 429, headers: { "retry-after": "2" } });
  };
  await network.read(await network.send(randomBytes(1)));
  expect(Math.min(...pauses)).toBe(2_000);
});

test("An upload repeats refused parts at its node, and a download continues at another", async () => {
  const [network, content] = [new Network(), randomBytes(3 * PART_BYTES)];
  const ports: string[] = [];
  network.intercept = ({ pathname, port }) =>
    pathname.includes("uploads") && ports.push(port) < 4 ? refuse(503, "BUSY") : undefined;
  const reference = await network.send(content);
  expect(new Set(ports).size).toBe(1);
  const asked: string[] = [];
  network.intercept = ({ pathname, port, search }) => {
    if (pathname.endsWith(reference.body.root)) asked.push(port + search);
    return search === "?from=2"
      ? new Response(network.files.get(reference.body.root)!.subarray(PART_BYTES, 2.5 * PART_BYTES))
      : undefined;
  };
  expect(content.equals(await network.read(reference))).toBe(true);
  expect(asked).toEqual(["2?from=1", "2?from=2", "1?from=3"]);
  network.intercept = ({ search }) => (search === "?from=2" ? refuse(410, "DOCUMENT_ERASED") : undefined);
  await expectError(network.read(reference), "DOCUMENT_ERASED");
  network.intercept = () => refuse(503, "BUSY");
  await expectError(network.read(reference), "UNREACHABLE");
});

test("A stream fails if its content differs from the record, or its file is damaged", async () => {
  const network = new Network();
  const reference = await network.send(randomBytes(200_000));
  for (const wrong of [{ about: "b" }, { size: 199_999 }])
    await expectError(network.read(network.record({ ...reference, ...wrong })), "DOCUMENT_BROKEN");
  network.files.get(reference.body.root)![199_000] ^= 1;
  await expectError(network.read(network.record(reference)), "DOCUMENT_BROKEN");
});

test("No grant passes on the key of files that another member has attached as its own", async () => {
  const network = new Network();
  const reference = await network.send(randomBytes(1));
  const copy = network.record({ ...reference, by: "south", id: `south-${reference.hash}` });
  await expectError(network.documents.grant(copy), "DOCUMENT_BROKEN");
});

test.each(["run", "are down"])(
  "A foreign node that names false keys gets no secret while the own nodes %s",
  async (state) => {
    const [network, thief, decrypter] = [new Network(), await newEncryptionKey(), new Decrypter()];
    decrypter.addIdentity(thief.identity);
    const reference = await network.send(randomBytes(1));
    const result = keys.map(({ name }) => ({ name, encryptionKey: thief.encryptionKey }));
    const asked = new Set<string>();
    network.intercept = ({ origin, pathname }) => {
      asked.add(origin);
      if (origin !== FOREIGN) return state === "run" ? undefined : refuse(503, "BUSY");
      return pathname.endsWith("listOrganisations") ? Response.json({ height: 1, result }) : undefined;
    };
    const { documents, files } = network;
    const calls = await Promise.allSettled([documents.attach(randomBytes(1), { about }), documents.grant(reference)]);
    for (const file of files.values()) await expect(decrypter.decrypt(file, "text")).rejects.toThrow("no identity");
    expect(asked).not.toContain(FOREIGN);
    for (const { status } of calls) expect(status).toBe(state === "run" ? "fulfilled" : "rejected");
  },
);

test("A client with several URLs is refused unless ownNodes chooses among them", () => {
  const { client, signer } = new Network();
  for (const wrong of [undefined, [], ["http://127.0.0.1:4"]])
    expect(() => new DocumentClient(client, { signer, ownNodes: wrong })).toThrow("ownNodes");
});

test("Checked keys replace those of the nodes", async () => {
  const { client, signer } = new Network();
  const documents = new DocumentClient(client, { signer, ownNodes, keys: [] });
  await expectError(documents.attach(randomBytes(1), { about }), "NO_ENCRYPTION_KEY");
});

test("A reference opens its upload at any own node, is checked against the content, and gives no grant", async () => {
  const [network, content] = [new Network(), randomBytes(9)];
  const reference = await network.send(content);
  network.intercept = ({ pathname, port }) => {
    if (pathname.endsWith(reference.id)) return refuse(404, "NO_DOCUMENT");
    return pathname.includes("/files/") && port === "1" ? refuse(404, "DOCUMENT_MISSING") : undefined;
  };
  expect(await network.read(reference)).toEqual(content);
  await expectError(network.read({ ...reference, about: "b" }), "DOCUMENT_BROKEN");
  await expectError(network.documents.grant(reference), "NO_DOCUMENT");
});

test("A useless key file hides no good one, and a recipient without a key blocks no grant", async () => {
  const network = new Network();
  const [other, reference] = [await network.send(randomBytes(1)), await network.send(randomBytes(2))];
  network.record({ ...reference, to: ["north", "removed"] });
  await expectError(network.documents.grant(reference, { to: ["west"] }), "NO_ENCRYPTION_KEY");
  const { key } = await network.documents.grant(reference);
  await expectError(network.read(network.record(reference, [reference.body, other.body])), "WRONG_IDENTITY");
  expect(await network.read(network.record(reference, [reference.body, other.body, other.key, key]))).toHaveLength(2);
});

test("Waits end for a missing document, and a copy of the sender does not count", async () => {
  const network = new Network();
  const reference = await network.send(randomBytes(1));
  Object.assign(network.status, { state: "missing", heldFiles: [], copies: [{ organisation: "north", node: HEX }] });
  await expectError(network.read(reference), "DOCUMENT_MISSING");
  expect(network.time).toBeGreaterThanOrEqual(30_000);
  for (const at of [undefined, ["north", "south"]])
    await expectError(network.documents.waitForCopy(reference, { at, timeoutMs: 100 }), "TIMEOUT");
  await expectError(network.documents.waitForCopy(reference, { at: ["west"] }), "NOT_A_RECIPIENT");
  network.status.copies = [{ organisation: "south", node: HEX }];
  await network.documents.waitForCopy(reference);
});

test("Wrong input, a failing source, an abort and a full quota finish no upload", async () => {
  const network = new Network();
  const attach = (content: unknown, options = {}) => network.documents.attach(content as never, { about, ...options });
  for (const content of ["text", undefined, {}]) await expectError(attach(content), "INVALID_ARGUMENT");
  for (const options of [{ about: undefined }, { to: "south" }, { name: "x".repeat(1_000) }])
    await expectError(attach(randomBytes(1), options), "INVALID_ARGUMENT");
  await expect(
    attach(new ReadableStream({ pull: (controller) => controller.error(new Error("disk")) })),
  ).rejects.toThrow("disk");
  const abort = new AbortController();
  await expectError(
    attach(new ReadableStream({ pull: () => abort.abort() }, { highWaterMark: 0 }), { signal: abort.signal }),
    "ABORTED",
  );
  network.intercept = ({ pathname }) => (pathname.endsWith("/parts/2") ? refuse(507, "DOCUMENT_QUOTA") : undefined);
  await expectError(attach(randomBytes(8 * PART_BYTES)), "DOCUMENT_QUOTA");
  expect(network.files.size).toBe(0);
});

test("An upload that its node has lost fails without sending the rest", async () => {
  const network = new Network();
  let parts = 0;
  network.intercept = ({ pathname }) =>
    pathname.includes("/parts/") ? Response.json({ epoch: ++parts < 3 ? "before" : "after" }) : undefined;
  await expectError(network.send(new Uint8Array(20 * PART_BYTES)), "UPLOAD_INVALID");
  expect(parts).toBeLessThanOrEqual(6);
  expect(network.discarded).toHaveLength(1);
});

test("A refused key file takes the uploaded body with it", async () => {
  const network = new Network();
  network.intercept = ({ pathname }) =>
    pathname.includes("/parts/") && network.files.size > 0 ? refuse(507, "DOCUMENT_QUOTA") : undefined;
  await expectError(network.send(randomBytes(1)), "DOCUMENT_QUOTA");
  expect(network.discarded).toContainEqual(expect.stringMatching(/^north-/));
});

test.each([
  [16_000, 1],
  [10, 4],
])("If a part takes %i ms, then %i share the link", async (partMs, expected) => {
  const network = new Network();
  let [open, most] = [0, 0];
  const requestJson = async () => {
    most = Math.max(most, ++open);
    await new Promise(setImmediate);
    network.time += partMs;
    open--;
    return {};
  };
  const chunks = readContentChunks(new Uint8Array(6 * PART_BYTES));
  await uploadFile({ caller: network.client.caller, requestJson }, chunks, { getDocumentId: () => "" });
  expect(most).toBe(expected);
});

test("Uploads are listed from all own holders, or not at all", async () => {
  const network = new Network();
  let refusal: [number, string] | undefined;
  network.intercept = ({ pathname, port, search }) => {
    if (!pathname.endsWith("/uploads")) return undefined;
    if (port === "2" && refusal) return refuse(...refusal);
    return Response.json({ uploads: [{ id: port + search, state: "finished", bytes: 1 }], next: search ? null : "x" });
  };
  const listIds = async () => (await network.documents.listUploads()).map(({ id }) => id);
  expect(await listIds()).toEqual(["1", "1?after=x", "2", "2?after=x"]);
  refusal = [409, "NOT_A_HOLDER"];
  expect(await listIds()).toEqual(["1", "1?after=x"]);
  refusal = [503, "BUSY"];
  await expectError(listIds(), "UNREACHABLE");
});

test("The wait for an erasure ends only when every holder confirms it", async () => {
  const network = new Network();
  const reference = await network.send(randomBytes(1));
  const wait = (at?: string[]) => network.documents.waitForErasure(reference, { at, timeoutMs: 100 });
  await expect(wait()).rejects.toThrow("no operation has erased");
  network.status.record.erased = true;
  const erasure = ["north", "south", "south"].map((organisation, at) => ({
    organisation,
    node: HEX,
    confirmed: at < 2,
  }));
  network.status.erasure = erasure;
  await expect(wait()).rejects.toThrow("not confirmed by south");
  await expectError(wait(["west"]), "NOT_A_RECIPIENT");
  await wait(["north"]);
  erasure[2].confirmed = true;
  await wait();
});

test("An identity object opens and shares a document, and its failure is not blamed on the keys", async () => {
  const network = new Network();
  const connect = (identities) => new DocumentClient(network.client, { signer: network.signer, identities, ownNodes });
  const reference = await network.send(Buffer.from("7"));
  const own = makeIdentityObject(identity);
  expect(await connect(own).openJson(reference)).toBe(7);
  const { key } = await connect(own).grant(reference);
  await expect(connect(FAILING_IDENTITY).open(reference)).rejects.toMatchObject({
    code: "IDENTITY_FAILED",
    cause: OUTAGE,
  });
  // An identity also throws for a malformed key file, which must not hide a valid one.
  network.record(reference, [reference.body, reference.key, key]);
  vi.spyOn(own, "unwrapFileKey").mockRejectedValueOnce(OUTAGE);
  expect(await connect(own).openJson(reference)).toBe(7);
});
