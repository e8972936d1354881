/**
 * Writes encrypted PKCS #8 (RFC 8018: PBKDF2 with SHA-256, and AES-256-CBC). Node.js reads this format, but writes it
 * with only 2,048 PBKDF2 rounds, so this file encodes it by hand.
 */
import { createCipheriv, pbkdf2Sync, randomBytes } from "node:crypto";

/** OWASP recommends this number of rounds for PBKDF2 with SHA-256. */
const PBKDF2_ROUNDS = 600_000;

const OID = {
  pbes2: "2a864886f70d01050d",
  pbkdf2: "2a864886f70d01050c",
  hmacWithSha256: "2a864886f70d0209",
  aes256Cbc: "60864801650304012a",
} as const;

const PEM_LABEL = "ENCRYPTED PRIVATE KEY";

/** @param publicKey precedes the PEM block as explanatory text (RFC 7468), so that reading it needs no passphrase */
export function encodeEncryptedPem(pkcs8: Uint8Array, publicKey: string, passphrase: Uint8Array): string {
  const [salt, iv, rounds] = [randomBytes(16), randomBytes(16), Buffer.alloc(3)];
  rounds.writeUIntBE(PBKDF2_ROUNDS, 0, rounds.length);
  const cipher = createCipheriv("aes-256-cbc", pbkdf2Sync(passphrase, salt, PBKDF2_ROUNDS, 32, "sha256"), iv);
  const hash = sequence(oid(OID.hmacWithSha256), encodeDer(5));
  const derivation = sequence(oid(OID.pbkdf2), sequence(octets(salt), encodeDer(2, rounds), hash));
  const scheme = sequence(oid(OID.pbes2), sequence(derivation, sequence(oid(OID.aes256Cbc), octets(iv))));
  const lines = sequence(scheme, octets(cipher.update(pkcs8), cipher.final()))
    .toString("base64")
    .replaceAll(/.{1,64}/g, "$&\n");
  return `Public key: ${publicKey}\n-----BEGIN ${PEM_LABEL}-----\n${lines}-----END ${PEM_LABEL}-----\n`;
}

export function isEncryptedPem(text: string): boolean {
  return text.includes(`-----BEGIN ${PEM_LABEL}-----`);
}

/** The public key that precedes an encrypted key; undefined if another program has written the file. */
export function parsePublicKeyComment(text: string): string | undefined {
  return isEncryptedPem(text) ? /^Public key: ([0-9a-f]{64})\b/.exec(text)?.[1] : undefined;
}

/** Encodes a DER value of less than 256 bytes. */
function encodeDer(tag: number, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.from(body.length < 128 ? [tag, body.length] : [tag, 0x81, body.length]), body]);
}

const sequence = (...parts: Uint8Array[]): Buffer => encodeDer(0x30, ...parts);
const octets = (...parts: Uint8Array[]): Buffer => encodeDer(4, ...parts);
const oid = (hex: string): Buffer => encodeDer(6, Buffer.from(hex, "hex"));
