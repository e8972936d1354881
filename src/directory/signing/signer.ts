/** A person's key, wherever it is kept: in a file, in ssh-agent, or behind a program such as the tool of a PKCS #11 token. */
import { createPublicKey } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { isUsableKey } from "../../../chain/block/ed25519.ts";
import { Failure, orFail } from "../../system/failure.ts";
import { verifySignature } from "../../system/signatureCheck.ts";
import { KEY_FILE_MAX_BYTES, readNodeKey, readPublicKey } from "../keys.ts";
import { signWithProgram } from "./signingProgram.ts";
import { signWithAgent, sshKeyBlob } from "./sshAgent.ts";
import { readBytes } from "../../system/textFile.ts";

export interface Signer {
  /** Ed25519 public key, hex. */
  readonly publicKey: string;
  /** Resolves with a valid signature of 64 bytes, or rejects with a Failure. */
  sign(bytes: Uint8Array): Promise<Uint8Array>;
}

/**
 * Opens a key. A private key signs by itself. For a public key the program signs, or else ssh-agent. Throws a Failure.
 * @param key a file with a private or a public key, or a public key in hex
 * @param program a shell command
 */
export function openSigner(key: string, program?: string): Signer {
  const publicKey = publicKeyAlone(key);
  if (publicKey === undefined) {
    const own = orFail(readNodeKey(key));
    return { publicKey: own.publicKey, sign: (bytes) => Promise.resolve(own.sign(bytes)) };
  }
  if (program !== undefined)
    return checkedSigner(publicKey, "the program of --signer", (bytes) => signWithProgram(program, bytes));
  const socket = process.env["SSH_AUTH_SOCK"];
  if (socket) return checkedSigner(publicKey, "ssh-agent", (bytes) => signWithAgent(socket, publicKey, bytes));
  const remedy = "start ssh-agent and add the private key, or name a program that signs with --signer";
  throw new Failure("unavailable", `${key} is a public key, and SSH_AUTH_SOCK is not set; ${remedy}`);
}

/** The public key of anything that {@link openSigner} takes. Throws a Failure. */
export function publicKeyIn(key: string): string {
  return publicKeyAlone(key) ?? orFail(readPublicKey(key));
}

/** Reads a public key in hex, or a file with one: in hex, as OpenSSH writes it, or as SPKI in PEM or DER. Throws a Failure. */
export function publicKeyAlone(key: string): string | undefined {
  const content = /^[0-9a-f]{64}$/i.test(key) && !existsSync(key) ? Buffer.from(key) : smallFile(key);
  const text = content.toString("latin1").trim();
  if (text.includes("BEGIN OPENSSH PRIVATE KEY"))
    throw new Failure("invalid", `${key} is a private key of OpenSSH; run ssh-add ${key}, and name ${key}.pub`);
  if (text.includes("PRIVATE KEY")) return undefined;
  const publicKey = /^[0-9a-f]{64}$/i.test(text) ? text.toLowerCase() : (ofSsh(text) ?? ofSpki(content));
  if (publicKey === undefined || (publicKey !== OTHER_KIND && isUsableKey(publicKey))) return publicKey;
  throw new Failure("invalid", `${key} is not a plain Ed25519 key; ssh-keygen -t ed25519 makes one`);
}

const OTHER_KIND = "";

function ofSsh(text: string): string | undefined {
  const [kind = "", base64 = ""] = text.split(/\s/, 2);
  if (!/^(?:ssh|ecdsa|sk)-/.test(kind)) return undefined;
  const blob = Buffer.from(base64, "base64");
  const publicKey = blob.subarray(-32).toString("hex");
  return blob.equals(sshKeyBlob(publicKey)) ? publicKey : OTHER_KIND;
}

function ofSpki(content: Buffer): string | undefined {
  try {
    const key = createPublicKey({ key: content, format: content.includes("-----") ? "pem" : "der", type: "spki" });
    if (key.asymmetricKeyType !== "ed25519") return OTHER_KIND;
    return key.export({ format: "der", type: "spki" }).subarray(-32).toString("hex");
  } catch {
    return undefined;
  }
}

/** A file that cannot be read counts as empty here. The reader of private keys then says what is wrong with it. */
function smallFile(file: string): Buffer {
  try {
    return statSync(file).isFile() ? readBytes(file, KEY_FILE_MAX_BYTES) : Buffer.alloc(0);
  } catch {
    return Buffer.alloc(0);
  }
}

/** Asks for one signature at a time, and verifies it. After a failure, the requests that were waiting fail with it. */
function checkedSigner(publicKey: string, who: string, ask: Signer["sign"]): Signer {
  let last: Promise<unknown> = Promise.resolve();
  const sign = async (digest: Uint8Array): Promise<Uint8Array> => {
    const signature = Uint8Array.from(await ask(digest));
    if (verifySignature({ key: publicKey, digest, signature })) return signature;
    const remedy = "it must use that key, and sign the bytes as they are, without hashing them first";
    throw new Failure("invalid", `${who} gave a signature that is not valid for the key ${publicKey}; ${remedy}`);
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
