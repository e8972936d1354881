/** Real nodes and clients whose clocks are an hour wrong. `test/sim/scenarios/clocks.test.ts` has many more cases. */
// @module-tag release
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { withNetwork } from "../../tools/network/processes.ts";
import { reservePorts } from "../fixtures/resources.ts";

const HOUR_MS = 3_600_000;
const HOUR_AHEAD = fileURLToPath(new URL("../fixtures/hourAhead.ts", import.meta.url));

test("a network works as before with a producer whose clock is an hour ahead, and clients with wrong clocks", async () => {
  await withNetwork(
    { producers: 3, followers: 0, basePort: await reservePorts() },
    async ({ nodes: [first, wrong, last] }) => {
      await Promise.all([first.start(), wrong.start([], HOUR_AHEAD), last.start()]);
      for (const url of [first.url, wrong.url]) {
        for (const offMs of [0, -HOUR_MS, HOUR_MS]) {
          const client = new CairnClient(url, { platform: { now: () => Date.now() + offMs } });
          const outcome = await client.submit({ put: { key: "off", value: `${offMs}` } });
          expect([offMs, outcome.status]).toEqual([offMs, "irreversible"]);
        }
      }
      const { machine, head } = await wrong.fetchStatus();
      expect(Math.round(machine.clockAheadMs / HOUR_MS)).toBe(1);
      expect(Math.abs(Math.round((head.time - Date.now()) / HOUR_MS))).toBe(0);
    },
  );
});
