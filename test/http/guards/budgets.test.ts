/**
 * Every route of `/openapi.json` keeps to the memory that all requests share. The clients here are connections without a
 * socket, so no buffer of the system takes an answer that they do not read.
 */
import { once } from "node:events";
import { Duplex } from "node:stream";
import { setImmediate as eventLoop } from "node:timers/promises";
import { fastify, type FastifyInstance } from "fastify";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { fromBinaryString, toHex, utf8 } from "../../../base/bytes.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { toHistoryStartKey } from "../../../src/application/history/entryVersions.ts";
import { application, collection } from "../../../src/application/index.ts";
import { encodeKey } from "../../../src/application/key.ts";
import { BATCH_BODY_BYTES, PROPOSAL_BODY_BYTES, QUERY_BODY_BYTES, SINGLE_BODY_BYTES } from "../../../src/api/limits.ts";
import {
  ANSWER_TEXT_BYTES,
  ANSWERS_TOTAL_BYTES,
  BATCH_SLICE,
  BATCH_TRANSACTIONS,
  BODIES_TOTAL_BYTES,
  CHUNK_BYTES,
  ERROR_MESSAGE_LENGTH,
  RESULT_BYTES,
  SMALL_ANSWER_BYTES,
  SMALL_BODY_BYTES,
  STREAM_SLICE,
  STREAMS_MAX,
} from "../../../src/directory/httpLimits.ts";
import { PART_BYTES } from "../../../chain/documents/records.ts";
import { EXAMPLE_ID } from "../../../src/api/schemas.ts";
import { ResponseBudget } from "../../../src/http/guards/responseBudget.ts";
import { type HttpOptions, makeHttpApp } from "../../../src/http/server.ts";
import { encodeKvPayload } from "../../../src/kv/kvPayload.ts";
import type { NodeApi } from "../../../src/node/apiTypes.ts";
import { readProvenRange } from "../../../src/node/reads/provenRange.ts";
import { packChanges } from "../../../src/storage/derived/derivedWritePacking.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { ContractDocument, type Operation } from "../../contract/document.ts";
import { appOf, FakeNode, NOW, testGenesis } from "../fakeNode.ts";

const MIB = 1024 * 1024;
const MEMORY = {
  bodiesBytes: BODIES_TOTAL_BYTES,
  answersBytes: ANSWERS_TOTAL_BYTES,
  smallAnswerBytes: SMALL_ANSWER_BYTES,
};
/** Memory for one answer at a time, however small it is. */
const ONE_ANSWER = { ...MEMORY, answersBytes: 1, smallAnswerBytes: 0 };
const BYTES = "application/octet-stream";
const STREAM = "/v1/transactions/stream";
const QUERY = "/v1/query/list";
const QUERIES = "/v1/queries";
const DRY_RUN = "/v1/dry-run";
const LIVE = "/v1/live";
const PROPOSALS = "/v1/proposals";
const { paths } = (await (await appOf(new FakeNode())).inject("/openapi.json")).json();
const exampleOf = ({ responses }) => responses[200].content["application/json"].example;
const PROPOSAL = exampleOf(paths[PROPOSALS].post);

const UPLOAD = `/v1/documents/uploads/${EXAMPLE_ID.slice(0, 32)}`;
const download = async () => ({ bytes: 1, parts: [Buffer.alloc(1)] });
const DOCUMENTS = {
  ...Object.fromEntries(
    [
      "listOrganisations",
      "uploadPart",
      "finishUpload",
      "listUploads",
      "discardUpload",
      "checkUploads",
      "list",
      "readStatus",
      "listForBackup",
    ].map((name) => [name, () => []]),
  ),
  download,
  downloadForBackup: download,
};

function transaction(value: Uint8Array): Uint8Array {
  const payload = encodeKvPayload([{ kind: "put", key: utf8("greeting"), value }]);
  return encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: NOW });
}
const PUT = transaction(utf8("hello"));
const framed = (count: number): Buffer => Buffer.concat(Array(count).fill(Buffer.from([PUT.length, ...PUT])));

