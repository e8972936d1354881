/**
 * The worker thread that answers HTTP requests while a node starts (`startupMonitor.ts`). It imports few modules, because
 * imports slow down every startup.
 */
import { writeSync } from "node:fs";
import type { RequestListener } from "node:http";
import { parentPort, workerData } from "node:worker_threads";
import { resolveHostAddress } from "../../http/hostAddress.ts";
import type { Config } from "../../directory/config.ts";
import type { LoggerOptions } from "../../system/logging.ts";
import { readPem } from "../../system/textFile.ts";

export interface StartupMonitorData extends Pick<Config["http"], "host" | "port" | "tls"> {
  readonly log: LoggerOptions;
  /** Interval between progress log lines, ms. A shorter startup logs none. */
  readonly logEveryMs: number;
  /** Delay before the thread starts its HTTP server, ms. Starting it earlier would only slow down a short startup. */
  readonly servesAfterMs: number;
}

const CONNECTIONS_MAX = 64;
const IDLE_MS = 5_000;

const data = workerData as StartupMonitorData;
const startedAt = performance.now();
let currentPhase = "loads its code";

const onRequest: RequestListener = ({ url = "" }, response) => {
  const isLive = url.split("?")[0] === "/health/live";
  response.writeHead(isLive ? 200 : 503, {
    "content-type": "application/json; charset=utf-8",
    "cache-control": "no-store",
    connection: "close",
    ...(!isLive && { "retry-after": "1" }),
  });
  const error = { code: "NOT_READY", message: `this node starts: it ${currentPhase}` };
  response.end(JSON.stringify(isLive ? { status: "live" } : { error }));
};

async function serve({ host, port, tls }: StartupMonitorData): Promise<void> {
  if (port === 0) return; // The system has not chosen the port yet, so no client knows it.
  const files = tls && { cert: readPem(tls.certificate), key: readPem(tls.key), handshakeTimeout: IDLE_MS };
  const server = files
    ? (await import("node:https")).createServer(files, onRequest)
    : (await import("node:http")).createServer(onRequest);
  server.maxConnections = CONNECTIONS_MAX;
  server.setTimeout(IDLE_MS);
  server.on("error", ignoreError);
  server.listen(port, await resolveHostAddress(host));
}

/** Logs directly to file descriptor 2, because a worker's stderr stream depends on the main thread. Never rejects. */
async function log(message: string): Promise<void> {
  try {
    const { makeLogger } = await import("../../system/logging.ts");
    const seconds = Math.round((performance.now() - startedAt) / 1000);
    makeLogger({ ...data.log, write: (line) => writeSync(2, line) }).write("info", "node", message, { seconds });
  } catch {
    // A failure to log must not stop the node.
  }
}

/** Ignores errors of the temporary server, because the node's own server reports a wrong address or certificate. */
function ignoreError(): void {}

parentPort?.on("message", (told: string) => (currentPhase = told));
setInterval(() => void log(`starts: ${currentPhase}`), data.logEveryMs);
setTimeout(() => void serve(data).catch(ignoreError), data.servesAfterMs);
