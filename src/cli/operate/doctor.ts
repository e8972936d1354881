/**
 * `cairn doctor DIR`: looks for what would keep a node from starting or from working, and says what to do. It opens
 * connections only to addresses of the node's own settings and of its chain's producers.
 */
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { open, statfs } from "node:fs/promises";
import { connect, createServer, Server } from "node:net";
import { join } from "node:path";
import type { ProducerEntry } from "../../../chain/producers/producerChange.ts";
import { termsOf } from "../../../chain/producers/terms.ts";
import { parseAddress } from "../../../net/link/address.ts";
import type { Config } from "../../directory/config.ts";
import { type NodeDirectory, readNodeDirectory } from "../../directory/directory.ts";
import { LOOPBACK } from "../../directory/settings.ts";
import { CertificateError, readCertificate, validityOf } from "../../http/certificate.ts";
import { CONNECTIONS_MAX } from "../../directory/limits.ts";
import { knownVersions } from "../../../chain/versions.ts";
import { installedCodeOf } from "../../directory/findApplication.ts";
import { ownStatus, type TriedLinks, tryLinks } from "../setup/doctorNetwork.ts";
import type { Problem } from "../../api/node.ts";
import { ChainDirectory } from "../../inspect/chainDirectory.ts";
import { accessOf } from "../../node/health/access.ts";
import { accessProblems, certificateProblems, diskProblems, refusalProblems } from "../../node/health/health.ts";
import { acquireLock } from "../../storage/lock.ts";
import { StorageError } from "../../storage/types.ts";
import { printable } from "../../system/shownText.ts";
import { messageOf, systemCode } from "../../system/systemError.ts";
import { settingSources } from "../setup/config.ts";
import { cannotListen, EXIT, type ExitStatus } from "../error.ts";
import type { SettingOptions } from "../flags.ts";
import { filesNeeded, openFilesLimit } from "../setup/openFiles.ts";
import { fields, printResult, timeText } from "../terminal.ts";
import { applicationUnder } from "../../../chain/execution/code.ts";
import { type ProducerSets, singleSet } from "../../../chain/producers/producerSets.ts";
import { toGenesis } from "../../directory/genesisFile.ts";

/** The result of a check. A `critical` one keeps the node from starting or from its work. */
export interface Finding {
  readonly check: string;
  readonly severity: "ok" | Problem["severity"];
  readonly message: string;
  /** The next step for the operator. Absent if there is none, or if the message names it. */
  readonly action?: string;
}

/** Writes by which the disk is measured. */
const WRITES = 20;
const WRITE_BYTES = 4096;
const CONNECT_MS = 3_000;
/** Characters by which this command recognizes itself. */
const GREETING_LENGTH = 32;
/** Most addresses of other nodes that are tried. */
const PEERS_TRIED = 30;
/** A clock that is behind the newest block by more than this is wrong, ms. */
const CLOCK_BEHIND_MS = 60_000;
/** Programs that keep the clock right, as /proc names them: at most 15 characters. */
const TIME_SERVICES = new Set(["chronyd", "ntpd", "ntpd-rs", "openntpd", "systemd-timesyn", "timemaster", "phc2sys"]);

export async function doctorCommand(
  dir: string,
  flags: SettingOptions & { readonly json?: boolean },
): Promise<ExitStatus> {
  const findings: Finding[] = [];
  for await (const finding of findingsOf(dir, flags)) findings.push(finding);
  const isWrong = findings.some(({ severity }) => severity === "critical");
  printResult(flags, { ok: !isWrong, findings }, () => findingsText(findings));
  return isWrong ? EXIT.no : EXIT.ok;
}

function findingsText(findings: readonly Finding[]): string {
  const checks = Math.max(...findings.map(({ check }) => check.length));
  return fields(
    findings.flatMap(({ check, severity, message, action }) => [
      [severity, `${check.padEnd(checks)}  ${printable(message)}`] as const,
      ...(action === undefined ? [] : [["", `${" ".repeat(checks)}  ${printable(action)}`] as const]),
    ]),
  );
}

