/** Signs by a shell command, which reads the bytes on its standard input and prints their Ed25519 signature. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Failure } from "../../system/failure.ts";
import { getErrorMessage } from "../../system/systemError.ts";

const SIGNATURE_BYTES = 64;
const OUTPUT_MAX_BYTES = 1024;

/**
 * Runs the signing command, without a timeout because a hardware token may wait for a touch. Error messages omit the
 * command, which may contain a PIN. Throws a Failure.
 * @param signal ends the command
 */
export async function signWithProgram(command: string, bytes: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
  const child = spawn(command, { shell: true, stdio: ["pipe", "pipe", "inherit"], signal });
  let output = Buffer.alloc(0);
  child.stdout.on("data", (chunk: Buffer) => {
    output = Buffer.concat([output, chunk]);
    if (output.length > OUTPUT_MAX_BYTES) child.stdout.destroy();
  });
  // Ignore write errors on stdin, because the exit status reports the failure.
  child.stdin.on("error", () => undefined).end(bytes);
  const [status, killedBy] = (await once(child, "close").catch((error: unknown) => {
    // A process that the shell has started may outlive it, and must not keep this one waiting.
    child.stdout.destroy();
    child.unref();
    throw new Failure("unavailable", `the program of --signer cannot start: ${getErrorMessage(error)}`);
  })) as [number | null, string | null];
  if (status !== 0 && output.length <= OUTPUT_MAX_BYTES)
    throw new Failure(
      "refused",
      `the program of --signer ended with ${killedBy ?? `status ${status}`}, and did not sign`,
    );
  if (output.length === SIGNATURE_BYTES) return output;
  const text = output.toString("latin1").replaceAll(/\s/g, "");
  if (/^[0-9a-f]{128}$/i.test(text)) return Buffer.from(text, "hex");
  if (/^[\w+/-]{86}(?:==)?$/.test(text)) return Buffer.from(text, "base64");
  const expected = `only an Ed25519 signature of ${SIGNATURE_BYTES} bytes: raw, in hex or in base64`;
  throw new Failure("invalid", `the program of --signer must print ${expected}`);
}
