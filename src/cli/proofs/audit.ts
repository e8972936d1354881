/** `cairn audit URL...` compares what several nodes prove. They show one history, or there is evidence of two. */
import {
  appendFileSync,
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
  renameSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fromBase64Url } from "../../../base/base64url.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { CairnClient, ClientError } from "../../client/index.ts";
import {
  type ForkEvidence,
  LightClient,
  LightError,
  type LightHead,
  type LightState,
  type NodeReport,
  type SyncReport,
  trustedGenesis,
} from "../../client/light/index.ts";
import { isObject } from "../../client/shape.ts";
import { GENESIS_MAX_BYTES, parseGenesis } from "../../directory/genesisFile.ts";
import { timeText } from "../../system/shownText.ts";
import { messageOf, whyNotWritten } from "../../system/systemError.ts";
import { writeWhole } from "../../system/wholeFile.ts";
import { answerOf } from "../client.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { durationMs, readJson } from "../input.ts";
import { colour, print, printError, printJson, shortId } from "../terminal.ts";

export interface AuditFlags {
  readonly genesis?: string;
  /** `head.json` from the directory of an earlier audit. */
  readonly from?: string;
  readonly token?: string;
  readonly dir: string;
  readonly interval: string;
  readonly once?: boolean;
  readonly json?: boolean;
}

/** Findings that an operator has to look into. */
const WRONG: ReadonlySet<NodeReport["verdict"]> = new Set(["lying", "wentBack", "forked"]);

export async function auditCommand(urls: readonly string[], flags: AuditFlags): Promise<ExitStatus> {
  const intervalMs = durationMs("--interval", flags.interval, { bare: "ms", minMs: 1, maxMs: 3_600_000 });
  const client = clientOf(urls[0] as string, flags);
  for (const url of urls) clientOf(url, flags);
  const genesis = await genesisOf(client, urls[0] as string, flags);
  const log = new AuditLog(flags.dir);
  const [light, older] = await start(genesis, urls, flags, log);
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
    const round = await syncOnce(light, log);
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
      return status === EXIT.ok && notKept !== undefined ? EXIT.unreachable : status;
    }
    await sleep(intervalMs, undefined, { signal: stop.signal }).catch(() => undefined);
    if (stop.signal.aborted) return EXIT.ok;
  }
}

/** A round of questions to all nodes; `nothing`: no node proved anything. `--json` prints it. */
type Round =
  | { readonly kind: "report"; readonly report: SyncReport }
  | {
      readonly kind: "nothing";
      readonly why: string;
      readonly nodes: LightError["details"]["nodes"];
      readonly reports: readonly NodeReport[];
    };

async function syncOnce(
  light: LightClient,
  log?: AuditLog,
): Promise<Round | { readonly kind: "forked"; readonly error: LightError }> {
  try {
    const report = await light.sync();
    log?.keep(report.head, light.state);
    return { kind: "report", report };
  } catch (error) {
    if (!(error instanceof LightError)) throw error;
    if (error.code === "FORKED") return { kind: "forked", error };
    const { nodes, reports = [] } = error.details;
    return { kind: "nothing", why: error.message, nodes, reports };
  }
}

function reportsOf(round: Round): readonly NodeReport[] {
  return round.kind === "report" ? round.report.nodes : round.reports;
}

/** A node that is down is not wrong. But if all are down, nothing was audited. */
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

