/** Joins open proposals to the chain, the links and the directory of a running node. */
import { join } from "node:path";
import { equalBytes } from "../../../base/bytes.ts";
import { encodeTransaction, unsignedOf } from "../../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../../chain/constants.ts";
import {
  CHANGE_REFUSALS,
  decodeChangeReceipt,
  PRODUCER_SET_KEY,
  readProducerSetRecord,
  setOf,
} from "../../../chain/producers/producerChange.ts";
import { NotKeptError } from "../../directory/operatorList.ts";
import { firstVersions } from "../../directory/genesisFile.ts";
import { verifySignature } from "../../system/signatures.ts";
import { systemCode, whyNotWritten } from "../../system/systemError.ts";
import { readText } from "../../system/textFile.ts";
import { writeWhole } from "../../system/wholeFile.ts";
import type { SubmitResult } from "../api.ts";
import type { NodeParts } from "../nodeApi.ts";
import { producerEntryOf } from "../nodeProducers.ts";
import { OpenProposals } from "./openProposals.ts";
import { acceptedIn, governedBy } from "./pastChanges.ts";
import { type AcceptedChange, type Board, boardSchema, type ChainFacts } from "./proposalBoard.ts";
import { encodedProposal } from "./signedProposal.ts";

export const PROPOSALS_FILE = "open-proposals.json";
const FILE_MAX_BYTES = 256 * 1024 * 1024;
/** Lifetime of the transaction that submits a proposal, ms. A withdrawal cannot stop it, so it is short. */
const SUBMITTED_MS = 10_000;
/** Nonce by which all nodes know a change that a node has submitted. The expiry makes each attempt another transaction. */
const NODE_NONCE = new Uint8Array(NONCE_BYTES);
/** Number of the newest blocks that are searched for the transaction of an accepted change. */
const BLOCKS_SEARCHED = 32;
/** Refusals that say only that another transaction came first, or that this one came late. */
const PASSING_REFUSALS: ReadonlySet<string> = new Set([
  "BASE_REPLACED",
  "CHANGE_UNDER_WAY",
  "PROPOSAL_EXPIRED",
  "TRANSACTION_EXPIRED",
]);

type Parts = Pick<NodeParts, "options" | "clock" | "replica" | "links" | "submissions" | "reads" | "reporter">;

export function openProposals(parts: Parts): OpenProposals {
  const { options, clock, replica, links, reporter } = parts;
  const file = join(options.dir, PROPOSALS_FILE);
  return new OpenProposals(
    {
      self: options.key.publicKey,
      time: () => replica.timeAt(clock.now()),
      now: () => clock.now(),
      irreversibleHeight: () => replica.ledger.irreversible.height,
      chain: () => chainFacts(parts),
      acceptedAbove: (height) => acceptedAbove(parts, height),
      canCommit: () => replica.status().sync.state === "synced" && reporter.health().quorum.spare >= 0,
      verify: verifySignature,
      keep: (board) => writeBoard(file, board),
      submit: (payload, expiresAt) => submit(parts, payload, expiresAt),
      links: () => links.layer.peers(),
      send: (to, frame) => links.layer.send(to, "urgent", [frame]),
      log: (level, message, fields) => options.log.write(level, "node", message, fields),
    },
    readBoard(file, parts),
  );
}

function chainFacts({ options: { genesis }, replica: { ledger } }: Parts): ChainFacts {
  const { chainId, engine, limits, terms } = genesis;
  const { height, setsAfter } = ledger.irreversible;
  const { current, next } = setsAfter;
  const record = readProducerSetRecord(ledger.read(PRODUCER_SET_KEY, "irreversible"));
  const { changes, waiting } = record;
  const rules = { engine, approval: limits.producerApproval, versions: firstVersions(genesis), terms };
  return {
    chainId,
    height,
    base: { ...rules, configuration: current, isUnderWay: next !== undefined, changes, waiting },
    get governed() {
      return governedBy(current, genesis, (key) => producerEntryOf(key, record, genesis));
    },
    newest: (waiting === undefined ? (next?.configuration ?? current) : setOf(waiting)).hash,
  };
}

function acceptedAbove({ replica, reads }: Parts, above: number): AcceptedChange[] {
  const { height: newest } = replica.ledger.irreversible;
  const from = Math.max(above, newest - BLOCKS_SEARCHED, reads.firstHeight() - 1) + 1;
  return (from > newest ? [] : reads.blocks(from, newest - from + 1)).flatMap((view) =>
    acceptedIn(view).map(({ proposal, approvals, id, nonce }) => ({
      proposal: encodedProposal(proposal),
      approvals,
      transaction: { id, height: view.block.header.height, byNode: equalBytes(nonce, NODE_NONCE) },
    })),
  );
}

/** Submits a change. The node signs the transaction only where the chain asks for that. */
async function submit(parts: Parts, payload: Uint8Array, latest: number): Promise<string | undefined> {
  const { options, clock, replica, submissions } = parts;
  const { genesis, key } = options;
  const lifetimeMs = Math.min(SUBMITTED_MS, genesis.limits.expiryAheadMs / 2);
  const expiresAt = Math.min(latest, Math.floor(replica.timeAt(clock.now()) + lifetimeMs));
  const content = { payload, nonce: NODE_NONCE, expiresAt };
  const { digest, encode } = unsignedOf(genesis.chainId, content, key.publicKey);
  const transaction = genesis.limits.signaturesRequired ? encode(key.sign(digest)) : encodeTransaction(content);
  const [result] = await submissions.submit([transaction], "irreversible", 2 * SUBMITTED_MS);
  const { code, detail } = (result && refusalIn(result)) ?? {};
  return code === undefined || PASSING_REFUSALS.has(code) ? undefined : `${detail} (${code})`;
}

function refusalIn(result: SubmitResult): { readonly code: string; readonly detail: string } | undefined {
  if ("code" in result) return result;
  const receipt = "receipt" in result && result.receipt ? decodeChangeReceipt(result.receipt) : undefined;
  if (receipt?.ok !== false) return undefined;
  const detail = (CHANGE_REFUSALS as Readonly<Record<string, string>>)[receipt.code] ?? "the chain refuses the change";
  return { code: receipt.code, detail };
}

/** A damaged file does not stop the node: its neighbours have the same proposals. */
function readBoard(file: string, { options }: Parts): Board {
  try {
    return boardSchema.parse(JSON.parse(readText(file, FILE_MAX_BYTES))) as Board;
  } catch (error) {
    if (systemCode(error) !== "ENOENT")
      options.log.write(
        "warn",
        "storage",
        `${file} cannot be read; the open proposals are fetched from other nodes again`,
      );
    return [];
  }
}

function writeBoard(file: string, board: Board): void {
  try {
    writeWhole(file, `${JSON.stringify(board)}\n`);
  } catch (error) {
    throw new NotKeptError(`${whyNotWritten(file, error)}; nothing has changed`, { cause: error });
  }
}
