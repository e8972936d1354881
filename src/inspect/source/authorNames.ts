/** Looks up the names of transaction authors in a node's directory. */
import { fromBase64Url } from "../../../base/base64url.ts";
import { fromBinaryString } from "../../../base/bytes.ts";
import { AUTHOR_NAMES, toAuthorNameKey, parseAuthorName } from "../../application/authorNames.ts";
import type { ChainDirectory } from "../chainDirectory.ts";

interface AuthoredTransaction {
  readonly transaction?: { readonly author?: string | undefined } | undefined;
}

/** Adds `authorName` to a transaction, as a running node does. */
export async function withAuthorName<T extends AuthoredTransaction>(chain: ChainDirectory, shown: T): Promise<T> {
  const author = shown.transaction?.author;
  if (author === undefined || chain.genesis.application.name === "kv") return shown;
  const key = toAuthorNameKey(author);
  // Ignores errors of the fallback lookup, such as a missing application, so that the transaction is shown without a
  // name.
  const value = chain.read(fromBinaryString(key)) ?? (await readValueViaStateProof(chain, key).catch(() => undefined));
  const authorName = parseAuthorName(value);
  return authorName === undefined ? shown : { ...shown, authorName };
}

/** Reads a state entry through a state proof, which also covers blocks not yet applied to state.db. */
async function readValueViaStateProof(chain: ChainDirectory, key: string): Promise<Uint8Array | undefined> {
  if (chain.application.describe?.().collections?.includes(AUTHOR_NAMES) !== true) return undefined;
  const answer = await chain.proveState(fromBinaryString(key), fromBinaryString(`${key}\0`), {
    entries: 1,
    bytes: 4_096,
  });
  const [entry] = "proof" in answer ? answer.proof.entries : [];
  return entry && fromBase64Url(entry.value);
}