/** A node that has something to say to the examples of the document. */
function makeNode(name = "kv"): FakeNode {
  const node = new FakeNode(testGenesis({ application: { name, initialState: {} } }));
  node.add(PUT);
  node.add(PUT);
  node.finalize();
  node.put(utf8("greeting"), utf8("hello"));
  const proof = { entries: [] } as never;
  node.blockProof = node.headProof = node.producersProof = node.stateProof = async () => ({ proof });
  node.publishProposal = () => ({ ok: true, value: PROPOSAL });
  node.lostBlock = () => ({ block: exampleOf(paths["/v1/forks/lost/{id}"].get), transactions: [] });
  if (name === "kv") return node;
  node.description = application(name, {
    list: collection<number>(),
    assets: collection<number>().versioned(),
  }).describe();
  const entry = { key: fromBinaryString(`list\0${encodeKey("a")}`), value: utf8("1") };
  node.state.set("a", entry);
  node.state.set(toHistoryStartKey("assets"), {
    key: fromBinaryString(toHistoryStartKey("assets")),
    value: utf8('{"height":0}'),
  });
  node.changesPage = { height: 2, changes: packChanges([entry]), next: undefined };
  return Object.assign(node, {
    documents: () => DOCUMENTS as never,
    ask: () => ({ ok: true, value: 1 }),
    dryRun: () => ({ ok: true, value: { ok: true } }),
  });
}

async function serve(node: FakeNode, memory: HttpOptions["memory"] = MEMORY, token?: string): Promise<FastifyInstance> {
  const app = await makeHttpApp(node, { token, isOpen: true, log: SILENT, memory });
  onTestFinished(() => app.close());
  return app;
}

class Client extends Duplex {
  /** The text that the server has written. A client that does not read sees only the first write. */
  text = "";
  readonly #isReading: boolean;

  constructor(app: FastifyInstance, isReading: boolean, ...parts: readonly (string | Uint8Array)[]) {
    super();
    this.#isReading = isReading;
    onTestFinished(() => void this.destroy());
    app.server.emit("connection", this);
    for (const part of parts) this.push(part);
  }

  get status(): number {
    return Number(this.text.slice(9, 12));
  }

  override _read(): void {}

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    for (const { chunk } of chunks) this.text += chunk.toString("latin1");
    if (this.#isReading) done();
  }

  async answered(): Promise<this> {
    await until(() => this.text !== "");
    return this;
  }
}

async function until(isSo: () => boolean | Promise<boolean>): Promise<void> {
  await expect.poll(isSo, { interval: 1 }).toBe(true);
}

/** Lets everything happen that needs no time. */
async function turns(count = 20): Promise<void> {
  for (let turn = 0; turn < count; turn++) await eventLoop();
}

function head(method: string, path: string, type?: string, length: number | "chunked" = 0): string {
  const size = length === "chunked" ? "Transfer-Encoding: chunked" : `Content-Length: ${length}`;
  return `${method} ${path} HTTP/1.1\r\nHost: localhost\r\n${type ? `Content-Type: ${type}\r\n` : ""}${size}\r\n\r\n`;
}

function post(path: string, type: string, body: string | Uint8Array): [string, string | Uint8Array] {
  return [head("POST", path, type, Buffer.byteLength(body)), body];
}

const needsToken = (path: string): boolean => path.startsWith("/v1/documents/backup");
const statusOf = async (app: FastifyInstance, url = "/health/live"): Promise<number> =>
  (await app.inject({ url, headers: needsToken(url) ? { authorization: "Bearer secret" } : {} })).statusCode;

interface Route {
  readonly name: string;
  readonly application: string;
  readonly method: string;
  readonly path: string;
  /** Content types of its bodies. */
  readonly types: readonly string[];
}

function routeOf({ method, path, parameters, requestBody }: Operation, name: string): Route {
  const example = (parameter: string): string =>
    path === "/v1/transactions/{id}"
      ? toHex(computeTransactionId(PUT))
      : parameters.find((each) => each.name === parameter)!.example!;
  const filled = path.replaceAll(/\{(\w+)\}/g, (_, parameter: string) => example(parameter));
  return {
    name: `${method} ${path}`,
    application: name,
    method,
    path: path === "/v1/collections/{name}/history" ? `${filled}?key=%22a%22` : filled,
    types: Object.keys(requestBody?.content ?? {}),
  };
}

