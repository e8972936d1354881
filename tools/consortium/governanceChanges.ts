/**
 * Governance changes for a generated chain. Of every 100, five upgrade the application, two replace a producer, and the
 * rest set a limit.
 */
import { join } from "node:path";
import { CLAUSE, formatClauses } from "../../chain/producers/clauses.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import {
  computeApprovalDigest,
  encodeJoinConfirmation,
  encodeProducerChange,
  type ProducerProposal,
} from "../../chain/producers/producerChange.ts";
import { computeQuorumSize } from "../../chain/producers/producerSets.ts";
import { encodePackedFile, type Packed } from "../../src/runtime/loading/packedFile.ts";
import { findCode, writeCode } from "../../src/directory/codeFiles.ts";
import type { GenesisFile } from "../../src/directory/genesisFile.ts";
import { generateNodeKey, type NodeKey } from "../../src/directory/keys.ts";
import type { NetworkNode } from "../../src/directory/testnetDirectories.ts";
import { readKey } from "./consortium.ts";

export interface TransactionDraft {
  readonly author: NodeKey;
  readonly payload: Uint8Array;
}

interface ProducerSeat {
  readonly node: NetworkNode;
  readonly governanceKey: NodeKey;
  key: NodeKey;
}

export class GovernanceChangeGenerator {
  /** The producers after the last change. */
  readonly seats: readonly ProducerSeat[];
  /** The keys of all present and former producers. */
  readonly keys: NodeKey[];
  count = 0;
  readonly #chainId: string;
  readonly #first: ProducerSeat;
  #packed: Packed;
  #blockTransactions = 10_000;

  constructor(genesis: GenesisFile, producers: readonly NetworkNode[]) {
    this.seats = producers.map((node) => ({
      node,
      governanceKey: readKey(join(node.dir, "..", "governance.key")),
      key: readKey(join(node.dir, "node.key")),
    }));
    this.keys = this.seats.map(({ key }) => key);
    this.#chainId = genesis.chainId;
    this.#first = this.seats[0] as ProducerSeat;
    this.#packed = findCode(this.#first.node.dir, genesis.terms.code ?? "") as Packed;
  }

  /** Returns the transactions of the next change, one for each block. */
  makeNextChangeTransactions(current: Configuration): TransactionDraft[] {
    const changes = ++this.count;
    if (changes % 20 === 1) return [this.#makeApprovedProposal(current, this.#installNextApplicationVersion())];
    if (changes % 50 !== 2) {
      this.#blockTransactions++;
      return [this.#makeApprovedProposal(current)];
    }
    const key = generateNodeKey();
    (this.seats.at(-1) as ProducerSeat).key = key;
    this.keys.push(key);
    const payload = encodeJoinConfirmation(current, { changes, producers: [], left: [] });
    return [this.#makeApprovedProposal(current), { author: key, payload }];
  }

  /**
   * Installs the next application version, which adds a query. Edits the packed file, because repacking takes seconds.
   */
  #installNextApplicationVersion(): Partial<ProducerProposal> {
    const version = this.#packed.version + 1;
    const added = `\n  .nextVersion()\n  .query("report${version}", z.object({}), () => ${version});\n`;
    const modules = this.#packed.modules.map((each) =>
      each.path === "application.ts" ? { ...each, text: each.text.replace(/;\s*$/, added) } : each,
    );
    const packed = encodePackedFile({ ...this.#packed, version, modules });
    if (!packed.ok) throw new Error(packed.error);
    this.#packed = packed.value;
    writeCode(this.#first.node.dir, "installed", packed.value);
    return { applicationVersion: version, code: packed.value.code };
  }

  #makeApprovedProposal(current: Configuration, more: Partial<ProducerProposal> = {}): TransactionDraft {
    const proposal = {
      base: current.hash,
      changesBefore: this.count - 1,
      producers: this.seats.map(({ node: { name, address }, key }) => ({ name, address, key: key.publicKey })),
      clauses: formatClauses([
        ...this.seats.map((each) => [CLAUSE.governanceKey + each.key.publicKey, each.governanceKey.publicKey] as const),
        [`${CLAUSE.limit}blockTransactions`, String(this.#blockTransactions)],
      ]),
      ...more,
    };
    const digest = computeApprovalDigest(this.#chainId, proposal);
    const approvals = this.seats
      .slice(0, computeQuorumSize("bft", current))
      .map(({ governanceKey }) => ({ producer: governanceKey.publicKey, signature: governanceKey.sign(digest) }));
    return { author: this.#first.key, payload: encodeProducerChange({ proposal, approvals }) };
  }
}
