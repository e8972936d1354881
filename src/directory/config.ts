/**
 * Loads a node's settings. Precedence: flags, environment (CAIRN_*), `config.toml`, defaults. The source of each value
 * is recorded. An unknown name is an error that suggests the most similar setting.
 */
import { dirname, join, resolve } from "node:path";
import { parse as parseToml, TomlError } from "smol-toml";
import { err, ok, type Result } from "../../base/result.ts";
import { isObject } from "../../base/jsonGuards.ts";
import { CONSENSUS_DEFAULTS, type ConsensusSettings } from "../../consensus/constants.ts";
import type { TrustedRef } from "../../consensus/sync/context.ts";
import type { LogFormat, LogLevel } from "../system/logging.ts";
import { getErrorMessage, getSystemErrorCode, describeReadError } from "../system/systemError.ts";
import { findNearestName } from "./nearestName.ts";
import { formatNodeSubdirectoryHint } from "./nestedNodeHint.ts";
import { readText } from "../system/textFile.ts";
import {
  BLOCK_REF,
  toEnvironmentName,
  parseHostPort,
  type Setting,
  findSetting,
  SETTINGS,
  type SettingName,
  type SettingValue,
  parseToken,
  type Token,
  formatTomlValue,
} from "./settings.ts";
import { toValueIssue } from "./zodIssue.ts";

export const CONFIG_FILE = "config.toml";

export interface Config {
  readonly name: string;
  /** Memory from which the sizes of caches follow, MiB. Default: 512. */
  readonly memoryMegabytes?: number;
  /** File or package of the application, relative to the node's directory; absent for a built-in application. */
  readonly applicationModule?: string;
  /** A block that the operator trusts; the node refuses a chain that lacks it. */
  readonly trustedBlock?: TrustedRef;
  /**
   * Number of irreversible blocks that the node retains. If this and `keepDays` are both unset, no blocks are pruned.
   */
  readonly keepBlocks?: number;
  /** Number of days for which the node retains blocks, measured by block timestamps. */
  readonly keepDays?: number;
  /** Interval between snapshots, measured in block time; absent if snapshots are disabled. */
  readonly snapshotEveryMs?: number;
  /** Whether each transaction is executed twice, to detect and log nondeterministic results. */
  readonly executesTwice?: boolean;
  readonly p2p: {
    /** `HOST:PORT` or a multiaddr. */
    readonly listen: string;
    readonly peers: readonly string[];
    readonly maxPeers: number;
    readonly outboundPeers: number;
    /** Addresses advertised to peers; if empty, the listen address is advertised. */
    readonly announce: readonly string[];
    /** HTTP proxy for outbound links, and the hosts that are dialed without it. */
    readonly proxy?: { readonly url: string; readonly direct: readonly string[] };
  };
  readonly http: {
    readonly host: string;
    readonly port: number;
    /** Bearer token with all rights. */
    readonly token: string | undefined;
    readonly tokens: readonly Token[];
    /** File with more tokens, which the server reads. */
    readonly tokensFile: string | undefined;
    /** File to which the server writes the local token of each start. */
    readonly localTokenFile: string;
    readonly readWithoutToken: boolean;
    /** Public host names of the node. */
    readonly names: readonly string[];
    /** Origins whose web pages may call the node. */
    readonly origins: readonly string[];
    /** PEM files; undefined: HTTP without TLS. */
    readonly tls: { readonly certificate: string; readonly key: string } | undefined;
    /** Percentage of the connections, requests and streams that one client IP address may use. */
    readonly clientPercent: number;
    readonly liveQueries: number;
    readonly readyWithinBlocks: number;
  };
  readonly log: { readonly level: LogLevel; readonly format: LogFormat };
  /** Organisations whose private documents the node stores, and their quota; if absent, it stores none. */
  readonly documents?: { readonly organisations: readonly string[]; readonly quotaBytes: number };
  readonly index: { readonly enabled: boolean };
  readonly consensus: ConsensusSettings;
  /** Maximum size of a transaction that the node accepts. */
  readonly transactionBytes: number;
}

