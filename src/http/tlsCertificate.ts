/**
 * Loads the TLS certificate, and reloads it every minute, so that renewal tools need not signal the node. Unusable or
 * expired files are logged, and a valid certificate stays in use.
 */
import { X509Certificate } from "node:crypto";
import { createSecureContext, type Server } from "node:tls";
import type { CertificateState } from "../node/health/health.ts";
import type { Logger } from "../system/logging.ts";
import { getErrorMessage, describeReadError } from "../system/systemError.ts";
import { readPemInBackground } from "../system/textFile.ts";

/** Paths of the TLS certificate and its private key, in PEM. */
export interface CertificateFiles {
  /** File with the node's certificate, followed by the intermediate ones. */
  readonly certificate: string;
  readonly key: string;
}

export interface Certificate {
  readonly cert: Buffer;
  readonly key: Buffer;
}

export class CertificateError extends Error {
  override readonly name = "CertificateError";
  readonly code = "CERTIFICATE_UNUSABLE";
}

/** Rejects with CertificateError if the files cannot be read, or are not a certificate and its key. */
export async function readCertificate(files: CertificateFiles): Promise<Certificate> {
  const [cert, key] = await Promise.all([
    readPemFile("http.certificate", files.certificate),
    readPemFile("http.certificateKey", files.key),
  ]);
  try {
    createSecureContext({ cert, key });
    return { cert, key };
  } catch (error) {
    const what = `${files.certificate} (http.certificate) and ${files.key} (http.certificateKey)`;
    throw new CertificateError(`${what} are not a certificate and its key in PEM: ${getErrorMessage(error)}`);
  }
}

async function readPemFile(setting: string, file: string): Promise<Buffer> {
  try {
    return await readPemInBackground(file);
  } catch (error) {
    throw new CertificateError(`${setting}: ${describeReadError(file, error)}`);
  }
}

export function getValidityPeriod(certificate: Buffer): Pick<CertificateState, "validFrom" | "validTo"> {
  const { validFromDate, validToDate } = new X509Certificate(certificate);
  return { validFrom: validFromDate.getTime(), validTo: validToDate.getTime() };
}

/** Returns why clients would reject the certificate at time `now`; undefined if it is valid. */
export function findValidityError(certificate: Buffer, now: number): string | undefined {
  const { validFrom, validTo } = getValidityPeriod(certificate);
  if (now >= validTo) return `it expired at ${new Date(validTo).toISOString()}`;
  return now < validFrom ? `it is valid only from ${new Date(validFrom).toISOString()} on` : undefined;
}

export interface RenewalHost {
  readonly server: Pick<Server, "setSecureContext">;
  readonly log: Logger;
  /** The time, ms since the epoch. */
  readonly now: () => number;
  /** Receives the certificate's state after each reload. */
  readonly onState: (state: CertificateState) => void;
}

export class TlsCertificateReloader {
  readonly #files: CertificateFiles;
  readonly #host: RenewalHost;
  readonly #timer: NodeJS.Timeout;
  #held: Certificate;
  /** The last error that was logged, so that it is not logged again at each reload. */
  #lastError: string | undefined;
  /** True once the log has reported that the current certificate is not valid. */
  #isInvalidLogged = false;

  constructor(files: CertificateFiles, held: Certificate, host: RenewalHost, everyMs: number) {
    this.#files = files;
    this.#held = held;
    this.#host = host;
    this.#timer = setInterval(() => void this.reload(), everyMs).unref();
    this.#reportState();
  }

  /** Reads the files, and uses a new certificate for new connections. Never rejects. */
  async reload(): Promise<void> {
    const { log, server, now } = this.#host;
    try {
      const found = await readCertificate(this.#files);
      if (!found.cert.equals(this.#held.cert) || !found.key.equals(this.#held.key)) {
        const why = findValidityError(found.cert, now());
        if (why !== undefined && findValidityError(this.#held.cert, now()) === undefined)
          throw new CertificateError(`${this.#files.certificate} (http.certificate) is not valid: ${why}`);
        server.setSecureContext(found);
        this.#held = found;
        this.#isInvalidLogged = false;
        const validTo = new Date(getValidityPeriod(found.cert).validTo).toISOString();
        log.write("info", "http", "has a new certificate", { validTo });
      }
      this.#lastError = undefined;
    } catch (error) {
      const trouble = getErrorMessage(error);
      if (trouble !== this.#lastError) log.write("error", "http", `the TLS certificate was not reloaded: ${trouble}`);
      this.#lastError = trouble;
    }
    this.#reportState();
  }

  #reportState(): void {
    const { log, now, onState } = this.#host;
    const why = findValidityError(this.#held.cert, now());
    if (why !== undefined && !this.#isInvalidLogged)
      log.write("error", "http", `clients refuse the certificate ${this.#files.certificate}: ${why}; renew it`);
    this.#isInvalidLogged = why !== undefined;
    onState({ ...getValidityPeriod(this.#held.cert), trouble: this.#lastError });
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
