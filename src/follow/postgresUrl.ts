/**
 * Parses a PostgreSQL connection string as libpq does ("Connection Strings"): a URL, or keywords such as `host=db
 * dbname=ledger`. Missing parameters come from libpq's environment variables and defaults.
 */
import { existsSync } from "node:fs";
import { homedir, userInfo } from "node:os";
import { join } from "node:path";
import type { ClientConfig } from "pg";
import { findPassword } from "./passwordFile.ts";
import { readText } from "../system/textFile.ts";

export interface PostgresDatabase {
  /** A display name with user, host and database, but without the password. */
  readonly name: string;
  /** Connection settings, to be tried in this order. */
  readonly ways: readonly ClientConfig[];
}

type Parameters = Readonly<Record<string, string>>;
type Environment = Readonly<Record<string, string | undefined>>;
type Encryption = NonNullable<ClientConfig["ssl"]>;

const URL_PATTERN = /^postgres(?:ql)?:\/\/(?:([^/?]*)@)?([^/?@]*)(?:\/([^?]*))?(?:\?(.*))?$/is;
const KEYWORD_STRING_PATTERN =
  /^\s*(?:\w+\s*=.*\s)?(?:host|hostaddr|port|dbname|user|password|passfile|service|sslmode|options)\s*=/s;
const KEYWORD_PAIR_PATTERN = /\s*(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)*))(?:\s+|$)/suy;
/**
 * Default directories of the server's Unix socket: the first on Debian and Fedora, the second in upstream PostgreSQL.
 */
const SOCKET_FOLDERS = ["/var/run/postgresql", "/tmp"];
const DEFAULT_PORT = "5432";

export function isPostgresConnectionString(text: string): boolean {
  return /^postgres(?:ql)?:/i.test(text) || KEYWORD_STRING_PATTERN.test(text);
}

/** Parses a PostgreSQL connection string. Throws an Error whose message never contains the password. */
export function readPostgresUrl(text: string, env: Environment = process.env): PostgresDatabase {
  const given = KEYWORD_STRING_PATTERN.test(text) ? parseKeywords(text) : parseUrlParameters(text);
  if (given["service"] !== undefined || env["PGSERVICE"])
    throw new Error("cairn does not read pg_service.conf; give host, port, dbname and user themselves");
  assertSupportedParameters(given, env);
  const user = given["user"] || env["PGUSER"] || getSystemUser();
  const database = given["dbname"] || env["PGDATABASE"] || user;
  const places = listEndpoints(given, env);
  const password = given["password"] || env["PGPASSWORD"];
  const seconds = Number(given["connect_timeout"] || env["PGCONNECT_TIMEOUT"]);
  const common: ClientConfig = {
    ...pickForwardedParameters(given),
    ...(user !== undefined && { user }),
    ...(database !== undefined && { database }),
    ...(seconds > 0 && { connectionTimeoutMillis: seconds * 1000 }),
  };
  const passfile = given["passfile"] || env["PGPASSFILE"] || getDefaultPassfile(env);
  const encryptions = listTlsSettings(given, env);
  const ways = places.flatMap(({ host, port }) => {
    const isSocket = host.startsWith("/");
    const hosts = isSocket ? [host, "localhost"] : [host];
    const fromFile = (): string => findPassword(passfile, hosts, [`${port}`, database ?? "", user ?? ""]);
    return (isSocket ? [false] : encryptions).map((ssl) => ({
      ...common,
      host,
      port,
      password: password || fromFile,
      ssl,
    }));
  });
  const shown = given["host"] || given["hostaddr"] || env["PGHOST"] || "";
  return { name: `postgres://${given["user"] ? `${given["user"]}@` : ""}${shown}/${database ?? ""}`, ways };
}

function parseKeywords(text: string): Parameters {
  const found: Record<string, string> = {};
  for (KEYWORD_PAIR_PATTERN.lastIndex = 0; KEYWORD_PAIR_PATTERN.lastIndex < text.trimEnd().length;) {
    const match = KEYWORD_PAIR_PATTERN.exec(text);
    if (match === null)
      throw new Error("must be as host=HOST dbname=NAME user=NAME, with values that have blanks in '...'");
    found[match[1] as string] = (match[2] ?? match[3] ?? "").replaceAll(/\\(.)/gsu, "$1");
  }
  return found;
}

