/** The format of a sealed (encrypted) value, which clients encrypt and decrypt, and which operations check. */
import { findNonJsonValue, stringifySorted } from "../../application/json.ts";
import { saltedHash } from "../../application/saltedHash.ts";

/** An encrypted value that only the recipient organisations can read. */
export interface Sealed<T = unknown> {
  /** The organisation that has encrypted the value. */
  readonly by: string;
  /** The purpose of the value, such as `bid/17`. */
  readonly about: string;
  /**
   * The recipient organisations, as claimed by the sealer. Only a recipient can verify that it can decrypt the value.
   */
  readonly to: readonly string[];
  /** Salted hash of `by`, `about` and the value. */
  readonly hash: string;
  /** An armored age file with the JSON of `by`, `about`, `value` and `salt`. */
  readonly age: string;
  /** Type of the value; the field does not exist at run time. */
  readonly type?: T;
}

/** The decrypted content of a sealed value. Anybody who has it can verify it against the hash. */
export interface Disclosure<T = unknown> {
  readonly value: T;
  readonly salt: string;
}

const NAME_PATTERN = /^[a-z0-9][a-z0-9-]{0,39}$/;
const ARMOR_PATTERN = /^-----BEGIN AGE ENCRYPTED FILE-----\n[A-Za-z0-9+/=\n]+-----END AGE ENCRYPTED FILE-----\n$/;
const SUBJECT_LENGTH_MAX = 200;
const RECIPIENTS_MAX = 100;

const matchesPattern = (value: unknown, pattern: RegExp): boolean => typeof value === "string" && pattern.test(value);

/** Whether a value has the form of a sealed value, and no other fields: `z.custom<Sealed<number>>(isSealed)`. */
export function isSealed(value: unknown): value is Sealed {
  const { by, about, to, hash, age, ...others } = Object(value) as Readonly<Record<string, unknown>>;
  return (
    Object.keys(others).length === 0 &&
    matchesPattern(by, NAME_PATTERN) &&
    typeof about === "string" &&
    about.length <= SUBJECT_LENGTH_MAX &&
    Array.isArray(to) &&
    to.length <= RECIPIENTS_MAX &&
    to.every((name) => matchesPattern(name, NAME_PATTERN)) &&
    matchesPattern(hash, /^[0-9a-f]{64}$/) &&
    matchesPattern(age, ARMOR_PATTERN)
  );
}

type Subject = Pick<Sealed, "by" | "about">;

/** Hashes a value with its sealer and purpose, so that a copy under another name or purpose cannot be disclosed. */
export function hashDisclosure({ by, about }: Subject, { value, salt }: Disclosure): string {
  return saltedHash(salt, stringifySorted([by, about, value]));
}

/** Whether a disclosure matches the hash of a sealed value. */
export function isDisclosureOf(sealed: Subject & Pick<Sealed, "hash">, disclosure: Disclosure): boolean {
  // Reject non-JSON values: a schema may have produced an object such as a Date, and all of those would hash alike.
  if (findNonJsonValue(disclosure.value) !== undefined) return false;
  return (
    matchesPattern(disclosure.salt, /^(?:[0-9a-f]{2}){16,32}$/) && hashDisclosure(sealed, disclosure) === sealed.hash
  );
}
