/**
 * `node profiledNode.ts start DIR` runs a node as `cairn start DIR` does. The signal SIGUSR2 starts a profile of its main
 * thread. The next one ends the profile and writes it to DIR.cpuprofile.
 */
import { renameSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { readDirectory, serveNode } from "../network/serveNode.ts";
import type { WrittenProfile } from "./cpuBreakdown.ts";

const dir = process.argv[3] ?? "";
const session = new Session();
session.connect();
await session.post("Profiler.enable");
let isRunning = false;
let begun = 0;
process.on("SIGUSR2", () => {
  isRunning = !isRunning;
  // Timing begins after the profiler has started, because V8 first scans all loaded code.
  if (isRunning) return void session.post("Profiler.start").then(() => (begun = readThreadCpuUs()));
  const mainThreadUs = readThreadCpuUs() - begun;
  return void session.post("Profiler.stop").then(({ profile }) => {
    const file = `${dir}.cpuprofile`;
    const written: WrittenProfile = { profile, mainThreadUs };
    writeFileSync(`${file}.new`, JSON.stringify(written));
    // Rename atomically: the reader polls for the file, so it must be complete when it appears.
    renameSync(`${file}.new`, file);
  });
});

/** CPU time of this thread, µs. */
function readThreadCpuUs(): number {
  const { user, system } = process.threadCpuUsage();
  return user + system;
}

await serveNode(readDirectory(dir));
