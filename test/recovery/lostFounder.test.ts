/** Recovery of a producer that founded the chain alone, lost its disk, and does not know the producers since. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { joinCommand } from "../../src/cli/founding/join.ts";
import { copyKeyInto } from "../fixtures/nodeDirectories.ts";
import { createNetwork } from "../../src/directory/testnetDirectories.ts";
import { replaceLostVoteRecord } from "../../src/recovery/lostVoteRecord.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const root = scratchDirectory();

test.each(["raft", "vsr", "bft"] as const)(
  "%s: a sole producer that has lost its vote record gets a new one only if the operator says that it is alone",
  async (engine) => {
    const plan = {
      name: "test",
      rules: RULES_VERSION,
      engine,
      followers: 0,
      basePort: BASE_PORT,
      hosts: ["127.0.0.1"],
      time: 1_700_000_000_000,
    };
    const network = createNetwork(join(root, engine), { ...plan, producers: 1 });
    if (!network.ok) throw new Error(network.error.messages.join("; "));
    const { dir } = network.value[0] as (typeof network.value)[0];
    const made = join(root, `${engine}-again`);
    copyKeyInto(root, `${engine}/node0/node.key`, `${engine}-again`);
    await joinCommand(made, join(dir, "genesis.json"), { yes: true, json: true, voteRecord: "lost" });
    expect(await replaceLostVoteRecord(made, true, 0)).toMatchObject({ ok: false, error: { code: "SEEMS_ALONE" } });
    expect(await replaceLostVoteRecord(made, true, 0, true)).toMatchObject({ ok: true });
  },
);
