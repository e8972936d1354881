/**
 * The client submits transactions, reads the state and follows the chain, in Node.js and in browsers. Begin with
 * {@link CairnClient}; docs/guides/client.md is the guide.
 */
export type { ApplicationClient, ApplicationOptions } from "./application.ts";
export type {
  BlockAnswer,
  BlockHeader,
  BlockPage,
  GenesisAnswer,
  NodeStatus,
  Peers,
  Producers,
} from "./responseGuards.ts";
export { browserSigner, type BrowserSignerOptions, forgetBrowserSigner, hasBrowserSigner } from "./browserSigner.ts";
export { CairnClient, type ClientOptions, type WatchOptions } from "./client.ts";
export type { Console, Seed } from "./console.ts";
export { ClientError, type ClientErrorCode, type ClientErrorDetails } from "./errors.ts";
export type { ApplicationEvent, EventOptions, EventPlace } from "./stream/events.ts";
export type { KvEntry, KvGetOptions, KvRange, KvRangeOptions, KvReadOptions, KvValue } from "./kv.ts";
export type { Outcome, Placed, Receipt, Refusal, Unknown, WaitFor } from "./submit/outcome.ts";
export { newPasskeySigner, type PasskeyOptions, passkeySigner } from "./passkeySigner.ts";
export type { Platform } from "./request/platform.ts";
export type { ReadOptions } from "./request/failoverReads.ts";
export type { RequestHistory } from "./approvalRequestHistory.ts";
export { type RequestStep, requestStepsOf, type Waiting } from "../application/approvalRequestSteps.ts";
export { saltedHash, sha256 } from "../application/saltedHash.ts";
export { newSalt } from "./salt.ts";
export { newSigner, type Signer, signerOf } from "./submit/signer.ts";
export type { StreamOptions, WithCursor } from "./stream/itemStream.ts";
export type { SubmitOptions } from "./submit/outbox.ts";
export type {
  Bytes,
  BytesJson,
  KvOperation,
  PreparedTransaction,
  TransactionInput,
} from "./submit/transactionEncoding.ts";
export type { TransactionContent, TransactionState } from "./submit/transactionState.ts";
export type {
  ApplicationOutcome,
  ApplicationSubmitOptions,
  Done,
  DryRun,
  DryRunOptions,
  EntryHistory,
  HistoryOptions,
  LiveOptions,
  QueryOptions,
  TypedApplication,
} from "./typedApplication.ts";
export type { KvChange } from "./stream/kvWatch.ts";
