/** Notices when this machine is too busy for a time limit to say anything about the chain. */
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import type { History } from "./history.ts";

const TICK_MS = 250;
/** A timer that is this late shows that the machine did not run this process, ms. */
const STALL_MS = 1_000;
/** The nodes starve if each core has more threads waiting than this, on average over some ticks. */
const STARVED = { threads: 4, ticks: 8 };
const LOAD_FILE = "/proc/loadavg";

/** Counts the threads that want a CPU at present; 0 if the system does not tell. */
function countRunnable(): number {
  return existsSync(LOAD_FILE) ? Number.parseInt(readFileSync(LOAD_FILE, "utf8").split(" ")[3], 10) : 0;
}

/** Records the periods in which this process or the nodes got too little CPU time. Returns a function that ends that. */
export function watchMachine({ stalls, shortages }: History, now: () => number): () => void {
  let tickedAt = now();
  let counts: number[] = [];
  const timer = setInterval(() => {
    counts = [...counts, countRunnable()].slice(-STARVED.ticks);
    const isStarved = counts.reduce((a, b) => a + b) > STARVED.threads * STARVED.ticks * availableParallelism();
    const period = { start: tickedAt, end: (tickedAt = now()) };
    if (period.end - period.start > STALL_MS) stalls.push(period);
    else if (isStarved) shortages.push(period);
  }, TICK_MS);
  return () => clearInterval(timer);
}
