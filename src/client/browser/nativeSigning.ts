/** Stands in for nativeSigning.ts in web pages, which sign with the Web Cryptography API. */
import type { NativeSigning } from "../submit/nativeSigning.ts";

export function loadNativeSigning(): NativeSigning | undefined {
  return undefined;
}