export type SettingSource =
  | { readonly kind: "flag"; readonly flag: string }
  | { readonly kind: "environment"; readonly variable: string }
  | { readonly kind: "file"; readonly file: string }
  | { readonly kind: "default" };

export interface ResolvedSetting {
  readonly setting: Setting;
  readonly value: SettingValue;
  readonly source: SettingSource;
}

export interface LoadedConfig {
  readonly config: Config;
  readonly file: string;
  /** All settings, in the order of {@link SETTINGS}. */
  readonly settings: readonly ResolvedSetting[];
  /** Non-fatal warnings for the operator. */
  readonly warnings: readonly string[];
}

export interface ConfigError {
  readonly code: "CONFIG_UNREADABLE" | "CONFIG_NOT_TOML" | "CONFIG_INVALID";
  /** One message per problem, with the setting's name and source. */
  readonly problems: readonly string[];
}

/** A setting's value from the command line, with the name of its flag for error messages. */
export interface FlagValue {
  readonly flag: string;
  readonly value: SettingValue;
}

export interface ConfigSources {
  readonly environment?: Readonly<Record<string, string | undefined>>;
  readonly flags?: Partial<Record<SettingName, FlagValue>>;
}

/** CAIRN_* variables that the CLI uses. They are not node settings, so they are skipped. */
const NON_SETTING_VARIABLES = new Set([
  "CAIRN_URL",
  "CAIRN_TOKEN",
  "CAIRN_TOKEN_FILE",
  "CAIRN_KEY",
  "CAIRN_SIGNER",
  "CAIRN_PASSPHRASE_FILE",
]);

/** Reads `DIR/config.toml`, which must exist, and overrides it with environment variables and flags. */
export function loadConfig(dir: string, sources: ConfigSources = {}): Result<LoadedConfig, ConfigError> {
  const file = join(dir, CONFIG_FILE);
  let text: string;
  try {
    text = readText(file);
  } catch (error) {
    const isMissing = getSystemErrorCode(error) === "ENOENT";
    const hint = isMissing
      ? (formatNodeSubdirectoryHint(dir) ?? `; create a node's directory with: cairn init ${dir}`)
      : "";
    return err({ code: "CONFIG_UNREADABLE", problems: [`${describeReadError(file, error)}${hint}`] });
  }
  const loaded = resolveConfig(text, file, sources);
  if (!loaded.ok || text.trim() !== "") return loaded;
  // Warn about an empty file, because a full disk or a crash may have erased the node's settings.
  const warning = `${file} is empty, so all settings have their defaults; restore the file if it had settings`;
  return ok({ ...loaded.value, warnings: [warning, ...loaded.value.warnings] });
}

/** Like {@link loadConfig}, but takes the file's text instead of reading it. */
export function resolveConfig(text: string, file: string, sources: ConfigSources): Result<LoadedConfig, ConfigError> {
  let fileValues: ReadonlyMap<string, unknown>;
  try {
    fileValues = flattenTable(parseToml(text));
  } catch (error) {
    return err({ code: "CONFIG_NOT_TOML", problems: [`${file}: is not TOML: ${describeTomlError(error)}`] });
  }
  const problems = [...fileValues.keys()].flatMap((name) =>
    findSetting(name) ? [] : [describeUnknownSetting(name, file)],
  );
  const environment = readEnvironment(sources.environment ?? {});
  problems.push(...environment.problems);
  const settings: ResolvedSetting[] = [];
  for (const setting of SETTINGS) {
    const resolved = resolveSetting(setting, file, fileValues, environment.values, sources.flags ?? {});
    if (resolved.ok) settings.push(resolved.value);
    else problems.push(resolved.error);
  }
  if (problems.length > 0) return err({ code: "CONFIG_INVALID", problems });
  const values = new Map(settings.map(({ setting, value }) => [setting.name as SettingName, value]));
  const config = buildConfig(values, dirname(file));
  const contradictions = [...listUnpairedTlsSettings(values), ...listConflictingSettings(config)];
  if (contradictions.length > 0) return err({ code: "CONFIG_INVALID", problems: contradictions });
  return ok({ config, file, settings, warnings: environment.warnings });
}

