// Links through an HTTP proxy that answers as each test wants. The soak `proxy` has a real one.
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { HttpProxy, parseHostPattern, parseProxyUrl } from "../../../net/link/proxy.ts";
import { getAddressScope } from "../../../net/transport/addressScope.ts";
import { reservePorts } from "../../fixtures/resources.ts";
import { type Node, startNode, stopAll } from "./nodes.ts";

afterEach(stopAll);

const OPEN = "HTTP/1.0 200 Connection established\r\n\r\n";
const CONTINUE = "HTTP/1.1 100 Continue\r\n\r\n";
const PEER = "/dns/north.example/tcp/443";

async function startProxy(answer: (socket: Socket) => void, port?: number) {
  port ??= await reservePorts(1);
  const requests: string[] = [];
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.once("data", (data) => {
      requests.push(data.toString());
      answer(socket);
    });
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return { url: `http://ann:top%40secret@127.0.0.1:${port}`, direct: [], requests };
}

const readPort = (node: Node): number => Number(node.address.split("/")[4]);

/** Leads every tunnel to one node, whichever host was asked for. */
const leadTo = (node: Node) => (socket: Socket) => {
  socket.write(OPEN);
  socket.pipe(connect(readPort(node), "127.0.0.1").on("error", () => socket.destroy())).pipe(socket);
};

test("A link goes through the proxy, which gets the unresolved name and the credentials", async () => {
  const b = await startNode({ seed: 2 });
  const proxy = await startProxy(leadTo(b));
  const a = await startNode({ seed: 1, proxy });
  a.links.setDialTarget(`localhost:${readPort(b)}`, b.links.key);
  await a.seen.first("up");
  a.links.send(b.links.key, "bulk", [new Uint8Array(1_000_000)]);
  expect((await b.seen.first("message")).payload).toHaveLength(1_000_000);
  expect(proxy.requests).toEqual([expect.stringContaining(`CONNECT localhost:${readPort(b)} HTTP/1.1\r\n`)]);
  expect(proxy.requests[0]).toContain(`Proxy-Authorization: Basic ${btoa("ann:top@secret")}\r\n`);
  expect(a.seen.of("up")).toMatchObject([{ scope: "public" }]);
});

test("A link goes through a proxy that sends interim answers first", async () => {
  const b = await startNode({ seed: 2 });
  const proxy = await startProxy((socket) => socket.write(CONTINUE, () => leadTo(b)(socket)));
  const a = await startNode({ seed: 1, proxy });
  a.links.setDialTarget(`localhost:${readPort(b)}`, b.links.key);
  await a.seen.first("up");
  expect(proxy.requests).toHaveLength(1);
});

test("Interim answers are no part of the tunnel, and a proxy that closes after one has not connected", async () => {
  const hints = "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n";
  const open = async (answer: string) =>
    new HttpProxy(await startProxy((socket) => socket.end(answer))).openTunnel(PEER);
  expect(await text(await open(`${CONTINUE}${hints}${OPEN}hello`))).toBe("hello");
  await expect(open(CONTINUE)).rejects.toThrow("has not connected to north.example:443: ECONNRESET");
});

test("A proxy that leads to another node than the expected one gives no link", async () => {
  const [b, other] = [await startNode({ seed: 2 }), await startNode({ seed: 3 })];
  const a = await startNode({ seed: 1, proxy: await startProxy(leadTo(other)) });
  a.links.setDialTarget(b.address, b.links.key);
  await expect.poll(() => a.links.listConnectFailures().length + a.links.listPeers().length).toBe(1);
  expect(a.links.listConnectFailures()).toMatchObject([{ reason: "otherKey" }]);
});

test("A host of the site is dialed directly, at the addresses of its name", async () => {
  const b = await startNode({ seed: 2 });
  const proxy = await startProxy(leadTo(b));
  const a = await startNode({ seed: 1, proxy: { ...proxy, direct: ["localhost"] } });
  a.links.addDiscoveredTarget(`/dns4/localhost/tcp/${readPort(b)}`, b.links.key);
  expect(await a.seen.first("up")).toMatchObject({ scope: "loopback" });
  expect(proxy.requests).toEqual([]);
});

test("A local address that a peer has announced is not dialed through the proxy, in any spelling", async () => {
  const b = await startNode({ seed: 2 });
  const a = await startNode({ seed: 1, proxy: await startProxy(leadTo(b)) });
  for (const host of ["ip4/127.0.0.1", "dns/localhost", "dns/127.0.0.1", "dns/127.1", "dns/0x7f.0x1"])
    a.links.addDiscoveredTarget(`/${host}/tcp/${readPort(b)}`, b.links.key);
  expect(a.links.getStats().targets).toEqual([]);
  expect(getAddressScope("/dns/1.north.example/tcp/443")).toBe("public");
});

test("A node finds its proxy again after an outage that has opened the circuit breaker", async () => {
  const [b, port] = [await startNode({ seed: 2 }), await reservePorts(1)];
  const limits = { departedRedialMs: 10, breakerFailures: 2, breakerOpenMs: 3_600_000 };
  const a = await startNode({ seed: 1, limits, proxy: { url: `http://127.0.0.1:${port}`, direct: [] } });
  a.links.setDialTarget(b.address);
  await expect.poll(() => a.links.getStats().targets[0]?.breaker).toBe("open");
  expect(a.links.listConnectFailures()).toMatchObject([
    { reason: "proxyDown", detail: expect.stringContaining("ECONNREFUSED") },
  ]);
  await startProxy(leadTo(b), port);
  await a.seen.first("up");
  expect(a.links.listConnectFailures()).toEqual([]);
});

