/**
 * Signs with an Ed25519 key held by ssh-agent (draft-ietf-sshm-ssh-agent). The agent returns a plain RFC 8032
 * signature.
 */
import { connect } from "node:net";
import { Failure } from "../../system/failure.ts";
import { getErrorMessage } from "../../system/systemError.ts";

const SIGN_REQUEST = 13;
const SIGN_RESPONSE = 14;
const SIGNATURE_BYTES = 64;
/** Size limit of the agent's response. A response with an Ed25519 signature has 92 bytes. */
const RESPONSE_MAX_BYTES = 1024;

/** Returns the address of ssh-agent, if it has one. The agent of Windows has a fixed pipe, and sets no variable. */
export function findAgentSocket(): string | undefined {
  const standard = process.platform === "win32" ? String.raw`\\.\pipe\openssh-ssh-agent` : undefined;
  return process.env["SSH_AUTH_SOCK"] || standard;
}

/** Encodes an Ed25519 public key in the SSH wire format (RFC 8709). */
export function encodeSshKeyBlob(publicKey: string): Buffer {
  return Buffer.concat([encodeSshString(Buffer.from("ssh-ed25519")), encodeSshString(Buffer.from(publicKey, "hex"))]);
}

/**
 * Requests a signature from ssh-agent, without a timeout because the agent may prompt the user to confirm. Throws a
 * Failure.
 */
export async function signWithAgent(
  socketPath: string,
  publicKey: string,
  shownKey: string,
  bytes: Uint8Array,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  const socket = connect({ path: socketPath, signal });
  let answer = Buffer.alloc(0);
  try {
    const noFlags = Buffer.alloc(4);
    socket.write(
      encodeSshString(
        Buffer.of(SIGN_REQUEST),
        encodeSshString(encodeSshKeyBlob(publicKey)),
        encodeSshString(bytes),
        noFlags,
      ),
    );
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      answer = Buffer.concat([answer, chunk]);
      if (answer.length >= 4 && answer.length >= Math.min(4 + answer.readUInt32BE(), RESPONSE_MAX_BYTES)) break;
    }
  } catch (error) {
    throw new Failure(
      "unavailable",
      `ssh-agent does not answer: ${getErrorMessage(error)}; start it, or correct SSH_AUTH_SOCK`,
    );
  } finally {
    socket.destroy();
  }
  if (answer[4] === SIGN_RESPONSE) return answer.subarray(-SIGNATURE_BYTES);
  const remedy = "ssh-add -L lists its keys, and ssh-add FILE adds one";
  throw new Failure("refused", `ssh-agent lacks the key ${shownKey}, or refuses to sign with it; ${remedy}`);
}

function encodeSshString(...parts: Uint8Array[]): Buffer {
  const all = Buffer.concat([Buffer.alloc(4), ...parts]);
  all.writeUInt32BE(all.length - 4);
  return all;
}
