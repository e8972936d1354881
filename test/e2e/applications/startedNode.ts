/** Starts the node of a directory in this process, with its HTTP server, until the test ends. */
import { expect, onTestFinished } from "vitest";
import { CairnClient } from "../../../src/client/index.ts";
import type * as Directories from "../../../src/directory/nodeDirectory.ts";
import type * as Cairn from "../../../src/index.ts";
import { awaitStoredHeight } from "../../fixtures/storedHeight.ts";

export type NodeLibrary = typeof Cairn & typeof Directories;

/** Starts a node from the sources. */
export async function start(dir: string, onProgress?: (doing: string) => void, environment?: Record<string, string>) {
  const sources = {
    ...(await import("../../../src/index.ts")),
    ...(await import("../../../src/directory/nodeDirectory.ts")),
  };
  return startNodeOf(sources, dir, onProgress, environment);
}

export async function startNodeOf(
  { readNodeDirectory, SILENT, startHttp, startNode }: NodeLibrary,
  dir: string,
  onProgress = (_doing: string): void => undefined,
  environment: Record<string, string> = {},
) {
  const read = readNodeDirectory(dir, { environment });
  if (!read.ok) throw new Error(read.error.messages.join());
  const { config } = read.value;
  const lines: string[] = [];
  const log = { ...SILENT, write: (_level: string, _layer: string, message: string) => void lines.push(message) };
  const node = await startNode({
    ...read.value,
    log,
    onProgress,
    onFatal: (error) => expect.unreachable(error.message),
  });
  const http = await startHttp(node.api, { ...config.http, transactionBytes: config.transactionBytes, log: SILENT });
  let stopped: Promise<void> | undefined;
  const stop = () => (stopped ??= http.close().then(() => node.stop()));
  onTestFinished(stop);
  const awaitStored = () => awaitStoredHeight(dir, node.api.status().irreversible.height);
  return { api: node.api, url: http.url, client: new CairnClient(http.url), lines, stop, awaitStored };
}
