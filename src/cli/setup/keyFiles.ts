/** Implements `cairn keys show` and `encrypt`. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { NODE_FILES } from "../../directory/nodeDirectory.ts";
import { type NodeKey, encodeNodeKeyPem, readNodeKey } from "../../directory/keys.ts";
import { preserveUnusedKeyMarker } from "../../directory/memberDirectory.ts";
import { readNewPassphrase } from "../../directory/signing/passphrase.ts";
import { resolvePublicKey } from "../../directory/signing/publicKey.ts";
import { describeWriteError } from "../../system/systemError.ts";
import { writeAtomically } from "../../system/atomicFile.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

/**
 * Prints a public key.
 * @param path a node's directory, or a file with a private or a public key
 */
export function keysShowCommand(path: string, flags: Flags["keysShow"]): ExitStatus {
  const file = isDirectory(path) ? join(path, NODE_FILES.key) : path;
  return printResult(flags, { file, key: resolvePublicKey(file) }, ({ key }) => key);
}

/**
 * Encrypts key files with a new passphrase.
 * @param path a key file, or a node's directory, whose current, next and former keys all get the same passphrase
 */
export function keysEncryptCommand(path: string, flags: Flags["keysEncrypt"]): ExitStatus {
  const isNode = isDirectory(path);
  const main = isNode ? join(path, NODE_FILES.key) : path;
  const others = isNode ? readdirSync(path).filter((name) => /^(?:next|previous|former-\w+)\.key$/.test(name)) : [];
  const own = unwrapOrFail(readNodeKey(main));
  const keys = new Map<string, NodeKey>([[main, own]]);
  for (const file of others.map((name) => join(path, name))) keys.set(file, unwrapOrFail(readNodeKey(file)));
  const passphrase = unwrapOrFail(readNewPassphrase(main, flags.newPassphraseFile), "invalid");
  preserveUnusedKeyMarker(main, own, () => {
    for (const [file, key] of keys) {
      try {
        writeAtomically(file, encodeNodeKeyPem({ ...key, passphrase }));
      } catch (error) {
        throw new Failure("unavailable", describeWriteError(file, error));
      }
    }
  });
  const restart = isNode ? "\nIf the node runs, restart it with the passphrase." : "";
  return printResult(
    flags,
    { files: [...keys.keys()], key: own.publicKey },
    ({ files }) => `encrypted ${files.join(", ")}; copies and backups from before stay as they are${restart}`,
  );
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}
