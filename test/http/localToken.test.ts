/** The secret that a node makes at each start: who finds it, and where it is sent. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { startHttp } from "../../src/http/server.ts";
import { SILENT } from "../../src/system/logging.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { FakeNode } from "./fakeNode.ts";

const REFUSED = { code: "REFUSED", details: { httpStatus: 401 } };
let home: string;

beforeEach(() => {
  home = scratchDirectory();
  vi.stubEnv("HOME", home);
});

afterEach(() => void vi.unstubAllEnvs());

async function serve(options = {}) {
  const localTokenFile = join(home, "local.token");
  const server = await startHttp(new FakeNode(), {
    host: "127.0.0.1",
    port: 0,
    log: SILENT,
    localTokenFile,
    ...options,
  });
  onTestFinished(() => server.close());
  const secret = existsSync(localTokenFile) ? readFileSync(localTokenFile, "utf8").trim() : "";
  return { ...server, port: Number(new URL(server.url).port), secret, localTokenFile };
}

/** Listens as another program would, and notes all that it receives. */
async function listenAsOther(host: string, port: number) {
  const received: string[] = [];
  const server = createServer((request, response) => {
    received.push(request.rawHeaders.join());
    response.writeHead(401).end();
  });
  server.on("connect", (request, socket) => {
    received.push(request.rawHeaders.join());
    socket.destroy();
  });
  await once(server.listen(port, host), "listening");
  onTestFinished(() => void server.close());
  return { received, port: (server.address() as { port: number }).port };
}

const statusWith = async (url: string, secret: string, method = "GET") =>
  (await fetch(url, { method, headers: { authorization: `Bearer ${secret}` } })).status;

test("The node's own user reads, writes and streams without a setting, and another user does not", async () => {
  const { url, port } = await serve();
  for (const each of [url, `http://localhost:${port}/`]) {
    const client = new CairnClient(each);
    await client.status();
    await client.submit({ put: { key: "a", value: "b" } }, { wait: "accepted" });
    expect((await client.stream({ from: 0 }).next()).done).toBe(false);
  }
  vi.stubEnv("HOME", scratchDirectory());
  await expect(new CairnClient(url).status()).rejects.toMatchObject(REFUSED);
});

test("Only its user can read the token's files, and they end with the server", async () => {
  writeFileSync(join(home, "local.token"), "left by a killed node", { mode: 0o644 });
  const server = await serve();
  const folder = join(home, ".cairn/local-tokens");
  const paths = [join(home, ".cairn"), folder, join(folder, readdirSync(folder)[0]), server.localTokenFile];
  expect(paths.map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o700, 0o600, 0o600]);
  await server.close();
  expect([readdirSync(folder), existsSync(server.localTokenFile)]).toEqual([[], false]);
});

test("Each start makes a new token, and a client goes on, also if the start falls into its request", async () => {
  const first = await serve();
  let second: typeof first | undefined;
  const restartAndFetch = async (url: string, init: RequestInit) => {
    if (second === undefined) second = await first.close().then(() => serve({ port: first.port }));
    return fetch(url, init);
  };
  await new CairnClient(first.url, { platform: { fetch: restartAndFetch } }).status();
  expect(await statusWith(`${first.url}/v1/status`, first.secret)).toBe(401);
  expect(await statusWith(`${first.url}/v1/status`, second!.secret)).toBe(200);
});

test("The token goes to no other address, port or path", async () => {
  const { url, port, secret } = await serve();
  const [sameHost, samePort] = [await listenAsOther("127.0.0.1", 0), await listenAsOther("127.0.0.2", port)];
  const asked: string[] = [];
  const noting = (to: string, init: RequestInit) => (asked.push(JSON.stringify(init.headers)), fetch(to, init));
  for (const each of [`http://127.0.0.1:${sameHost.port}`, `http://127.0.0.2:${port}`, `${url}/other`])
    await expect(new CairnClient(each, { platform: { fetch: noting } }).status({ timeoutMs: 2_000 })).rejects.toThrow();
  expect([sameHost.received.length > 0, samePort.received.length > 0]).toEqual([true, true]);
  expect(asked.join()).not.toContain(secret);
});

