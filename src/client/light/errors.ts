/** Errors of the light client. Their codes never change their meaning, which docs/reference/errors.md has. */
import type { ForkEvidence } from "./evidence.ts";

export type LightErrorCode = "GENESIS_INVALID" | "STATE_INVALID" | "NOT_PROVEN" | "FORKED";

/**
 * Result of asking a node. `behind`: its newest block is below that of others. `wentBack`: it is below one that the
 * node has proven before, so the node withholds blocks. `lying`: its proof is invalid. `gone`: it has deleted the
 * client's newest block, from which its proof would have to start. `forked`, only in an error's details: it proves one
 * of two histories. `tooNew`: its proof has something that only a later release can check.
 */
export interface NodeReport {
  readonly url: string;
  readonly verdict: "current" | "behind" | "wentBack" | "lying" | "gone" | "forked" | "unreachable" | "tooNew";
  /** Height of the newest block that the node has proven. */
  readonly height?: number;
  readonly why?: string;
  /** Evidence against the node: former producers have signed the other history that it shows. */
  readonly evidence?: ForkEvidence;
}

export interface LightErrorDetails {
  /** Reasons why answers were not accepted, by node URL. */
  readonly nodes?: Readonly<Record<string, string>>;
  readonly evidence?: ForkEvidence;
  /** Reports on all nodes, if none of them proved anything. */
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
