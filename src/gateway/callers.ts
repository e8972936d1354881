/** The callers of a gateway, each with its token, its signer and the operations that it may call. */
import { createHash } from "node:crypto";
import { findPublicKey } from "../directory/signing/publicKey.ts";
import { openSigner, type Signer } from "../directory/signing/signer.ts";
import { Failure } from "../system/failure.ts";
import { Problem, STATUS } from "./answers.ts";
import { TIME_LIMIT_MS } from "./chain.ts";
import { BLIND_APPROVALS, type CallerSettings, type GatewaySettings } from "./settings.ts";

export interface Caller {
  readonly name: string;
  readonly signer: Signer;
  mayCall(operation: string): boolean;
}

export class Callers {
  /** Tokens are looked up by their hashes, so that the time of a lookup tells nothing about them. */
  readonly #byTokenHash = new Map<string, Caller>();
  readonly #metricsTokenHash: string | undefined;

  /** Opens all signers. Throws a Failure. */
  constructor({ callers, metricsToken, complain }: GatewaySettings) {
    this.#metricsTokenHash = metricsToken && hashToken(metricsToken);
    for (const [name, settings] of Object.entries(callers)) {
      const { operations } = settings;
      const mayCall = (operation: string): boolean =>
        operations?.includes(operation) ?? (/^\w+$/.test(operation) && !BLIND_APPROVALS.includes(operation));
      try {
        this.#byTokenHash.set(hashToken(settings.token), { name, signer: openCallerSigner(settings), mayCall });
      } catch (error) {
        throw error instanceof Failure ? complain(`callers.${name}.key`, error.message) : error;
      }
    }
  }

  get all(): Caller[] {
    return [...this.#byTokenHash.values()];
  }

  /** Throws a Problem unless the header `authorization` has a caller's token. */
  authenticate(header = ""): Caller {
    const caller = this.#byTokenHash.get(hashBearerToken(header));
    if (caller !== undefined) return caller;
    throw new Problem(STATUS.unauthorized, "UNAUTHORIZED", "send a caller's token as authorization: Bearer TOKEN");
  }

  /** Throws a Problem unless the header has the token for metrics. They show each caller's traffic, so no caller gets them. */
  requireMetricsToken(header = ""): void {
    if (hashBearerToken(header) === this.#metricsTokenHash) return;
    const remedy = "set metricsToken in the gateway's settings, and send it as authorization: Bearer TOKEN";
    throw new Problem(STATUS.unauthorized, "UNAUTHORIZED", remedy);
  }
}

export function requirePermission(caller: Caller, operation: string): void {
  if (!caller.mayCall(operation))
    throw new Problem(STATUS.forbidden, "FORBIDDEN", `this operation is not on the list of ${caller.name}`);
}

function hashBearerToken(header: string): string {
  return hashToken(/^Bearer +(\S+)$/i.exec(header)?.[1] ?? "");
}

function hashToken(token: string): string {
  return createHash("sha256").update(token).digest("base64");
}

/** Opens a signer. A program or an agent signs one request at a time, so one that hangs is ended with its whole queue. */
function openCallerSigner({ key, signer: program }: CallerSettings): Signer {
  if (findPublicKey(key) === undefined) {
    if (program === undefined) return openSigner(key);
    throw new Failure("invalid", "with a signer, name the public key that the program signs for");
  }
  let queue = new AbortController();
  let signer = openSigner(key, program, queue.signal);
  const sign = async (bytes: Uint8Array): Promise<Uint8Array> => {
    if (queue.signal.aborted) signer = openSigner(key, program, (queue = new AbortController()).signal);
    const own = queue;
    const timer = setTimeout(() => own.abort(), TIME_LIMIT_MS).unref();
    try {
      return await signer.sign(bytes);
    } catch (error) {
      throw error instanceof Failure ? new Problem(STATUS.repeat, "SIGNER_FAILED", error.message) : error;
    } finally {
      clearTimeout(timer);
    }
  };
  return { publicKey: signer.publicKey, sign };
}
