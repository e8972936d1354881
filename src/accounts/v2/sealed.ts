/** The checks that an operation can make on a sealed (encrypted) value, whose content it cannot read. */
import { currentCall } from "../../application/running/operations.ts";
import { readKeyTags, computeKeyTag } from "./encryptionKeys.ts";
import { type Disclosure, isDisclosureOf, isSealed, type Sealed } from "./sealedFormat.ts";
import { hasInbox, failOperation, type View } from "./state.ts";

export interface SealedTerms {
  /** The organisation that must have sealed the value, usually that of the caller. */
  readonly by: string;
  /**
   * The purpose that the sealed value must state. Use a unique text for each use, so that a value cannot be replayed.
   */
  readonly about: string;
  /** Organisations that must be named as recipients. */
  readonly to?: readonly string[];
}

/**
 * Fails unless a value is sealed under these terms. So nobody can submit the sealed value of another party as their own.
 * With the option `inbox` of accounts, it also fails if a recipient has replaced its key since the value was sealed.
 * @example
 * // offers.ts
 * import { accounts, allow, isSealed, requireSealed, type Sealed } from "cairn-ledger/accounts/v2";
 * import { application, collection } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * const offer = z.object({ id: z.string(), buyer: z.string(), price: z.custom<Sealed<number>>(isSealed) });
 *
 * export default application("offers", { prices: collection<Sealed<number>>() })
 *   .use(accounts({ inbox: true }))
 *   .operation("offer", offer, allow(), ({ id, buyer, price }, { prices }, { caller }) => {
 *     const about = `${caller.organisation}/${id}`;
 *     requireSealed(price, { by: caller.organisation, about, to: [buyer] });
 *     prices.set(about, price);
 *   });
 */
export function requireSealed(sealed: Sealed, { by, about, to = [] }: SealedTerms): void {
  if (!isSealed(sealed))
    failOperation("WRONG_SEAL", "this is no sealed value; make it with seal of cairn-ledger/client/sealed");
  if (sealed.by !== by || sealed.about !== about)
    failOperation("WRONG_SEAL", `the value must be sealed by ${by}, about ${JSON.stringify(about)}`);
  const missing = to.filter((name) => !sealed.to.includes(name));
  if (missing.length > 0) failOperation("WRONG_SEAL", `the value must also be sealed for ${missing.join(", ")}`);
  const state = currentCall.state as View | undefined;
  if (state !== undefined && hasInbox(state)) requireCurrentKeys(sealed, state);
}

/**
 * Fails if a value was encrypted for a key that a recipient has since replaced. A value that does not list its
 * recipients' key tags passes until a recipient replaces a key.
 */
function requireCurrentKeys({ to, age }: Sealed, { organisations }: View): void {
  const tags = readKeyTags(age);
  for (const [at, name] of to.entries()) {
    const { encryptionKey, hasReplacedKey } = organisations.get(name) ?? {};
    if (encryptionKey !== undefined && (tags ? tags[at] !== computeKeyTag(encryptionKey) : hasReplacedKey))
      failOperation(
        "WRONG_SEAL",
        `the value is not sealed for the present key of ${name}; seal it again${tags ? "" : " with a newer client"}`,
      );
  }
}

/** Returns a disclosure's plaintext value, and fails unless it matches the sealed value's hash. */
export function disclosed<T>(sealed: Pick<Sealed, "by" | "about" | "hash">, disclosure: Disclosure<T>): T {
  if (!isDisclosureOf(sealed, disclosure))
    failOperation("WRONG_DISCLOSURE", "this value and salt are not those that were sealed");
  return disclosure.value;
}
