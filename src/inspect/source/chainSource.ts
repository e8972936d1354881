/**
 * Reads a chain from a node's directory, or from a running node over HTTP. Both give the JSON of the HTTP interface. Their
 * methods reject with a Failure, a StorageError or a ClientError.
 */
import { fromBase64Url, toBase64Url } from "../../../base/base64url.ts";
import { ok } from "../../../base/result.ts";
import type { EngineHistoryEntry } from "../../../chain/producers/engineHistory.ts";
import { type BlockAnswer, blockRoute, blocksRoute } from "../../api/blocks.ts";
import { collectionsRoute } from "../../api/collections.ts";
import { evidenceRoute } from "../../api/evidence.ts";
import {
  type LostBlockAnswer,
  lostBlockRoute,
  type ProducerHistoryAnswer,
  producerHistoryRoute,
} from "../../api/history.ts";
import { blockProofRoute, stateProofRoute } from "../../api/proofs.ts";
import type { RouteAnswer } from "../../api/route.ts";
import {
  type SearchAnswer,
  type SearchQuery,
  searchTransactionsRoute,
  type TransactionAnswer,
  transactionRoute,
} from "../../api/transactions.ts";
import { codeRoute } from "../../api/upgrade.ts";
import { decodePackedFile, type Packed } from "../../runtime/loading/packedFile.ts";
import { findCode } from "../../directory/codeFiles.ts";
import { callRoute } from "../../client/callRoute.ts";
import { type CairnClient, ClientError } from "../../client/index.ts";
import type { ProducerEvidence } from "../../../consensus/proofs/producerEvidence.ts";
import { serializeBlock } from "../../http/json/blockJson.ts";
import { forksRoute, type ForkView, type LostBlock, lostBlocksRoute } from "../../api/chain.ts";
import type { KeyRange } from "../../client/light/verifiedStateReads.ts";
import { LIST_BYTES } from "../../directory/httpLimits.ts";
import { toLostBlockJson } from "../../http/history/lostBlockJson.ts";
import { ProducerHistory } from "../../http/history/producerHistory.ts";
import { runTransactionSearch } from "../../http/routes/searchRoutes.ts";
import { toTransactionStateJson } from "../../http/routes/transactionRoutes.ts";
import { TransactionSearch } from "../../http/routes/transactionSearch.ts";
import { type KeptLostBlock, readDiscardedBlocks } from "../../node/reads/discardedBlockLog.ts";
import { parseBlockJson, type LoadedBlock, type ExportedBlock } from "../exportChain.ts";
import type { ChainDirectory } from "../chainDirectory.ts";
import type { BlockView, ProofAnswer } from "../../node/reads/types.ts";
import { getTransactionJsonFormat } from "../../runtime/loading/applicationByName.ts";
import type { ProducersProof } from "../../client/light/index.ts";
import { toRunQuery } from "../../client/approvalRequestHistory.ts";
import { lacksRequestRecords } from "../../client/submit/requestUpdates.ts";
import { fetchRequestStates, readRequestStates, type RequestStates } from "./requestStates.ts";
import { withAuthorName } from "./authorNames.ts";
import { fetchProducerChangeProofs } from "./producerChangeProofs.ts";
import { type VoteRecordJson, toVoteRecordJson } from "./voteRecordJson.ts";
import { describeGap, findGap, type HeightRange, listGaps } from "../../../chain/history/heightRanges.ts";
import { explainPendingHistoryImport } from "../openChain.ts";
import { makeProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { fetchProducerChanges } from "../../client/light/producerChanges.ts";
import type { ForkNode } from "../../node/reads/chainReads.ts";
import { unwrapOrFail, Failure } from "../../system/failure.ts";
import { type GenesisFile, parseGenesis, readGenesisFile } from "../../directory/genesisFile.ts";

export interface ChainSummary {
  readonly chainId: string;
  readonly name: string;
  /** Engine that commits the next block. */
  readonly engine: string;
  /** All engines of the chain, each with the first block that it committed. */
  readonly engines?: readonly EngineHistoryEntry[];
  readonly application: string;
  readonly producers: readonly { readonly name: string; readonly key: string }[];
  readonly head: { readonly height: number; readonly id: string; readonly view: number; readonly time: number };
  readonly irreversible: { readonly height: number; readonly id: string; readonly time: number };
  /** Number of fork branches above the last irreversible block. */
  readonly branches: number;
  readonly firstHeight: number;
  /** Height of the first block with receipts. */
  readonly firstReceiptHeight?: number | undefined;
  /** Older blocks in the archive; absent if there are none. */
  readonly archived?: readonly HeightRange[] | undefined;
  /** The node's vote record; null for a node over HTTP. */
  readonly record: VoteRecordJson | null;
  readonly stateHeight?: number | null;
  readonly indexHeight?: number | null;
  readonly files?: readonly { readonly name: string; readonly bytes: number }[];
}

/** The subject of a proof: a transaction or block by its full id, or a range that covers one state key. */
export type ProofSubject =
  | { readonly kind: "tx" | "block"; readonly id: string }
  | { readonly kind: "key"; readonly range: KeyRange };

export interface ChainSource extends Disposable {
  /** The node's directory; absent for a node over HTTP. */
  readonly directory?: ChainDirectory;
  getSummary(): Promise<ChainSummary>;
  /** Returns the height from which all blocks are retained; 0 if the history is complete. */
  getFirstHeight(): Promise<number>;
  /** The ranges of older blocks that the node lacks. */
  listMissingRanges(): Promise<readonly HeightRange[]>;
  /** Explains that older blocks and receipts are still being copied; undefined if no backfill is pending. */
  describePendingBackfill(): Promise<string | undefined>;
  /** Lists blocks without their transactions. */
  listBlocks(from: number, limit: number): AsyncIterable<BlockAnswer>;
  /** Finds a block. Rejects if an id prefix is ambiguous, or if the node has pruned the block. */
  findBlock(ref: string): Promise<BlockAnswer | undefined>;
  getForks(): Promise<ForkView>;
  /** Finds a transaction by its whole id. */
  findTransaction(id: string): Promise<TransactionAnswer | undefined>;
  /** One page of a search, as `GET /v1/transactions` gives it. */
  searchTransactions(query: SearchQuery): Promise<SearchAnswer>;
  /** Finds the present state of approval requests. */
  findRequestStates(requests: readonly string[]): Promise<RequestStates>;
  getProducerHistory(): Promise<ProducerHistoryAnswer>;
  /** Lists the blocks of abandoned forks, newest first. */
  listLostBlocks(): Promise<readonly LostBlock[]>;
  /**
   * Looks up what became of each transaction of a block from an abandoned fork, and returns the block with these
   * outcomes.
   */
  addLostBlockOutcomes(block: LostBlock): Promise<LostBlockAnswer>;
  /** Names of the application's collections. */
  listCollections(): Promise<readonly string[]>;
  /** Returns an unverified proof, without the proofs of producer changes. Throws Failure if none is available. */
  getProof(subject: ProofSubject): Promise<unknown>;
  /** Finds the first commit certificate at or above a height. */
  findCertificate(height: number): Promise<Uint8Array | undefined>;
  /** Blocks of the best chain with transactions, receipts and certificates. */
  exportBlocks(from: number, to: number): AsyncIterable<ExportedBlock>;
  /** The value of genesis.json. */
  getGenesisJson(): Promise<unknown>;
  /** Fetches a packed application and verifies its hash; undefined if the node does not have it. */
  findPackedCode(hash: string): Promise<Packed | undefined>;
  /** Lists the stored evidence of producer equivocation, without verifying it. */
  listEvidence(): Promise<readonly ProducerEvidence[]>;
  /** Returns all available proofs of producer changes, unverified. */
  listProducerChangeProofs(): Promise<readonly ProducersProof[]>;
}

/** Returns the genesis of a source, or that of a trusted file, which must be of the same chain. */
export async function loadGenesis(source: ChainSource, file?: string): Promise<GenesisFile> {
  const trusted = file === undefined ? undefined : unwrapOrFail(readGenesisFile(file));
  const own = parseGenesis(await source.getGenesisJson());
  if (!own.ok) throw new Failure("refused", `the node's genesis is wrong: ${own.error.message}`);
  if (trusted !== undefined) requireSameChain(own.value, trusted, file);
  return trusted ?? own.value;
}

export function requireSameChain(own: GenesisFile, { chainId }: GenesisFile, file?: string, name = "the node"): void {
  if (own.chainId !== chainId)
    throw new Failure("refused", `${name} belongs to chain ${own.chainId}, but ${file} is the genesis of ${chainId}`);
}

export function createAmbiguityError(what: "blocks" | "transactions", digits: string): Failure {
  return new Failure("refused", `the ids of several ${what} begin with ${digits}; give more digits`);
}

export function createDirectorySource(chain: ChainDirectory): ChainSource {
  const form = getTransactionJsonFormat(chain.genesis.application.name);
  const json = (view: BlockView, transactions: boolean) => [...serializeBlock(view, { form, transactions })].join("");
  const shown = (view: BlockView, transactions = true) => JSON.parse(json(view, transactions)) as BlockAnswer;

  /** Throws Failure for blocks that were deleted. */
  function assertNotPruned(height: number): void {
    const gap = findGap(chain, height);
    if (gap === undefined) return;
    const later = explainPendingHistoryImport(chain.dir);
    throw new Failure(
      "refused",
      later ? `block ${height} is ${later}` : `${describeGap(height, gap)}. Ask another node`,
    );
  }

  /** Yields consecutive blocks. Throws Failure at a gap in the history. */
  function* readBlocks(from: number, limit: number): Generator<BlockView, void, undefined> {
    assertNotPruned(from);
    let count = 0;
    for (const view of chain.listBlocks(from, limit)) {
      count++;
      yield view;
    }
    if (count < limit) assertNotPruned(from + count);
  }

  let lost: readonly KeptLostBlock[] | undefined;
  function loadLostBlocks(): readonly KeptLostBlock[] {
    const read = lost === undefined ? readDiscardedBlocks(chain.dir, chain.genesis.chainId) : ok(lost);
    if (read.ok) return (lost = read.value);
    throw new Failure("refused", `${read.error}; it only lists lost blocks, and may be deleted`);
  }

  async function buildProof(subject: ProofSubject): Promise<ProofAnswer<unknown>> {
    if (subject.kind === "key")
      return chain.proveState(subject.range.start, subject.range.end, { entries: 1, bytes: LIST_BYTES });
    const view = subject.kind === "block" ? chain.block(subject.id) : undefined;
    if (typeof view === "object") return chain.proveBlock(view);
    const [state] = subject.kind === "tx" ? chain.findTransactions([subject.id]) : [];
    if (state !== undefined && "blockId" in state) return chain.proveTransaction(state.place);
    return { refused: "it is not in the chain any more", lasting: true };
  }

  const search = new TransactionSearch(chain);
  const history = new ProducerHistory(chain);
  return {
    directory: chain,
    getSummary: async () => summarizeDirectory(chain),
    getFirstHeight: async () => chain.firstHeight(),
    listMissingRanges: async () => listGaps(chain.firstHeight(), chain.archived()),
    describePendingBackfill: async () => explainPendingHistoryImport(chain.dir),
    async *listBlocks(from, limit) {
      for (const view of readBlocks(from, limit)) yield shown(view, false);
    },
    async findBlock(ref) {
      const view = chain.block(ref);
      if (view === undefined && /^\d{1,15}$/.test(ref)) assertNotPruned(Number(ref));
      if (view === "ambiguous") throw createAmbiguityError("blocks", ref);
      return view && shown(chain.withReceipts(view));
    },
    getForks: async () => chain.forks(),
    async findTransaction(id) {
      const [state] = chain.findTransactions([id]);
      if (state === undefined || state.status === "unknown") return undefined;
      return withAuthorName(chain, toTransactionStateJson(id, state, form) as TransactionAnswer);
    },
    async searchTransactions(query) {
      const page = await runTransactionSearch(search, query, form);
      return { ...page, transactions: await Promise.all(page.transactions.map((each) => withAuthorName(chain, each))) };
    },
    findRequestStates: (requests) => readRequestStates(chain, requests),
    getProducerHistory: () => history.getHistory(),
    listLostBlocks: async () => loadLostBlocks().map(({ block }) => block),
    async addLostBlockOutcomes(block) {
      const kept = loadLostBlocks().find((each) => each.block.id === block.id) ?? { block, transactions: [] };
      const ids = kept.transactions.map(({ id }) => id);
      // Searches only from the competing block's height, since a valid block cannot repeat a transaction of its
      // ancestors.
      const lowest = block.detail === undefined ? block.winner?.height : 0;
      const expiresAt = Math.max(...kept.transactions.map((each) => each.expiresAt));
      return toLostBlockJson(kept, chain.findTransactions(ids, lowest, expiresAt), form);
    },
    listCollections: async () => chain.application.describe?.().collections ?? [],
    async getProof(subject) {
      const answer = await buildProof(subject);
      if ("proof" in answer) return answer.proof;
      const remedy = answer.everywhere
        ? ""
        : answer.lasting
          ? "; ask another node"
          : "; try again when the node has run with its peers";
      throw new Failure("refused", `there is no proof here: ${answer.refused}${remedy}`);
    },
    async findCertificate(height) {
      assertNotPruned(height);
      return chain.readCertificate(height);
    },
    async *exportBlocks(from, to) {
      for await (const batch of chain.readInBatches(readBlocks(from, to - from + 1)))
        for (const view of batch) {
          const { block, certificate, status } = view;
          yield {
            read: () => ({ block, certificate }),
            toJsonLine: () => json(chain.withReceipts(view), true),
            isIrreversible: status === "irreversible",
            lacksReceipts: () => chain.withReceipts(view).receipts === undefined,
          };
        }
    },
    getGenesisJson: async () => chain.genesis.value,
    findPackedCode: async (hash) => findCode(chain.dir, hash),
    listEvidence: async () => chain.listEvidence(),
    async listProducerChangeProofs() {
      const proofs = await fetchProducerChanges(async (above) => {
        const answer = await chain.proveProducerChanges(above);
        return "proof" in answer ? answer.proof : makeProducersProof(chain.genesis.chainId, above, []);
      });
      return unwrapOrFail(proofs, "refused");
    },
    [Symbol.dispose]: () => chain.close(),
  };
}

function summarizeDirectory(chain: ChainDirectory): ChainSummary {
  const { chainId, name, application } = chain.genesis;
  const engines = chain.listEngineHistory();
  const { irreversible, head } = chain.readForkTree();
  return {
    chainId,
    name,
    engine: engines.at(-1)?.engine ?? chain.genesis.engine,
    engines,
    application: application.name,
    producers: chain.listProducers(),
    head: { height: head.height, id: head.id, view: head.view, time: head.block.header.time },
    irreversible: { height: irreversible.height, id: irreversible.id, time: irreversible.block.header.time },
    branches: countForkBranches(irreversible),
    firstHeight: chain.firstHeight(),
    ...(chain.archived().length > 0 && { archived: chain.archived() }),
    firstReceiptHeight: chain.getFirstReceiptHeight(),
    record: toVoteRecordJson(chain.readVoteRecord()),
    stateHeight: chain.getLastAppliedBlock()?.height ?? null,
    indexHeight: chain.getIndexedHeight() ?? null,
    files: chain.listDatabaseFiles(),
  };
}

/** Number of blocks in a request. */
const PAGE_SIZE = 100;

export function createHttpSource(client: CairnClient): ChainSource {
  const status = () => client.status({ current: true });
  const forks = () => callRoute(client, forksRoute, {});

  async function* fetchBlockPages(from: number, limit: number, transactions: boolean): AsyncGenerator<BlockAnswer> {
    let next: number | null = from;
    for (let left = limit; left > 0 && next !== null;) {
      const page: RouteAnswer<typeof blocksRoute> = await callRoute(client, blocksRoute, {
        query: { from: next, limit: Math.min(PAGE_SIZE, left), transactions },
      });
      if (page.blocks.length === 0) return; // a wrong `next` must not make this loop endless
      yield* page.blocks;
      left -= page.blocks.length;
      next = page.next;
    }
  }

  async function fetchBlock(ref: string): Promise<BlockAnswer | undefined> {
    try {
      return await callRoute(client, blockRoute, { params: { ref } });
    } catch (error) {
      const code = error instanceof ClientError ? error.details.nodeCode : undefined;
      if (code === "BLOCK_NOT_FOUND") return undefined;
      if (code === "AMBIGUOUS_ID") throw createAmbiguityError("blocks", ref);
      throw error;
    }
  }

  return {
    async getSummary() {
      const { chainId, name, consensus, head, irreversible, firstHeight, firstReceiptHeight, archived } =
        await status();
      const { engine, engines, producers } = consensus;
      const application = (await client.genesis({ initialState: false })).application.name;
      const branches = countForkBranches(await forks());
      const known = { chainId, name, engine, engines, application, producers };
      return { ...known, head, irreversible, branches, firstHeight, firstReceiptHeight, archived, record: null };
    },
    getFirstHeight: async () => (await status()).firstHeight,
    async listMissingRanges() {
      const { firstHeight, archived = [] } = await status();
      return listGaps(firstHeight, archived);
    },
    describePendingBackfill: async () =>
      (await status()).backfill &&
      "not here yet: this node is copying its history; try again later, or ask another node",
    listBlocks: (from, limit) => fetchBlockPages(from, limit, false),
    findBlock: fetchBlock,
    getForks: forks,
    findTransaction: (id) => ignoreNotFound(callRoute(client, transactionRoute, { params: { id } })),
    searchTransactions: (query) => callRoute(client, searchTransactionsRoute, { query }),
    findRequestStates: (requests) =>
      fetchRequestStates(
        requests,
        toRunQuery((path) => client.get(path)),
        lacksRequestRecords,
      ),
    getProducerHistory: () => callRoute(client, producerHistoryRoute, {}),
    listLostBlocks: async () => (await callRoute(client, lostBlocksRoute, {})).blocks,
    addLostBlockOutcomes: async (lost) =>
      (await ignoreNotFound(callRoute(client, lostBlockRoute, { params: { id: lost.id } }))) ?? {
        ...lost,
        outcomes: [],
      },
    listCollections: async () => (await callRoute(client, collectionsRoute, {})).collections,
    async getProof(subject) {
      if (subject.kind === "key") {
        const { start, end } = subject.range;
        return callRoute(client, stateProofRoute, {
          query: { start: toBase64Url(start), end: toBase64Url(end), limit: 1 },
        });
      }
      if (subject.kind === "block") return callRoute(client, blockProofRoute, { params: { ref: subject.id } });
      return (await callRoute(client, transactionRoute, { params: { id: subject.id }, query: { proof: true } })).proof;
    },
    async findCertificate(height) {
      const found = await fetchBlock(String(height));
      return found && found.certificate !== null ? fromBase64Url(found.certificate) : undefined;
    },
    async *exportBlocks(from, to) {
      for await (const each of fetchBlockPages(from, to - from + 1, true)) {
        yield {
          read: () => parseBlockResponse(each),
          toJsonLine: () => JSON.stringify(each),
          isIrreversible: each.status === "irreversible",
          lacksReceipts: () => each.receipts === null && each.transactionCount > 0,
        };
      }
    },
    getGenesisJson: () => client.genesis(),
    async findPackedCode(hash) {
      const answer = await callRoute(client, codeRoute, { params: { hash } }).catch((error: unknown) => {
        if (!(error instanceof ClientError && error.details.nodeCode === "NO_CODE")) throw error;
      });
      const packed = answer && decodePackedFile(Buffer.from(answer.text));
      return packed?.ok === true && packed.value.code === hash ? packed.value : undefined;
    },
    listEvidence: async () => (await callRoute(client, evidenceRoute, {})).evidence,
    listProducerChangeProofs: () => fetchProducerChangeProofs(client),
    [Symbol.dispose]() {},
  };
}

/** Parses a block from a node's response. Throws Failure if its hashes are wrong. */
function parseBlockResponse(shown: BlockAnswer): LoadedBlock {
  const read = parseBlockJson(shown);
  if (read.ok) return read.value;
  throw new Failure("refused", `the node's block ${shown.height} is wrong: ${read.error}`);
}

/** Resolves with the response, or with undefined if the node answers 404 or BLOCKS_GONE. */
async function ignoreNotFound<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer;
  } catch (error) {
    const { httpStatus, nodeCode } = error instanceof ClientError ? error.details : {};
    if (httpStatus === 404 || nodeCode === "BLOCKS_GONE") return undefined;
    throw error;
  }
}

function countForkBranches(root: ForkView | ForkNode): number {
  const blocks = [root];
  for (const { children } of blocks) blocks.push(...children);
  return blocks.filter(({ children }) => [...children].length === 0).length;
}