function parseUrlParameters(text: string): Parameters {
  const [, account = "", authority = "", path = "", query = ""] = URL_PATTERN.exec(text) ?? throwInvalidUrl();
  const [user = "", ...password] = account.split(":");
  const places = authority
    .split(",")
    .map((place) => /^(\[[^\]]*\]|[^:]*)(?::(\d*))?$/.exec(place) ?? throwInvalidUrl());
  if (path.includes("@")) throwInvalidUrl();
  const parameters = query.split("&").map((each) => /^([^=]*)(?:=|$)(.*)/s.exec(each) as RegExpExecArray);
  return {
    ...dropEmptyParameters({
      user: decodePercentEscapes(user),
      password: decodePercentEscapes(password.join(":")),
      host: places.map(([, host = ""]) => decodePercentEscapes(host.replace(/^\[(.*)\]$/, "$1"))).join(","),
      port: places.some(([, , port]) => port) ? places.map(([, , port]) => port || DEFAULT_PORT).join(",") : "",
      dbname: decodePercentEscapes(path),
    }),
    ...dropEmptyParameters(
      Object.fromEntries(
        parameters.map(([, name = "", value = ""]) => [decodePercentEscapes(name), decodePercentEscapes(value)]),
      ),
    ),
  };
}

const dropEmptyParameters = (parts: Parameters): Parameters =>
  Object.fromEntries(Object.entries(parts).filter(([name, value]) => name !== "" && value !== ""));

function throwInvalidUrl(): never {
  throw new Error(
    "must be as postgres://USER:PASSWORD@HOST:PORT/DATABASE, with @, / and : of a password as %40, %2F, %3A",
  );
}

/** Decodes percent escapes, and keeps a `%` that does not begin one. */
function decodePercentEscapes(text: string): string {
  return text.replaceAll(/(?:%[\da-f]{2})+/gi, (bytes) => Buffer.from(bytes.replaceAll("%", ""), "hex").toString());
}

function getDefaultPassfile(env: Environment): string {
  if (process.platform === "win32") return join(env["APPDATA"] ?? "", "postgresql", "pgpass.conf");
  return join(homedir(), ".pgpass");
}

function getSystemUser(): string | undefined {
  try {
    return userInfo().username;
  } catch {
    return undefined; // A container may run under a user id that has no name.
  }
}

function listEndpoints(
  given: Parameters,
  env: Environment,
): readonly { readonly host: string; readonly port: number }[] {
  const ports = (given["port"] || env["PGPORT"] || DEFAULT_PORT).split(",");
  const getPort = (index: number): number => Number(ports[index] || ports[0]);
  const hosts = given["hostaddr"] || given["host"] || env["PGHOST"];
  if (hosts !== undefined) return hosts.split(",").map((host, index) => ({ host, port: getPort(index) }));
  const sockets = SOCKET_FOLDERS.filter((folder) => existsSync(join(folder, `.s.PGSQL.${getPort(0)}`)));
  return [...sockets, "localhost"].map((host) => ({ host, port: getPort(0) }));
}

/** Lists the TLS settings to try, in order. Only the modes `verify-ca` and `verify-full` authenticate the server. */
function listTlsSettings(given: Parameters, env: Environment): readonly Encryption[] {
  const file = (name: string, standard: string): string | undefined => {
    const path = given[name] || env[`PG${name.toUpperCase()}`] || join(homedir(), ".postgresql", standard);
    const isNamed = Boolean(given[name] || env[`PG${name.toUpperCase()}`]);
    return path !== "system" && (isNamed || existsSync(path)) ? readText(path) : undefined;
  };
  const usesSystem = (given["sslrootcert"] || env["PGSSLROOTCERT"]) === "system";
  const mode = given["sslmode"] || env["PGSSLMODE"] || (usesSystem ? "verify-full" : toSslMode(given["ssl"]));
  if (usesSystem && mode !== "verify-full") throw new Error("sslrootcert=system needs sslmode=verify-full");
  if (mode === "disable") return [false];
  const [ca, cert, key] = [
    file("sslrootcert", "root.crt"),
    file("sslcert", "postgresql.crt"),
    file("sslkey", "postgresql.key"),
  ];
  const checked = { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) };
  const unchecked = { ...checked, rejectUnauthorized: false };
  const anyName = { ...checked, checkServerIdentity: () => undefined };
  switch (mode) {
    case "allow":
      return [false, unchecked];
    case "prefer":
      return [unchecked, false];
    case "no-verify":
      return [unchecked];
    case "require":
      return [ca === undefined ? unchecked : anyName];
    case "verify-ca": // Without a CA file, public CAs are trusted, so only the host name check identifies the server.
      return [ca === undefined ? checked : anyName];
    case "verify-full":
      return [checked];
    default:
      throw new Error(`sslmode=${mode}: must be disable, allow, prefer, require, verify-ca or verify-full`);
  }
}