/** Everything that is found, check by check. */
export async function* findingsOf(dir: string, flags: SettingOptions): AsyncGenerator<Finding> {
  yield nodeVersion(process.versions.node);
  const sources = settingSources(flags);
  const read = readNodeDirectory(dir, sources);
  if (!read.ok) {
    for (const message of read.error.messages) yield { check: "directory", severity: "critical", message };
    if (statSync(dir, { throwIfNoEntry: false })?.isDirectory()) yield* disk(dir);
    return;
  }
  const { config, loaded, key } = read.value;
  for (const message of loaded.warnings) yield { check: "settings", severity: "warning", message };
  const holder = holderOf(dir);
  if (holder !== undefined) yield holder;
  const isRunning = holder?.severity === "notice";
  if (isRunning) yield* ofRunningNode(read.value);
  const chain = chainOf(read.value);
  if (chain.finding !== undefined) yield chain.finding;
  const { producers, time, hasRecord } = chain;
  const own = producers.find((each) => each.key === key.publicKey);
  if (own !== undefined && !hasRecord) yield LOST_RECORD;
  const contradictions = [...contradictionsOf(config, producers.length)];
  if (contradictions.length > 0) yield* contradictions;
  else yield { check: "settings", severity: "ok", message: `${loaded.file} is consistent` };
  const isPrivate = termsOf(chain.sets?.current ?? {}, read.value.genesis.terms).private;
  // A running node has told these problems itself.
  if (!isRunning) for (const each of accessProblems(accessOf(config, isPrivate))) yield findingOf("access", each);
  yield openFiles(config);
  yield* certificate(config);
  yield* clock(time);
  yield* disk(dir);
  yield* ownAddresses(config, own, isRunning);
  const first = toGenesis(read.value.genesis);
  const installed = installedCodeOf(read.value.genesis.application.name, config.applicationModule, dir);
  const application = applicationUnder(installed.application, chain.sets ?? singleSet(first.configuration), first);
  if (!application.ok) yield { check: "application", severity: "critical", message: application.error };
  const others = producers.filter((each) => each !== own).map(({ address }) => address);
  yield* otherNodes(config, others, async (addresses) =>
    holder === undefined && application.ok
      ? tryLinks(read.value, knownVersions(application.value), producers, addresses)
      : undefined,
  );
}

/** Passes on every problem that the running node tells, so that this command is never more optimistic than its status. */
async function* ofRunningNode(directory: NodeDirectory): AsyncGenerator<Finding> {
  const status = await ownStatus(directory);
  if (typeof status === "string") {
    const { host, port } = directory.config.http;
    const message = `the node is running, but does not report its status at ${host}:${port}: ${status}`;
    const action = "Read its log. If it was started with flags such as --http, give this command the same flags.";
    yield { check: "status", severity: "critical", message, action };
    return;
  }
  const { problems = [], health } = status;
  for (const problem of problems) yield findingOf("status", problem);
  if (health?.state === "healthy") yield { check: "status", severity: "ok", message: health.text };
}

const LOST_RECORD: Finding = {
  check: "vote record",
  severity: "warning",
  message: "the vote record is lost or damaged, so this producer will follow without voting",
  action: 'See "A lost vote record" in producers.md: cairn producers confirm-lost-record --help.',
};

export function nodeVersion(version: string): Finding {
  const message = `Node.js ${version}`;
  // Releases with an odd number are supported for half a year.
  if (Number.parseInt(version) % 2 === 0) return { check: "node", severity: "ok", message };
  const action = "Use Node.js 24: odd-numbered releases soon stop getting security fixes.";
  return { check: "node", severity: "warning", message, action };
}

