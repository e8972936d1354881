/** `TextEncoder` and `TextDecoder`, for UTF-8, UTF-16LE and Latin-1. */
import { bytesToBinary, textToBinary, binaryToBytes, binaryToText } from "../binaryText.ts";
import { defineGlobals } from "../host.ts";

/** The beginning of a sequence of two, three or four bytes of UTF-8, as far as it is valid. */
const PARTIAL_SEQUENCE =
  "[\xc2-\xdf]|\xe0[\xa0-\xbf]?|\xed[\x80-\x9f]?|[\xe1-\xef][\x80-\xbf]?|" +
  "\xf0(?:[\x90-\xbf][\x80-\xbf]?)?|\xf4(?:[\x80-\x8f][\x80-\xbf]?)?|[\xf1-\xf3][\x80-\xbf]{0,2}";
const COMPLETE_SEQUENCE =
  "[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|[\xe1-\xec\xee\xef][\x80-\xbf])[\x80-\xbf]|" +
  "(?:\xf0[\x90-\xbf]|\xf4[\x80-\x8f]|[\xf1-\xf3][\x80-\xbf])[\x80-\xbf]{2}";
const SEQUENCE = new RegExp(`(${COMPLETE_SEQUENCE})|${PARTIAL_SEQUENCE}|[\x80-\xff]`, "g");
const UNFINISHED_SUFFIX = new RegExp(`(?:${PARTIAL_SEQUENCE})$`);

/** Decodes UTF-8, with U+FFFD for each invalid sequence. */
export function decodeUtf8Lossy(binary: string): string {
  return (
    binaryToText(binary) ??
    binary.replace(SEQUENCE, (_, whole: string | undefined) => (whole && binaryToText(whole)) ?? "\ufffd")
  );
}

/** The characters of Windows-1252 from 0x80 on, which the label `latin1` means. */
const WINDOWS_1252 = "€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ";

interface Encoding {
  readonly labels: readonly string[];
  /** Number of bytes at the end that belong to a character which more bytes may finish. */
  unfinished(binary: string): number;
  /** Decodes a binary string. With `isFatal`, invalid bytes give undefined. */
  decode(binary: string, isFatal: boolean): string | undefined;
}

const ENCODINGS: readonly Encoding[] = [
  {
    labels: ["utf-8", "utf8", "unicode-1-1-utf-8"],
    unfinished: (binary) => UNFINISHED_SUFFIX.exec(binary.slice(-3))?.[0].length ?? 0,
    decode: (binary, isFatal) => (isFatal ? binaryToText(binary) : decodeUtf8Lossy(binary)),
  },
  {
    labels: ["utf-16le", "utf-16"],
    unfinished: ({ length }) => length % 2,
    decode: (binary, isFatal) => {
      const units = binary.replace(/[^]{1,2}/g, (pair) =>
        pair.length < 2 ? "\ud800" : String.fromCharCode(pair.charCodeAt(0) + 256 * pair.charCodeAt(1)),
      );
      return isFatal && !units.isWellFormed() ? undefined : units.toWellFormed();
    },
  },
  {
    labels: ["windows-1252", "latin1", "iso-8859-1", "ascii", "us-ascii"],
    unfinished: () => 0,
    decode: (binary) => binary.replace(/[\x80-\x9f]/g, (byte) => WINDOWS_1252[byte.charCodeAt(0) - 0x80] as string),
  },
];

class TextEncoder {
  get encoding(): string {
    return "utf-8";
  }

  encode(text = ""): Uint8Array {
    return binaryToBytes(textToBinary(String(text)));
  }

  encodeInto(text: string, target: Uint8Array): { read: number; written: number } {
    const done = { read: 0, written: 0 };
    for (const character of text) {
      const bytes = this.encode(character);
      if (done.written + bytes.length > target.length) break;
      target.set(bytes, done.written);
      done.read += character.length;
      done.written += bytes.length;
    }
    return done;
  }
}

class TextDecoder {
  readonly fatal: boolean;
  readonly ignoreBOM: boolean;
  readonly #encoding: Encoding;
  /** The incomplete character at the end of the last chunk. */
  #pendingBytes = "";
  #hasBegun = false;

  constructor(label = "utf-8", { fatal = false, ignoreBOM = false } = {}) {
    const encoding = ENCODINGS.find(({ labels }) => labels.includes(label.trim().toLowerCase()));
    if (encoding === undefined) throw new RangeError(`The "${label}" encoding is not supported`);
    this.#encoding = encoding;
    this.fatal = fatal;
    this.ignoreBOM = ignoreBOM;
  }

  get encoding(): string {
    return this.#encoding.labels[0] as string;
  }

  decode(data: ArrayBuffer | ArrayBufferView = new Uint8Array(0), { stream = false } = {}): string {
    const bytes = ArrayBuffer.isView(data)
      ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
      : new Uint8Array(data);
    const binary = this.#pendingBytes + bytesToBinary(bytes);
    const end = binary.length - (stream ? this.#encoding.unfinished(binary) : 0);
    this.#pendingBytes = binary.slice(end);
    const text = this.#encoding.decode(binary.slice(0, end), this.fatal);
    if (text === undefined) throw new TypeError(`The encoded data was not valid for encoding ${this.encoding}`);
    const hasMark = !this.#hasBegun && !this.ignoreBOM && text.startsWith("\ufeff");
    this.#hasBegun = stream && (this.#hasBegun || text !== "");
    return hasMark ? text.slice(1) : text;
  }
}

defineGlobals({ TextEncoder, TextDecoder });
