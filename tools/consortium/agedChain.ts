/**
 * Generates five years of chain history for a consortium, offline. As on a low-traffic chain, each block has one signed
 * transaction, its own certificate, and the certificate of its parent.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { listElements } from "../../chain/block/byteList.ts";
import type { BlockNode, Execution } from "../../chain/blockNode.ts";
import { decodeChangeReceipt } from "../../chain/producers/producerChange.ts";
import { decodeJson, encodePayload } from "../../src/application/json.ts";
import { openInstalledCode } from "../../src/directory/findApplication.ts";
import { generateNodeKey, type NodeKey, encodeNodeKeyPem } from "../../src/directory/keys.ts";
import type { NetworkNode } from "../../src/directory/testnetDirectories.ts";
import { makeOrder } from "../bench/orders.ts";
import { signPayload } from "../bench/project.ts";
import { OfflineChainBuilder } from "../network/offlineChainBuilder.ts";
import { openDirectory } from "../network/offlineChain.ts";
import { Consortium, type ConsortiumOptions } from "./consortium.ts";
import { GovernanceChangeGenerator, type TransactionDraft } from "./governanceChanges.ts";

/** Minimum numbers of blocks, state entries and governance changes in the generated chain. */
export interface AgedChainSize {
  readonly blocks: number;
  readonly entries: number;
  readonly changes: number;
}

interface Organisation {
  readonly name: string;
  readonly admin: NodeKey;
  readonly buyer: NodeKey;
}

const AGE_MS = 5 * 365 * 86_400_000;
const ENTRIES_PER_ORDER = 6;
const TURN_BLOCKS = 20;
const EXPIRES_MS = 50_000;

/**
 * Founds a consortium, and writes its chain only into the first producer's directory. The last block completes a
 * governance change, so the producers sign a snapshot of the next block.
 */
export async function createAgedChain(
  options: ConsortiumOptions,
  age: AgedChainSize,
  onProgress: (height: number) => void,
): Promise<NetworkNode[]> {
  const consortium = await Consortium.bootstrap({ ...options, time: Date.now() - AGE_MS });
  const nodes = consortium.nodes.map(({ node }) => node);
  const { dir, genesis } = openDirectory((nodes[0] as NetworkNode).dir);
  const changes = new GovernanceChangeGenerator(genesis, nodes.slice(0, options.producers));
  const { application } = openInstalledCode(genesis.application.name, undefined, dir);
  const { keys } = changes;
  const builder = await OfflineChainBuilder.open({
    dir,
    genesis,
    application,
    keys,
    view: 1,
    turnBlocks: TURN_BLOCKS,
    isChecked: true,
  });
  let time = genesis.time;
  const addBlock = async (content: readonly TransactionDraft[], isLast = false): Promise<BlockNode> => {
    const signed = content.map(
      ({ author, payload }) => signPayload(genesis.chainId, author, payload, time + EXPIRES_MS).bytes,
    );
    const block = builder.makeBlock(0, () => signed, ++time);
    requireAllReceiptsOk(block);
    await builder.commitBlocks([block], isLast);
    onProgress(block.height);
    return block;
  };
  const organisations = consortium.readOrganisations().map((each) => ({ ...each, buyer: generateNodeKey() }));
  try {
    await addBlock(organisations.map(makeAddBuyerTransaction));
    for (let number = 1; number <= age.blocks; number++) {
      time = genesis.time + Math.floor((AGE_MS / age.blocks) * number);
      let head = await addBlock([makeBlockTransaction(organisations, age, number)]);
      while (changes.count < Math.floor((age.changes * number) / age.blocks)) {
        for (const each of changes.makeNextChangeTransactions(head.setsAfter.current)) head = await addBlock([each]);
        head = await addBlock([], changes.count === age.changes);
      }
    }
  } finally {
    await builder.close();
  }
  return nodes.map((node, index) => {
    const key = changes.seats[index]?.key;
    if (key !== undefined) writeFileSync(join(node.dir, "node.key"), encodeNodeKeyPem(key));
    return { ...node, key: key?.publicKey ?? node.key };
  });
}

function requireAllReceiptsOk({ height, execution }: BlockNode): void {
  for (const bytes of listElements((execution as Execution).receipts)) {
    const receipt = decodeChangeReceipt(bytes) ?? (decodeJson(bytes) as { readonly ok: boolean });
    if (!receipt.ok) throw new Error(`a transaction of block ${height} has failed: ${JSON.stringify(receipt)}`);
  }
}

function makeAddBuyerTransaction({ admin, buyer }: Organisation): TransactionDraft {
  return {
    author: admin,
    payload: encodePayload({ addAccount: { name: "buyer", roles: ["buyer"], key: buyer.publicKey } }),
  };
}

/**
 * Returns the transaction of block `number`, with enough purchase orders to grow the state evenly. If no order is
 * needed, the transaction re-registers an article, which adds no state entry.
 */
function makeBlockTransaction(
  organisations: readonly Organisation[],
  { blocks, entries }: AgedChainSize,
  number: number,
): TransactionDraft {
  const pick = (turn: number): Organisation => organisations[turn % organisations.length] as Organisation;
  const countOrders = (upTo: number): number => Math.ceil((entries * upTo) / blocks / ENTRIES_PER_ORDER);
  const first = countOrders(number - 1);
  const orders = Array.from({ length: countOrders(number) - first }, (_, index) => ({
    order: {
      ...makeOrder(first + index, `${pick(first + 1).name}/buyer`).order,
      id: `past ${first + index}`,
      padding: "",
    },
  }));
  return orders.length > 0
    ? { author: pick(first).buyer, payload: encodePayload(orders) }
    : { author: pick(number).admin, payload: encodePayload({ register: { id: `article ${number % 100}` } }) };
}
