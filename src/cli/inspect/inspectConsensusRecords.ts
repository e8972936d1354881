/** Implements `cairn inspect WHERE certificates`, `votes` and `evidence`. */
import { TrustAnchor } from "../../client/light/trustAnchor.ts";
import { GENESIS_MAX_BYTES } from "../../directory/genesisFile.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { toVoteRecordJson } from "../../inspect/source/voteRecordJson.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";
import { readJson } from "../../system/textFile.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseTrustedGenesis } from "../proofs/audit.ts";
import { colourize, formatTable } from "../terminal.ts";
import {
  describeCutList,
  reportIncompleteOutput,
  type InspectFlags,
  type RangeFlags,
  resolveRangeFlags,
  outputResult,
} from "./inspectFlags.ts";
import { createNameLookup } from "./producerNames.ts";
import { formatVoteRecord } from "./voteRecord.ts";
import { type CheckedEvidence, checkEvidence, listCertificates } from "../../inspect/source/consensusRecords.ts";

export async function inspectCertificates(source: ChainSource, flags: RangeFlags): Promise<ExitStatus> {
  const range = await resolveRangeFlags(source, flags, "irreversible");
  const { to, limit } = range;
  const history = await source.getProducerHistory();
  const { certificates, next: from } = await listCertificates(source, history, range);
  const nameOf = createNameLookup(history);
  const listed = { from: to - limit + 1, to: certificates.length === limit ? from - 1 : to };
  const cut = describeCutList(range, listed, Math.max(1, await source.getFirstHeight()));
  outputResult(flags, { certificates, ...cut.fields }, () => {
    const rows = certificates.map(({ height, id, view, signers, headers, bytes }) => {
      return [
        String(height),
        shortenId(id),
        String(view),
        signers.map(nameOf).join(", "),
        String(headers),
        String(bytes),
      ];
    });
    return formatTable(["HEIGHT", "ID", "VIEW", "SIGNED BY", "HEADERS", "BYTES"], rows) + cut.text;
  });
  // Report an incomplete result only if no certificate was found: on a busy chain, the newest blocks briefly have none
  // yet.
  if (certificates.length > 0 || from > to || to === 0) return EXIT.ok;
  return reportIncompleteOutput(
    `no certificate of block ${Math.max(1, from)} or of a later one has arrived here yet; try again when the node has run with its peers`,
  );
}

export async function inspectVotes(source: ChainSource, flags: InspectFlags): Promise<ExitStatus> {
  const vote = source.directory?.readVoteRecord();
  if (vote === undefined)
    throw new Failure("invalid", "inspect votes: a node does not serve its vote record; give its directory");
  const { producers } = await source.getProducerHistory();
  const names = new Map(producers.map(({ key, name }) => [key, name]));
  outputResult(flags, toVoteRecordJson(vote), () => formatVoteRecord(vote, names));
  return vote.verdict === "ok" ? EXIT.ok : EXIT.no;
}

/** Prints the evidence against Byzantine producers. Verifies each item locally instead of trusting the node. */
export async function inspectEvidence(source: ChainSource, flags: InspectFlags): Promise<ExitStatus> {
  const { genesis: file } = flags;
  const value = file === undefined ? await source.getGenesisJson() : readJson(file, GENESIS_MAX_BYTES);
  const { producers } = await source.getProducerHistory();
  const trust = new TrustAnchor(parseTrustedGenesis(value, file ?? "its genesis"));
  const { checked, engine } = await checkEvidence(source, trust);
  const evidence = checked.filter(({ fault }) => fault === undefined).map(({ piece }) => piece);
  const invalid = checked
    .filter(({ fault }) => fault !== undefined)
    .map(({ piece: { producer, kind }, fault }) => ({ producer, kind, fault }));
  // Include the proofs of producer changes, so that the saved output can be verified without a node.
  const saved = { evidence, invalid, ...(trust.proofs.length > 0 && { producers: trust.proofs }) };
  outputResult(flags, saved, () => formatEvidence(checked, engine, producers));
  return invalid.length === 0 ? EXIT.ok : EXIT.no;
}

function formatEvidence(
  checked: readonly CheckedEvidence[],
  engine: string,
  producers: readonly { readonly key: string; readonly name: string }[],
): string {
  if (engine !== "bft")
    return `none: under ${toPrintable(engine)} producers are trusted not to be Byzantine, so no evidence is collected`;
  if (checked.length === 0) return "none: no producer was seen to contradict itself";
  const names = new Map(producers.map(({ key, name }) => [key, name]));
  const rows = checked.map(({ piece: { producer, kind, view, height, first, second }, fault }) => [
    `${toPrintable(names.get(producer) ?? "")} ${shortenId(producer)}`.trim(),
    toPrintable(kind),
    String(view),
    String(height),
    fault === undefined
      ? [first, second].map((each) => `${each.what} ${each.view}/${each.height} ${shortenId(each.id)}`).join(" and ")
      : "",
    fault === undefined ? "yes" : colourize("red", `no: ${toPrintable(fault)}`),
  ]);
  return formatTable(["PRODUCER", "KIND", "VIEW", "HEIGHT", "SIGNED", "VERIFIED"], rows);
}
