/** Finds the owner of an idempotency key in the two collections that every version of accounts has [O2]. */
import { type Fields, toFields } from "../../base/jsonGuards.ts";
import { encodeTextPart } from "../state/keyParts.ts";
import { isValidKey } from "./keyedCalls.ts";
import { decodeJson } from "./operationsJson.ts";
import type { RecordReader } from "./recordStore.ts";

/** Lists who may have used a key of this signer: its account and itself. The first of them owns a new record. */
export function listOwners(state: RecordReader, author: string, time: number): readonly [string, ...string[]] {
  const { name } = toFields(readEntry(state, "authorNames", author));
  const account = isValidKey(name) ? readEntry(state, "namedAccounts", name) : undefined;
  if (account === undefined) return [author];
  const { keys, logins } = toFields(account);
  const isOwnLogin = ({ key, expiresAt }: Fields): boolean =>
    key === author && typeof expiresAt === "number" && time < expiresAt;
  const isInForce =
    (Array.isArray(keys) && keys.includes(author)) || (Array.isArray(logins) && logins.map(toFields).some(isOwnLogin));
  // A replaced key may repeat the calls of its former account, but must not take further keys from it.
  return isInForce ? [name as string, author] : [author, name as string];
}

function readEntry(state: RecordReader, collection: string, key: string): unknown {
  const value = state.get(`${collection}\0${encodeTextPart(key)}`);
  return value && decodeJson(value);
}
