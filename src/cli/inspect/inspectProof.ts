/** Implements `cairn inspect WHERE proof tx ID`, `proof block REF` and `proof key KEY`. */
import type { Question } from "../../client/light/expectedSubject.ts";
import { checkSaved } from "../../client/light/savedProof.ts";
import { toPrintable } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { printError } from "../terminal.ts";
import { createNoSuchBlockError } from "../../inspect/source/missingHistoryMessages.ts";
import { type KeyFlags, outputResult } from "./inspectFlags.ts";
import type { ProofSubject, ChainSource } from "../../inspect/source/chainSource.ts";
import { resolveStateKey, warnOfKeyForm } from "./inspectState.ts";
import { findTransaction } from "../../inspect/source/search.ts";
import { showSearchProgress } from "./inspectTransactions.ts";

export type ProofKind = ProofSubject["kind"];

/** Verifies a proof against the genesis, and prints it together with the proofs of all producer changes. */
export async function inspectProof(
  source: ChainSource,
  kind: ProofKind,
  ref: string,
  flags: KeyFlags,
): Promise<ExitStatus> {
  const [subject, question] = await resolveProofSubject(source, kind, ref, flags);
  const proof = await source.getProof(subject);
  const producers = await source.listProducerChangeProofs();
  const file = { proof, ...(producers.length > 0 && { producers }) };
  const verdict = await checkSaved(file, await source.getGenesisJson(), [], question);
  if (verdict.kind === "state" && source.directory !== undefined) {
    const [{ height }, head] = [verdict.proven, source.directory.readForkTree().head.height];
    if (head > height)
      printError(`the proof shows the state after block ${height}; blocks up to ${head} have no certificate here yet`);
  }
  if (verdict.kind === "state" && flags.collection !== undefined) warnOfKeyForm(proof);
  if (verdict.kind !== "nothing") return outputResult({ ...flags, json: true }, file, String);
  const remedy = "try again if the producers are changing, otherwise ask another node";
  throw new Failure(
    "refused",
    `this node's proof cannot be verified with the genesis alone: ${toPrintable(verdict.why)}; ${remedy}`,
  );
}

async function resolveProofSubject(
  source: ChainSource,
  kind: ProofKind,
  ref: string,
  flags: KeyFlags,
): Promise<[ProofSubject, Question]> {
  if (kind === "key") {
    const { range, key, collection } = await resolveStateKey(source, ref, flags);
    return [
      { kind, range },
      { key, collection },
    ];
  }
  if (flags.collection !== undefined || flags.encoding !== undefined)
    throw new Failure("invalid", `inspect proof ${kind}: --collection and --encoding are only for proof key`);
  if (kind === "block") {
    const block = await source.findBlock(ref);
    if (block === undefined) throw await createNoSuchBlockError(source, ref);
    return [{ kind, id: block.id }, { height: block.height }];
  }
  const { id, chainId, height } = await findTransaction(source, ref, showSearchProgress);
  if (chainId !== undefined)
    throw new Failure(
      "refused",
      `the transaction is in chain ${chainId}, which this one continues: inspect a directory of that chain`,
    );
  if (height === undefined) throw new Failure("refused", "the transaction is not in a block yet; try again later");
  return [{ kind, id }, { id }];
}
