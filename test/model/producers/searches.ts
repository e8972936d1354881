/** The worlds that are searched, each of them completely. */
import type { Bounds } from "./world.ts";

export const MAX_STATES = 1_000_000;

const [LOSS, RESTART] = ["loses its disk", "restarts"] as const;
const PAIR = { producers: 2, begin: "running", views: 3, height: 2, writes: 1 } as const;
const TRIO = { ...PAIR, producers: 3, views: 2 } as const;

/** The gate runs these, which take seconds. */
export const SMALL = {
  "raft pair, rejoin and restart": { ...PAIR, engine: "raft", height: 1, timeouts: 1, crashes: [LOSS, RESTART] },
  "vsr pair, idle loss": { ...PAIR, engine: "vsr", views: 2, height: 1, timeouts: 1, crashes: [LOSS] },
  "bft pair, loss amid votes": { ...PAIR, engine: "bft", views: 2, timeouts: 0, crashes: [LOSS] },
} as const satisfies Record<string, Bounds>;

export const SEARCHES = {
  ...SMALL,
  "raft pair, loss and restart": { ...PAIR, engine: "raft", timeouts: 2, crashes: [LOSS, RESTART] },
  "raft pair, slow disks": { ...PAIR, engine: "raft", views: 2, writes: 2, crashes: [RESTART] },
  "raft trio, first election": {
    ...TRIO,
    engine: "raft",
    begin: "genesis",
    views: 1,
    height: 1,
    timeouts: 1,
    crashes: [RESTART],
  },
  "raft trio, failover": { ...TRIO, engine: "raft", timeouts: 2, crashes: [] },
  "raft trio, loss": { ...TRIO, engine: "raft", timeouts: 0, crashes: [LOSS] },
  "vsr pair, loss and restart": { ...PAIR, engine: "vsr", timeouts: 2, crashes: [LOSS, RESTART] },
  "vsr pair, slow disks": { ...PAIR, engine: "vsr", views: 2, writes: 2, crashes: [RESTART] },
  "vsr trio, failover": { ...TRIO, engine: "vsr", timeouts: 2, crashes: [] },
  "vsr trio, loss": { ...TRIO, engine: "vsr", timeouts: 0, crashes: [LOSS] },
  "bft pair, loss in three views": { ...PAIR, engine: "bft", timeouts: 0, crashes: [LOSS] },
  "bft pair, rejoin and restart": {
    ...PAIR,
    engine: "bft",
    begin: "confirmed",
    height: 1,
    timeouts: 2,
    crashes: [RESTART],
  },
  "bft pair, view changes": { ...PAIR, engine: "bft", views: 2, crashes: [] },
  "bft pair, slow disks": { ...PAIR, engine: "bft", views: 1, timeouts: 0, writes: 2, crashes: [RESTART] },
  "bft trio, votes": { ...TRIO, engine: "bft", views: 1, timeouts: 0, crashes: [] },
  "bft trio, idle loss": { ...TRIO, engine: "bft", height: 1, timeouts: 0, isIdle: true, crashes: [LOSS] },
} as const satisfies Record<string, Bounds>;
