/** Implements `cairn inspect WHERE certificates`, `votes` and `evidence`. */
import type { ProducerEvidence } from "../../../consensus/proofs/producerEvidence.ts";
import { ClientError } from "../../client/index.ts";
import { checkProducerEvidence } from "../../client/light/index.ts";
import { TrustAnchor } from "../../client/light/trustAnchor.ts";
import { GENESIS_MAX_BYTES } from "../../directory/genesisFile.ts";
import { type CertificateContent, decodeCertificateContent } from "../../http/history/producerHistory.ts";
import { SourceError } from "../../inspect/source/error.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { toVoteRecordJson } from "../../inspect/source/voteRecordJson.ts";
import { toPrintable, shortenId } from "../../system/displayText.ts";
import { readJson } from "../../system/textFile.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { parseTrustedGenesis } from "../proofs/audit.ts";
import { colourize, formatTable } from "../terminal.ts";
import { reportIncompleteOutput } from "./missingBlockErrors.ts";
import { type InspectFlags, type RangeFlags, resolveRangeFlags, outputResult } from "./inspectFlags.ts";
import { createNameLookup } from "./producerNames.ts";
import { formatVoteRecord } from "./voteRecord.ts";

export async function inspectCertificates(source: ChainSource, flags: RangeFlags): Promise<ExitStatus> {
  const { to, limit, ...range } = await resolveRangeFlags(source, flags, "irreversible");
  const history = await source.getProducerHistory();
  let from = range.from ?? Math.min(to, Math.max(await source.getFirstHeight(), to - limit + 1));
  const certificates: CertificateContent[] = [];
  const gaps = await source.listMissingRanges();
  while (certificates.length < limit && from <= to) {
    const bytes = await source.findCertificate(Math.max(1, from));
    if (bytes === undefined) break;
    const shown = decodeCertificateContent(bytes, history);
    if (shown === undefined || shown.height < from)
      throw new CliError(EXIT.no, `the certificate for height ${from} is damaged`);
    // The next certificate may be beyond a range of blocks that the node lacks. Resume at that range, so that it is
    // not silently skipped.
    const skipped = gaps.find((gap) => from < gap.from && gap.from < shown.height);
    if (skipped === undefined && shown.height <= to) certificates.push(shown);
    from = skipped?.from ?? shown.height + 1;
  }
  const nameOf = createNameLookup(history);
  outputResult(flags, { certificates }, () => {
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
    const isCut = certificates.length === limit && from <= to;
    const rest = isCut ? `\n\nthere may be more: raise --limit, or continue with --from ${from}` : "";
    return formatTable(["HEIGHT", "ID", "VIEW", "SIGNED BY", "HEADERS", "BYTES"], rows) + rest;
  });
  // Report an incomplete result only if no certificate was found: on a busy chain, the newest blocks briefly have none
  // yet.
  if (certificates.length > 0 || from > to || to === 0) return EXIT.ok;
  return reportIncompleteOutput(
    `no certificate of block ${Math.max(1, from)} or of a later one has arrived here yet; try again when the node has run with its peers`,
  );
}

export async function inspectVotes(source: ChainSource, flags: InspectFlags): Promise<ExitStatus> {
  const vote = source.readVoteRecord();
  if (vote === undefined)
    throw new CliError(EXIT.usage, "inspect votes: a node does not serve its vote record; give its directory");
  const { producers } = await source.getProducerHistory();
  const names = new Map(producers.map(({ key, name }) => [key, name]));
  outputResult(flags, toVoteRecordJson(vote), () => formatVoteRecord(vote, names));
  return vote.verdict === "ok" ? EXIT.ok : EXIT.no;
}

/** Evidence of a producer's misbehaviour. `fault` says why the evidence is invalid, and is undefined if it is valid. */
interface CheckedEvidence {
  readonly piece: ProducerEvidence;
  readonly fault: string | undefined;
}

/** Prints the evidence against Byzantine producers. Verifies each item locally instead of trusting the node. */
export async function inspectEvidence(source: ChainSource, flags: InspectFlags): Promise<ExitStatus> {
  const { genesis: file } = flags;
  const value = file === undefined ? await source.getGenesisJson() : readJson(file, GENESIS_MAX_BYTES);
  const { engine, engines = [] } = await source.getSummary();
  const { producers } = await source.getProducerHistory();
  const trust = new TrustAnchor(parseTrustedGenesis(value, file ?? "its genesis"));
  const evidenceFound = await source.listEvidence();
  const changes =
    evidenceFound.length === 0 ? [] : await source.listProducerChangeProofs().catch(ignoreChangeProofFailure);
  // Invalid proofs of producer changes are ignored here, because evidence that depends on them fails below.
  await trust.addProofs(changes);
  // Verify the evidence under BFT rules if the chain has ever run BFT, even if it now runs another engine.
  const ever = [engine, ...engines.map((each) => each.engine), ...trust.changes.map(({ next }) => next.engine)];
  const genesis = ever.includes("bft") ? { ...trust.genesis, engine: "bft" as const } : trust.genesis;
  const isProducer = source.wasProducer && ((key: string) => source.wasProducer?.(key) === true);
  const checked: CheckedEvidence[] = [];
  for (const each of evidenceFound) {
    const verdict = await checkProducerEvidence(each, genesis, isProducer);
    checked.push({ piece: each, fault: verdict.ok ? undefined : verdict.why });
  }
  const evidence = checked.filter(({ fault }) => fault === undefined).map(({ piece }) => piece);
  const invalid = checked
    .filter(({ fault }) => fault !== undefined)
    .map(({ piece: { producer, kind }, fault }) => ({ producer, kind, fault }));
  // Include the proofs of producer changes, so that the saved output can be verified without a node.
  const saved = { evidence, invalid, ...(trust.proofs.length > 0 && { producers: trust.proofs }) };
  outputResult(flags, saved, () => formatEvidence(checked, genesis.engine, producers));
  return invalid.length === 0 ? EXIT.ok : EXIT.no;
}

/**
 * Ignores a failure to prove producer changes, because evidence against the initial producers can still be verified.
 */
function ignoreChangeProofFailure(error: unknown): [] {
  if (error instanceof SourceError || error instanceof ClientError) return [];
  throw error;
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
