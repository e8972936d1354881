/** `Buffer`, and the module `node:buffer`. Patches the bundled Buffer package where it differs from Node.js. */
import { Buffer } from "buffer/index.js";
import { bytesToBinary } from "../binaryText.ts";
import { defineGlobals } from "../host.ts";
import { decodeUtf8Lossy } from "./text.ts";

type Method = (this: Uint8Array, ...given: unknown[]) => unknown;

const isBase64url = (value: unknown): boolean => typeof value === "string" && value.toLowerCase() === "base64url";

/** Wraps a method so that its arguments are converted first. */
function wrapMethodArguments(
  holder: object,
  name: string,
  convert: (given: readonly unknown[]) => readonly unknown[],
): void {
  const method = Reflect.get(holder, name) as Method;
  const replacement: Method = function (...given) {
    return method.apply(this, convert(given) as unknown[]);
  };
  Reflect.set(holder, name, replacement);
}

/** Maps base64url to base64, whose decoder reads both, and cuts hex input at the first invalid pair as Node.js does. */
function normalizeEncodingArguments([data, ...rest]: readonly unknown[]): readonly unknown[] {
  const isHex = typeof data === "string" && rest.includes("hex");
  return [
    isHex ? /^(?:[\da-f]{2})*/i.exec(data)?.[0] : data,
    ...rest.map((each) => (isBase64url(each) ? "base64" : each)),
  ];
}

function convertFirstArgumentToBuffer([data, ...rest]: readonly unknown[]): readonly unknown[] {
  return [
    data instanceof Uint8Array ? Buffer.from(data.buffer as ArrayBuffer, data.byteOffset, data.length) : data,
    ...rest,
  ];
}

wrapMethodArguments(Buffer, "from", normalizeEncodingArguments);
wrapMethodArguments(Buffer, "isEncoding", ([name]) => [isBase64url(name) ? "base64" : name]);
wrapMethodArguments(Buffer, "byteLength", ([data, name]) => [data, isBase64url(name) ? "base64" : name]);
for (const name of ["write", "fill", "indexOf", "lastIndexOf"])
  wrapMethodArguments(Buffer.prototype, name, normalizeEncodingArguments);
for (const name of ["equals", "copy", "indexOf", "lastIndexOf"])
  wrapMethodArguments(Buffer.prototype, name, convertFirstArgumentToBuffer);
for (const name of Object.keys(Buffer.prototype).filter((each) => each.includes("BigUInt")))
  Reflect.set(Buffer.prototype, name.replace("UInt", "Uint"), Reflect.get(Buffer.prototype, name));

const originalToString = Reflect.get(Buffer.prototype, "toString") as Method;
const toString: Method = function (encoding = "utf8", ...bounds) {
  if (isBase64url(encoding))
    return (originalToString.call(this, "base64", ...bounds) as string).replace(
      /[+/=]/g,
      (sign) => URL_SAFE[sign] as string,
    );
  if (!/^utf-?8$/i.test(String(encoding))) return originalToString.call(this, encoding, ...bounds);
  const [start = 0, end = this.length] = bounds as number[];
  return decodeUtf8Lossy(bytesToBinary(this.subarray(Math.max(0, start), Math.max(0, end))));
};
const URL_SAFE: Readonly<Record<string, string>> = { "+": "-", "/": "_", "=": "" };
Object.assign(Buffer.prototype, { toString, toLocaleString: toString });

defineGlobals({ Buffer });

export { Buffer };
export default { Buffer };
