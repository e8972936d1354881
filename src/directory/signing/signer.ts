/**
 * Signs with a user's key, which may be in a file, in ssh-agent, or behind an external program such as a PKCS #11 tool.
 */
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { verifySignature } from "../../system/signatureCheck.ts";
import { readNodeKey } from "../keys.ts";
import { findPublicKey } from "./publicKey.ts";
import { signWithProgram } from "./signingProgram.ts";
import { findAgentSocket, signWithAgent } from "./sshAgent.ts";

export interface Signer {
  /** Ed25519 public key, hex. */
  readonly publicKey: string;
  /** Resolves with a valid signature of 64 bytes, or rejects with a Failure. */
  sign(bytes: Uint8Array): Promise<Uint8Array>;
}

/**
 * Creates a signer. A private key signs directly; for a public key, `program` signs, or else ssh-agent. Throws a
 * Failure.
 * @param key a file with a private or a public key, or a public key in hex
 * @param program a shell command
 * @param signal ends the requests that the program or the agent has not answered
 */
export function openSigner(key: string, program?: string, signal?: AbortSignal): Signer {
  const found = findPublicKey(key);
  if (found === undefined) {
    const own = unwrapOrFail(readNodeKey(key));
    return { publicKey: own.publicKey, sign: (bytes) => Promise.resolve(own.sign(bytes)) };
  }
  // If the hex may be a secret seed, error messages show only its file name.
  const { publicKey, mayBeSecret } = found;
  const shown = mayBeSecret ? `in ${key}` : publicKey;
  if (program !== undefined)
    return createVerifyingSigner(publicKey, shown, "the program of --signer", (bytes) =>
      signWithProgram(program, bytes, signal),
    );
  const socket = findAgentSocket();
  if (socket)
    return createVerifyingSigner(publicKey, shown, "ssh-agent", (bytes) =>
      signWithAgent(socket, publicKey, shown, bytes, signal),
    );
  const remedy = "start ssh-agent and add the private key, or name a program that signs with --signer";
  throw new Failure("unavailable", `${key} is a public key, and SSH_AUTH_SOCK is not set; ${remedy}`);
}

/**
 * Wraps an external signer: requests one signature at a time, and verifies each. If a request fails, the requests
 * queued behind it fail too.
 */
function createVerifyingSigner(publicKey: string, shown: string, who: string, ask: Signer["sign"]): Signer {
  let last: Promise<unknown> = Promise.resolve();
  const sign = async (digest: Uint8Array): Promise<Uint8Array> => {
    const signature = Uint8Array.from(await ask(digest));
    if (verifySignature({ key: publicKey, digest, signature })) return signature;
    const remedy = "it must use that key, and sign the bytes as they are, without hashing them first";
    throw new Failure("invalid", `${who} gave a signature that is not valid for the key ${shown}; ${remedy}`);
  };
  return {
    publicKey,
    sign: (digest) => {
      const signature = last.then(() => sign(digest));
      last = signature;
      signature.catch(() => void (last === signature && (last = Promise.resolve())));
      return signature;
    },
  };
}
