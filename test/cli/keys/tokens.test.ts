/** Which node gets which token. The nodes are replaced by a `fetch` that notes each request. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import { readNodeDirectory } from "../../../src/directory/nodeDirectory.ts";
import { startHttp } from "../../../src/http/server.ts";
import { startNode } from "../../../src/node/startNode.ts";
import { acquireLock } from "../../../src/storage/lock.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { VirtualTime } from "../../client/virtual.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";

const root = scratchDirectory();
const [A, B, OWN] = ["http://127.0.0.1:7001", "http://127.0.0.1:7002", "http://127.0.0.1:7003"];
const FAR = "http://127.0.0.2:7001";
const cairn = (line: string, environment = {}) => answerOf(line.split(" "), root, environment);
const configure = (lines: string) => writeFileSync(join(root, "node/config.toml"), `[http]\n${lines}\n`);
const realFetch = fetch;
const requests = new Set<string>();
const sent = () => [...requests].sort();

function note(url: string | URL, { headers }: RequestInit): void {
  requests.add(`${new URL(url).origin} ${new Headers(headers).get("authorization")?.slice(7) ?? "-"}`);
}

beforeAll(async () => {
  await cairn("init node");
  cpSync(join(root, "node/genesis.json"), join(root, "officer/genesis.json"));
});

beforeEach(() => {
  requests.clear();
  configure('listen = "127.0.0.1:7003"\ntoken = "own"');
  vi.stubGlobal("fetch", (url: string, init: RequestInit) => {
    note(url, init);
    if (url.startsWith(A)) return Promise.reject(new TypeError("fetch failed"));
    return Promise.resolve(Response.json({ error: { code: "UNAUTHORIZED", message: "no" } }, { status: 401 }));
  });
});

afterEach(() => void vi.unstubAllGlobals());

test.each<[string, (client: CairnClient) => Promise<unknown>]>([
  ["read", (client) => client.status()],
  ["submission", (client) => client.submit({ put: { key: "a", value: "b" } })],
  ["stream", (client) => client.stream({ from: 1, giveUpMs: 5_000 }).next()],
])("A %s that fails over gives each node its own token", async (_, use) => {
  const time = new VirtualTime();
  const platform = { now: () => time.now, sleep: (ms: number, signal?: AbortSignal) => time.sleep(ms, signal) };
  const token = { [`${A}/other`]: "c", [`${A}/`]: "a", [B.toUpperCase()]: "b" };
  await time.run(use(new CairnClient([A, B], { token, platform })).catch(() => undefined));
  expect(sent()).toEqual([`${A} a`, `${B} b`]);
});

test("A submission whose answer was lost pauses between attempts while a node refuses its token", async () => {
  const time = new VirtualTime();
  let attempts = 0;
  const platform = {
    now: () => time.now + attempts * 10,
    sleep: (ms: number, signal?: AbortSignal) => time.sleep(ms, signal),
    fetch: (url: string, init: RequestInit) => (attempts++, fetch(url, init)),
  };
  const submitted = new CairnClient([A, B], { platform }).submit({ put: { key: "a", value: "b" } });
  await expect(time.run(submitted)).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
  expect(attempts).toBeLessThan(200);
});

test.each([
  `kv list --url ${A} --url ${B}`,
  `kv get a --verify --genesis node/genesis.json --url ${A},${B}`,
  `status --all --url ${A},${B}`,
  `producers propose node --upgrade --url ${A},${B}`,
  `audit ${A} ${B} --once --genesis node/genesis.json`,
])("cairn %s pairs tokens with URLs", async (line) => {
  await cairn(`${line} --token a --token b`);
  expect(sent()).toEqual([`${A} a`, `${B} b`]);
});

test.each([
  ["One token goes to all nodes of one host, also if it has a comma", "", "x,y", [`${A} x,y`, `${B} x,y`]],
  ["An empty token stands for none", " --token= --token b", "x", [`${A} -`, `${B} b`]],
  ["A token that is written with a URL goes only there", "", `${OWN}=c,${B}=b==`, [`${A} -`, `${B} b==`]],
  ["Nothing is sent if there are more tokens than URLs", " --token a --token b --token c", "", []],
])("%s", async (_, flags, CAIRN_TOKEN, expected) => {
  await cairn(`status${flags}`, { CAIRN_URL: `${A},${B}`, CAIRN_TOKEN });
  expect(sent()).toEqual(expected);
});

test.each([
  `kv list --url ${B} --url ${FAR}`,
  `kv get a --verify --genesis node/genesis.json --url ${B},${FAR}`,
  `status --all --url ${B},${FAR}`,
  `explorer --url ${B},${FAR}`,
  `producers propose node --upgrade --url ${B},${FAR}`,
  `audit ${B} ${FAR} --once --genesis node/genesis.json`,
])("cairn %s sends one token to no second host", async (line) => {
  const refused = await cairn(`${line} --token mine`);
  expect([refused.status, sent()]).toEqual([2, []]);
  expect(refused.err).toContain(`write each token with its node, as in ${B}=TOKEN`);
  await cairn(line, { CAIRN_TOKEN: "mine" });
  await cairn(line, { CAIRN_TOKEN: "mine", CAIRN_URL: B });
  await cairn(`${line} --token ${B}=mine`);
  expect(sent()).toContain(`${B} mine`);
  expect(sent()).not.toContain(`${FAR} mine`);
});

test.each([`status --url ${FAR}`, `inspect ${FAR}`, `backup create ${FAR} copy`, `snapshot create ${FAR}`])(
  "cairn %s does not get the token that the environment has for another host",
  async (line) => {
    await cairn(line, { CAIRN_URL: B, CAIRN_TOKEN: "mine" });
    expect(sent()).toEqual([`${FAR} -`]);
  },
);

test.each([
  ["as an editor saves it", "\uFEFFb\r\n\r\n"],
  ["in UTF-16", Buffer.from("\uFEFFb\r\n", "utf16le")],
  ["with a line for each node", `${FAR}=far\n${B}=b\n`],
])("Commands take a token from a file %s", async (_, content) => {
  writeFileSync(join(root, "token"), content);
  for (const line of [`status --url ${B}`, `inspect ${B}`, `inspect ${B} blocks`, `peers on 12345678 --url ${B}`])
    for (const [flags, environment] of [
      [" --token-file token", {}],
      ["", { CAIRN_TOKEN_FILE: "token" }],
    ] as const) {
      requests.clear();
      await cairn(line + flags, environment);
      expect(sent(), line + flags).toEqual([`${B} b`]);
    }
});

test.each(["", "shop write hidden\n", "hidden\nhidden2\n"])(
  "A token file with %j is refused, and neither sent nor shown",
  async (content) => {
    writeFileSync(join(root, "token"), content);
    const { status, err } = await cairn(`status --url ${B} --token-file token`);
    expect([status, sent(), err.includes("hidden")]).toEqual([2, [], false]);
    expect(err).toContain("must hold only a token's secret");
  },
);

test.each(["propose node --upgrade", "approve 12345678 node", "withdraw 12345678 node"])(
  "producers %s asks only the directory's address, and keeps the token of a stopped node",
  async (line) => {
    await cairn(`producers ${line}`);
    expect((await cairn(`producers ${line.replace("node", "officer")}`)).err).toContain("name the node with --url");
    expect(sent()).toEqual([`${OWN} -`]);
  },
);

test("The doctor finds a file of tokens with which the node would not start", async () => {
  configure('tokensFile = "missing"');
  const { status, out } = await cairn("doctor node");
  expect([status, out]).toEqual([1, expect.stringMatching(/critical.*http.tokensFile: .*missing/)]);
});

test("The directory's node and the node of CAIRN_URL do not get each other's token", async () => {
  const lock = acquireLock(join(root, "node"));
  onTestFinished(() => lock.release());
  await cairn("producers approve 12345678 node --token b", { CAIRN_URL: B });
  expect(sent()).toEqual([`${B} b`, `${OWN} own`]);
});

test("A node that has its token from the environment is found by its directory", async () => {
  configure('listen = "0.0.0.0:7003"');
  await cairn("producers approve 12345678 node", { CAIRN_TOKEN: "mine" });
  expect(sent()).toEqual([`${OWN} mine`]);
});

test("A token goes to the address at which its node was started, and follows no redirect", async () => {
  const environment = { CAIRN_HTTP_LISTEN: await reserveAddress(), CAIRN_P2P_LISTEN: await reserveAddress() };
  const read = readNodeDirectory(join(root, "node"), { environment });
  if (!read.ok) throw new Error(read.error.messages.join());
  const node = await startNode({ ...read.value, log: SILENT, onFatal: (error) => expect.fail(error.message) });
  const http = await startHttp(node.api, { ...read.value.config.http, log: SILENT });
  onTestFinished(() => http.close().then(() => node.stop()));
  const refuse = fetch;
  vi.stubGlobal("fetch", (url: string | URL, init: RequestInit) => {
    if (!String(url).startsWith(http.url)) return refuse(String(url), init);
    note(url, init);
    return String(url).endsWith("/v1/snapshot") ? Promise.resolve(Response.redirect(B)) : realFetch(url, init);
  });
  await cairn("producers approve 12345678 node");
  const local = readFileSync(join(root, "node/local.token"), "utf8").trim();
  expect(sent()).toEqual([`${http.url} ${local}`]);
  requests.clear();
  await cairn(`snapshot create ${http.url} --token own`);
  expect(sent()).toEqual([`${http.url} own`, `${B} -`].sort());
});
