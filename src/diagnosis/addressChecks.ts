/** Checks that a node can bind its ports, is reachable at its announced addresses, and can reach other nodes. */
import { randomBytes } from "node:crypto";
import { connect, createServer, Server, type Socket } from "node:net";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { parseAddress } from "../../net/link/address.ts";
import { HttpProxy, ProxyError } from "../../net/link/proxy.ts";
import type { DialFailure } from "../../net/link/types.ts";
import { ADVICE_BY_REASON } from "../node/health/refusedLinkAdvice.ts";
import type { Config } from "../directory/config.ts";
import { type Finding, toFinding } from "./finding.ts";
import type { HandshakeResults } from "./handshakes.ts";
import { listRefusedLinkProblems } from "../node/health/health.ts";
import { getErrorMessage, getSystemErrorCode } from "../system/systemError.ts";
import { describeListenFailure } from "./listenFailure.ts";

const CONNECT_TIMEOUT_MS = 3_000;
/** Length of the random string by which the check recognizes its own test server. */
const GREETING_LENGTH = 32;
/** Maximum number of peer addresses to probe. */
const PROBED_PEERS_MAX = 30;

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

export function parseEndpoint(address: string): Endpoint {
  const [, , host = "", , port] = parseAddress(address).text.split("/");
  return { host, port: Number(port) };
}

/** Checks that the node can bind its listen addresses, and that its announced addresses reach it. */
export async function* checkListenAndAnnounced(
  { p2p, http }: Config,
  own: ProducerEntry | undefined,
  isRunning: boolean,
): AsyncGenerator<Finding> {
  const greeting = randomBytes(GREETING_LENGTH / 2).toString("hex");
  const servers: Server[] = [];
  try {
    if (!isRunning) {
      const places = [
        ["p2p.listen", "--listen", parseEndpoint(p2p.listen)],
        ["http.listen", "--http", http],
      ] as const;
      for (const [setting, flag, place] of places) {
        const server = await startTestServer(place, greeting);
        if (server instanceof Server) servers.push(server);
        else {
          const why = describeListenFailure(flag, getSystemErrorCode(server), getErrorMessage(server));
          const message = `${setting} ${place.host}:${place.port}: ${why}`;
          yield { check: "address", severity: "critical", message };
        }
      }
      if (servers.length < places.length) return;
    }
    const expected = new Set([...(own === undefined || own.address === "" ? [] : [own.address]), ...p2p.announce]);
    for (const address of expected) yield await checkAnnouncedAddress(address, p2p, isRunning ? undefined : greeting);
  } finally {
    for (const server of servers) server.close();
  }
}

/**
 * Checks that an announced address leads to this machine.
 * @param greeting the string that the test server sends; undefined if the node itself is listening
 */
async function checkAnnouncedAddress(
  address: string,
  { listen, proxy }: Config["p2p"],
  greeting: string | undefined,
): Promise<Finding> {
  const answer = await probeAddress(address, proxy, greeting !== undefined);
  if (answer.ok && (greeting === undefined || answer.text === greeting))
    return { check: "address", severity: "ok", message: `${address} leads to this node` };
  if (!answer.ok && answer.reason !== undefined)
    return {
      check: "address",
      severity: "notice",
      message: `this node's address ${address} cannot be tested from here: ${answer.why}`,
      action: "No action is needed if this node only dials out. Otherwise test it from another site.",
    };
  const why = answer.ok ? "something else answers" : answer.why;
  return {
    check: "address",
    severity: "warning",
    message: `others expect this node at ${address}, which does not lead here: ${why}`,
    action:
      `Compare it with p2p.listen (${listen}), firewall and port forwarding. Some routers forward only ` +
      "connections from outside: then test from another machine.",
  };
}

/** Starts a test server that sends `greeting`. Resolves with the error if it cannot listen. */
function startTestServer({ host, port }: Endpoint, greeting: string): Promise<Server | Error> {
  return new Promise((resolve) => {
    const server = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.end(greeting);
    });
    server.once("error", resolve);
    server.listen({ host, port }, () => resolve(server));
  });
}

