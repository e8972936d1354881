/** Prints the result of `cairn kv get`. */
import { toBase64Url } from "../../../base/base64url.ts";
import { escapeMultiline } from "../../system/displayText.ts";
import type { ClientFlags } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { print, printJson } from "../terminal.ts";

export function throwKeyNotFound(message: string, { json }: ClientFlags, proof: object = {}): never {
  if (json) printJson({ error: { code: "KEY_NOT_FOUND", message }, ...proof });
  throw new Failure("refused", message);
}

export function printValue(value: Uint8Array, text: string | undefined): void {
  if (process.stdout.isTTY) print(text === undefined ? toBase64Url(value) : escapeMultiline(text));
  else process.stdout.write(text === undefined ? value : `${text}\n`);
}
