/** The replica learns the round-trip time of each link, by which it chooses routes (docs/design/network.md, "Links"). */
import { expect, it } from "vitest";
import type { PeerInfo } from "../../net/link/types.ts";
import { RoundTripReporter } from "../../src/node/peerConnections.ts";

it("the replica hears of a round trip when it changes, and of a slow one while nothing answers", () => {
  let link = { key: "a", rttMs: undefined, unansweredMs: 0, connectedAtMs: 1 } as unknown as PeerInfo;
  const told: number[] = [];
  const roundTrips = new RoundTripReporter(
    () => [link],
    (_, ms) => told.push(ms),
  );
  const look = (change: Partial<PeerInfo>): void => {
    link = { ...link, ...change };
    roundTrips.poll();
  };
  look({});
  look({ rttMs: 40 });
  look({ unansweredMs: 900 });
  look({ unansweredMs: 1_100 });
  look({ unansweredMs: 1_600 });
  look({ unansweredMs: 0 });
  look({ connectedAtMs: 2 });
  expect(told).toEqual([40, 1_000, 40, 40]);
});
