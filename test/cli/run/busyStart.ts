/** A start whose main thread never gets to its event loop again. The arguments are its directory and the port of HTTP. */
import { monitorStartup } from "../../../src/cli/run/startupMonitor.ts";
import type { Config } from "../../../src/directory/config.ts";

const http = { host: "127.0.0.1", port: Number(process.argv[3]), tls: undefined } as Config["http"];
process.on("SIGTERM", () => process.exit(0));
const watch = await monitorStartup(process.argv[2] as string, { http, log: { level: "info", format: "text" } }, 100);
watch.progress("does work that nobody has thought of");
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300_000);
process.exit(1);
