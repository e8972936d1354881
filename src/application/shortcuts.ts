/**
 * Functions that isolated code takes from `guest/shortcuts.ts`, where they save steps. Trusted code takes no shortcut: its
 * stored blocks depend even on how often the library calls a getter. Undefined or false sends the caller to its general code.
 */
import { fromUtf8 } from "../../base/bytes.ts";

export const tryEncodeKey = (_key: unknown, _isPart?: true): string | undefined => undefined;
export const tryDecodeKey = (_encoded: string): string | undefined => undefined;
export const tryStringify = (_value: unknown): string | undefined => undefined;
export const tryValidate = (_schema: object, _input: unknown): { readonly value: unknown } | undefined => undefined;
export const isSurelyJson = (_value: unknown): boolean => false;
/** Whether the output of a schema has every field of its input. */
export const isSurelyKept = (_input: unknown, _output: unknown): boolean => false;

export const TextMap: new <V>() => Map<string, V> = Map;

/** Parses a value of the state. */
export function parseValue<V>(bytes: Uint8Array): V {
  return JSON.parse(fromUtf8(bytes) as string) as V;
}

/**
 * Whether a text is its own encoding: ASCII without zero bytes. A regular expression must not be used here, because its match
 * would replace that of the application in `RegExp.$1`, and so change the results of stored blocks.
 */
export function isPlain(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code === 0 || code > 0x7f) return false;
  }
  return true;
}

export function byteLength(encoded: Uint8Array): number {
  return encoded.length;
}
