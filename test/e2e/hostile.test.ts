/** Strangers connect to both ports of a real node and send random bytes, endless headers or nothing. */
// @module-tag release
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { LoadClient, makeTransaction } from "../../tools/network/loadClient.ts";
import { NetworkProcesses, type NodeProcess } from "../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { createSeededBytes } from "../fixtures/seed.ts";

const PORT = await reservePorts();
const randomBytes = createSeededBytes();
let root: string;
let network: NetworkProcesses;
let node: NodeProcess;

beforeAll(async () => {
  root = scratchDirectory();
  network = NetworkProcesses.create({ dir: join(root, "net"), producers: 1, followers: 0, basePort: PORT });
  node = network.nodes[0] as NodeProcess;
  await node.start();
  await network.awaitLeader();
}, 300_000);

afterAll(async () => {
  await network.stopAll("SIGKILL");
});

/** Opens a connection, writes `bytes`, and never closes it. Resolves when the bytes are out or the node cut it off. */
function intrude(port: number, bytes: Uint8Array): Promise<Socket> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.write(bytes, () => resolve(socket)));
    socket.on("error", () => resolve(socket));
  });
}

async function commits(): Promise<string> {
  const client = new LoadClient(node.url);
  const { status } = await client.submitOne(
    makeTransaction({ bytes: 256, keys: "random" }, Date.now()),
    "irreversible",
    60_000,
  );
  client.close();
  return status;
}

function residentMegabytes(): number {
  const match = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, "utf8"));
  return Number(match?.[1]) / 1024;
}

test("a node commits transactions in bounded memory while 200 connections send nothing, random bytes, or endless headers", async () => {
  const before = residentMegabytes();
  const header = Buffer.from(`GET /v1/status HTTP/1.1\r\nHost: x\r\nX-Endless: ${"a".repeat(200_000)}`);
  const kinds = [
    [PORT, Buffer.alloc(0)],
    [PORT, randomBytes(256 * 1024)],
    [PORT, Buffer.concat([Buffer.from("\x13/multistream/1.0.0\n"), Buffer.alloc(64 * 1024, 0xff)])],
    [PORT + 1, Buffer.alloc(0)],
    [PORT + 1, randomBytes(256 * 1024)],
    [PORT + 1, header],
    [PORT + 1, Buffer.from("POST /v1/transactions HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n")],
    [
      PORT + 1,
      Buffer.from(
        "POST /v1/transactions/batch HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-ndjson\r\nContent-Length: 1000\r\n\r\n{",
      ),
    ],
  ] as const;
  const sockets = await Promise.all(
    Array.from({ length: 200 }, (_, i) => {
      const [port, bytes] = kinds[i % kinds.length] as readonly [number, Buffer];
      return intrude(port, bytes);
    }),
  );
  expect(await commits()).toBe("irreversible");
  expect(residentMegabytes()).toBeLessThan(before + 300);
  for (const socket of sockets) socket.destroy();
  expect(await commits()).toBe("irreversible");
  expect(node.running).toBe(true);
}, 300_000);
