/**
 * The name of a transaction's author in a saved proof file: either backed by a state proof, or only claimed by the
 * file.
 */
import { toBinaryString } from "../../../base/bytes.ts";
import type { ProvenTransaction, TrustedGenesis } from "../../../consensus/proofs/proofs.ts";
import { checkStateProof } from "../../../consensus/proofs/stateProof.ts";
import { toAuthorNameKey, parseAuthorName } from "../../application/authorNames.ts";
import { isObject, isText } from "../../../base/jsonGuards.ts";
import { provenContent } from "./provenJson.ts";
import { areSignaturesValid } from "./signatures.ts";

export interface AuthorName {
  readonly name: string;
  readonly isProven: boolean;
}

/** Returns the proven name if the file has a valid proof of it, else the name that the file claims, if any. */
export async function resolveAuthorName(
  file: unknown,
  { transaction }: ProvenTransaction,
  genesis: TrustedGenesis,
): Promise<AuthorName | undefined> {
  const { authorName, authorProof } = isObject(file) ? file : {};
  const { author } = provenContent(transaction);
  if (author === undefined || !isText(authorName)) return undefined;
  const checked = authorProof === undefined ? undefined : checkStateProof(authorProof, genesis);
  if (checked?.ok === true && (await areSignaturesValid(checked.value.claims))) {
    const name = parseAuthorName(
      checked.value.entries.find(({ key }) => toBinaryString(key) === toAuthorNameKey(author))?.value,
    );
    if (name !== undefined) return { name, isProven: true };
  }
  return { name: authorName, isProven: false };
}

/** Returns the text that tells the user whether the name of a transaction's author is backed by a state proof. */
export function describeAuthorNameProof({ isProven }: AuthorName): string {
  return isProven ? "the name is proven" : "the name is NOT proven: only the file says so";
}