/** Formats a TOML error without the source lines that the parser quotes, because they may contain secret tokens. */
export function describeTomlError(error: unknown): string {
  const [reason = ""] = getErrorMessage(error).split("\n");
  return error instanceof TomlError ? `line ${error.line}, column ${error.column}: ${reason}` : reason;
}

/**
 * Sets values in the text of a `config.toml`, and keeps its other lines. Throws an Error that names a setting whose line
 * cannot be replaced.
 */
export function withSettings(text: string, chosen: Partial<Record<SettingName, SettingValue>>): string {
  let result = text;
  for (const [setting, value] of Object.entries(chosen)) {
    const has = (toml: string): boolean => {
      try {
        return JSON.stringify(flattenTable(parseToml(toml)).get(setting)) === JSON.stringify(value);
      } catch {
        // An edit can break the TOML, if the old value had several lines or the section uses another syntax.
        return false;
      }
    };
    if (has(result)) continue;
    const [section, name] = setting.split(".");
    const lines = result.split("\n");
    if (!lines.some((line) => line.trim() === `[${section}]`)) lines.push(`[${section}]`, "");
    const head = lines.findIndex((line) => line.trim() === `[${section}]`);
    const next = lines.findIndex((line, index) => index > head && line.startsWith("["));
    const own = lines.slice(head + 1, next < 0 ? undefined : next).map((line) => line.split("=")[0]?.trim());
    const at = own.includes(name) ? own.indexOf(name) : own.indexOf(`# ${name}`);
    lines.splice(head + 1 + Math.max(0, at), at < 0 ? 0 : 1, `${name} = ${formatTomlValue(value)}`);
    result = lines.join("\n");
    if (!has(result)) throw new Error(`${setting} cannot be changed here; delete its lines from the file first`);
  }
  return result;
}

export function describeSettingSource(source: SettingSource): string {
  switch (source.kind) {
    case "flag":
      return `flag ${source.flag}`;
    case "environment":
      return `environment ${source.variable}`;
    case "file":
      return source.file;
    case "default":
      return "default";
  }
}

/**
 * Flattens a TOML table into a map by `section.name`. Unexpected tables yield names that are later rejected as unknown.
 */
function flattenTable(table: Readonly<Record<string, unknown>>, prefix = ""): Map<string, unknown> {
  const found = new Map<string, unknown>();
  for (const [key, value] of Object.entries(table)) {
    const name = `${prefix}${key}`;
    const isTable = isObject(value) && !(value instanceof Date);
    const inner = isTable && !findSetting(name) ? flattenTable(value, `${name}.`) : undefined;
    // Accept an empty known section, because the config template has such sections. Any other empty table is reported
    // as an unknown setting.
    if (inner === undefined || (inner.size === 0 && !isSection(name))) found.set(name, value);
    else for (const [innerName, innerValue] of inner) found.set(innerName, innerValue);
  }
  return found;
}

const SECTIONS = new Set<string>(SETTINGS.map(({ name }) => name.slice(0, name.indexOf("."))));

function isSection(name: string): boolean {
  return SECTIONS.has(name);
}

export function describeUnknownSetting(name: string, where: string): string {
  return `${where}: there is no setting ${JSON.stringify(name)}${formatSuggestion(findNearestSetting(name))}`;
}

/** The setting that was probably meant: the same name in another section, or the most similar one. */
function findNearestSetting(name: string): string | undefined {
  const last = name.slice(name.lastIndexOf(".") + 1).toLowerCase();
  const names = SETTINGS.map((setting) => setting.name);
  const sameName = names.filter((known) => known.slice(known.indexOf(".") + 1).toLowerCase() === last);
  if (sameName.length === 1) return sameName[0];
  return findNearestName(name, sameName.length > 0 ? sameName : [...names, ...SECTIONS]) ?? sameName[0];
}

function formatSuggestion(name: string | undefined): string {
  return name === undefined ? "" : `; did you mean ${JSON.stringify(name)}?`;
}

