/** `cairn audit URL...` verifies the proofs of several nodes, and saves evidence if their histories fork. */
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { AuditLog } from "../../audit/auditLog.ts";
import { compareWithPredecessorChain } from "../../audit/predecessorChain.ts";
import { getNodeReports, type AuditRound, runAuditRound, ALARMING_FINDINGS } from "../../audit/auditRound.ts";
import { CairnClient, ClientError, type ClientOptions } from "../../client/index.ts";
import { LightClient, LightError, type NodeReport, trustedGenesis } from "../../client/light/index.ts";
import { normalizeBaseUrl } from "../../client/request/nodePool.ts";
import type { OnStale } from "../../client/request/staleResponses.ts";
import { GENESIS_MAX_BYTES } from "../../directory/genesisFile.ts";
import { shortenId, formatUtcTime } from "../../system/displayText.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { STATE_PROOF_BYTES } from "../../client/request/responseLimits.ts";
import { readJson } from "../../system/textFile.ts";
import { resolveTokens } from "../client.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseDurationFlag } from "../input.ts";
import { isNodeCutOffFromChain } from "../staleNodes.ts";
import { colourize, print, printError, printJson } from "../terminal.ts";
import { requireTrustAnchor } from "../trustFlags.ts";
import type { Flags } from "./commands.ts";

export async function auditCommand(urls: readonly string[], flags: Flags["audit"]): Promise<ExitStatus> {
  const intervalMs = parseDurationFlag("--interval", flags.interval, { bare: "ms", minMs: 1, maxMs: 3_600_000 });
  for (const url of urls) requireValidUrl(url);
  requireTrustAnchor(flags);
  // Audited nodes are untrusted, so CAIRN_TOKEN is never sent to them.
  const token = resolveTokens({ url: urls, token: flags.token ?? [] });
  const client = new CairnClient(urls[0] as string, { token });
  const genesis = await loadGenesis(client, urls[0] as string, flags);
  const log = openAuditLog(flags.dir);
  /** The errors of nodes that reported in this polling round that their data may be out of date, by URL. */
  const stale = new Map<string | undefined, ClientError>();
  const onStale: OnStale = (error) => void stale.set(error.details.url, error);
  const [light, older] = await openLightClients(genesis, urls, { ...flags, token, onStale }, log);
  const what = `chain ${light.genesis.chainId} on ${urls.length} nodes, trusting that ${light.trust}`;
  if (!flags.json) print(`auditing ${what}; the log is in ${flags.dir}`);
  const stop = new AbortController();
  const end = (): void => stop.abort();
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, end);
  if (older !== undefined) {
    const round = await runAuditRound(older);
    if (round.kind === "forked") return reportFork(round.error, log, flags);
  }
  let { engine } = light;
  let printed = "";
  let notKept: string | undefined;
  for (;;) {
    stale.clear();
    const round = markStaleNodes(await runAuditRound(light, log), stale);
    if (round.kind === "forked") return reportFork(round.error, log, flags);
    const text = formatAuditRound(round) + saveFormerProducersEvidence(round, log);
    if (light.engine !== engine && !flags.json)
      print(`the chain changed its engine from ${engine} to ${light.engine}: trusting that ${light.trust}`);
    ({ engine } = light);
    if (flags.json) printJson({ ...round, engine });
    else if (text !== printed) print(text);
    printed = text;
    if (log.notKept !== notKept)
      printError(log.notKept === undefined ? "the log can be written again" : `not kept: ${log.notKept}`);
    notKept = log.notKept;
    if (flags.once) {
      const status = computeExitStatus(round);
      const errors = getNodeReports(round).flatMap(({ url, height }) =>
        height === undefined ? [] : [stale.get(normalizeBaseUrl(url))],
      );
      if (status === EXIT.ok && errors.every((error) => error !== undefined && isNodeCutOffFromChain(error)))
        throw new Failure("refused", `the audit is not current: ${errors[0]?.message}`);
      return status === EXIT.ok && notKept !== undefined ? EXIT.unreachable : status;
    }
    await sleep(intervalMs, undefined, { signal: stop.signal }).catch(() => undefined);
    if (stop.signal.aborted) return EXIT.ok;
  }
}

