/** The collections, input shapes and failures that the registry of chains and their facts share. */
import { collection, type CollectionPart, fail, type StateOf } from "../../application/index.ts";
import { type Shape, shape, text } from "../v1/shapes.ts";
import type { ChainAnchor, Verified } from "./verifier.ts";

export const FAILURES = [
  "ALREADY_ACCEPTED",
  "CHAIN_EXISTS",
  "NO_CHAIN",
  "NO_FACT",
  "OTHER_ORGANISATION",
  "OTHER_PRODUCERS",
  "RULES_TOO_OLD",
  "UNSAFE_CHAIN",
  "WRONG_CHAIN",
  "WRONG_PROOF",
] as const;
/** The codes with which the functions and operations of chains fail. */
export type ChainFailure = (typeof FAILURES)[number];

/** Another chain, as far as this chain has followed it. */
export interface RegisteredChain {
  readonly chainId: string;
  /** The organisations that have approved the registration. */
  readonly members: readonly string[];
  /** Name of its application. */
  readonly application: string;
  /** Hash of the code that its producers have approved last; null if the chain names none. */
  readonly code: string | null;
  /** Public keys of its present producers. */
  readonly producers: readonly string[];
  /** Height of its last known change of producers, or 0. */
  readonly changedAt: number;
  /** Id of the block at `changedAt`; null without a change. The approvers of a registration vouch for it. */
  readonly changeId: string | null;
  /** Why its proofs are refused since that change; null while they are accepted. */
  readonly suspended: string | null;
}

/** The collections that `chains` adds. Read `registeredChains` freely, and never write or migrate any of them. */
export type ChainParts = {
  readonly registeredChains: CollectionPart<RegisteredChain, string>;
  /** The data against which each chain's proofs are verified. */
  readonly chainAnchors: CollectionPart<object, string>;
  /** The name under which an organisation has registered a chain, or a chain that was recovered from it. */
  readonly chainNames: CollectionPart<string, readonly [chainId: string, organisation: string]>;
  /** The height of the other chain at which each accepted fact was proven, by the hash of the fact's identity. */
  readonly acceptedFacts: CollectionPart<number, readonly [chain: string, fact: string]>;
};

export const CHAIN_PARTS: ChainParts = {
  registeredChains: collection({ key: "chain" }),
  chainAnchors: collection({ key: "chain" }),
  chainNames: collection({ key: ["chainId", "organisation"] }),
  acceptedFacts: collection({ key: ["chain", "fact"] }),
};

export const nameShape: Shape<string> = text(/^[a-z0-9-]{1,100}$/, "1 to 100 lower-case letters, digits and -");

/** The verifier checks the fields of such an object. */
export const anyObjectShape: Shape<unknown> = shape({ type: "object" }, (value) =>
  typeof value === "object" && value !== null ? undefined : { message: "must be an object", path: [] },
);

export function failOperation(code: ChainFailure, message: string): never {
  return fail(code, message);
}

/** Reads a chain whose proofs count, or fails. */
export function requireSafeChain(
  state: StateOf<ChainParts>,
  chain: string,
): { readonly members: readonly string[]; readonly anchor: ChainAnchor } {
  const { members, suspended } =
    state.registeredChains.get(chain) ?? failOperation("NO_CHAIN", `there is no chain ${chain}; call registerChain`);
  if (suspended !== null)
    failOperation("UNSAFE_CHAIN", `${chain} is suspended: ${suspended}. Correct that, and register it again`);
  return { members, anchor: state.chainAnchors.get(chain) as ChainAnchor };
}

export function requireVerified<T>(verified: Verified<T>, chain: string): T {
  if (verified.ok) return verified.value;
  if (verified.error === "PRODUCERS_UNKNOWN" || verified.error === "PRODUCERS_REPLACED")
    failOperation(
      "OTHER_PRODUCERS",
      `the signers are not the last known producers of ${chain}; give its changes to followChain, and fetch the proof again`,
    );
  return failOperation(
    "WRONG_PROOF",
    `this is no valid proof of the expected kind from ${chain}; fetch it from that chain's node`,
  );
}
