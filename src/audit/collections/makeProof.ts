/** Writes the proof of a collection (docs/design/proofs.md). Each line passes the verifier before it is written. */
import { toBase64Url } from "../../../base/base64url.ts";
import { EMPTY_BYTES, fromBinaryString } from "../../../base/bytes.ts";
import type { ApplicationDescription } from "../../../chain/execution/application.ts";
import { resolveApplication } from "../../../chain/execution/codeSelection.ts";
import type { ProvableState } from "../../../chain/stateReads.ts";
import { getProducerSetVersions } from "../../../chain/producers/producerSets.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { PROVEN_ENTRIES_MAX } from "../../../consensus/proofs/stateProof.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import { findFirstBlockSince } from "../../client/blockTimes.ts";
import { toGenesis } from "../../directory/genesisFile.ts";
import { readProvenRange } from "../../node/reads/provenRange.ts";
import { formatUtcTime } from "../../system/displayText.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import type { Sink } from "../../system/streamedFile.ts";
import {
  checkBlocks,
  checkHead,
  checkPage,
  COLLECTION_PROOF_FORMAT,
  findMomentMismatch,
  findRemoval,
  type Moment,
  type ProofHead,
  type ProvenBlocks,
} from "./checkProof.ts";
import type { ChainHistory, ReportProgress } from "./nodeHistory.ts";
import type { ProvenCollection } from "./proofFile.ts";
import { findMistypedKey, findMixedForms, findUnknownName, type Selection, toEntryKey } from "./selection.ts";

/** A page ends with the entry that takes it to this size. */
const PAGE_BYTES = 1024 * 1024;

/** Rejects with a Failure, InvalidProof, or an error of the history or the sink. */
export async function writeCollectionProof(
  history: ChainHistory,
  selection: Selection,
  moment: Moment,
  sink: Sink,
  report: ReportProgress,
): Promise<ProvenCollection> {
  const { genesis } = history;
  if (genesis.application.name === "kv")
    throw new Failure("invalid", "the built-in application has no collections: prove a key with cairn kv get --verify");
  const height = await findHeight(history, moment);
  if (height === 0)
    throw new Failure("refused", "before block 1, the state is that of the genesis: name a later block or time");
  const proofs = {
    block: await history.proveBlock(height),
    ...(moment.time !== undefined && { next: await history.proveBlock(height + 1) }),
    producers: await history.listProducerChangeProofs(),
  };
  const blocks = await checkBlocks(proofs, genesis);
  const mismatch = findMomentMismatch(blocks, { ...moment, height });
  if (mismatch !== undefined) throw new Failure("refused", `${mismatch}; ask another node`);
  const described = await requireProvable(history, selection, blocks);
  const write = (line: object): Promise<void> => sink(Buffer.from(`${JSON.stringify(line)}\n`));
  let proven!: ProvenCollection;
  await history.withStateAfter(blocks.verdict.proven, async (state) => {
    const version = state.get(VERSION_KEY) && { versionTree: toBase64Url(state.tree.proveKeys([VERSION_KEY], state)) };
    const first = { format: COLLECTION_PROOF_FORMAT, selection, ...proofs, ...version };
    const head = await checkHead(first, genesis);
    const removal = findRemoval(head, described);
    if (removal !== undefined) throw new Failure("refused", removal);
    const mixture = findMixedForms(selection, state, height);
    if (mixture !== undefined) throw new Failure("refused", mixture);
    const mistake = findMistypedKey(selection, state);
    if (mistake !== undefined) throw new Failure("invalid", mistake);
    await write(first);
    let entries = 0;
    const neighbours: string[] = [];
    for (let { start } = head; start < head.end;) {
      const page = makePage(state, head, start);
      const checked = checkPage(page, head, start);
      state.trimTree?.();
      await write(page);
      start = checked.end;
      neighbours.push(...checked.neighbours);
      report(`proving: ${(entries += checked.entries.length)} entries`);
    }
    proven = { ...head, entries, neighbours };
  });
  return proven;
}

async function findHeight(history: ChainHistory, moment: Moment): Promise<number> {
  const { certifiedHeight } = history;
  const { height = certifiedHeight, time } = moment;
  if (height > certifiedHeight)
    throw new Failure(
      "refused",
      `block ${height} cannot be proven: the newest certified block here is ${certifiedHeight}`,
    );
  if (time === undefined) return height;
  const { time: began, continues } = toGenesis(history.genesis);
  if (time < began) {
    const remedy = continues
      ? `use a backup of chain ${continues.chainId}, which it continues. ` +
        `For a time after that chain's last block, prove that block with --height ${continues.height}`
      : "name a later time";
    throw new Failure("refused", `the chain began at ${formatUtcTime(began)}: ${remedy}`);
  }
  // No block has this time, so the lower bound that stands for a missing block cannot be taken for a match.
  const later = await findFirstBlockSince(time + 0.5, {
    newestHeight: certifiedHeight,
    gaps: [],
    readTime: (each) => history.readTime(each),
  });
  if (later.from <= certifiedHeight) return later.from - 1;
  throw new Failure(
    "refused",
    `no certified block here is later than ${formatUtcTime(time)}, so the state at that time is not settled. ` +
      "Try again when there is one, or leave out --time to prove the newest state",
  );
}

/** Refuses old rules and unknown names before a long replay. @returns the description of the block's application */
async function requireProvable(
  { genesis, code }: ChainHistory,
  selection: Selection,
  { sets, verdict }: ProvenBlocks,
): Promise<ApplicationDescription | undefined> {
  const { height } = verdict.proven;
  const { rules, application } = getProducerSetVersions(sets, toGenesis(genesis).versions);
  if (rules < TREE_RULES)
    throw new Failure(
      "refused",
      `block ${height} has version ${rules} of the rules: only blocks after an upgrade to version ${TREE_RULES} or later prove their state`,
    );
  await code.fetchCodeForBlock?.({ nextConfiguration: sets.current });
  const described = unwrapOrFail(resolveApplication(code.application, sets, toGenesis(genesis))).describe?.(
    application,
  );
  const unknown = findUnknownName(selection, described, height);
  if (unknown !== undefined) throw new Failure("invalid", unknown);
  return described;
}

function makePage(state: ProvableState, { selection: { collection, index }, end }: ProofHead, start: string): object {
  const keys: string[] = [];
  const entryValues: string[] = [];
  let bytes = 0;
  // The rows of an index are small, so the size of their entries ends the page.
  for (const row of index === undefined ? [] : state.range(start, end, PROVEN_ENTRIES_MAX)) {
    const key = toEntryKey(collection, row);
    const value = state.get(key) ?? EMPTY_BYTES;
    keys.push(key);
    entryValues.push(toBase64Url(value));
    if ((bytes += row.key.length + row.value.length + value.length) >= PAGE_BYTES) break;
  }
  const limits = { entries: keys.length || PROVEN_ENTRIES_MAX, bytes: PAGE_BYTES };
  const { range, tree } = readProvenRange(state, fromBinaryString(start), fromBinaryString(end), limits);
  return {
    start: toBase64Url(range.start),
    end: toBase64Url(range.end as Uint8Array),
    tree: toBase64Url(tree),
    values: range.entries.map(({ value }) => toBase64Url(value)),
    ...(index !== undefined && { entryTree: toBase64Url(state.tree.proveKeys(keys, state)), entryValues }),
  };
}
