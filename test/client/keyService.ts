/** Identity objects of age that stand in for an organisation's key service. */
import { Decrypter, type Identity } from "age-encryption";

export const OUTAGE = new Error("the key service is down");
export const FAILING_IDENTITY: Identity = { unwrapFileKey: () => Promise.reject(OUTAGE) };

export function makeIdentityObject(secret: string): Identity {
  const decrypter = new Decrypter();
  decrypter.addIdentity(secret);
  return { unwrapFileKey: (stanzas) => decrypter["unwrapFileKey"](stanzas) };
}
