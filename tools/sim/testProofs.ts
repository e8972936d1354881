/** Makes the proofs of a test chain, with real signatures of two imaginary BFT producers. */
import { fromBinaryString, toBinaryString, toHex, utf8 } from "../../base/bytes.ts";
import { sha256, sha256Hex } from "../../base/hash.ts";
import type { Block } from "../../chain/block/block.ts";
import { encodeList } from "../../chain/block/byteList.ts";
import { type Header, headerMessage } from "../../chain/block/header.ts";
import { EMPTY_ROOT, hashLeaf } from "../../chain/history/merkle.ts";
import type { State } from "../../chain/state/state.ts";
import { buildTreeForTimeSlice } from "../../chain/state/stateRoot.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { encodeQuorumCertificate } from "../../consensus/bft/certificates.ts";
import { hashVote } from "../../consensus/messages/bft.ts";
import {
  type BlockProofInput,
  makeBlockProof,
  makeTransactionProof,
  type TransactionProof,
} from "../../consensus/proofs/proofs.ts";
import { makeStateProof, type StateProof } from "../../consensus/proofs/stateProof.ts";
import type { Key } from "../../src/application/key.ts";
import { trustedGenesis } from "../../src/client/light/trustedGenesis.ts";
import { toEntryRange } from "../../src/client/light/verifiedStateReads.ts";
import { type NodeKey, nodeKeyFromSeed } from "../../src/directory/keys.ts";

type BlockPlace = Pick<Header, "height" | "time">;

/** A transaction that was executed in a block of its own. */
export interface ExecutedTransaction extends BlockPlace {
  readonly bytes: Uint8Array;
  readonly receipt: Uint8Array;
}

/** The number of provers so far, which gives each chain its own keys and id. */
let proverCount = 0;

export class TestProver {
  readonly genesis: Readonly<Record<string, unknown>>;
  readonly #keys: readonly NodeKey[];

  /** @param producers the names of the producers */
  constructor(application: string, producers: readonly string[]) {
    const name = `test-${++proverCount}`;
    this.#keys = producers.map((producer) => nodeKeyFromSeed(sha256(utf8(`${name}/${producer}`))));
    this.genesis = {
      name,
      time: 0,
      engine: "bft",
      rules: RULES_VERSION,
      producers: this.#keys.map(({ publicKey }, i) => ({
        name: producers[i],
        key: publicKey,
        address: `test:${i + 1}`,
      })),
      application: { name: application },
    };
  }

  proveEntry(state: State, place: BlockPlace, collection: string, key: Key): StateProof {
    while (!buildTreeForTimeSlice(state));
    const range = toEntryRange(collection, key);
    const [start, end] = [toBinaryString(range.start), toBinaryString(range.end)];
    const entries = state.range(start, end, 1).map((entry) => ({ ...entry, key: fromBinaryString(entry.key) }));
    const block = makeBlockProof(this.#certify({ ...place, stateHash: state.tree.stateHash }));
    return makeStateProof(block, { ...range, entries }, state.tree.prove(start, end, state));
  }

  proveTransaction({ bytes, receipt, ...place }: ExecutedTransaction): TransactionProof {
    const id = hashLeaf(bytes);
    const certified = this.#certify({ ...place, transactionRoot: toHex(id), receiptRoot: toHex(hashLeaf(receipt)) });
    const { header, headerBytes } = certified;
    const block = { header, headerBytes, transactions: encodeList([bytes]), transactionIds: id } as Block;
    return makeTransactionProof({ ...certified, block, receipts: encodeList([receipt]), index: 0 });
  }

  /** Makes a header with the roots that one proof needs, and lets all producers commit it. */
  #certify(fields: BlockPlace & Partial<Header>): BlockProofInput & { readonly header: Header } {
    const { chainId, configuration } = trustedGenesis(this.genesis);
    const empty = toHex(EMPTY_ROOT);
    const header = {
      parent: chainId,
      view: 1,
      producer: configuration.producers[0],
      transactionRoot: empty,
      receiptRoot: empty,
      stateHash: empty,
      historyRoot: empty,
      irreversibleHeight: 0,
      configuration: configuration.hash,
      closing: false,
      ...fields,
    } as Header;
    const { view, height } = header;
    const headerBytes = Uint8Array.from(headerMessage.encode(header));
    const digest = hashVote(chainId, true, { view, height, id: sha256Hex(headerBytes) });
    const signatures = this.#keys.map((key, signer) => ({ signer, signature: key.sign(digest) }));
    const certificate = encodeQuorumCertificate(true, headerBytes, signatures);
    return { chainId, height, header, headerBytes, historyPath: [], certificate };
  }
}