function alarm({ message, details }: LightError, log: AuditLog, flags: AuditFlags): ExitStatus {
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
function clientOf(url: string, { token }: AuditFlags): CairnClient {
  try {
    return new CairnClient(url, { token });
  } catch (error) {
    throw error instanceof ClientError ? new CliError(EXIT.usage, error.message) : error;
  }
}

/** The genesis of the given file, or else the one that the first node serves. Throws CliError 3 if it is not valid. */
async function genesisOf(client: CairnClient, url: string, { genesis, json }: AuditFlags): Promise<unknown> {
  const value = genesis === undefined ? await answerOf(client.genesis()) : readJson(genesis, GENESIS_MAX_BYTES);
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
 * Starts from the higher of two heads, that of `--from` and the one kept in the directory. The second client has the lower
 * one: it syncs once, since the two may be of different histories.
 */
async function start(
  genesis: unknown,
  urls: readonly string[],
  { from, token, json }: AuditFlags,
  log: AuditLog,
): Promise<readonly [LightClient, LightClient | undefined]> {
  const before = existsSync(log.headFile) ? leaveEarlierChain(genesis, log) : undefined;
  if (before !== undefined && json !== true) print(before);
  const isKept = existsSync(log.headFile);
  const kept = await openLight(genesis, urls, token, isKept ? log.headFile : undefined);
  log.begin(kept.head);
  if (from === undefined) return [kept, undefined];
  const given = await openLight(genesis, urls, token, from);
  if (!isKept) return [given, undefined];
  const heightOf = ({ head }: LightClient): number => head?.height ?? 0;
  return heightOf(given) > heightOf(kept) ? [given, kept] : [kept, given];
}

/** @param file with the head that an earlier audit has proven */
async function openLight(
  genesis: unknown,
  urls: readonly string[],
  token: string | undefined,
  file: string | undefined,
): Promise<LightClient> {
  const state = file === undefined ? {} : { state: readJson(file) };
  try {
    return await LightClient.open(genesis, urls, { ...state, token });
  } catch (error) {
    if (!(error instanceof LightError)) throw error;
    throw new CliError(EXIT.no, error.code === "STATE_INVALID" ? `${file}: ${error.message}` : error.message);
  }
}

/**
 * Sets aside the head of an audit whose chain this one continues. Operators decide to continue a chain, and the new genesis
 * says so. But the new chain has to contain what was proven of the old one.
 * @returns what was done, in words; undefined if the audit was of this chain
 * @throws CliError 1 if the new chain begins below the proven head, or with another block
 */
function leaveEarlierChain(genesis: unknown, log: AuditLog): string | undefined {
  const parsed = parseGenesis(genesis);
  const { continues } = parsed.ok ? parsed.value : {};
  const kept = readJson(log.headFile);
  if (continues === undefined || !isObject(kept) || kept["chainId"] !== continues.chainId) return undefined;
  const { height, header } = kept as { readonly height: number; readonly header: string };
  const id = sha256Hex(fromBase64Url(header) ?? new Uint8Array(0));
  const begins = `this chain continues ${continues.chainId} from block ${continues.height}`;
  const isFork = height === continues.height && id !== continues.id;
  if (height <= continues.height && !isFork) {
    const file = log.setAside(continues.chainId);
    return `${begins}, which was audited up to block ${height}; that is kept in ${file}`;
  }
  const what = isFork
    ? `although a different block was proven at that height: ${id}`
    : `though block ${height} was proven`;
  const why = `${log.headFile}: ${begins}, ${what}. Ask its operators why`;
  throw new CliError(EXIT.no, `${why}. To audit it anyway, move that file away`);
}

/** Size at which the older half of the log of heads is deleted. */
const LOG_MAX_BYTES = 4 * 1024 * 1024;

/** The directory of an audit: the proof of the newest head, a log of heads, and evidence. */
class AuditLog {
  /** Proof of the newest head. */
  readonly headFile: string;
  /** Why the last write failed, such as a full disk. Each round tries again. */
  notKept: string | undefined;
  readonly #heads: string;
  readonly #dir: string;
  /** Id of the head in {@link headFile}. */
  #keptId: string | undefined;

  /** Makes the directory. Throws CliError 3. */
  constructor(dir: string) {
    this.#dir = dir;
    this.headFile = join(dir, "head.json");
    this.#heads = join(dir, "heads.jsonl");
    try {
      mkdirSync(dir, { recursive: true });
    } catch (error) {
      throw new CliError(EXIT.unreachable, `${dir} cannot be made: ${messageOf(error)}`);
    }
  }

  /** @param head that {@link headFile} proves */
  begin(head: LightHead | undefined): void {
    this.#keptId = head?.id;
  }

  /** Renames {@link headFile}, which is of another chain. @returns the new name. Throws the system's error */
  setAside(chainId: string): string {
    const file = join(this.#dir, `head-${chainId}.json`);
    renameSync(this.headFile, file);
    return file;
  }

  keep({ height, id, time }: LightHead, state: LightState | undefined): void {
    if (id === this.#keptId) return;
    this.#attempt(() => {
      this.#write("head.json", state);
      this.#append(`${JSON.stringify({ height, id, time, seen: Date.now() })}\n`);
      this.#keptId = id;
    });
  }

  /**
   * Writes evidence to a file, in place of earlier evidence: former producers can sign any number of histories.
   * @returns the file; undefined if it could not be written
   */
  keepEvidence(name: string, evidence: ForkEvidence | undefined): string | undefined {
    return this.#attempt(() => this.#write(name, evidence));
  }

  #attempt<T>(write: () => T): T | undefined {
    try {
      const written = write();
      this.notKept = undefined;
      return written;
    } catch (error) {
      this.notKept = whyNotWritten(this.#dir, error);
      return undefined;
    }
  }

  #write(name: string, value: unknown): string {
    const file = join(this.#dir, name);
    writeWhole(file, `${JSON.stringify(value, null, 1)}\n`);
    return file;
  }

  /** Appends a line. If a crash or a full disk has cut the last one, the new one still begins a line. */
  #append(line: string): void {
    const { size, isCut } = endOf(this.#heads);
    appendFileSync(this.#heads, isCut ? `\n${line}` : line);
    if (size + line.length <= LOG_MAX_BYTES) return;
    const lines = readFileSync(this.#heads, "utf8").split("\n");
    writeWhole(this.#heads, lines.slice(Math.floor(lines.length / 2)).join("\n"));
  }
}

function endOf(file: string): { readonly size: number; readonly isCut: boolean } {
  const descriptor = openSync(file, "a+");
  try {
    const { size } = fstatSync(descriptor);
    const last = Buffer.alloc(1);
    return { size, isCut: size > 0 && readSync(descriptor, last, 0, 1, size - 1) === 1 && last[0] !== 10 };
  } finally {
    closeSync(descriptor);
  }
}