const found = new Map<string, Route>();
for (const name of ["tickets", "kv"]) {
  const { operations } = new ContractDocument((await (await appOf(makeNode(name))).inject("/openapi.json")).json());
  for (const route of operations.map((each) => routeOf(each, name))) found.set(route.name, route);
}
const ROUTES = [...found.values()];
const WRITING = ROUTES.filter(({ method }) => method === "POST");
/** Each route that writes with each of its content types. One without a body is sent JSON. */
const BODIES = WRITING.flatMap((route) =>
  (route.types.length > 0 ? route.types : ["application/json"]).map((type) => ({ ...route, type })),
);

function requestOf({ method, path, types }: Route): (string | Uint8Array)[] {
  if (needsToken(path)) return [head(method, path).replace("Host", "Authorization: Bearer secret\r\nHost")];
  if (path === UPLOAD)
    return post(path, "application/json", JSON.stringify({ id: `a-${EXAMPLE_ID}`, root: EXAMPLE_ID, bytes: 1 }));
  if (types.length === 0) return [head(method, path)];
  if (path === QUERY) return post(path, "application/json", "{}");
  if (path === "/v1/documents/check") return post(path, "application/json", '{"files":[]}');
  if (path === DRY_RUN) return post(path, "application/json", '{"open":{}}');
  if (path === LIVE || path === QUERIES) return post(path, "application/json", '{"queries":[{"name":"list"}]}');
  if (path === PROPOSALS) return post(path, "application/json", JSON.stringify(PROPOSAL.signed));
  return post(path, BYTES, path === "/v1/transactions" ? PUT : framed(5_000));
}

