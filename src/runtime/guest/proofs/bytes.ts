/**
 * Replaces `base/bytes.ts` and `base/base64url.ts` for the verifier of proofs in the runtime. It converts by the built-in
 * functions of QuickJS, because loops over bytes take many steps.
 */
export * from "../../../../base/bytes.ts";

const BASE64_URL = { alphabet: "base64url", omitPadding: true };

type Encoder = Uint8Array & { toHex(): string; toBase64(options: object): string };
const decoder = Uint8Array as unknown as {
  fromHex(text: string): Uint8Array;
  fromBase64(text: string, options: object): Uint8Array;
};

export function toHex(bytes: Uint8Array): string {
  return (bytes as Encoder).toHex();
}

export function toBase64Url(bytes: Uint8Array): string {
  return (bytes as Encoder).toBase64(BASE64_URL);
}

export function fromTrustedHex(text: string): Uint8Array {
  return decoder.fromHex(text);
}

export function fromHex(text: string): Uint8Array | undefined {
  return decodeCanonical(text, fromTrustedHex, toHex);
}

export function fromBase64Url(text: string): Uint8Array | undefined {
  return decodeCanonical(text, () => decoder.fromBase64(text, BASE64_URL), toBase64Url);
}

/** The built-in decoders accept several spellings, so the result is encoded again and compared. */
function decodeCanonical(text: string, decode: typeof fromTrustedHex, encode: typeof toHex): Uint8Array | undefined {
  try {
    const bytes = decode(text);
    return encode(bytes) === text ? bytes : undefined;
  } catch {
    return undefined;
  }
}
