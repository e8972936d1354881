/** Checks the proof of a collection (docs/design/proofs.md), one line at a time. Every check throws InvalidProof. */
import { fromBase64Url } from "../../../base/base64url.ts";
import { equalBytes, fromBinaryString, toBinaryString, utf8 } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";
import { isObject } from "../../../base/jsonGuards.ts";
import type { ApplicationDescription } from "../../../chain/execution/application.ts";
import { getProducerSetVersions, type ProducerSets } from "../../../chain/producers/producerSets.ts";
import {
  type DecodedStateProof,
  decodeStateProofTree,
  getProvenRange,
  type ProofEntry,
} from "../../../chain/state/tree/stateProofTree.ts";
import { createUnknownFieldError, InvalidProof, ProofReader } from "../../../consensus/proofs/proofReader.ts";
import { buildTrustAnchor, checkBlockProof, type ProvenBlock } from "../../../consensus/proofs/proofs.ts";
import { PROVEN_ENTRIES_MAX } from "../../../consensus/proofs/stateProof.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import type { Entry } from "../../client/columns.ts";
import { toReadableEntry } from "../../client/light/readableState.ts";
import { checkSaved, type SavedVerdict } from "../../client/light/savedProof.ts";
import { TrustAnchor } from "../../client/light/trustAnchor.ts";
import { trustedGenesis } from "../../client/light/trustedGenesis.ts";
import { type GenesisFile, toGenesis } from "../../directory/genesisFile.ts";
import { formatUtcTime } from "../../system/displayText.ts";
import {
  type Bounds,
  computeBounds,
  type Selection,
  SELECTION_FILTERS,
  type StateRow,
  toEntryKey,
} from "./selection.ts";

export const COLLECTION_PROOF_FORMAT = "cairn-collection-proof-1";

type BlockVerdict = Extract<SavedVerdict, { readonly kind: "block" }>;

/** The block whose state a proof shows. */
export interface ProvenBlocks {
  readonly verdict: BlockVerdict;
  /** The child of that block. The state was in force until its time. */
  readonly next: ProvenBlock | undefined;
  /** The producer set whose versions and code have executed the block. */
  readonly sets: Pick<ProducerSets, "current">;
}

/** The verified statement of a proof's first line. It holds only if all pages follow. */
export interface ProofHead extends ProvenBlocks, Bounds {
  readonly selection: Selection;
  readonly applicationVersion: number;
  /** True unless the proof shows that the migration to that version had ended. */
  readonly migrating: boolean;
}

/** @param known the changes of the producers that the reader has from another source */
export async function checkBlocks(
  { block, next, producers }: Readonly<Record<string, unknown>>,
  genesis: GenesisFile,
  known: unknown = [],
): Promise<ProvenBlocks> {
  const check = async (field: string, proof: unknown): Promise<BlockVerdict> => {
    const verdict = await checkSaved({ proof, producers }, genesis.value, known);
    if (verdict.kind === "block") return verdict;
    if (verdict.kind !== "nothing") throw new InvalidProof(field, "is no proof of a block");
    throw new InvalidProof(field, `is not proven: ${verdict.why}`, verdict.code as InvalidProof["code"]);
  };
  const verdict = await check("block", block);
  const { id, header } = verdict.proven;
  const child = next === undefined ? undefined : (await check("next", next)).proven;
  if (child !== undefined && child.header.parent !== id) throw new InvalidProof("next", "is not the block's child");
  const trust = new TrustAnchor(trustedGenesis(genesis.value));
  await trust.addProofs(producers);
  if (!checkBlockProof(block, buildTrustAnchor(trust.genesis, trust.changes)).ok)
    throw new InvalidProof("producers", "lacks changes that the block needs");
  const begun = trust.changes.filter(({ height }) => height < header.height).map((change) => change.next);
  // The old versions stay in force while the joint set decides.
  if (begun.at(-1)?.hash !== header.configuration) begun.pop();
  return { verdict, next: child, sets: { current: begun.at(-1) ?? toGenesis(genesis).configuration } };
}

/** The state after a block or at a time. Without either, it is the newest certified state. */
export interface Moment {
  readonly height: number | undefined;
  readonly time: number | undefined;
}

/** Says why proven blocks do not show the state at a moment; undefined if they do. */
export function findMomentMismatch({ verdict, next }: ProvenBlocks, { height, time }: Moment): string | undefined {
  const { header } = verdict.proven;
  const shown = `the proof is of block ${header.height} of ${formatUtcTime(header.time)}`;
  if (height !== undefined && height !== header.height) return `${shown}, not of block ${height}`;
  if (time === undefined || (header.time <= time && next !== undefined && time < next.header.time)) return undefined;
  return `${shown}, and does not show that this was the last block at ${formatUtcTime(time)}`;
}

