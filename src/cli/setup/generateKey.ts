/** `cairn keys generate`: writes a new key file. */
import { generateNodeKey, writeNodeKey } from "../../directory/keys.ts";
import { readNewPassphrase } from "../../directory/signing/passphrase.ts";
import { unwrapOrFail } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export function keysGenerateCommand(file: string, flags: Flags["keysGenerate"]): ExitStatus {
  const key = {
    ...generateNodeKey(),
    ...(flags.encrypt && { passphrase: unwrapOrFail(readNewPassphrase(file), "invalid") }),
  };
  const written = writeNodeKey(file, key);
  unwrapOrFail(written, !written.ok && written.error.code === "KEY_EXISTS" ? "invalid" : "unavailable");
  return printResult(flags, { file, key: key.publicKey }, () => key.publicKey);
}