/**
 * Adds a warning for nodes that reported that their data may be out of date. A proof alone cannot show that a block is
 * the newest.
 */
function markStaleNodes<R extends Awaited<ReturnType<typeof runAuditRound>>>(
  round: R,
  stale: ReadonlyMap<string | undefined, ClientError>,
): R {
  if (round.kind !== "report") return round;
  const nodes = round.report.nodes.map((node) => {
    const reason = node.verdict === "current" ? stale.get(normalizeBaseUrl(node.url))?.details.nodeCode : undefined;
    return reason === undefined ? node : { ...node, why: `it may lack the newest blocks: ${reason}` };
  });
  return { ...round, report: { ...round.report, nodes } };
}

function openAuditLog(dir: string): AuditLog {
  try {
    return new AuditLog(dir);
  } catch (error) {
    throw new Failure("unavailable", `${dir} cannot be made: ${getErrorMessage(error)}`);
  }
}

/** Computes the exit status of an audit round. Unreachable nodes are tolerated, as long as one node proves its head. */
function computeExitStatus(round: AuditRound): ExitStatus {
  const nodes = getNodeReports(round);
  if (nodes.some(({ verdict }) => ALARMING_FINDINGS.has(verdict))) return EXIT.no;
  if (round.kind === "report") return EXIT.ok;
  return nodes.every(({ verdict }) => verdict === "unreachable") ? EXIT.unreachable : EXIT.no;
}

function formatAuditRound(round: AuditRound): string {
  if (round.kind === "nothing") {
    const each = Object.entries(round.nodes ?? {}).map(([url, reason]) => `${url} ${reason}`);
    return `${colourize("red", "nothing proven")}: ${round.why}: ${each.join("; ")}`;
  }
  const { head, nodes } = round.report;
  const text = ({ url, verdict, height, why }: NodeReport): string => {
    const at = height === undefined ? "" : ` at ${height}`;
    const shown = ALARMING_FINDINGS.has(verdict) ? colourize("red", verdict) : verdict;
    return `${url} ${shown}${at}${why === undefined || verdict === "behind" ? "" : ` (${why})`}`;
  };
  return `${head.height}  ${shortenId(head.id)}  ${formatUtcTime(head.time)}  ${nodes.map(text).join("; ")}`;
}

/**
 * Saves evidence that former producers signed a conflicting history. This raises no alarm, because the proofs of the
 * producer changes determine which history is valid.
 */
function saveFormerProducersEvidence(round: AuditRound, log: AuditLog): string {
  const evidence = getNodeReports(round).find((node) => node.evidence !== undefined)?.evidence;
  const file = evidence && log.saveEvidence("former-producers.json", evidence);
  return file === undefined ? "" : `\nevidence: ${file}; anybody can check it with cairn audit verify`;
}

function reportFork({ message, details }: LightError, log: AuditLog, flags: Flags["audit"]): ExitStatus {
  const { evidence, nodes } = details;
  const file = log.saveEvidence(`fork-${evidence?.first.height ?? 0}.json`, evidence);
  // Print the evidence if its file cannot be written, so that it is not lost.
  if (flags.json) printJson({ kind: "forked", message, evidence: file ?? evidence, nodes });
  else {
    printError(`${colourize("red", "ALARM")}: ${message}`);
    if (file === undefined) printJson(evidence);
    const where = file ?? `above, keep it: ${log.notKept}`;
    printError(`evidence: ${where}; anybody can check it: cairn audit verify ${file ?? "FILE"} --genesis genesis.json`);
  }
  return EXIT.no;
}

/** Throws a Failure (exit status 2) for an invalid URL. */
function requireValidUrl(url: string): void {
  try {
    normalizeBaseUrl(url);
  } catch (error) {
    throw error instanceof ClientError ? new Failure("invalid", error.message) : error;
  }
}