/** Does another process use the directory? Undefined: nobody does, and it can be written. */
function holderOf(dir: string): Finding | undefined {
  try {
    acquireLock(dir).release();
    return undefined;
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    if (error.code !== "LOCKED") return { check: "directory", severity: "critical", message: error.message };
    return { check: "directory", severity: "notice", message: "the node is running, so its port is not tested" };
  }
}

interface ChainFacts {
  /** Present producers; those of the genesis if the databases cannot be read. */
  readonly producers: readonly ProducerEntry[];
  /** Time of the newest irreversible block, ms. */
  readonly time: number;
  /** Whether the node knows what it has promised as a producer. */
  readonly hasRecord: boolean;
  /** Producer sets that decide about the next block; absent if the databases cannot be read. */
  readonly sets?: ProducerSets;
}

function chainOf({ dir, genesis }: NodeDirectory): ChainFacts & { readonly finding?: Finding } {
  let chain: ChainDirectory | undefined;
  try {
    chain = ChainDirectory.open(dir);
    const newest = chain.block("irreversible");
    const time = typeof newest === "object" ? newest.block.header.time : 0;
    return {
      producers: chain.producers(),
      sets: chain.nextSets(),
      time,
      hasRecord: chain.voteRecord().verdict === "ok",
    };
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    const finding = { check: "databases", severity: "critical", message: error.message } as const;
    return { producers: genesis.producers, time: 0, hasRecord: true, finding };
  } finally {
    chain?.close();
  }
}

/** Settings that are valid one by one, and not together. */
export function* contradictionsOf(config: Config, producers: number): Generator<Finding> {
  const { p2p, http, keepBlocks, snapshotEveryMs } = config;
  const found = (severity: Problem["severity"], message: string, action: string): Finding => ({
    check: "settings",
    severity,
    message,
    action,
  });
  if (keepBlocks !== undefined && snapshotEveryMs === undefined)
    yield found(
      "warning",
      "storage.keepBlocks has no effect while storage.snapshotSeconds is 0",
      "Enable snapshots, or keep all blocks: storage.keepBlocks = 0.",
    );
  const listen = placeOf(p2p.listen);
  const isSamePlace =
    listen.host === http.host || [listen.host, http.host].some((host) => /^(0\.0\.0\.0|::)$/.test(host));
  if (listen.port !== 0 && listen.port === http.port && isSamePlace)
    yield found(
      "critical",
      `p2p.listen and http.listen both use port ${http.port}`,
      "Choose another port for one of them.",
    );
  if (p2p.maxPeers < producers)
    yield found(
      "warning",
      `p2p.maxPeers is ${p2p.maxPeers}, and the chain has ${producers} producers`,
      `Set p2p.maxPeers to ${producers + p2p.outboundPeers} or more.`,
    );
  if (!LOOPBACK.test(http.host) && http.tls === undefined)
    yield found(
      "notice",
      `http.listen is ${http.host}, without TLS: tokens cross the network unencrypted`,
      "Set http.certificate, or listen on 127.0.0.1 behind a TLS proxy.",
    );
}

function openFiles({ p2p }: Config): Finding {
  const [limit, needed] = [openFilesLimit(), filesNeeded(p2p.maxPeers)];
  const message = `this process may open ${limit === Number.POSITIVE_INFINITY ? "any number of" : limit} files`;
  if (limit >= needed + CONNECTIONS_MAX) return { check: "open files", severity: "ok", message };
  const action = `Raise the limit to ${needed + CONNECTIONS_MAX} with ulimit -n or LimitNOFILE=.`;
  return { check: "open files", severity: limit < needed ? "critical" : "warning", message, action };
}

async function* certificate({ http }: Config): AsyncGenerator<Finding> {
  if (http.tls === undefined) return;
  try {
    const validity = validityOf((await readCertificate(http.tls)).cert);
    const problems = [...certificateProblems(validity, Date.now())];
    for (const problem of problems) yield findingOf("certificate", problem);
    const message = `${http.tls.certificate} is valid until ${timeText(validity.validTo)}`;
    if (problems.length === 0) yield { check: "certificate", severity: "ok", message };
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    yield { check: "certificate", severity: "critical", message: error.message };
  }
}

