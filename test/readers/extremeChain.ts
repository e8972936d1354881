/** Private BFT chains with the newest rules, whose producer has put extreme transactions into its blocks unchecked. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { toHex, utf8 } from "../../base/bytes.ts";
import { computeTransactionId, prepareForSigning } from "../../chain/block/transaction.ts";
import { HARD_LIMITS } from "../../chain/constants.ts";
import { encodeProducerChange, producerProposalMessage } from "../../chain/producers/producerChange.ts";
import { findApplicationFromArgument } from "../../src/directory/findApplication.ts";
import { nodeKeyFromSeed } from "../../src/directory/keys.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { unwrapOrFail } from "../../src/system/failure.ts";
import { OfflineChainBuilder } from "../../tools/network/offlineChainBuilder.ts";
import { drawExtremeMessage, type PlausibleFieldSource } from "../../tools/sim/extreme/fields.ts";
import {
  drawExtremeJson,
  drawExtremeKvPayload,
  drawExtremePayload,
  drawExtremeText,
  drawKvLookalikeJson,
} from "../../tools/sim/extreme/payloads.ts";
import type { SeededRandom } from "../../tools/sim/world/seededRandom.ts";
import { reserveAddress } from "../fixtures/resources.ts";
import { copyTradeProject } from "../fixtures/tradeProject.ts";
import { directoryOf } from "../node/filledNode.ts";
import { at, cairn, root } from "./nodes.ts";

/** The application passes any input on to keys, values, indexes, versions, events, results, failures and the schedule. */
const NOTES = `
import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { anybody, application, collection, event, fail } from "cairn-ledger/application";
import { z } from "zod";

const note = z.object({ key: z.any(), value: z.any() });
const notes = collection().index("kind", (value) => typeof value).versioned();
export default application("notes", { notes, noted: event() })
  .use(accounts({ roles: ["writer"] }))
  .operation("put", note, anybody, ({ key, value }, state) => {
    state.notes.set(key, value);
    state.noted(value);
    return key;
  })
  .operation("echo", z.any(), allow("admin"), (input) => input)
  .operation("refuse", z.any(), anybody, (input) => fail("REFUSED", input))
  .operation("request", z.any(), approvedBy({ organisation: "notes", role: "admin", count: 2 }), () => undefined)
  .operation("plan", note.extend({ at: z.number() }), anybody, ({ at, ...input }, _, { schedule }) =>
    schedule(String(input.key).slice(0, 50), at, "put", input),
  );
`;

const [AUTHOR, COLLEAGUE] = [1, 2].map((seed) => nodeKeyFromSeed(new Uint8Array(32).fill(seed)));
const BLOCKS = 5;
const PAYLOAD_BYTES = 24_000;
const LARGEST_BYTES = HARD_LIMITS.transactionBytes - 400;

export interface Sent {
  readonly id: string;
  readonly height: number;
  readonly payload: Uint8Array;
}

/** Makes the directory of the only producer, which has the application's name. @returns the transactions in their order */
export async function makeExtremeChain(name: "notes" | "kv", dice: SeededRandom): Promise<Sent[]> {
  await foundChain(name);
  const { genesis, key } = directoryOf(at(name));
  const application = unwrapOrFail(findApplicationFromArgument(genesis, at(name)), "invalid");
  const sent: Sent[] = [];
  // A block that has used up its steps leaves out its last transactions.
  const onLeftOut = (): void => void sent.pop();
  const filler = await OfflineChainBuilder.open({
    dir: at(name),
    genesis,
    application,
    keys: [key],
    view: 1,
    onBlockFull: onLeftOut,
  });
  for (let height = 1; height <= BLOCKS + 1; height++) {
    const payloads =
      height <= BLOCKS ? drawPayloads(name, dice).filter(({ length }) => length > 0) : [makeLargestPayload(name)];
    const sign = (payload: Uint8Array, time: number): Uint8Array => {
      const nonce = Uint8Array.from({ length: 16 }, () => dice.below(256));
      const expiresAt = time + dice.pick([1, genesis.limits.expiryAheadMs]);
      const { digest, encode } = prepareForSigning(genesis.chainId, { payload, nonce, expiresAt }, AUTHOR!.publicKey);
      const bytes = encode(AUTHOR!.sign(digest));
      sent.push({ id: toHex(computeTransactionId(bytes)), height, payload });
      return bytes;
    };
    await filler.commitBlocks(
      [filler.makeBlock(0, (time) => payloads.map((each) => sign(each, time)))],
      height > BLOCKS,
    );
  }
  await filler.close();
  return sent;
}

