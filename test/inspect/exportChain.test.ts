import { expect, test } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import type { Attachments } from "../../chain/block/block.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { serializeBlock } from "../../src/http/json/blockJson.ts";
import { parseBlockJson } from "../../src/inspect/exportChain.ts";
import { forgeBlock } from "../../tools/sim/byzantine/forgery.ts";
import { CHAIN_ID, KEYS, makeTransaction, naiveGenesis, testGenesis } from "../fixtures/naiveChain.ts";

const ATTACHMENTS: Required<Attachments> = {
  nextConfiguration: makeConfiguration(KEYS.slice(0, 2)),
  entry: utf8("entry"),
  proof: utf8("proof"),
  bill: utf8("bill"),
};

test.each(Object.keys(ATTACHMENTS))("A block is read back from its JSON with the attachment %s", (name) => {
  const producer = { chainId: CHAIN_ID, key: KEYS[0], sign: () => new Uint8Array(64) };
  const content = { transactions: [makeTransaction("put k 1", 1)], [name]: ATTACHMENTS[name] };
  const { block } = forgeBlock(producer, naiveGenesis(testGenesis()), {}, content);
  const view = { block, status: "irreversible", engine: "bft" };
  const text = [...serializeBlock(view, { form: { kind: "bytes" }, transactions: true })].join("");
  expect(parseBlockJson(JSON.parse(text))).toMatchObject({ ok: true, value: { block: { body: block.body } } });
});
