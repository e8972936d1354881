/** A real nginx with packaging/nginx.conf in front of a node. */
// @module-tag release
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterEach, beforeEach, expect, test } from "vitest";
import { startHttp, type HttpServer } from "../../src/http/server.ts";
import { PREFLIGHT_HEADERS } from "../../src/http/guards/cors.ts";
import { SILENT } from "../../src/system/logging.ts";
import { poll } from "../../tools/network/processes.ts";
import { FakeNode, JSON_HEADERS } from "../http/fakeNode.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const PORT = await reservePorts();
const NAME = "chain.example.org";
const isThere = spawnSync("nginx", ["-v"]).status === 0;
const dir = scratchDirectory();
const certificate = join(dir, "fullchain.pem");
const node = new FakeNode();
let http: HttpServer;
let end = async (): Promise<void> => undefined;

// Each test has its own nginx, which would count the requests of an earlier test until it sees them end.
beforeEach(async () => {
  if (!isThere) return;
  const tokens = [{ name: "shop", right: "write", secret: "s" }] as const;
  http = await startHttp(node, { host: "127.0.0.1", port: 0, token: undefined, tokens, log: SILENT });
  const files = ["-keyout", join(dir, "privkey.pem"), "-out", certificate];
  const kind = ["-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2"];
  const names = ["-subj", `/CN=${NAME}`, "-addext", `subjectAltName=DNS:${NAME}`];
  execFileSync("openssl", ["req", ...kind, ...files, ...names], { stdio: "ignore" });
  writeFileSync(join(dir, "nginx.conf"), scratchConfiguration(new URL(http.url).host));
  const nginx = spawn("nginx", ["-p", dir, "-c", join(dir, "nginx.conf"), "-e", join(dir, "error.log")]);
  const ended = once(nginx, "exit");
  end = async () => {
    nginx.kill("SIGTERM");
    await ended;
  };
  await poll("nginx", 20_000, () => ask("/health/live").catch(() => undefined));
});

afterEach(async () => {
  await end();
  await http?.close();
});

/** Returns the file with other ports and paths, so that nginx uses the scratch directory only. */
function scratchConfiguration(nodeAt: string): string {
  const site = readFileSync(new URL("../../packaging/nginx.conf", import.meta.url), "utf8")
    .replace("listen [::]:443 ssl;", "")
    .replace("listen 443", `listen 127.0.0.1:${PORT}`)
    .replaceAll(`/etc/letsencrypt/live/${NAME}`, dir)
    .replaceAll("127.0.0.1:26601", nodeAt);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path ${dir}/${kind};`,
  );
  const user = process.getuid?.() === 0 ? "user root;" : "";
  return `daemon off; pid ${dir}/pid; ${user} events {} http { access_log off; ${temporary.join(" ")} ${site} }`;
}

interface Asked {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

function address() {
  return { host: "127.0.0.1", port: PORT, servername: NAME, ca: readFileSync(certificate), agent: false };
}

async function ask(path: string, options: Asked = {}, body = ""): Promise<IncomingMessage> {
  const headers = { host: NAME, authorization: "Bearer s", ...options.headers };
  const asking = request({ ...address(), path, ...options, headers });
  asking.end(body);
  const [response] = (await once(asking, "response")) as [IncomingMessage];
  return response;
}

test.skipIf(!isThere)("nginx passes requests and answers on, with large bodies as well", async () => {
  expect(JSON.parse(await text(await ask("/v1/status"))).chainId).toBe(node.chainId);
  const body = JSON.stringify({ put: { key: "a", value: "b" } }).padEnd(1_300_000);
  const post = (headers: Record<string, string>) =>
    ask("/v1/transactions", { method: "POST", headers: { ...JSON_HEADERS, ...headers } }, body);
  expect((await post({ authorization: "" })).statusCode).toBe(401);
  expect((await post({ authorization: "Bearer s" })).statusCode).toBe(200);
});

test.skipIf(!isThere)("A visitor without a token gets the probes and the sign-in page, and no data", async () => {
  const visit = async (path: string) => (await ask(path, { headers: { authorization: "" } })).resume().statusCode;
  for (const path of ["/health/live", "/", "/explorer/explorer.js"]) expect(await visit(path), path).toBe(200);
  for (const path of ["/v1/status", "/v1/snapshot", "/metrics"]) expect(await visit(path), path).toBe(401);
});

test.skipIf(!isThere)("nginx passes submissions and their lines on while the long request lasts", async () => {
  const headers = { host: NAME, authorization: "Bearer s", "content-type": "application/octet-stream" };
  const asking = request({ ...address(), path: "/v1/transactions/stream", method: "POST", headers });
  let told = "";
  asking.on("response", (response) => response.setEncoding("utf8").on("data", (chunk: string) => (told += chunk)));
  asking.flushHeaders();
  await expect.poll(() => told).toBe("\n");
  for (const count of [1, 2, 3]) {
    asking.write(Buffer.from([1, count]));
    await expect.poll(() => told.split("irreversible").length - 1).toBe(count);
  }
  asking.end();
  await once(asking, "close");
});

test.skipIf(!isThere)("nginx passes each block of a stream on at once", async () => {
  const stream = await ask("/v1/stream");
  let told = "";
  stream.setEncoding("utf8").on("data", (chunk: string) => (told += chunk));
  for (const height of [1, 2, 3]) {
    node.add();
    node.finalize();
    await expect.poll(() => told).toContain(`id: ${height}\n`);
  }
  expect(stream.complete).toBe(false);
  stream.destroy();
});

test.skipIf(!isThere)(
  "nginx lets a client have 50 requests at a time, and answers the next one as a busy node does",
  async () => {
    const streams = await Promise.all(Array.from({ length: 50 }, () => ask("/v1/stream")));
    const refused = await ask("/v1/status");
    expect([refused.statusCode, refused.headers["retry-after"]]).toEqual([429, "1"]);
    expect(JSON.parse(await text(refused)).error.code).toBe("CLIENT_LIMIT");
    expect(refused.headers).toMatchObject({
      "access-control-allow-origin": "*",
      "access-control-expose-headers": "Retry-After",
    });
    expect((await ask("/health/ready", { method: "OPTIONS" })).statusCode).toBe(429);
    const preflight = await ask("/v1/status", {
      method: "OPTIONS",
      headers: { "access-control-request-method": "GET" },
    });
    expect(preflight.statusCode).toBe(204);
    expect(preflight.headers["access-control-allow-headers"]).toBe(PREFLIGHT_HEADERS["access-control-allow-headers"]);
    for (const stream of streams) stream.destroy();
  },
);