describe("Answers", () => {
  test("The tests of memory budgets cover the routes of the built-in and of a custom application", () => {
    expect([...found.keys()]).toEqual(expect.arrayContaining(["GET /v1/kv", "GET /v1/changes", `POST ${STREAM}`]));
  });

  test.each(ROUTES)(
    "The answer of $name counts against the memory budget until its slow reader disconnects",
    async (route) => {
      const app = await serve(makeNode(route.application), ONE_ANSWER, needsToken(route.path) ? "secret" : undefined);
      const slow = await new Client(app, false, ...requestOf(route)).answered();
      expect(slow.status, slow.text).toBe(200);
      await turns();
      expect(await statusOf(app)).toBe(503);
      if (route.method === "GET") expect(await statusOf(app, route.path)).toBe(503);
      slow.destroy();
      await until(async () => (await statusOf(app)) === 200);
    },
  );

  test("A route that sends a stream without declaring its memory fails", async () => {
    const app = fastify();
    new ResponseBudget(1, 100).install(app);
    app.get("/", (_, reply) => reply.send(Duplex.from([Buffer.from("a")])));
    expect((await app.inject("/")).json().message).toBe("/ sends a stream, and has not said what it holds");
  });

  test("A 503 for an immutable block has no caching headers", async () => {
    const node = makeNode();
    const app = await serve(node, ONE_ANSWER);
    await new Client(app, false, head("GET", "/v1/status")).answered();
    const { statusCode, headers } = await app.inject(`/v1/blocks/${node.head.id}`);
    expect([statusCode, headers["cache-control"], headers.etag]).toEqual([503, "no-store", undefined]);
  });

  /** A node with a block whose JSON is nine times its size, and the number of times that this was written. */
  function nodeOfZeros() {
    const node = makeNode();
    node.add(transaction(new Uint8Array(MIB - 100)));
    const written = vi.spyOn(node.json, "operations");
    onTestFinished(() => written.mockRestore());
    return { node, written };
  }

  test("A block whose JSON is many times its size needs bounded memory for a slow reader", async () => {
    const { node, written } = nodeOfZeros();
    const app = await serve(node, { ...MEMORY, answersBytes: 20 * MIB });
    const clients = Array.from({ length: 19 }, () => new Client(app, false, head("GET", "/v1/blocks/3")));
    await turns();
    expect(written.mock.calls.length).toBeLessThanOrEqual(Math.ceil(ANSWER_TEXT_BYTES / (8 * MIB)));
    for (const client of clients) client.destroy();
    await until(async () => (await statusOf(app, "/v1/blocks/3")) === 200);
  });

  test("A HEAD request for a block does not serialize it", async () => {
    const { node, written } = nodeOfZeros();
    expect((await new Client(await serve(node), false, head("HEAD", "/v1/blocks/3")).answered()).status).toBe(200);
    await turns();
    expect(written).not.toHaveBeenCalled();
  });

  test("Pipelined reads are answered one after the other", async () => {
    const node = makeNode();
    const reads = vi.spyOn(node, "read");
    const app = await serve(node);
    const packet = head("GET", "/v1/kv/greeting").repeat(100);
    await new Client(app, false, packet).answered();
    await turns();
    expect(reads).toHaveBeenCalledOnce();
    const reader = new Client(app, true, packet);
    await until(() => reader.text.split('"hello"').length === 101);
  });

  test("The receipts of a batch are written as its reader takes them", async () => {
    const node = makeNode("tickets");
    const written = vi.spyOn(node.json, "receipt");
    onTestFinished(() => written.mockRestore());
    node.answer = (id, index) => {
      const receipt = utf8(JSON.stringify({ ok: true, result: `${index}`.padEnd(60_000) }));
      return { status: "irreversible", id, place: { height: 5, index }, receipt };
    };
    const app = await serve(node, { ...MEMORY, answersBytes: 10 * MIB });
    await new Client(app, false, ...post("/v1/transactions/batch", BYTES, framed(200))).answered();
    await turns();
    expect(written.mock.calls.length).toBeLessThan(10);
    const next = await new Client(app, true, ...post("/v1/transactions/batch", BYTES, framed(1_000))).answered();
    expect([next.status, node.submissions.length]).toEqual([503, 1]);
  });

  test("A batch keeps its reserved memory until its results arrive, also if its client has disconnected", async () => {
    const node = makeNode();
    const results = Promise.withResolvers<void>();
    const { answer } = node;
    node.answer = (id, index) => results.promise.then(() => answer(id, index));
    const app = await serve(node, ONE_ANSWER);
    const client = new Client(app, true, ...post("/v1/transactions/batch", BYTES, framed(2)));
    await until(() => node.submissions.length === 1);
    client.destroy();
    await turns();
    expect(await statusOf(app)).toBe(503);
    results.resolve();
    await until(async () => (await statusOf(app)) === 200);
  });

  test.each([
    ["kv", "/v1/proofs/state"],
    ["kv", "/v1/kv?proof=true"],
    ["kv", "/v1/kv/greeting?proof=true"],
    ["tickets", "/v1/collections/list?proof=true"],
  ])(
    "State entries of %s count against the memory budget while %s waits for a certificate, also if its client has left",
    async (name, path) => {
      const node = makeNode(name);
      const state = { range: () => [{ key: "a", value: new Uint8Array(MIB) }], tree: { prove: () => undefined } };
      const stored = Promise.withResolvers<void>();
      let waiting = 0;
      (node as NodeApi).stateProof = async (start, end, limits) => {
        readProvenRange(state as never, start, end, limits);
        waiting++;
        await stored.promise;
        return { refused: "no certificate", lasting: false };
      };
      const app = await serve(node, { ...MEMORY, answersBytes: 3.5 * MIB });
      for (let asked = 0; asked < 6; asked++) {
        const client = new Client(app, true, head("GET", path));
        await turns();
        client.destroy();
        await turns();
      }
      expect(waiting).toBe(3);
      stored.resolve();
      await until(async () => (await statusOf(app, path)) === 409);
    },
  );

  test("Clients that leave while their requests wait hold nothing afterwards", async () => {
    const node = makeNode();
    const proven = Promise.withResolvers<void>();
    node.stateProof = () => proven.promise.then(() => ({ proof: { entries: [{ key: "a", value: "b" }] } as never }));
    const app = await serve(node, { ...MEMORY, answersBytes: STREAMS_MAX * CHUNK_BYTES + 1, smallAnswerBytes: 0 });
    const resuming = head("GET", "/v1/stream").replace("Host", "Last-Event-ID: 3\r\nHost");
    const requests = [head("GET", "/v1/proofs/state"), ...Array<string>(STREAMS_MAX).fill(resuming)];
    const clients = requests.map((request) => new Client(app, true, request));
    await turns();
    for (const client of clients) client.destroy();
    await turns();
    const begun = vi.spyOn(node, "firstHeight");
    proven.resolve();
    node.add();
    node.finalize();
    await until(() => begun.mock.calls.length >= STREAMS_MAX);
    await turns();
    expect((await new Client(app, true, head("GET", "/v1/stream")).answered()).status).toBe(200);
  });
});

