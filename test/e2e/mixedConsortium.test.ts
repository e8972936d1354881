/** The chain that users run goes on while its members have different releases. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import { withConsortium } from "../../tools/consortium/consortium.ts";
import { previousRelease, whyNoPreviousRelease } from "../fixtures/previousRelease.ts";
import { reservePorts } from "../fixtures/resources.ts";

const limit = { timeout: 900_000 };

test("A consortium of the previous release commits orders with an upgraded member", limit, async ({ skip }) => {
  const why = whyNoPreviousRelease();
  if (why !== undefined) skip(why);
  const previous = await previousRelease();
  // With two producers, each block needs the votes of both releases.
  const options = { producers: 2, followers: 0, basePort: await reservePorts(), checkout: join(previous, "..", "..") };
  await withConsortium(options, async (consortium) => {
    const [old, upgraded] = consortium.nodes;
    await Promise.all([old.start(["--with-parent"], previous), upgraded.start()]);
    const buyers = await OrderWorkload.register(consortium);
    for (const { url } of consortium.nodes) {
      const orders = Array.from({ length: 10 }, () => buyers.signOrder());
      await new CairnClient(url).submitMany(orders, { timeoutMs: 60_000 });
    }
    expect(await buyers.findStateMismatches(consortium.nodes, 20)).toEqual([]);
  });
});
