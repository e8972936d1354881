/** Browser replacement for nativeSigning.ts. Returns undefined, so that signing uses the Web Cryptography API. */
import type { NativeSigning } from "../submit/nativeSigning.ts";

export function loadNativeSigning(): NativeSigning | undefined {
  return undefined;
}
