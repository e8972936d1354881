import { expect, onTestFinished, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { generateNodeKey } from "../../../src/directory/keys.ts";
import { makeHttpApp } from "../../../src/http/server.ts";
import { DocumentService } from "../../../src/node/documents/documentService.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { FakeNode, NOW } from "../../http/fakeNode.ts";
import { apply, findCopies, hold, makeFolder, makeSample, openStore, upload } from "./fixture.ts";

const [SELF, CHAIN] = ["1".repeat(64), "2".repeat(64)];
const ORIGIN = "https://app.example.org";
/** The node holds for north and west. It has not agreed to south, and east has not named it. */
const KEYS = Object.fromEntries(["north", "west", "south", "east", "nobody"].map((name) => [name, generateNodeKey()]));

function sign(who: string, scope: string, { node = SELF, expires = NOW + 1_000 } = {}): string {
  const signature = KEYS[who].sign(computeSigningDigest("documentAccess", CHAIN, utf8(`${node} ${scope} ${expires}`)));
  return `${KEYS[who].publicKey}.${expires}.${Buffer.from(signature).toString("base64url")}`;
}

async function serveDocument(token?: string) {
  const dir = makeFolder();
  const store = openStore(dir);
  const sample = await hold(store, makeSample(undefined, "n".repeat(40)));
  const record = {
    files: [sample.file],
    recipients: ["north", "south", "east"].map((organisation) => ({ organisation, file: 0 })),
  };
  const state = {
    findRecord: (id: string) => (id === sample.id ? record : undefined),
    findOrganisation: (key: string) =>
      Object.keys(KEYS).find((name) => name !== "nobody" && KEYS[name].publicKey === key),
    listNodes: (name: string) => (name === "east" ? [] : [SELF]),
    listChanges: (name: string, after: number) =>
      name === "north" && after === 0 ? [{ change: 1, id: sample.id }] : [],
    findLastNodes: (name: string) => ({ north: [SELF], south: [SELF, CHAIN], east: [] })[name],
    listPendingOperations: () => ({ entries: [] }),
    readLastChange: () => 1,
  };
  const view = {
    isCurrent: true,
    isDrained: true,
    hasQuorum: true,
    holdsFor: ["north", "west"],
    readState: () => state as never,
  };
  const service = new DocumentService(store, {
    self: SELF,
    chainId: CHAIN,
    organisations: ["north", "west", "east"],
    getView: () => view,
    now: () => NOW,
    awaitLinearizable: async () => (view.hasQuorum ? "readable" : "noLeader"),
    findCopies: async () => ({ copies: [], erasedAt: [SELF] }),
  });
  const app = await makeHttpApp(Object.assign(new FakeNode(), { documents: () => service }), {
    token,
    isOpen: true,
    origins: [ORIGIN],
    log: SILENT,
  });
  onTestFinished(() => app.close());
  const ask = (path: string, account: string, payload?: object) => {
    const headers = {
      "cairn-account": account,
      origin: ORIGIN,
      ...(Buffer.isBuffer(payload) && { "content-type": "application/octet-stream" }),
    };
    return app.inject({ method: payload ? "POST" : "GET", url: `/v1/documents${path}`, headers, payload });
  };
  return {
    ...sample,
    dir,
    app,
    ask,
    record,
    state,
    store,
    view,
    service,
    fileUrl: `/${sample.id}/files/${sample.file.root}`,
  };
}

test("A node serves a document only for a fresh signature of a recipient's account, made for this node and document", async () => {
  const { ask, id, fileUrl, data, parts } = await serveDocument();
  const { rawPayload, headers } = await ask(fileUrl, sign("north", id));
  expect([rawPayload.equals(data), headers["cache-control"]]).toEqual([true, "no-store"]);
  expect((await ask(`${fileUrl}?from=2`, sign("north", id))).rawPayload).toEqual(parts[1]);
  expect((await ask("", sign("north", "list"))).json()).toMatchObject({
    documents: [{ id, state: "held" }],
    next: null,
  });
  expect((await ask("?state=missing", sign("north", "list"))).json().documents).toEqual([]);
  for (const [account, code] of [
    ["", "ACCOUNT_REQUIRED"],
    [sign("north", "list"), "ACCOUNT_REQUIRED"],
    [sign("north", id, { node: CHAIN }), "ACCOUNT_REQUIRED"],
    [sign("north", id, { expires: NOW - 1 }), "ACCOUNT_REQUIRED"],
    [sign("north", id, { expires: NOW + 300_001 }), "ACCOUNT_REQUIRED"],
    [sign("nobody", id), "ACCOUNT_REQUIRED"],
    [sign("west", id), "NOT_A_RECIPIENT"],
    [sign("south", id), "NOT_A_HOLDER"],
  ])
    for (const path of [fileUrl, `/${id}`]) expect((await ask(path, account)).body).toContain(`"${code}"`);
});

test("A node that is no holder names only the step that is lacking", async () => {
  const { ask } = await serveDocument();
  const listSteps = async (who: string) =>
    (await ask("", sign(who, "list"))).body.match(/documents\.organisations|setDocumentNodes/g);
  expect([await listSteps("south"), await listSteps("east")]).toEqual([
    ["documents.organisations"],
    ["setDocumentNodes"],
  ]);
});

test.each(["isCurrent", "hasQuorum"])("A node that may lack an erasure serves nothing: %s is false", async (flag) => {
  const { ask, id, fileUrl, view } = await serveDocument();
  view[flag] = false;
  expect((await ask(fileUrl, sign("north", id))).body).toContain("DOCUMENTS_BEHIND");
});

test("An erasure ends an open download before the file is deleted", async () => {
  const { service, id, file, record } = await serveDocument();
  const { parts } = await service.download(sign("north", id), id, file.root, 1);
  Object.assign(record, { files: [], erased: true });
  await expect(Array.fromAsync(parts)).rejects.toMatchObject({ code: "DOCUMENT_ERASED" });
});

test("The status of an erased document tells the holders that confirm from those that do not", async () => {
  const { ask, id, record } = await serveDocument();
  Object.assign(record, { files: [], erased: true, recipients: [...record.recipients, { organisation: "nodeless" }] });
  expect((await ask(`/${id}`, sign("north", id))).json().erasure).toEqual([
    { organisation: "north", node: SELF, confirmed: true },
    { organisation: "south", node: SELF, confirmed: true },
    { organisation: "south", node: CHAIN, confirmed: false },
    { organisation: "east", node: null, confirmed: false },
  ]);
});

test("A request that was signed for another node names a load balancer as a cause", async () => {
  const { ask } = await serveDocument();
  expect((await ask("", sign("north", "list", { node: CHAIN }))).body).toContain("load balancer");
});

test("Only its own organisation sees and discards an upload, also at a former holder", async () => {
  const { ask, store, dir } = await serveDocument();
  const sample = makeSample(100, "east");
  await upload(store, sample, "east");
  for (const [who, isOwner] of [
    ["west", false],
    ["east", true],
  ] as const) {
    expect((await ask("/uploads", sign(who, "list"))).json().uploads).toHaveLength(Number(isOwner));
    expect((await ask(`/uploads/${sample.id}/discard`, sign(who, "upload"), {})).json()).toEqual({
      discarded: isOwner,
    });
    expect(findCopies(dir, sample)).toHaveLength(Number(!isOwner));
  }
});

test("A node calls a file missing only if it is neither uploaded nor attached, and the node is up to date", async () => {
  const { ask, store, view, record, file: attached } = await serveDocument();
  const [kept, discarded] = [makeSample(100), makeSample(100)];
  for (const sample of [kept, discarded]) await upload(store, sample);
  await ask(`/uploads/${discarded.id}/discard`, sign("north", "upload"), {});
  // The same ciphertext under another id is another upload.
  const [twin, grant] = [discarded.id, attached.id].map((id) => ({ id, root: kept.file.root }));
  const toNamed = ({ id, root }: { id: string; root: string }) => ({ id, root, by: "north" });
  const check = async (...files: { id: string; root: string }[]) =>
    (await ask("/check", "", { files: files.map(toNamed) })).json();
  expect(await check(kept.file, attached, discarded.file, twin, grant)).toEqual({
    node: SELF,
    missing: [discarded.file, twin, grant].map((file) => ({ ...toNamed(file), holders: [SELF] })),
  });
  Object.assign(record, { files: [], erased: true });
  expect(await check(attached)).toMatchObject({ missing: [] });
  view.hasQuorum = false;
  expect(await check(kept.file)).toMatchObject({ missing: [] });
  expect(await check(discarded.file)).toMatchObject({ error: { code: "DOCUMENTS_BEHIND" } });
});

test("An upload is served only to its sender's accounts, also while it is attached, and never after an erasure", async () => {
  const { ask, service, state, store, record } = await serveDocument();
  const sample = makeSample();
  const { id, file, data } = sample;
  const read = async (who: string, from = 1) =>
    (await ask(`/${id}/files/${file.root}?from=${from}`, sign(who, id))).body;
  expect(await read("north")).toContain("DOCUMENT_MISSING");
  await upload(store, sample);
  expect(await read("west")).toContain("NO_DOCUMENT");
  expect(await read("north", 3)).toContain("DOCUMENT_MISSING");
  const { parts } = await service.download(sign("north", id), id, file.root, 1);
  state.findRecord = () => ({ ...record, files: [], erased: true });
  expect(await read("north")).toContain("DOCUMENT_ERASED");
  state.findRecord = () => ({ ...record, files: [file] });
  await apply(store, [sample]);
  expect(data.equals(Buffer.concat(await Array.fromAsync(parts)))).toBe(true);
});

test("A listed page uploads, but only under its own new id or that of a document that it receives", async () => {
  const { ask, id, dir } = await serveDocument();
  const path = `/uploads/${"a".repeat(32)}`;
  for (const [target, status] of [
    [id, 403],
    [`west-end-${CHAIN}`, 400],
    ["../../west", 400],
    [`west-${CHAIN}`, 200],
  ]) {
    const sample = makeSample(100);
    expect((await ask(`${path}/parts/1`, sign("west", "upload"), sample.data)).statusCode).toBe(200);
    expect((await ask(path, sign("north", "upload"), sample.file)).body).toContain("upload is unknown");
    expect((await ask(path, sign("west", "upload"), { ...sample.file, id: target })).statusCode).toBe(status);
    expect(findCopies(dir, sample).filter((each) => each.includes("uploads"))).toHaveLength(Number(status === 200));
  }
});

test("The routes for backups need a token, except on an open node, and refuse pages", async () => {
  for (const [token, origin, status] of [
    [undefined, undefined, 200],
    [undefined, ORIGIN, 403],
    ["another", undefined, 401],
    ["secret", undefined, 200],
    ["secret", ORIGIN, 403],
  ] as const) {
    const { app, id, file } = await serveDocument(token);
    const headers = { authorization: "Bearer secret", ...(origin && { origin }) };
    for (const path of ["", `/${id}/${file.root}`])
      expect((await app.inject({ url: `/v1/documents/backup${path}`, headers })).statusCode).toBe(status);
  }
});
