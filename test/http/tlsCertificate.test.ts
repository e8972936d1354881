/** HTTPS, with certificates that openssl makes for these tests. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { connect as connectPlain } from "node:net";
import { join } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { afterEach, expect, test } from "vitest";
import { createCliClient } from "../../src/cli/client.ts";
import { toFailure } from "../../src/cli/error.ts";
import type { CertificateState } from "../../src/node/health/health.ts";
import { type HttpServer, startHttp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import { FakeNode } from "./fakeNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { SAVED_FORMS } from "../system/savedText.ts";

const dir = scratchDirectory();
const tls = { certificate: join(dir, "node.crt"), key: join(dir, "node.key") };
let server: HttpServer | undefined;
afterEach(() => server?.close());

function makeCertificate(name: string, days = 2): void {
  const files = ["-keyout", tls.key, "-out", tls.certificate];
  const names = ["-subj", `/CN=${name}`, "-addext", "subjectAltName=IP:127.0.0.1"];
  const kind = ["-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", String(days)];
  execFileSync("openssl", ["req", ...kind, ...files, ...names], { stdio: "ignore" });
}

async function serve(options = {}, node = new FakeNode()) {
  const lines: string[] = [];
  const log = { ...SILENT, write: (_level: unknown, _layer: unknown, message: string) => void lines.push(message) };
  server = await startHttp(node, { host: "127.0.0.1", port: 0, isOpen: true, tls, log, ...options });
  return { url: server.url, port: Number(new URL(server.url).port), lines };
}

async function dial(port: number): Promise<TLSSocket> {
  const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false });
  await once(socket, "secureConnect");
  return socket;
}

async function nameAt(port: number): Promise<unknown> {
  const socket = await dial(port);
  const { subject } = socket.getPeerCertificate();
  socket.destroy();
  return subject.CN;
}

test("A node with a certificate serves HTTPS, and clients check the certificate", async () => {
  makeCertificate("first");
  const { url } = await serve();
  expect(url).toMatch(/^https:/);
  const ca = readFileSync(tls.certificate);
  const [answer] = await once(get(`${url}/v1/status`, { ca }), "response");
  expect(answer.statusCode).toBe(200);
  answer.destroy();
  await expect(once(get(`${url}/v1/status`), "response")).rejects.toThrow("self-signed");
});

test.each(SAVED_FORMS)("A certificate and its key are read when they are saved as %s", async (form, save) => {
  makeCertificate(form);
  for (const file of Object.values(tls)) writeFileSync(file, save(readFileSync(file, "utf8")));
  expect(await nameAt((await serve()).port)).toBe(form);
});

test("A running node uses a renewed certificate; it logs an invalid one once, and keeps the old one", async () => {
  makeCertificate("first");
  const { port, lines } = await serve({ certificateCheckMs: 20 });
  const before = await dial(port);
  const firstKey = readFileSync(tls.key);
  makeCertificate("second");
  await expect.poll(() => nameAt(port)).toBe("second");
  expect(before.destroyed).toBe(false);
  before.destroy();

  const secondKey = readFileSync(tls.key);
  writeFileSync(tls.key, firstKey);
  await expect.poll(() => lines.at(-1)).toContain("the TLS certificate was not reloaded");
  const told = lines.length;
  expect(await nameAt(port)).toBe("second");
  writeFileSync(tls.key, secondKey);
  makeCertificate("third");
  await expect.poll(() => nameAt(port)).toBe("third");
  expect(lines.slice(told).filter((line) => line.includes("stays")).length).toBeLessThanOrEqual(2);
});

test("An expired certificate never replaces a valid one, and the log and the node's health name it", async () => {
  const node = new FakeNode();
  node.now = () => Date.now() + 3 * 24 * 3_600_000;
  const told: CertificateState[] = [];
  node.certificateRead = (state) => void told.push(state);
  makeCertificate("expired");
  const { port, lines } = await serve({}, node);
  expect(lines.join()).toMatch(/clients refuse the certificate .*node.crt: it expired at 20/);
  expect(told.at(-1)?.validTo).toBeLessThan(node.now());
  makeCertificate("valid", 9);
  server?.renewCertificate();
  await expect.poll(() => nameAt(port)).toBe("valid");

  makeCertificate("expired");
  server?.renewCertificate();
  await expect.poll(() => told.at(-1)?.trouble).toContain("(http.certificate) is not valid: it expired at");
  expect(await nameAt(port)).toBe("valid");
});

test("renewCertificate reads the files at once", async () => {
  makeCertificate("first");
  const { port } = await serve();
  makeCertificate("second");
  server?.renewCertificate();
  await expect.poll(() => nameAt(port)).toBe("second");
});

test("An error about a certificate or key file names the setting that it comes from", async () => {
  makeCertificate("first");
  const none = join(dir, "none.pem");
  await expect(serve({ tls: { ...tls, certificate: none } })).rejects.toThrow(
    `http.certificate: ${none} does not exist`,
  );
  await expect(serve({ tls: { ...tls, key: tls.certificate } })).rejects.toThrow("are not a certificate and its key");
});

test("Over TLS, a connection too many replaces the one that has been idle for longest, also before its handshake", async () => {
  makeCertificate("first");
  const { port } = await serve({ connections: 3 });
  const silent = connectPlain(port, "127.0.0.1");
  await once(silent, "connect");
  const used = await dial(port);
  const idle = await dial(port);
  used.write("GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n");
  await once(used, "data");
  const silentGone = once(silent.resume(), "close");
  const third = await dial(port);
  await silentGone;
  const idleGone = once(idle.resume(), "close");
  const fourth = await dial(port);
  await idleGone;
  expect([used, third, fourth].map((socket) => socket.destroyed)).toEqual([false, false, false]);
  for (const socket of [used, third, fourth]) socket.destroy();
});

test("The command line says what to do if it cannot reach a node with HTTPS", { tags: ["release"] }, async () => {
  makeCertificate("first");
  const { url } = await serve();
  const refusal = (at: string) =>
    createCliClient({ url: at })
      .status({ timeoutMs: 2_000 })
      .catch((error) => Promise.reject(toFailure(error)));
  await expect(refusal(url)).rejects.toThrow("set NODE_EXTRA_CA_CERTS");
  await expect(refusal(url.replace("https", "http"))).rejects.toThrow("https://...");
});

test("A client that speaks plain HTTP to an HTTPS port does not have to wait", async () => {
  makeCertificate("first");
  const { port } = await serve();
  const socket = connectPlain(port, "127.0.0.1");
  const closed = once(socket.resume(), "close");
  socket.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
  await closed;
});
