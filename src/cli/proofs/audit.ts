/** `cairn audit URL...` verifies the proofs of several nodes, and saves evidence if their histories fork. */
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { AuditLog } from "../../audit/auditLog.ts";
import { earlierChainOf } from "../../audit/earlierChain.ts";
import { reportsOf, type Round, syncOnce, WRONG } from "../../audit/round.ts";
import { CairnClient, ClientError, type ClientOptions } from "../../client/index.ts";
import { LightClient, LightError, type NodeReport, trustedGenesis } from "../../client/light/index.ts";
import { baseUrl } from "../../client/request/nodes.ts";
import type { OnStale } from "../../client/request/stale.ts";
import { GENESIS_MAX_BYTES } from "../../directory/genesisFile.ts";
import { shortId, timeText } from "../../system/shownText.ts";
import { messageOf } from "../../system/systemError.ts";
import { STATE_PROOF_BYTES } from "../../client/request/answerLimits.ts";
import { readJson } from "../../system/textFile.ts";
import { resolveTokens } from "../client.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { durationMs } from "../input.ts";
import { isCutOff } from "../staleNodes.ts";
import { colour, print, printError, printJson } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export async function auditCommand(urls: readonly string[], flags: Flags["audit"]): Promise<ExitStatus> {
  const intervalMs = durationMs("--interval", flags.interval, { bare: "ms", minMs: 1, maxMs: 3_600_000 });
  for (const url of urls) requireUrl(url);
  // The nodes of an audit are not trusted, so they never get CAIRN_TOKEN.
  const token = resolveTokens({ url: urls, token: flags.token ?? [] });
  const client = new CairnClient(urls[0] as string, { token });
  const genesis = await genesisOf(client, urls[0] as string, flags);
  const log = openLog(flags.dir);
  /** Nodes that have called themselves stale in this round, by URL. */
  const stale = new Map<string | undefined, ClientError>();
  const onStale: OnStale = (error) => void stale.set(error.details.url, error);
  const [light, older] = await start(genesis, urls, { ...flags, token, onStale }, log);
  const what = `chain ${light.genesis.chainId} on ${urls.length} nodes, trusting that ${light.trust}`;
  if (!flags.json) print(`auditing ${what}; the log is in ${flags.dir}`);
  const stop = new AbortController();
  const end = (): void => stop.abort();
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, end);
  if (older !== undefined) {
    const round = await syncOnce(older);
    if (round.kind === "forked") return alarm(round.error, log, flags);
  }
  let { engine } = light;
  let printed = "";
  let notKept: string | undefined;
  for (;;) {
    stale.clear();
    const round = withStale(await syncOnce(light, log), stale);
    if (round.kind === "forked") return alarm(round.error, log, flags);
    const text = roundText(round) + formerProducersText(round, log);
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
      const status = statusOf(round);
      const errors = reportsOf(round).flatMap(({ url, height }) =>
        height === undefined ? [] : [stale.get(baseUrl(url))],
      );
      if (status === EXIT.ok && errors.every((error) => error !== undefined && isCutOff(error)))
        throw new CliError(EXIT.no, `the audit is not current: ${errors[0]?.message}`);
      return status === EXIT.ok && notKept !== undefined ? EXIT.unreachable : status;
    }
    await sleep(intervalMs, undefined, { signal: stop.signal }).catch(() => undefined);
    if (stop.signal.aborted) return EXIT.ok;
  }
}

/** Marks the nodes that have reported themselves stale, since no proof shows that a block is the newest. */
function withStale<R extends Awaited<ReturnType<typeof syncOnce>>>(
  round: R,
  stale: ReadonlyMap<string | undefined, ClientError>,
): R {
  if (round.kind !== "report") return round;
  const nodes = round.report.nodes.map((node) => {
    const reason = node.verdict === "current" ? stale.get(baseUrl(node.url))?.details.nodeCode : undefined;
    return reason === undefined ? node : { ...node, why: `it may lack the newest blocks: ${reason}` };
  });
  return { ...round, report: { ...round.report, nodes } };
}

function openLog(dir: string): AuditLog {
  try {
    return new AuditLog(dir);
  } catch (error) {
    throw new CliError(EXIT.unreachable, `${dir} cannot be made: ${messageOf(error)}`);
  }
}

/** Computes the exit status of an audit round. Unreachable nodes are tolerated, as long as one node proves its head. */
function statusOf(round: Round): ExitStatus {
  const nodes = reportsOf(round);
  if (nodes.some(({ verdict }) => WRONG.has(verdict))) return EXIT.no;
  if (round.kind === "report") return EXIT.ok;
  return nodes.every(({ verdict }) => verdict === "unreachable") ? EXIT.unreachable : EXIT.no;
}

function roundText(round: Round): string {
  if (round.kind === "nothing") {
    const each = Object.entries(round.nodes ?? {}).map(([url, reason]) => `${url} ${reason}`);
    return `${colour("red", "nothing proven")}: ${round.why}: ${each.join("; ")}`;
  }
  const { head, nodes } = round.report;
  const text = ({ url, verdict, height, why }: NodeReport): string => {
    const at = height === undefined ? "" : ` at ${height}`;
    const shown = WRONG.has(verdict) ? colour("red", verdict) : verdict;
    return `${url} ${shown}${at}${why === undefined || verdict === "behind" ? "" : ` (${why})`}`;
  };
  return `${head.height}  ${shortId(head.id)}  ${timeText(head.time)}  ${nodes.map(text).join("; ")}`;
}

