/**
 * A server of `cairn bench floor`: `node floorServer.ts FILE PORT [FOLLOWER_PORT ...]`. With follower ports it is the
 * leader: it accepts writes over HTTP, replicates them over TCP, and responds once a majority has them on disk.
 */
import { constants, openSync, write, writeSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";

const [file = "", port, ...followers] = process.argv.slice(2);
const HOST = "127.0.0.1";
const PREALLOCATION = Buffer.alloc(1024 * 1024);

// The file is preallocated and opened with O_DSYNC, like a node's journal, so a write returns when it is durable.
const descriptor = openSync(file, constants.O_CREAT | constants.O_RDWR | constants.O_DSYNC, 0o600);
writeSync(descriptor, PREALLOCATION);
let position = 0;

function appendToLog(bytes: Uint8Array, stored: () => void): void {
  if (position + bytes.length > PREALLOCATION.length) position = 0;
  write(descriptor, bytes, 0, bytes.length, position, (error) => {
    if (error !== null) throw error;
    stored();
  });
  position += bytes.length;
}

const follower = createServer({ noDelay: true }, (socket) => {
  // Only one write is in flight at a time, so each `data` event is treated as one complete write.
  socket.on("data", (bytes: Buffer) => appendToLog(bytes, () => socket.write(".")));
});

function makeLeader() {
  /** Number of writes that each server has on disk. The leader is at index 0. */
  const counts = [0, ...followers.map(() => 0)];
  let writes = 0;
  let answer = (): void => undefined;
  const stored = (server: number): void => {
    counts[server]!++;
    if (2 * counts.filter((count) => count >= writes).length > counts.length) answer();
  };
  const sockets = followers.map((each, index) =>
    connect({ port: Number(each), host: HOST, noDelay: true }).on("data", () => stored(index + 1)),
  );
  return createHttpServer((request, response) => {
    request.on("data", (bytes: Buffer) => {
      writes++;
      answer = () => {
        answer = () => undefined;
        response.end("{}");
      };
      for (const socket of sockets) socket.write(bytes);
      appendToLog(bytes, () => stored(0));
    });
  });
}

const server = followers.length > 0 ? makeLeader() : follower;
server.listen(Number(port), HOST, () => process.send?.("ready"));
process.on("message", () => process.send?.(process.cpuUsage()));
process.on("disconnect", () => process.exit());