/**
 * Loads the genesis from `--genesis`, or else from the first node. Throws a Failure (exit status 3) if it is invalid.
 */
async function loadGenesis(client: CairnClient, url: string, { genesis, json }: Flags["audit"]): Promise<unknown> {
  const value = genesis === undefined ? await client.genesis() : readJson(genesis, GENESIS_MAX_BYTES);
  parseTrustedGenesis(value, genesis ?? url);
  if (genesis === undefined && json !== true)
    print(`using the genesis that ${url} serves: compare the chain id below, or give --genesis FILE`);
  return value;
}

/**
 * Parses a genesis, and throws a Failure if it is invalid.
 * @param source the file or URL to cite in the error message
 */
export function parseTrustedGenesis(value: unknown, source: string): ReturnType<typeof trustedGenesis> {
  try {
    return trustedGenesis(value);
  } catch (error) {
    throw error instanceof LightError ? new Failure("unavailable", `${source}: ${error.message}`) : error;
  }
}

/**
 * Opens a light client at the higher of two verified blocks: the one in `--from`, and the one that the last audit
 * saved. Also returns a client at the lower block, to be synced once to detect a fork between the two.
 */
async function openLightClients(
  genesis: unknown,
  urls: readonly string[],
  { from, json, ...how }: Pick<Flags["audit"], "from" | "json"> & ClientOptions,
  log: AuditLog,
): Promise<readonly [LightClient, LightClient | undefined]> {
  const before = existsSync(log.headFile) ? archivePredecessorChainHead(genesis, log) : undefined;
  if (before !== undefined && json !== true) print(before);
  const isKept = existsSync(log.headFile);
  const kept = await openLightClient(genesis, urls, how, isKept ? log.headFile : undefined);
  log.markHeadSaved(kept.head);
  if (from === undefined) return [kept, undefined];
  const given = await openLightClient(genesis, urls, how, from);
  if (!isKept) return [given, undefined];
  const getHeadHeight = ({ head }: LightClient): number => head?.height ?? 0;
  return getHeadHeight(given) > getHeadHeight(kept) ? [given, kept] : [kept, given];
}

/**
 * Opens a light client, resuming from `file` if given.
 * @param file path of the saved proof of an earlier audit's head
 */
async function openLightClient(
  genesis: unknown,
  urls: readonly string[],
  { token, onStale }: ClientOptions,
  file: string | undefined,
): Promise<LightClient> {
  const state = file === undefined ? {} : { state: readJson(file, STATE_PROOF_BYTES) };
  try {
    return await LightClient.open(genesis, urls, { ...state, token, onStale, requireDescent: true });
  } catch (error) {
    if (!(error instanceof LightError)) throw error;
    throw new Failure("refused", error.code === "STATE_INVALID" ? `${file}: ${error.message}` : error.message);
  }
}

/**
 * Archives the last audit's head proof if it belongs to the earlier chain that this recovered chain continues.
 * @returns a message for the user; undefined if the last audit was of this chain
 * @throws Failure (exit status 1) if the new chain begins below the audited head, or with a different block
 */
function archivePredecessorChainHead(genesis: unknown, log: AuditLog): string | undefined {
  const earlier = compareWithPredecessorChain(genesis, readJson(log.headFile, STATE_PROOF_BYTES));
  if (earlier === undefined) return undefined;
  const { continues, height, id, verdict } = earlier;
  const begins = `this chain continues ${continues.chainId} from block ${continues.height}`;
  if (verdict === "contained") {
    const file = log.archiveHeadFile(continues.chainId);
    return `${begins}, which was audited up to block ${height}; that is kept in ${file}`;
  }
  const what =
    verdict === "forked"
      ? `although a different block was proven at that height: ${id}`
      : `though block ${height} was proven`;
  const why = `${log.headFile}: ${begins}, ${what}. Ask its operators why`;
  throw new Failure("refused", `${why}. To audit it anyway, move that file away`);
}
