/** Executes the stored transactions of rules8.json.gz with its packed files, as a node does under rules 8. */
import assert from "node:assert/strict";
import { fromUtf8, utf8 } from "../../base/bytes.ts";
import { computeTransactionId, encodeTransaction } from "../../chain/block/transaction.ts";
import { DuplicateWindow } from "../../chain/execution/duplicateWindow.ts";
import { BlockExecution } from "../../chain/execution/execution.ts";
import { decodeFailure } from "../../chain/execution/failureReceipt.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../chain/producers/producerSets.ts";
import { State } from "../../chain/state/state.ts";
import { encodePayload } from "../../src/application/json.ts";
import { loadPackedApplication } from "../../src/runtime/loading/loadApplication.ts";
import { decodePackedFile } from "../../src/runtime/loading/packedFile.ts";
import { testGenesis } from "../fixtures/naiveChain.ts";

export const SAMPLE_FILE = new URL("rules8.json.gz", import.meta.url);
export const KINDS = ["isolated", "trusted"] as const;
type Kind = (typeof KINDS)[number];
export const getResultsFile = (kind: Kind): URL => new URL(`rules8-${kind}.txt`, import.meta.url);

export interface Sample {
  readonly packed: Readonly<Record<Kind, string>>;
  readonly initialState: object;
  /** Each call has a block of its own. */
  readonly calls: readonly { readonly author: string; readonly operation: object }[];
}

const LIMITS = {
  transactionBytes: 100_000,
  blockBytes: 1_000_000,
  duplicateWindowCount: 100_000,
  executionOperations: 100_000,
  executionBytes: 64 * 1024 * 1024,
};

/** Returns a line for each block, with its steps, state hash and receipts. The first block migrates to version 2. */
export function replaySample({ packed, initialState, calls }: Sample, kind: Kind): string {
  const file = decodePackedFile(utf8(packed[kind]));
  assert(file.ok);
  const loaded = loadPackedApplication(file.value);
  if (!loaded.ok) throw new Error(loaded.error);
  const application = loaded.value;
  const state = new State({ get: () => undefined, range: () => [] }, -1);
  state.beginBlock(0);
  application.initialize(initialState, state, 1, 8);
  state.commitTransaction();
  state.endBlock();

  const versions = { rules: 8, application: 2 };
  const sets = makeSingleSet(makeConfiguration(["ab".repeat(32)], versions));
  const rest = { limits: { ...testGenesis().limits, ...LIMITS }, terms: { code: file.value.code } };
  const setting = { application, engine: "bft" as const, versions, state, duplicates: new DuplicateWindow(7), ...rest };
  let [stateHash, lines] = ["00".repeat(32), ""];
  for (const [index, { author, operation }] of calls.entries()) {
    const time = 1_800_000_000_000 + 1_000 * index;
    const place = { height: index + 1, time, parentTime: time - 1_000, view: 1, sets, setsBefore: sets };
    const block = new BlockExecution(setting, place);
    const receipts: unknown[] = [];
    const apply = (bytes: Uint8Array): void => {
      const receipt = block.apply(bytes, computeTransactionId(bytes), 0);
      if (!receipt.ok) throw new Error(receipt.error.detail);
      const failure = decodeFailure(receipt.value);
      receipts.push(failure ? JSON.stringify(failure) : fromUtf8(receipt.value));
    };
    while (!block.runMigrationStep());
    for (let due = block.findNextCall(); due; due = block.findNextCall()) apply(due.bytes);
    const signed = { author, signature: new Uint8Array(64), nonce: new Uint8Array(16) };
    apply(encodeTransaction({ payload: encodePayload(operation), expiresAt: time + 9, ...signed }));
    const outcome = block.finish(stateHash);
    stateHash = outcome.stateHash;
    lines += `${Object.keys(operation).join()} ${outcome.steps} ${stateHash.slice(0, 16)} ${receipts.join(" ")}\n`;
  }
  return lines;
}