test("For localhost, the token goes to the node's own address, since another user may listen at the other", async () => {
  const { url, port, secret } = await serve();
  const asked: string[] = [];
  const noting = (to: string, init: RequestInit) => (asked.push(new URL(to).origin), fetch(to, init));
  for (const token of [undefined, secret])
    await new CairnClient(`http://localhost:${port}`, { token, platform: { fetch: noting } }).status();
  expect(asked).toEqual([url, url]);
});

test("The token does not go through the proxy of the environment", async () => {
  const [{ url }, proxy] = [await serve(), await listenAsOther("127.0.0.1", 0)];
  const client = JSON.stringify(import.meta.resolve("../../src/client/index.ts"));
  const program = `const { CairnClient } = await import(${client}); console.log((await new CairnClient("${url}").status()).chainId)`;
  const env = { HOME: home, NODE_USE_ENV_PROXY: "1", HTTP_PROXY: `http://127.0.0.1:${proxy.port}` };
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env });
  expect([stdout.trim(), proxy.received]).toEqual([new FakeNode().chainId, []]);
});

test("A node whose user has no writable home serves, and says how commands get its token", async () => {
  writeFileSync(join(home, ".cairn"), "");
  const lines: string[] = [];
  const { url, localTokenFile } = await serve({ log: { ...SILENT, write: (...line) => lines.push(line.join(" ")) } });
  expect(lines).toEqual([expect.stringContaining(`give commands --token-file ${localTokenFile}`)]);
  expect((await answerOf(["peers", "--url", url, "--token-file", localTokenFile], home, { HOME: home })).status).toBe(
    0,
  );
});

test("A command that is given the local token's file sends it to no other host or port", async () => {
  const { port, secret, localTokenFile } = await serve();
  for (const [host, at] of [
    ["127.0.0.2", port],
    ["127.0.0.1", 0],
  ] as const) {
    const other = await listenAsOther(host, at);
    await answerOf(["status", "--url", `http://${host}:${other.port}`], home, { CAIRN_TOKEN_FILE: localTokenFile });
    expect([other.received.length > 0, other.received.join().includes(secret)]).toEqual([true, false]);
  }
});

test("cairn dev refuses the directory of a real chain, which it would rewrite and serve to everybody", async () => {
  await answerOf(["testnet", "net", "--producers", "1"], home);
  const { status, err } = await answerOf(["dev", "--dir", "net"], home);
  expect([status, err]).toEqual([2, expect.stringContaining("try a copy with --from")]);
});

test("The link of cairn explorer has a token that only reads", async () => {
  const { url, secret } = await serve();
  const { out } = await answerOf(["explorer", "--url", url], home, { HOME: home });
  const [page, token] = out.trim().split("#token=");
  expect([page, out.includes(secret)]).toEqual([`${url}/`, false]);
  expect(await statusWith(`${url}/v1/status`, token)).toBe(200);
  expect(await statusWith(`${url}/v1/transactions`, token, "POST")).toBe(403);
  expect((await answerOf(["explorer", "--url", url, "--token-file", "local.token"], home)).out).toBe(out);
  const refused = await answerOf(["explorer", "--url", url, "--token", "wrong"], home);
  expect([refused.status, refused.out]).toEqual([1, ""]);
});

test("Tokens come from a file, and a broken file changes nothing and shows no secret", async () => {
  mkdirSync(join(home, "secrets"));
  const tokensFile = join(home, "secrets/tokens");
  writeFileSync(tokensFile, "\uFEFF# clients\r\nshop  write one\r\n\r\n");
  const server = await serve({ tokensFile });
  const statuses = () => Promise.all(["one", "two"].map((secret) => statusWith(`${server.url}/v1/status`, secret)));
  expect(await statuses()).toEqual([200, 401]);
  writeFileSync(tokensFile, "shop read two\nshop hidden\n");
  expect(() => server.setAccess({ token: undefined, tokensFile })).toThrow(
    new Error(
      `http.tokensFile: ${tokensFile}, line 2: must be NAME RIGHT SECRET, with a random secret such as 5f0c81d2ae`,
    ).message,
  );
  expect(await statuses()).toEqual([200, 401]);
  writeFileSync(tokensFile, "shop read two\n");
  server.setAccess({ token: undefined, tokensFile });
  expect(await statuses()).toEqual([401, 200]);
});