/**
 * Keeps evidence against former producers who signed another history. That raises no alarm, since the changes of the
 * producers tell which history counts.
 */
function formerProducersText(round: Round, log: AuditLog): string {
  const evidence = reportsOf(round).find((node) => node.evidence !== undefined)?.evidence;
  const file = evidence && log.keepEvidence("former-producers.json", evidence);
  return file === undefined ? "" : `\nevidence: ${file}; anybody can check it with cairn audit verify`;
}

function alarm({ message, details }: LightError, log: AuditLog, flags: Flags["audit"]): ExitStatus {
  const { evidence, nodes } = details;
  const file = log.keepEvidence(`fork-${evidence?.first.height ?? 0}.json`, evidence);
  // Evidence that cannot be written is printed, so that it is not lost.
  if (flags.json) printJson({ kind: "forked", message, evidence: file ?? evidence, nodes });
  else {
    printError(`${colour("red", "ALARM")}: ${message}`);
    if (file === undefined) printJson(evidence);
    const where = file ?? `above, keep it: ${log.notKept}`;
    printError(`evidence: ${where}; anybody can check it: cairn audit verify ${file ?? "FILE"} --genesis genesis.json`);
  }
  return EXIT.no;
}

/** Throws CliError 2 for a wrong URL. */
function requireUrl(url: string): void {
  try {
    baseUrl(url);
  } catch (error) {
    throw error instanceof ClientError ? new CliError(EXIT.usage, error.message) : error;
  }
}

/** The genesis of the given file, or else the one that the first node serves. Throws CliError 3 if it is not valid. */
async function genesisOf(client: CairnClient, url: string, { genesis, json }: Flags["audit"]): Promise<unknown> {
  const value = genesis === undefined ? await client.genesis() : readJson(genesis, GENESIS_MAX_BYTES);
  trusted(value, genesis ?? url);
  if (genesis === undefined && json !== true)
    print(`using the genesis that ${url} serves: compare the chain id below, or give --genesis FILE`);
  return value;
}

/** @param source file or URL, for the error */
export function trusted(value: unknown, source: string): ReturnType<typeof trustedGenesis> {
  try {
    return trustedGenesis(value);
  } catch (error) {
    throw error instanceof LightError ? new CliError(EXIT.unreachable, `${source}: ${error.message}`) : error;
  }
}

/**
 * Opens a light client at the higher of two heads: that of `--from`, and that of the last audit. A second client starts
 * at the lower head and syncs once, to detect a fork between the two.
 */
async function start(
  genesis: unknown,
  urls: readonly string[],
  { from, json, ...how }: Pick<Flags["audit"], "from" | "json"> & ClientOptions,
  log: AuditLog,
): Promise<readonly [LightClient, LightClient | undefined]> {
  const before = existsSync(log.headFile) ? leaveEarlierChain(genesis, log) : undefined;
  if (before !== undefined && json !== true) print(before);
  const isKept = existsSync(log.headFile);
  const kept = await openLight(genesis, urls, how, isKept ? log.headFile : undefined);
  log.begin(kept.head);
  if (from === undefined) return [kept, undefined];
  const given = await openLight(genesis, urls, how, from);
  if (!isKept) return [given, undefined];
  const heightOf = ({ head }: LightClient): number => head?.height ?? 0;
  return heightOf(given) > heightOf(kept) ? [given, kept] : [kept, given];
}

/** @param file the path of the head that an earlier audit has proven */
async function openLight(
  genesis: unknown,
  urls: readonly string[],
  { token, onStale }: ClientOptions,
  file: string | undefined,
): Promise<LightClient> {
  const state = file === undefined ? {} : { state: readJson(file, STATE_PROOF_BYTES) };
  try {
    return await LightClient.open(genesis, urls, { ...state, token, onStale });
  } catch (error) {
    if (!(error instanceof LightError)) throw error;
    throw new CliError(EXIT.no, error.code === "STATE_INVALID" ? `${file}: ${error.message}` : error.message);
  }
}

/**
 * Archives the saved head if it belongs to the chain from which this chain was recovered.
 * @returns a message for the user; undefined if the audit was of this chain
 * @throws CliError 1 if the new chain begins below the proven head, or with another block
 */
function leaveEarlierChain(genesis: unknown, log: AuditLog): string | undefined {
  const earlier = earlierChainOf(genesis, readJson(log.headFile, STATE_PROOF_BYTES));
  if (earlier === undefined) return undefined;
  const { continues, height, id, verdict } = earlier;
  const begins = `this chain continues ${continues.chainId} from block ${continues.height}`;
  if (verdict === "contained") {
    const file = log.setAside(continues.chainId);
    return `${begins}, which was audited up to block ${height}; that is kept in ${file}`;
  }
  const what =
    verdict === "forked"
      ? `although a different block was proven at that height: ${id}`
      : `though block ${height} was proven`;
  const why = `${log.headFile}: ${begins}, ${what}. Ask its operators why`;
  throw new CliError(EXIT.no, `${why}. To audit it anyway, move that file away`);
}