function findingOf(check: string, { severity, message, action }: Problem): Finding {
  return { check, severity, message, action };
}

function* clock(blockTime: number): Generator<Finding> {
  const now = Date.now();
  const action = "Set the clock, and check that NTP is running (chrony, ntpd).";
  if (blockTime > now + CLOCK_BEHIND_MS) {
    const message = `the clock shows ${timeText(now)}, and the newest block has the time ${timeText(blockTime)}`;
    yield { check: "clock", severity: "critical", message, action };
  } else if (hasTimeService() === false) {
    const message = `the clock shows ${timeText(now)}, and no NTP service was found`;
    yield {
      check: "clock",
      severity: "notice",
      message,
      action: "In a container this is fine if the host runs NTP.",
    };
  } else yield { check: "clock", severity: "ok", message: timeText(now) };
}

/** Undefined where the system does not tell. */
function hasTimeService(): boolean | undefined {
  try {
    return readdirSync("/proc")
      .filter((name) => /^\d+$/.test(name))
      .some((pid) => TIME_SERVICES.has(nameOfProcess(pid)));
  } catch {
    return undefined;
  }
}

function nameOfProcess(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/comm`, "utf8").trim();
  } catch {
    return ""; // it has ended
  }
}

async function* disk(dir: string): AsyncGenerator<Finding> {
  try {
    const { bavail, blocks, bsize } = await statfs(dir);
    const space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    const diskMs = await slowestWrite(join(dir, `doctor-${process.pid}.tmp`));
    const problems = [...diskProblems(space, diskMs)];
    for (const problem of problems) yield findingOf("disk", problem);
    const message = `${(space.freeBytes / 1e9).toFixed(1)} GB are free; a write takes up to ${diskMs} ms`;
    if (problems.length === 0) yield { check: "disk", severity: "ok", message };
  } catch (error) {
    const message = `${dir} cannot be written: ${messageOf(error)}`;
    yield {
      check: "disk",
      severity: "critical",
      message,
      action: "Free some space, or check the directory's permissions.",
    };
  }
}

/** Duration of the slowest of some writes with an fsync, in whole ms. */
async function slowestWrite(file: string): Promise<number> {
  const handle = await open(file, "wx", 0o600);
  try {
    let slowest = 0;
    for (let i = 0; i < WRITES; i++) {
      const began = performance.now();
      await handle.write(randomBytes(WRITE_BYTES));
      await handle.datasync();
      slowest = Math.max(slowest, performance.now() - began);
    }
    return Math.ceil(slowest);
  } finally {
    await handle.close();
    rmSync(file, { force: true });
  }
}

interface Place {
  readonly host: string;
  readonly port: number;
}

/** Host and port of an address that was checked. */
function placeOf(address: string): Place {
  const [, , host = "", , port] = parseAddress(address).text.split("/");
  return { host, port: Number(port) };
}

/** Listens as the node would, and connects to the addresses at which others expect it. */
async function* ownAddresses(
  { p2p, http }: Config,
  own: ProducerEntry | undefined,
  isRunning: boolean,
): AsyncGenerator<Finding> {
  const greeting = randomBytes(GREETING_LENGTH / 2).toString("hex");
  const servers: Server[] = [];
  try {
    if (!isRunning) {
      const places = [
        ["p2p.listen", "--listen", placeOf(p2p.listen)],
        ["http.listen", "--http", http],
      ] as const;
      for (const [setting, flag, place] of places) {
        const server = await listenAt(place, greeting);
        if (server instanceof Server) servers.push(server);
        else {
          const where = `${setting} ${place.host}:${place.port}`;
          const { message } = cannotListen(where, flag, systemCode(server), messageOf(server));
          yield { check: "address", severity: "critical", message };
        }
      }
      if (servers.length < places.length) return;
    }
    const expected = new Set([...(own === undefined || own.address === "" ? [] : [own.address]), ...p2p.announce]);
    for (const address of expected) yield await ownAddress(address, p2p.listen, isRunning ? undefined : greeting);
  } finally {
    for (const server of servers) server.close();
  }
}

/** @param greeting what this command answers there; undefined: the node itself runs */
async function ownAddress(address: string, listen: string, greeting: string | undefined): Promise<Finding> {
  const answer = await greetingAt(placeOf(address), greeting !== undefined);
  if (answer.ok && (greeting === undefined || answer.text === greeting))
    return { check: "address", severity: "ok", message: `${address} leads to this node` };
  const why = answer.ok ? "something else answers" : answer.why;
  return {
    check: "address",
    severity: "warning",
    message: `others expect this node at ${address}, which does not lead here: ${why}`,
    action:
      `Compare it with p2p.listen (${listen}), firewall and port forwarding. Some routers forward only ` +
      "connections from outside: then test from another machine.",
  };
}

/** Resolves with the server, or with the error because of which there is none. */
function listenAt({ host, port }: Place, greeting: string): Promise<Server | Error> {
  return new Promise((resolve) => {
    const server = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.end(greeting);
    });
    server.once("error", resolve);
    server.listen({ host, port }, () => resolve(server));
  });
}

type Answer = { readonly ok: true; readonly text: string } | { readonly ok: false; readonly why: string };

/** Connects to a place. @param reads whether to wait for what is sent there */
function greetingAt({ host, port }: Place, reads: boolean): Promise<Answer> {
  return new Promise((resolve) => {
    let text = "";
    const socket = connect({ host, port });
    const end = (answer: Answer): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(answer);
    };
    const timer = setTimeout(() => end({ ok: false, why: `no answer within ${CONNECT_MS / 1000} s` }), CONNECT_MS);
    socket.once("error", (error) => end({ ok: false, why: systemCode(error) ?? messageOf(error) }));
    socket.once("connect", () => !reads && end({ ok: true, text }));
    socket.on("data", (data) => (text += data.toString("latin1")).length >= GREETING_LENGTH && end({ ok: true, text }));
    socket.once("end", () => end({ ok: true, text }));
  });
}

/** Tries the addresses that the node would dial. @param refusalsAt makes handshakes with the addresses that answer */
async function* otherNodes(
  { p2p }: Config,
  producers: readonly string[],
  refusalsAt: (addresses: readonly string[]) => Promise<TriedLinks | undefined>,
): AsyncGenerator<Finding> {
  const addresses = [...new Set([...producers, ...p2p.peers])]
    .filter((address) => address !== "")
    .slice(0, PEERS_TRIED);
  if (addresses.length === 0) return;
  const answers = await Promise.all(addresses.map((address) => greetingAt(placeOf(address), false)));
  const answering = addresses.filter((_, i) => answers[i]?.ok);
  const tried = answering.length === 0 ? undefined : await refusalsAt(answering);
  const failed = addresses.flatMap((address, i) => {
    const answer = answers[i] as Answer;
    const why = answer.ok ? tried?.failed.get(address) : answer.why;
    return why === undefined ? [] : [`${address} (${why})`];
  });
  for (const problem of refusalProblems(tried?.refused ?? [], failed.length === addresses.length))
    yield findingOf("links", problem);
  const message = `${addresses.length - failed.length} of ${addresses.length} other nodes can be reached`;
  if (failed.length === 0) yield { check: "other nodes", severity: "ok", message };
  else
    yield {
      check: "other nodes",
      severity: failed.length === addresses.length ? "warning" : "notice",
      message: `${message}, but not ${failed.join(", ")}`,
      action: "Start them, or check the addresses and the firewall.",
    };
}
