/** Runs a node as `cairn start DIR` does, for processes that patch the node's behaviour. */
import { type NodeDirectory, readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { startHttp } from "../../src/http/server.ts";
import { startNode } from "../../src/node/startNode.ts";
import { makeLogger } from "../../src/system/logging.ts";

export function readDirectory(dir: string, flags: Parameters<typeof readNodeDirectory>[1] = {}): NodeDirectory {
  const read = readNodeDirectory(dir, flags);
  if (!read.ok) throw new Error(read.error.messages.join("; "));
  return read.value;
}

/** Starts a node, and resolves when it serves. The node stops at SIGTERM, or when the parent process ends. */
export async function serveNode({ dir, config, genesis, key }: NodeDirectory): Promise<void> {
  const log = makeLogger({ ...config.log, level: "warn" });
  const onFatal = (error: Error): never => {
    throw error;
  };
  const node = await startNode({ dir, config, genesis, key, log, onFatal });
  const http = await startHttp(node.api, { ...config.http, log });
  process.stdout.write(`listening ${http.url}\n`);
  process.once("SIGTERM", () => {
    void http
      .close()
      .then(() => node.stop())
      .then(() => process.exit(0));
  });
  process.once("disconnect", () => process.exit(1));
}
