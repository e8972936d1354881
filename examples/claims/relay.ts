/** Carries a pair's statements to the common chain. Either insurer can run it at any time, and kill it at any moment. */
import { readFileSync } from "node:fs";
import { CairnClient } from "cairn-ledger/client";
import { LightClient, Relay } from "cairn-ledger/client/light";
import { readNodeKey } from "cairn-ledger/keys";
import type netting from "./src/common.ts";

const [keyFile, chain, genesisFile, url] = process.argv.slice(2);
if (!url) throw new Error("usage: node relay.ts KEY_FILE CHAIN GENESIS_FILE URL");
const key = readNodeKey(keyFile);
if (!key.ok) throw new Error(key.error.message);
const { CAIRN_URL = "http://127.0.0.1:26601", CAIRN_TOKEN, PAIR_TOKEN } = process.env;

const genesis = JSON.parse(readFileSync(genesisFile, "utf8"));
const from = await LightClient.open(genesis, [url], { token: PAIR_TOKEN, timeoutMs: 60_000 });
const to = new CairnClient(CAIRN_URL, { token: CAIRN_TOKEN }).for<typeof netting>("netting", { signer: key.value });
const months = await new Relay({ from, to, chain, operation: "settle" }).carryEntries("statements");
console.log(`settled: ${months.join(", ") || "nothing new"}`);