export async function checkHead(line: unknown, genesis: GenesisFile, known?: unknown): Promise<ProofHead> {
  const fields = isObject(line) ? line : {};
  const { format } = fields;
  if (format !== COLLECTION_PROOF_FORMAT)
    throw typeof format === "string" && format.startsWith("cairn-collection-proof-")
      ? createUnknownFieldError("format")
      : new InvalidProof("format", `is not ${COLLECTION_PROOF_FORMAT}; cairn tx verify checks other proofs`);
  const head = new ProofReader(line, "", ["format", "selection", "producers", "block"], ["next", "versionTree"]);
  const blocks = await checkBlocks(fields, genesis, known);
  if (genesis.application.name === "kv") throw new InvalidProof("selection", "is of a chain without collections");
  const collection = new ProofReader(fields["selection"], "selection.", ["collection"], SELECTION_FILTERS).readText(
    "collection",
  );
  const selection: Selection = { ...(fields["selection"] as object), collection };
  const bounds = computeBounds(selection);
  if (!bounds.ok) throw new InvalidProof("selection", `is invalid: ${bounds.error}`);
  const { application: applicationVersion } = getProducerSetVersions(blocks.sets, toGenesis(genesis).versions);
  const shown = "versionTree" in fields ? readTree(head, "versionTree", blocks).entries : [];
  const migrated = sha256(utf8(String(applicationVersion)));
  const migrating =
    applicationVersion > 1 &&
    !shown.some((entry) => entry?.key === VERSION_KEY && equalBytes(entry.valueHash, migrated));
  if (migrating && selection.index !== undefined)
    throw new InvalidProof(
      "selection.index",
      `may be incomplete during the migration to version ${applicationVersion}: prove the whole collection, or another block`,
    );
  return { ...blocks, ...bounds.value, selection, applicationVersion, migrating };
}

/** Explains that an upgrade has removed the collection, so that a proof of its emptiness would mislead. */
export function findRemoval(head: ProofHead, described: ApplicationDescription | undefined): string | undefined {
  const { collection } = head.selection;
  if (head.migrating || described?.removed?.includes(collection) !== true) return undefined;
  return `an upgrade has removed ${collection} by block ${head.verdict.proven.height}: name an earlier block, or the collection that took its place`;
}

interface ProvenPage {
  readonly entries: Entry[];
  readonly end: string;
  /** The state keys just before and after the whole selection, if this page shows them. */
  readonly neighbours: readonly string[];
}

/** Checks the page that has to begin at `start`. */
export function checkPage(line: unknown, head: ProofHead, start: string): ProvenPage {
  const { collection, index } = head.selection;
  const ofIndex = index === undefined ? [] : ["entryTree", "entryValues"];
  const page = new ProofReader(line, "", ["start", "end", "tree", "values", ...ofIndex]);
  if (toBinaryString(page.readBytes("start")) !== start)
    throw new InvalidProof("start", "does not continue the range: a page is missing, repeated or out of order");
  const end = toBinaryString(page.readBytes("end"));
  if (end <= start || end > head.end) throw new InvalidProof("end", "is outside the range");
  const tree = readTree(page, "tree", head);
  const range = getProvenRange(tree, start, end);
  if (range === undefined) throw new InvalidProof("tree", "may leave out entries of the range");
  let rows = readValues(page, "values", range);
  if (index !== undefined) {
    const shown = new Map(readTree(page, "entryTree", head).entries.map((entry) => [entry?.key, entry]));
    rows = readValues(
      page,
      "entryValues",
      rows.map((row) => shown.get(toEntryKey(collection, row))),
    );
  }
  const entries = rows.map((row): Entry => {
    const { key, value } = toReadableEntry({ key: fromBinaryString(row.key), value: row.value }, undefined);
    return { key, value };
  });
  const keys = tree.entries.flatMap((entry) => entry?.key ?? []);
  const before = start === head.start ? keys.findLast((key) => key < start) : undefined;
  const after = end === head.end ? keys.find((key) => key >= end) : undefined;
  return { entries, end, neighbours: [before, after].filter((key) => key !== undefined) };
}

function readTree(reader: ProofReader, field: string, { verdict }: ProvenBlocks): DecodedStateProof {
  const tree = decodeStateProofTree(reader.readBytes(field));
  if (tree?.stateHash === verdict.proven.header.stateHash) return tree;
  throw new InvalidProof(field, "does not lead to the state hash of the block");
}

function readValues(page: ProofReader, field: string, expected: readonly (ProofEntry | undefined)[]): StateRow[] {
  const values = page.readList(field, PROVEN_ENTRIES_MAX);
  if (values.length !== expected.length)
    throw new InvalidProof(field, `has ${values.length} entries, but the chain had ${expected.length}`);
  return values.map((text, at) => {
    const [entry, value] = [expected[at], typeof text === "string" ? fromBase64Url(text) : undefined];
    if (entry && value && equalBytes(entry.valueHash, sha256(value))) return { key: entry.key, value };
    throw new InvalidProof(`${field}[${at}]`, "is not the value that the chain had");
  });
}
