/** Makes the proofs of an imaginary BFT chain. Its keys sign whatever a test asks for, as dishonest members would. */
import { join } from "node:path";
import { toBase64Url } from "../../../base/base64url.ts";
import { concatBytes, fromBinaryString, toHex, utf8 } from "../../../base/bytes.ts";
import { sha256, sha256Hex } from "../../../base/hash.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { type Header, headerMessage } from "../../../chain/block/header.ts";
import { computeMerkleRoot, hashLeaf, hashNode } from "../../../chain/history/merkle.ts";
import type { Terms } from "../../../chain/producers/chainTerms.ts";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import type { EngineName } from "../../../chain/producers/engineName.ts";
import { decodeStateProofTree, encodeProofEntry } from "../../../chain/state/tree/stateProofTree.ts";
import { encodeQuorumCertificate } from "../../../consensus/bft/certificates.ts";
import { hashVote } from "../../../consensus/messages/bft.ts";
import { type ChangeProof, makeProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { makeBlockProof, makeTransactionProof } from "../../../consensus/proofs/proofs.ts";
import { makeStateProof } from "../../../consensus/proofs/stateProof.ts";
import { encodeKey, type Key } from "../../../src/application/key.ts";
import { trustedGenesis } from "../../../src/client/light/trustedGenesis.ts";
import { nodeKeyFromSeed } from "../../../src/directory/keys.ts";

export const KEYS = [1, 2, 3, 4, 5, 6].map((seed) => nodeKeyFromSeed(new Uint8Array(32).fill(seed)));
const SOME_HASH = sha256(utf8("some"));
const listKeys = (indexes: readonly number[]) => indexes.map((index) => KEYS[index]!.publicKey);

export class OtherChain {
  readonly genesis: object;
  readonly chainId: string;
  set: Configuration;
  height = 0;
  /** The certificates are of the block at the height 2 to this power; with 0, of the proven block. */
  historyDepth = 0;
  /** Chooses the key that signs for each producer. */
  chooseSigners = (producers: readonly string[]) => producers;

  constructor(fields: object = {}, producers = [0, 1]) {
    const named = listKeys(producers).map((key) => ({ key }));
    this.genesis = { engine: "bft", producers: named, application: { name: "pair" }, ...fields };
    ({ chainId: this.chainId, configuration: this.set } = trustedGenesis(this.genesis));
  }

  proveEntry(key: Key, value: unknown, collection = "nets") {
    return this.proveStored(`${collection}\0${encodeKey(key)}`, utf8(JSON.stringify(value)));
  }

  /** The tree has 36 omitted subtrees, about as many as in a state of a million entries. */
  proveStored(stored: string, bytes: Uint8Array) {
    const omitted = Array.from({ length: 4 }, () => concatBytes(Uint8Array.of(2), SOME_HASH));
    let tree = encodeProofEntry(stored, bytes);
    for (let level = 0; level < 9; level++) tree = concatBytes(Uint8Array.of(1, 5), tree, ...omitted);
    const block = makeBlockProof(this.#certify({ stateHash: decodeStateProofTree(tree)!.stateHash }));
    const [start, end] = [fromBinaryString(stored), fromBinaryString(`${stored}\0`)];
    return makeStateProof(block, { start, end, entries: [{ key: start, value: bytes }] }, tree);
  }

  /** Proves the first of a block's `count` transactions. */
  proveTransaction(name: string, receipt: object | Uint8Array, count = 1) {
    const transactions = Array.from({ length: count }, (_, index) => utf8(`${name} ${index}`.padEnd(200)));
    const receipts = transactions.map(() => (receipt instanceof Uint8Array ? receipt : utf8(JSON.stringify(receipt))));
    const transactionIds = concatBytes(...transactions.map(hashLeaf));
    const certified = this.#certify({
      transactionRoot: toHex(computeMerkleRoot(transactionIds)),
      receiptRoot: toHex(computeMerkleRoot(concatBytes(...receipts.map(hashLeaf)))),
    });
    const block = { ...certified, header: certified, transactions: encodeList(transactions), transactionIds };
    return makeTransactionProof({ ...certified, block: block as never, receipts: encodeList(receipts), index: 0 });
  }

  change(producers: readonly number[], terms: Terms & { engine?: EngineName } = {}, fields = {}): ChangeProof {
    const next = makeConfiguration(listKeys(producers), {}, terms.engine, terms);
    const certified = this.#certify({ ...fields, nextConfiguration: next.hash });
    this.set = next;
    return makeProducersProof(this.chainId, 0, [{ ...certified, next }]).changes[0]!;
  }

  /** Makes a change whose block has an entry, and the proof of that entry by the same certificate. */
  changeWithEntry(producers: readonly number[], key: Key) {
    const proof = this.proveEntry(key, 1);
    const { stateHash } = decodeStateProofTree(Buffer.from(proof.tree, "base64url"))!;
    const change = this.change(producers, {}, { stateHash });
    const block = { ...proof.block, height: this.height, header: change.header, certificate: change.certificate };
    return { change, proof: { ...proof, block } };
  }

  #certify(fields: Partial<Header>) {
    const { chainId, historyDepth } = this;
    const height = (this.height += 2);
    const headerBytes = this.#encodeHeader({ ...fields, height });
    const historyPath = Array.from({ length: historyDepth }, () => SOME_HASH);
    const root = historyPath.reduce(
      (hash, sibling, level) => ((height >> level) & 1 ? hashNode(sibling, hash) : hashNode(hash, sibling)),
      hashLeaf(sha256(headerBytes)),
    );
    const top = historyDepth === 0 ? height : 2 ** historyDepth;
    const signed = historyDepth === 0 ? headerBytes : this.#encodeHeader({ height: top, historyRoot: toHex(root) });
    const digest = hashVote(chainId, true, { view: 1, height: top, id: sha256Hex(signed) });
    const signatures = this.chooseSigners(this.set.producers).map((key, signer) => ({
      signer,
      signature: KEYS.find(({ publicKey }) => publicKey === key)!.sign(digest),
    }));
    return {
      chainId,
      height,
      headerBytes,
      historyPath,
      certificate: encodeQuorumCertificate(true, signed, signatures),
    };
  }

  #encodeHeader(fields: Partial<Header>): Uint8Array {
    const names = ["parent", "producer", "transactionRoot", "receiptRoot", "stateHash", "historyRoot", "proofHash"];
    const hashes = Object.fromEntries(names.map((name) => [name, toHex(SOME_HASH)]));
    return headerMessage.encode({ ...hashes, view: 1, time: 1_000, configuration: this.set.hash, ...fields } as Header);
  }
}

export const encodeJson = (value: unknown): string => toBase64Url(utf8(JSON.stringify(value)));

/** Makes an application import the library from its sources, and not from the build, and Zod from here. */
export function withSourceImports(text: string): string {
  const withZod = text.replace('"zod"', JSON.stringify(import.meta.resolve("zod")));
  return withZod.replaceAll(/"cairn-ledger\/([\w/]+)"/g, (_, name: string) =>
    JSON.stringify(join(import.meta.dirname, "../../../src", name.replace("chains/v1", "accounts/chains"), "index.ts")),
  );
}