describe("Bodies", () => {
  const limitOf = (path: string): number =>
    ({
      "/v1/transactions/batch": BATCH_BODY_BYTES,
      [PROPOSALS]: PROPOSAL_BODY_BYTES,
      [QUERY]: QUERY_BODY_BYTES,
      [DRY_RUN]: QUERY_BODY_BYTES,
      [QUERIES]: QUERY_BODY_BYTES,
      [LIVE]: QUERY_BODY_BYTES,
      [`${UPLOAD}/parts/1`]: PART_BYTES,
    })[path] ?? SINGLE_BODY_BYTES;
  /** The beginning of a body that is too large not to count: a transaction of 60,000 bytes, behind its length. */
  const BEGINNING = Buffer.concat([Buffer.from([0xe0, 0xd4, 0x03]), Buffer.alloc(2 * SMALL_BODY_BYTES)]);

  test.each(BODIES)(
    "$name counts an incomplete body of $type against the memory budget, and refuses further bodies",
    async ({ path, type }) => {
      const app = await serve(makeNode(), { ...MEMORY, bodiesBytes: 1 });
      const begin = (): Client => new Client(app, true, head("POST", path, type, 100_000), BEGINNING);
      const first = begin();
      await turns();
      const second = begin();
      await until(() => second.text.includes("too many large requests"));
      first.destroy();
      await turns();
      const third = begin();
      await turns();
      expect([first.text, third.text].filter((text) => text.includes('"error"'))).toEqual([]);
    },
  );

  test.each(BODIES.filter(({ path }) => path !== STREAM))(
    "$name refuses a body of $type above its limit without reading it",
    async ({ path, type }) => {
      const app = await serve(makeNode());
      const asking = (bytes: number): Promise<Client> =>
        new Client(
          app,
          true,
          head("POST", path, type, bytes).replace("Host", "Expect: 100-continue\r\nHost"),
        ).answered();
      expect((await asking(limitOf(path) + 1)).status).toBe(413);
      expect((await asking(limitOf(path))).status).toBe(100);
    },
  );

  /** Bodies of a size that make a careless reader work or answer many times as much. */
  const MISTAKES: Readonly<Record<string, (bytes: number) => Buffer>> = {
    zeros: (bytes) => Buffer.alloc(bytes),
    "blank lines": (bytes) => Buffer.alloc(bytes, "\n"),
    brackets: (bytes) => Buffer.alloc(bytes, "["),
    "one number": (bytes) => Buffer.from(`1${"0".repeat(bytes - 2)}1`),
    "one name": (bytes) => Buffer.from(`{"${"n".repeat(Math.min(bytes, SINGLE_BODY_BYTES) - 10)}":1}`.padEnd(bytes)),
  };

  test.each(BODIES)(
    "$name does bounded work and holds a bounded answer for a body of $type at its limit",
    async (route) => {
      const node = makeNode(route.application);
      node.answer = (id) => ({ status: "invalid", id, code: "TRANSACTION_UNDECODABLE", detail: "no transaction" });
      const app = await serve(node);
      for (const [what, make] of Object.entries(MISTAKES)) {
        node.submissions.length = 0;
        const [start, body] = post(route.path, route.type, make(limitOf(route.path)));
        const client = new Client(app, true, start.replace("Host", "Connection: close\r\nHost"), body);
        await once(client, "finish");
        expect(client.status, what).toBeLessThan(500);
        expect(node.submissions.flatMap(({ transactions }) => transactions).length, what).toBeLessThanOrEqual(
          2 * STREAM_SLICE,
        );
        expect(client.text.length, what).toBeLessThan(2 * STREAM_SLICE * RESULT_BYTES + 3 * ERROR_MESSAGE_LENGTH);
      }
    },
  );

  test("A batch with the maximum number of transactions is submitted in slices", async () => {
    const node = makeNode();
    node.submit = async (transactions) => {
      node.submissions.push({ transactions, wait: "accepted", timeoutMs: 0 });
      return transactions.map(() => ({ status: "accepted", id: "" }));
    };
    const app = await serve(node);
    const send = () =>
      new Client(app, false, ...post("/v1/transactions/batch", BYTES, Buffer.alloc(BATCH_TRANSACTIONS)));
    const fit = Math.floor(ANSWERS_TOTAL_BYTES / (BATCH_TRANSACTIONS * RESULT_BYTES));
    const clients = await Promise.all(Array.from({ length: fit + 1 }, () => send().answered()));
    expect(clients.map(({ status }) => status)).toEqual([...Array(fit).fill(200), 503]);
    expect(new Set(node.submissions.map(({ transactions }) => transactions.length))).toEqual(new Set([BATCH_SLICE]));
  });

  test("A body that comes in chunks of one byte is read whole", async () => {
    const node = makeNode();
    const bytes = transaction(Uint8Array.from({ length: 1_000 }, (_, index) => index));
    const chunks = [...bytes].map((byte) => Buffer.from([...utf8("1\r\n"), byte, ...utf8("\r\n")]));
    const app = await serve(node);
    await new Client(app, true, head("POST", "/v1/transactions", BYTES, "chunked"), ...chunks, "0\r\n\r\n").answered();
    expect(node.submissions.map(({ transactions }) => toHex(transactions[0]!))).toEqual([toHex(bytes)]);
  });
});