test.each([
  ["proxyDenied", "does not allow CONNECT to north.example:443 (403)", "HTTP/1.1 403 top@secret\r\n\r\n"],
  ["proxyLogin", "does not accept this user name and password (407)", "HTTP/1.1 407 No\r\nContent-Length: 999\r\n\r\n"],
  ["unreachable", "cannot connect to north.example:443 (503)", "HTTP/1.1 503 No\r\n\r\n"],
  ["unreachable", "(429)", "HTTP/1.1 429 No\r\n\r\n"],
  ["proxyLogin", "(407)", `${CONTINUE}HTTP/1.1 407 No\r\n\r\n`],
  ["proxyDown", "HPE_HEADER_OVERFLOW", `${CONTINUE}HTTP/1.1 200 OK\r\nVia: ${"x".repeat(20_000)}`],
  ["proxyDenied", "(101)", "HTTP/1.1 101 Switching Protocols\r\n\r\n"],
  ["proxyDenied", "(501)", "HTTP/1.1 501 No\r\n\r\n"],
  ["proxyLogin", "requires authentication by NTLM", "HTTP/1.1 407 No\r\nProxy-Authenticate: NTLM\r\n\r\n"],
  [
    "proxyLogin",
    "does not accept",
    "HTTP/1.1 407 No\r\nProxy-Authenticate: NTLM\r\nProxy-Authenticate: basic realm=a\r\n\r\n",
  ],
  ["proxyDown", "does not answer as an HTTP proxy does", "SSH-2.0-top@secret\r\n"],
  ["proxyDown", "HPE_HEADER_OVERFLOW", `HTTP/1.1 200 OK\r\nVia: ${"x".repeat(20_000)}`],
])("A failed tunnel has the reason %s and says '%s', without the credentials", async (reason, says, answer) => {
  const proxy = new HttpProxy(await startProxy((socket) => socket.write(answer)));
  const error = await proxy.openTunnel(PEER).catch((thrown) => thrown);
  expect(error).toMatchObject({ reason, message: expect.stringContaining(says) });
  expect(error.message).not.toMatch(/secret|\bann\b/);
});

test.each([
  [600, 1],
  [0, 2],
])("After Retry-After: %i, two dials make %i requests to the proxy", async (seconds, requests) => {
  const server = await startProxy((socket) => socket.end(`HTTP/1.1 503 No\r\nRetry-After: ${seconds}\r\n\r\n`));
  const proxy = new HttpProxy(server);
  for (let i = 0; i < 2; i++) await expect(proxy.openTunnel(PEER)).rejects.toThrow("(503)");
  expect(server.requests).toHaveLength(requests);
});

test("The wait for a silent proxy ends at the time limit, or when the node stops", async () => {
  const proxy = new HttpProxy(await startProxy(() => undefined));
  await expect(proxy.openTunnel(PEER, undefined, 50)).rejects.toThrow("no answer within 0.05 s");
  await expect(proxy.openTunnel(PEER, AbortSignal.timeout(50), 3_600_000)).rejects.toThrow("ABORT_ERR");
});

test("A tunnel keeps the bytes that arrive with the answer, and outlives the signal of its dial", async () => {
  const proxy = await startProxy((socket) => socket.end(`${OPEN}hello`));
  const stop = new AbortController();
  const tunnel = await new HttpProxy(proxy).openTunnel("/ip6/2001:db8::1/tcp/443", stop.signal);
  stop.abort();
  expect(await text(tunnel)).toBe("hello");
  expect(proxy.requests[0]).toContain("CONNECT [2001:db8::1]:443 ");
});

test.each(["a b", "a\r\nVia: b", "a.example@b", "a:25#"])("The host %j is never sent to the proxy", async (host) => {
  const proxy = new HttpProxy(await startProxy((socket) => socket.end(OPEN)));
  await expect(proxy.openTunnel(`/dns/${host}/tcp/443`)).rejects.toThrow("is not a host name");
});

test.each([
  ["corp.example", "Node.Corp.example", "notcorp.example"],
  [".corp.example", "corp.example", "corp.example.org"],
  ["10.0.0.0/8", "10.2.3.4", "10.example"],
  ["10.0.0.1", "10.0.0.1", "10.0.0.11"],
  ["fd00::/8", "fd12::1", "10.0.0.1"],
])("The pattern %s matches %s, but not %s", (pattern, ...hosts) => {
  expect(hosts.map(parseHostPattern(pattern)!)).toEqual([true, false]);
});

test("Malformed patterns and URLs are refused", () => {
  expect(["", "*", "a:80", "10.0.0.0/33", "10.0.0", "a/8"].filter(parseHostPattern)).toEqual([]);
  const urls = [
    "a:80",
    "https://a",
    "http://a/b.pac",
    "http://u:1/2@a",
    "http://u:p@q@a",
    "http://u:%@a",
    "http://a:0",
  ];
  expect(urls.filter(parseProxyUrl)).toEqual([]);
});
