/**
 * Reads the node's key for the diagnosis. If the key is encrypted and no passphrase is given, the diagnosis continues
 * without it.
 */
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { type NodeKey, readNodeKey, readPublicKey } from "../directory/keys.ts";
import { PASSPHRASE_VARIABLE, type PassphraseSource } from "../directory/signing/passphrase.ts";
import type { Finding } from "./finding.ts";

export interface OwnKey {
  /** The key pair; absent if no passphrase was given. */
  readonly key?: NodeKey;
  /**
   * The public key; undefined if no passphrase was given and the encrypted file does not state the key in plain text.
   */
  readonly publicKey: string | undefined;
  /** A finding that lists the checks skipped for lack of the passphrase. */
  readonly finding?: Finding;
}

/**
 * Reads the node key. A missing passphrase is only reported as a finding. A wrong passphrase or an unreadable
 * CAIRN_PASSPHRASE_FILE is an error, because it would also stop the node.
 */
export function readNodeKeyForDiagnosis(
  dir: string,
  passphraseOf: PassphraseSource,
): Result<OwnKey, { readonly messages: string[] }> {
  const file = join(dir, NODE_FILES.key);
  let isWithheld = false;
  const key = readNodeKey(file, () => {
    const passphrase = passphraseOf(file);
    isWithheld = !passphrase.ok && !process.env[PASSPHRASE_VARIABLE];
    return passphrase;
  });
  if (key.ok) return ok({ key: key.value, publicKey: key.value.publicKey });
  if (!isWithheld) return err({ messages: [key.error.message] });
  const stated = readPublicKey(file, () => err("no passphrase was given"));
  const untested = stated.ok
    ? "the key and the handshakes with other nodes"
    : "the key, the vote record, a producer's address and other nodes";
  const finding: Finding = {
    check: "key",
    severity: "notice",
    message: `${file} is encrypted, and no passphrase was given, so ${untested} are not tested`,
    action: `To test them, put the passphrase into a file, and set ${PASSPHRASE_VARIABLE}.`,
  };
  return ok({ publicKey: stated.ok ? stated.value : undefined, finding });
}