describe("A stream of submissions", () => {
  test("A stream of submissions reads its body only as fast as the client reads the answers", async () => {
    const node = makeNode();
    const app = await serve(node);
    const submitted = (): number => node.submissions.reduce((sum, { transactions }) => sum + transactions.length, 0);
    await new Client(app, false, ...post(STREAM, BYTES, framed(20_000))).answered();
    await turns(100);
    expect(submitted()).toBeLessThan(3_000);
    node.submissions.length = 0;
    const reader = new Client(app, true, ...post(STREAM, BYTES, framed(20_000)));
    await until(() => reader.text.endsWith("\r\n0\r\n\r\n"));
    expect([submitted(), reader.text.split('"irreversible"').length - 1]).toEqual([20_000, 20_000]);
    expect(Math.max(...node.submissions.map(({ transactions }) => transactions.length))).toBe(STREAM_SLICE);
  });

  test("Idle streams take no memory for bodies", async () => {
    const app = await serve(Object.assign(makeNode(), { roomBytes: () => 1 }), { ...MEMORY, bodiesBytes: 1 });
    for (let open = 0; open < 3; open++) await new Client(app, true, head("POST", STREAM, BYTES, "chunked")).answered();
    const large = post("/v1/transactions", BYTES, transaction(new Uint8Array(20_000)));
    expect((await new Client(app, true, ...large).answered()).status).toBe(200);
  });

  test("A stream of submissions that ends in the middle of a transaction answers with an error", async () => {
    const client = new Client(await serve(makeNode()), true, ...post(STREAM, BYTES, framed(2).subarray(0, -1)));
    await until(() => client.text.endsWith("\r\n0\r\n\r\n"));
    expect(client.text.match(/"irreversible"|"BATCH_CUT_SHORT"/g)?.sort()).toEqual([
      '"BATCH_CUT_SHORT"',
      '"irreversible"',
    ]);
  });
});
