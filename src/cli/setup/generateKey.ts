/** `cairn keys generate`: writes a new key file. */
import { generateNodeKey, writeNodeKey } from "../../directory/keys.ts";
import { readNewPassphrase } from "../../directory/signing/passphrase.ts";
import { EXIT, type ExitStatus, orThrow } from "../error.ts";
import { printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export function keysGenerateCommand(file: string, flags: Flags["keysGenerate"]): ExitStatus {
  const key = {
    ...generateNodeKey(),
    ...(flags.encrypt && { passphrase: orThrow(readNewPassphrase(file), EXIT.usage) }),
  };
  const written = writeNodeKey(file, key);
  orThrow(written, !written.ok && written.error.code === "KEY_EXISTS" ? EXIT.usage : EXIT.unreachable);
  return printResult(flags, { file, key: key.publicKey }, () => key.publicKey);
}