/** The result of a test connection. `reason` is set only for a failure at the proxy. */
type ProbeResult =
  | { readonly ok: true; readonly text: string }
  | { readonly ok: false; readonly why: string; readonly reason?: DialFailure };

/**
 * Connects to an address as the node would.
 * @param reads whether to wait for the server's greeting
 */
async function probeAddress(address: string, options: Config["p2p"]["proxy"], reads: boolean): Promise<ProbeResult> {
  const { text } = parseAddress(address);
  const proxy = options && new HttpProxy(options);
  try {
    return await readGreeting(
      proxy?.isUsedFor(text) ? await proxy.openTunnel(text) : connect(parseEndpoint(address)),
      reads,
    );
  } catch (error) {
    if (!(error instanceof ProxyError)) throw error;
    return { ok: false, why: error.message, reason: error.reason };
  }
}

function readGreeting(socket: Socket, reads: boolean): Promise<ProbeResult> {
  return new Promise((resolve) => {
    let text = "";
    const end = (answer: ProbeResult): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(answer);
    };
    const timer = setTimeout(
      () => end({ ok: false, why: `no answer within ${CONNECT_TIMEOUT_MS / 1000} s` }),
      CONNECT_TIMEOUT_MS,
    );
    socket.once("error", (error) => end({ ok: false, why: getSystemErrorCode(error) ?? getErrorMessage(error) }));
    if (!reads && !socket.connecting) return end({ ok: true, text });
    socket.once("connect", () => !reads && end({ ok: true, text }));
    socket.on("data", (data) => (text += data.toString("latin1")).length >= GREETING_LENGTH && end({ ok: true, text }));
    socket.once("end", () => end({ ok: true, text }));
  });
}

/**
 * Probes the addresses that the node would dial.
 * @param refusalsAt performs the peer handshake with the reachable addresses
 */
export async function* checkPeerAddresses(
  { p2p }: Config,
  producers: readonly string[],
  refusalsAt: (addresses: readonly string[]) => Promise<HandshakeResults | undefined>,
): AsyncGenerator<Finding> {
  const addresses = [...new Set([...producers, ...p2p.peers])]
    .filter((address) => address !== "")
    .slice(0, PROBED_PEERS_MAX);
  if (addresses.length === 0) return;
  const answers = await Promise.all(addresses.map((address) => probeAddress(address, p2p.proxy, false)));
  yield* findProxyFaults(answers);
  const answering = addresses.filter((_, i) => answers[i]?.ok);
  const tried = answering.length === 0 ? undefined : await refusalsAt(answering);
  const failed = addresses.flatMap((address, i) => {
    const answer = answers[i] as ProbeResult;
    const why = answer.ok ? tried?.failed.get(address) : answer.why;
    return why === undefined ? [] : [`${address} (${why})`];
  });
  for (const problem of listRefusedLinkProblems(tried?.refused ?? [], failed.length === addresses.length))
    yield toFinding("links", problem);
  const message = `${addresses.length - failed.length} of ${addresses.length} other nodes can be reached`;
  if (failed.length === 0) yield { check: "other nodes", severity: "ok", message };
  else
    yield {
      check: "other nodes",
      severity: failed.length === addresses.length ? "warning" : "notice",
      message: `${message}, but not ${failed.join(", ")}`,
      action: "Start them, or check the addresses and the firewall.",
    };
}

/** Yields one finding for each distinct connection failure that the proxy caused. */
function* findProxyFaults(answers: readonly ProbeResult[]): Generator<Finding> {
  const failed = answers.filter((answer) => !answer.ok);
  for (const [reason, message] of new Map(failed.map((each) => [each.reason, each.why]))) {
    if (reason === undefined || reason === "unreachable") continue;
    const { lasts, action } = ADVICE_BY_REASON[reason];
    const severity = lasts || failed.length === answers.length ? "critical" : "notice";
    yield { check: "proxy", severity, message, action };
  }
}