async function foundChain(name: string): Promise<void> {
  let [admins, code] = ["", ""];
  if (name !== "kv") {
    const source = join(copyTradeProject(root), "src", "notes.ts");
    writeFileSync(source, NOTES);
    await cairn(`pack ${source} --out notes.cairn`);
    admins = ` --admin ann=${AUTHOR!.publicKey} --admin bob=${COLLEAGUE!.publicKey}`;
    code = " --application ./notes.cairn";
  }
  const address = await reserveAddress();
  await cairn(`member ${name} --name ${name} --address ${address} --listen ${address}${admins}`);
  await cairn(`found ${name}/${name}.member.json --name ${name} --out ${name}.json${code}`);
  await cairn(`join ${name} ${name}.json --yes${code}`);
}

export function readGenesis(name: string): unknown {
  return JSON.parse(readFileSync(at(`${name}.json`), "utf8"));
}

function drawPayloads(name: string, dice: SeededRandom): Uint8Array[] {
  const repeat = (count: number, draw: () => Uint8Array) => Array.from({ length: count }, draw);
  const drawAny = () => drawExtremePayload(dice, PAYLOAD_BYTES, ["echo", "refuse", "request", "approve", "addAccount"]);
  if (name === "kv") return [drawAny(), drawChange(dice), ...repeat(4, () => drawExtremeKvPayload(dice, 70_000))];
  const drawNote = (maxBytes: number): string => {
    const text = drawExtremeText(dice, 1_010);
    const key = dice.pick([text, text, [text, 1e308, -5e-324], Array.from({ length: 1_000 }, () => true)]);
    return `"key":${JSON.stringify(key)},"value":${drawExtremeJson(dice, maxBytes)}`;
  };
  return [
    ...repeat(5, drawAny),
    ...repeat(5, () => utf8(`{"put":{${drawNote(PAYLOAD_BYTES)}}}`)),
    ...repeat(2, () => utf8(drawKvLookalikeJson(dice))),
    ...[0, 2 ** 48 - 1].map((time) => utf8(`{"plan":{"at":${time},${drawNote(300)}}}`)),
    utf8(`{"request":${drawExtremeJson(dice, 300)}}`),
    utf8(`{"refuse":${JSON.stringify(drawExtremeText(dice, 300))}}`),
    drawChange(dice),
  ];
}

/** Draws a change of the producers that nobody has approved, and that may be cut short. */
function drawChange(dice: SeededRandom): Uint8Array {
  const source: PlausibleFieldSource = {
    random: dice,
    maxBytes: PAYLOAD_BYTES,
    distances: [],
    hashes: [AUTHOR!.publicKey],
    getPlausibleValue: () => undefined,
    sign: (_, value) => value,
  };
  let proposal = drawExtremeMessage(source, producerProposalMessage);
  for (let round = 0; round < 8; round++) proposal = drawExtremeMessage(source, producerProposalMessage, proposal);
  return encodeProducerChange({ proposal, approvals: [] }).slice(0, dice.chance(0.3) ? -1 : undefined);
}

/**
 * Makes a payload that grows most when it is escaped or indented. The value has the largest size. The array has a fifth of
 * that, because each reader works on each of its numbers.
 */
function makeLargestPayload(name: string): Uint8Array {
  if (name === "kv") return encodeKvPayload([{ kind: "put", key: utf8(".."), value: new Uint8Array(LARGEST_BYTES) }]);
  return utf8(`{"echo":${"[".repeat(90)}${"1e20,".repeat(LARGEST_BYTES / 25)}0${"]".repeat(90)}}`);
}