function toSslMode(ssl: string | undefined): string {
  if (ssl === undefined) return "prefer";
  return ssl === "0" || ssl === "false" ? "disable" : "verify-full";
}

const HANDLED_PARAMETERS =
  /^(?:host|hostaddr|port|dbname|user|password|passfile|ssl|sslmode|sslrootcert|sslcert|sslkey|connect_timeout)$/;
/** Parameters that are passed unchanged to the server or the driver. */
const FORWARDED_PARAMETERS =
  /^(?:options|(?:fallback_)?application_name|client_encoding|sslnegotiation|(?:statement|lock|query|idle_in_transaction_session)_timeout)$/;
/** Tuning parameters of libpq. They do not affect security, so they are ignored. */
const IGNORED_PARAMETERS =
  /^(?:keepalives\w*|tcp_user_timeout|target_session_attrs|load_balance_hosts|sslcompression|krbsrvname|gsslib)$/;

/**
 * Security-relevant libpq parameters, each with its environment variable and the supported values. Any other value is
 * refused.
 */
const SECURITY_PARAMETERS: Readonly<Record<string, readonly [variable: string, ...met: string[]]>> = {
  channel_binding: ["PGCHANNELBINDING", "disable", "prefer"],
  gssencmode: ["PGGSSENCMODE", "disable", "prefer"],
  require_auth: ["PGREQUIREAUTH"],
  requirepeer: ["PGREQUIREPEER"],
  requiressl: ["PGREQUIRESSL", "0"],
  sslcertmode: ["PGSSLCERTMODE", "allow"],
  sslcrl: ["PGSSLCRL"],
  sslcrldir: ["PGSSLCRLDIR"],
  sslpassword: [""],
  sslsni: ["PGSSLSNI", "1"],
  ssl_min_protocol_version: ["PGSSLMINPROTOCOLVERSION", "TLSv1", "TLSv1.1", "TLSv1.2"],
  ssl_max_protocol_version: ["PGSSLMAXPROTOCOLVERSION", "TLSv1.3"],
};

/**
 * Throws for unsupported parameters instead of ignoring them: a connection must never be less safe than its parameters
 * ask.
 */
function assertSupportedParameters(given: Parameters, env: Environment): void {
  for (const [name, [variable, ...met]] of Object.entries(SECURITY_PARAMETERS)) {
    const value = given[name] || env[variable];
    if (!value || met.includes(value)) continue;
    const remedy = "leave it out, and let sslmode=verify-full prove who the server is";
    throw new Error(`cairn does not support this ${given[name] ? name : variable}; ${remedy}`);
  }
  const isKnown = (name: string): boolean =>
    Object.hasOwn(SECURITY_PARAMETERS, name) ||
    [HANDLED_PARAMETERS, FORWARDED_PARAMETERS, IGNORED_PARAMETERS].some((names) => names.test(name));
  const unknown = Object.keys(given).find((name) => !isKnown(name));
  if (unknown !== undefined)
    throw new Error(
      `PostgreSQL has no parameter ${JSON.stringify(unknown)}; those for TLS are sslmode, sslrootcert, sslcert and sslkey`,
    );
}

const pickForwardedParameters = (given: Parameters): ClientConfig =>
  Object.fromEntries(Object.entries(given).filter(([name]) => FORWARDED_PARAMETERS.test(name)));
