/**
 * Replaces the package @exodus/bytes for `URL`, which needs it only to encode a query in UTF-8. That package's legacy
 * encodings would double the size of the module, and the steps of a URL with a query.
 */
import { textToBinary } from "../binaryText.ts";

/** Percent-encodes the UTF-8 of a text, except for printable ASCII characters that `alsoEncoded` does not list. */
export function percentEncodeAfterEncoding(_encoding: "utf-8", text: string, alsoEncoded: string): string {
  return textToBinary(text).replace(/\W/g, (byte) => {
    const isKept = byte >= " " && byte <= "~" && !alsoEncoded.includes(byte);
    return isKept ? byte : `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  });
}