interface EnvironmentValues {
  readonly values: ReadonlyMap<string, string>;
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

/**
 * Reads the CAIRN_* variables. An unknown name is an error only if it resembles a setting, since other programs may use
 * the prefix.
 */
function readEnvironment(environment: Readonly<Record<string, string | undefined>>): EnvironmentValues {
  const byVariable = new Map<string, string>(SETTINGS.map(({ name }) => [toEnvironmentName(name), name]));
  const values = new Map<string, string>();
  const problems: string[] = [];
  const warnings: string[] = [];
  for (const [variable, value] of Object.entries(environment)) {
    if (!variable.startsWith("CAIRN_") || value === undefined || NON_SETTING_VARIABLES.has(variable)) continue;
    const name = byVariable.get(variable);
    if (name !== undefined) {
      values.set(name, value);
      continue;
    }
    const near = findNearestVariable(variable, [...byVariable.keys()]);
    if (near === undefined) warnings.push(`environment variable ${variable} is not a setting and is ignored`);
    else problems.push(`environment: there is no setting ${JSON.stringify(variable)}${formatSuggestion(near)}`);
  }
  return { values, problems, warnings };
}

/** Finds the known variable whose name is most similar, ignoring the `CAIRN_` prefix. */
function findNearestVariable(variable: string, known: readonly string[]): string | undefined {
  const [start, ...names] = ["CAIRN_", ...known];
  const near = findNearestName(
    variable.slice(start.length),
    names.map((name) => name.slice(start.length)),
  );
  return near === undefined ? undefined : `${start}${near}`;
}

function resolveSetting(
  setting: Setting,
  file: string,
  fileValues: ReadonlyMap<string, unknown>,
  environment: ReadonlyMap<string, string>,
  flags: Readonly<Record<string, FlagValue | undefined>>,
): Result<ResolvedSetting, string> {
  const flag = flags[setting.name];
  const text = environment.get(setting.name);
  if (flag !== undefined) return validateSetting(setting, flag.value, { kind: "flag", flag: flag.flag }, flag.flag);
  if (text !== undefined) {
    const variable = toEnvironmentName(setting.name);
    return validateSetting(
      setting,
      parseSettingText(setting, text),
      { kind: "environment", variable },
      `environment ${variable}`,
    );
  }
  if (fileValues.has(setting.name)) {
    return validateSetting(setting, fileValues.get(setting.name), { kind: "file", file }, `${file}: ${setting.name}`);
  }
  return ok({ setting, value: setting.default, source: { kind: "default" } });
}

function validateSetting(
  setting: Setting,
  value: unknown,
  source: SettingSource,
  where: string,
): Result<ResolvedSetting, string> {
  const parsed = setting.schema.safeParse(value);
  if (parsed.success) return ok({ setting, value: parsed.data, source });
  const { path, message } = toValueIssue(parsed.error, value);
  return err(`${where}${path === "" ? "" : path}: ${message}`);
}

/**
 * Parses the value of a flag or environment variable; lists use commas. Invalid text is left for the schema to refuse.
 */
export function parseSettingText(setting: Setting, text: string): unknown {
  const { default: example } = setting;
  if (typeof example === "number") return /^-?\d+$/.test(text) ? Number(text) : text;
  if (typeof example === "boolean") return text === "true" ? true : text === "false" ? false : text;
  if (typeof example === "string") return text;
  return text.split(",").flatMap((part) => (part.trim() === "" ? [] : [part.trim()]));
}

/** @param dir directory to which paths are relative */
function buildConfig(values: ReadonlyMap<SettingName, SettingValue>, dir: string): Config {
  const text = (name: SettingName): string => values.get(name) as string;
  const path = (name: SettingName): string => resolve(dir, text(name));
  const count = (name: SettingName): number => values.get(name) as number;
  const http = parseHostPort(text("http.listen"));
  if (http === undefined) throw new Error("http.listen was checked");
  return {
    name: text("node.name"),
    memoryMegabytes: count("node.memoryMegabytes"),
    ...(text("application.module") !== "" && { applicationModule: text("application.module") }),
    ...((values.get("application.twice") as boolean) && { executesTwice: true }),
    p2p: {
      listen: text("p2p.listen"),
      peers: values.get("p2p.peers") as readonly string[],
      maxPeers: count("p2p.maxPeers"),
      outboundPeers: count("p2p.outboundPeers"),
      announce: values.get("p2p.announce") as readonly string[],
      ...(text("p2p.proxy") !== "" && {
        proxy: { url: text("p2p.proxy"), direct: values.get("p2p.noProxy") as readonly string[] },
      }),
    },
    http: {
      ...http,
      token: text("http.token") || undefined,
      tokens: (values.get("http.tokens") as readonly string[]).flatMap((each) => parseToken(each) ?? []),
      tokensFile: text("http.tokensFile") === "" ? undefined : path("http.tokensFile"),
      localTokenFile: resolve(dir, "local.token"),
      readWithoutToken: values.get("http.readWithoutToken") as boolean,
      names: values.get("http.names") as readonly string[],
      origins: values.get("http.origins") as readonly string[],
      tls:
        text("http.certificate") === ""
          ? undefined
          : { certificate: path("http.certificate"), key: path("http.certificateKey") },
      clientPercent: count("http.clientPercent"),
      liveQueries: count("http.liveQueries"),
      readyWithinBlocks: count("http.readyWithinBlocks"),
    },
    log: { level: text("log.level") as LogLevel, format: text("log.format") as LogFormat },
    documents: {
      organisations: values.get("documents.organisations") as readonly string[],
      quotaBytes: count("documents.quotaBytes"),
    },
    index: { enabled: values.get("index.enabled") as boolean },
    ...parseTrustedBlock(text("node.trustedBlock")),
    ...(count("storage.keepBlocks") > 0 && { keepBlocks: count("storage.keepBlocks") }),
    ...(count("storage.keepDays") > 0 && { keepDays: count("storage.keepDays") }),
    ...(count("storage.snapshotSeconds") > 0 && { snapshotEveryMs: 1000 * count("storage.snapshotSeconds") }),
    consensus: {
      heartbeatMs: count("consensus.heartbeatMs"),
      electionTimeoutMs: count("consensus.electionTimeoutMs"),
      viewTimeoutMs: count("consensus.viewTimeoutMs"),
      tenureBlocks: count("consensus.tenureBlocks"),
      tenureMs: count("consensus.tenureMs"),
      electionSpread: CONSENSUS_DEFAULTS.electionSpread,
      brokenLinkJitterMs: count("consensus.brokenLinkJitterMs"),
      windowBlocks: count("consensus.windowBlocks"),
      batchDelayMs: count("production.batchDelayMs"),
      idleBlockMs: 1000 * count("production.idleBlockSeconds"),
      blockBytes: count("production.blockBytes"),
      blockTransactions: count("production.blockTransactions"),
      mempoolBytes: count("mempool.bytes"),
      mempoolTransactions: count("mempool.transactions"),
    },
    transactionBytes: count("production.transactionBytes"),
  };
}

function parseTrustedBlock(text: string): Pick<Config, "trustedBlock"> {
  const [, height, id] = BLOCK_REF.exec(text) ?? [];
  return height === undefined || id === undefined ? {} : { trustedBlock: { height: Number(height), id } };
}

function listUnpairedTlsSettings(values: ReadonlyMap<SettingName, SettingValue>): string[] {
  if ((values.get("http.certificate") === "") === (values.get("http.certificateKey") === "")) return [];
  return ["http.certificate and http.certificateKey belong together: set both, or none"];
}

function listConflictingSettings({ consensus }: Config): string[] {
  if (consensus.heartbeatMs < consensus.electionTimeoutMs) return [];
  return [
    `consensus.heartbeatMs (${consensus.heartbeatMs}) must be less than consensus.electionTimeoutMs ` +
      `(${consensus.electionTimeoutMs}): the other producers would mistake every pause for a dead leader`,
  ];
}
