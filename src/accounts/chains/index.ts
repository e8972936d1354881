/**
 * An operation accepts a fact that another Cairn chain proves. Begin with {@link chains}; docs/guides/chains.md is the
 * guide.
 *
 * This code executes the blocks of users' chains, so its receipts and its state never change.
 */
export { type AddsChains, chains } from "./chains.ts";
export { acceptEntry, acceptEvents, type ChainProof, chainProof, type Fact } from "./facts.ts";
export type { ChainRegistration } from "./registry.ts";
export type { ChainFailure, ChainParts, RegisteredChain } from "./state.ts";
