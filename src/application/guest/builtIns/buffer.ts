/** `Buffer`, and the module `node:buffer`. The package lacks base64url, and replaces invalid UTF-8 in its own way. */
import { Buffer } from "buffer/index.js";
import { binaryOfBytes } from "../binaryText.ts";
import { defineGlobals } from "../host.ts";
import { lenientText } from "./text.ts";

type Method = (this: Uint8Array, ...given: unknown[]) => unknown;

const isBase64url = (value: unknown): boolean => typeof value === "string" && value.toLowerCase() === "base64url";

/** Lets a method take base64url for base64, whose decoder reads both. @param from first argument that can be an encoding */
function withBase64url(holder: object, name: string, from: number): void {
  const method = Reflect.get(holder, name) as Method;
  const replacement: Method = function (...given) {
    return method.apply(
      this,
      given.map((each, at) => (at >= from && isBase64url(each) ? "base64" : each)),
    );
  };
  Reflect.set(holder, name, replacement);
}

for (const name of ["from", "byteLength"]) withBase64url(Buffer, name, 1);
withBase64url(Buffer, "isEncoding", 0);
for (const name of ["write", "fill", "indexOf", "lastIndexOf"]) withBase64url(Buffer.prototype, name, 1);

const toText = Reflect.get(Buffer.prototype, "toString") as Method;
const toString: Method = function (encoding = "utf8", ...bounds) {
  if (isBase64url(encoding))
    return (toText.call(this, "base64", ...bounds) as string).replace(/[+/=]/g, (sign) => URL_SAFE[sign] as string);
  if (!/^utf-?8$/i.test(String(encoding))) return toText.call(this, encoding, ...bounds);
  const [start = 0, end = this.length] = bounds as number[];
  return lenientText(binaryOfBytes(this.subarray(Math.max(0, start), Math.max(0, end))));
};
const URL_SAFE: Readonly<Record<string, string>> = { "+": "-", "/": "_", "=": "" };
Object.assign(Buffer.prototype, { toString, toLocaleString: toString });

defineGlobals({ Buffer });

export { Buffer };
export default { Buffer };
