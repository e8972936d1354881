/** Error codes of the light client. Their meanings are stable, and documented in docs/reference/errors.md. */
import { shareErrorClass } from "../../../base/errorClasses.ts";
import type { ForkEvidence } from "./evidence.ts";

export type LightErrorCode = "GENESIS_INVALID" | "STATE_INVALID" | "NOT_PROVEN" | "FORKED";

/**
 * The light client's verdict on one node. `behind`: its head is lower than that of other nodes. `wentBack`: its head is
 * lower than a head that it proved before, so it withholds blocks. `lying`: its proof is invalid. `gone`: it has pruned
 * the client's newest block, where its proof must start. `forked` (only in an error's details): it proves one of two
 * conflicting histories. `tooNew`: only a later release can verify its proof.
 */
export interface NodeReport {
  readonly url: string;
  readonly verdict: "current" | "behind" | "wentBack" | "lying" | "gone" | "forked" | "unreachable" | "tooNew";
  /** Height of the newest block for which the node has sent a valid proof. */
  readonly height?: number;
  readonly why?: string;
  /** Evidence that the node serves a conflicting history, signed by former producers. */
  readonly evidence?: ForkEvidence;
}

export interface LightErrorDetails {
  /** Reasons why answers were not accepted, by node URL. */
  readonly nodes?: Readonly<Record<string, string>>;
  readonly evidence?: ForkEvidence;
  /** The verdicts on all nodes; present if no node sent a valid proof. */
  readonly reports?: readonly NodeReport[];
}

/**
 * The error of a light client that gets no valid proof, or finds a fork. docs/reference/errors.md explains its codes.
 */
export class LightError extends Error {
  override readonly name = "LightError";
  readonly code: LightErrorCode;
  readonly details: LightErrorDetails;

  constructor(code: LightErrorCode, message: string, details: LightErrorDetails = {}) {
    super(message);
    this.code = code;
    this.details = details;
  }
}
shareErrorClass(LightError, "LightError");
