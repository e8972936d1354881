/** Reads the settings file of a gateway. Each complaint names its line. */
import { dirname, resolve } from "node:path";
import { parse as parseToml } from "smol-toml";
import { z } from "zod";
import { isValidToken, normalizeBaseUrl } from "../client/request/nodePool.ts";
import { describeTomlError } from "../directory/config.ts";
import { LOOPBACK, parseHostPort } from "../directory/settings.ts";
import { isLiteralKey } from "../directory/signing/publicKey.ts";
import { toValueIssue } from "../directory/zodIssue.ts";
import { Failure } from "../system/failure.ts";
import { describeReadError } from "../system/systemError.ts";
import { readText } from "../system/textFile.ts";

const DEFAULT_LISTEN = "127.0.0.1:26605";

/** These operations approve a request by its id alone, so a caller who had them could approve anything. */
export const BLIND_APPROVALS: readonly string[] = ["approve", "approveEach"];

const WEBHOOK_SECRET_PREFIX = "whsec_";

const isNodeUrl = (url: string): boolean => {
  try {
    return normalizeBaseUrl(url) !== "";
  } catch {
    return false;
  }
};

const isWebhookUrl = (text: string): boolean => {
  const url = URL.parse(text);
  return /^https?:$/.test(url?.protocol ?? "") && url?.username === "" && url.password === "";
};

const entryName = z.string().regex(/^[\w-]{1,64}$/, "must have only letters, digits, _ and -");
const memberName = z.string().regex(/^\w+$/, "must have only letters, digits and _");
const token = z.string().refine(isValidToken, "has a character that is not valid in a token");
const ownToken = token.regex(
  /^\S{16,}$/,
  "must have at least 16 characters, and no space; openssl rand -hex 16 makes one",
);

const callerSchema = z.strictObject({
  token: ownToken,
  key: z.string().min(1),
  signer: z.string().min(1).optional(),
  operations: z.array(
    memberName.refine((name) => !BLIND_APPROVALS.includes(name), "list the operations that the caller may approve"),
  ),
});

const webhookSchema = z.strictObject({
  url: z.string().refine(isWebhookUrl, "must begin with http:// or https://, and have no password"),
  secret: z
    .string()
    .regex(/^whsec_[A-Za-z0-9+/]{32,86}={0,2}$/, "must be whsec_ and the output of openssl rand -base64 32")
    .transform((text) => Buffer.from(text.slice(WEBHOOK_SECRET_PREFIX.length), "base64")),
  events: z.array(memberName).min(1, "must name at least one event"),
  from: z.int().min(1).optional(),
});

const settingsSchema = z.strictObject({
  chain: z.string().regex(/^[0-9a-f]{64}$/, "must be the chain's id, which cairn status --json shows"),
  listen: z
    .string()
    .refine((text) => parseHostPort(text) !== undefined, `must be HOST:PORT, such as ${DEFAULT_LISTEN}`)
    .default(DEFAULT_LISTEN),
  certificate: z.string().min(1).optional(),
  certificateKey: z.string().min(1).optional(),
  withoutTls: z.boolean().default(false),
  metricsToken: ownToken.optional(),
  nodes: z
    .array(
      z.strictObject({
        url: z.string().refine(isNodeUrl, "must be a node's address, such as http://127.0.0.1:26601"),
        token: token.optional(),
      }),
    )
    .min(1, "must name at least one node"),
  callers: z.record(entryName, callerSchema).default({}),
  webhooks: z.record(entryName, webhookSchema).default({}),
});

export type CallerSettings = Omit<z.output<typeof callerSchema>, "operations"> & {
  /** Undefined allows all operations, as under `cairn dev`. */
  readonly operations: readonly string[] | undefined;
};
export type WebhookSettings = z.output<typeof webhookSchema>;

export interface GatewaySettings extends Omit<z.output<typeof settingsSchema>, "callers"> {
  readonly callers: Readonly<Record<string, CallerSettings>>;
  /** The folder with the cursors of the webhooks. */
  readonly cursors: string;
  /** Makes the error for a setting such as `callers.erp.key`. */
  readonly complain: (path: string, message: string) => Failure;
}

/** Throws a Failure. Paths in the file are relative to its folder. */
export function readGatewaySettings(file: string): GatewaySettings {
  const text = readSettingsText(file);
  const complain = (path: string, message: string): Failure => {
    const line = findLine(text, path);
    return new Failure("invalid", `${file}${line === undefined ? "" : `, line ${line}`}: ${path}: ${message}`);
  };
  const written = parseSettingsText(file, text);
  const read = settingsSchema.safeParse(written);
  if (!read.success) {
    const { path, message } = toValueIssue(read.error, written, settingsSchema);
    throw complain(path, message);
  }
  const locate = (path: string): string => resolve(dirname(file), path);
  const { certificate, certificateKey, callers } = read.data;
  const settings: GatewaySettings = {
    ...read.data,
    certificate: certificate && locate(certificate),
    certificateKey: certificateKey && locate(certificateKey),
    callers: Object.fromEntries(
      Object.entries(callers).map(([name, caller]) => [
        name,
        { ...caller, key: isLiteralKey(caller.key) ? caller.key : locate(caller.key) },
      ]),
    ),
    cursors: locate("cursors"),
    complain,
  };
  requireConsistency(settings);
  return settings;
}

function readSettingsText(file: string): string {
  try {
    return readText(file);
  } catch (error) {
    throw new Failure("unavailable", describeReadError(file, error));
  }
}

function parseSettingsText(file: string, text: string): unknown {
  try {
    return parseToml(text);
  } catch (error) {
    throw new Failure("invalid", `${file}, ${describeTomlError(error)}`);
  }
}

function requireConsistency(settings: GatewaySettings): void {
  const { certificate, certificateKey, listen, withoutTls, complain } = settings;
  if ((certificate === undefined) !== (certificateKey === undefined))
    throw complain(certificate ? "certificate" : "certificateKey", "TLS needs both certificate and certificateKey");
  if (certificate === undefined && !withoutTls && !LOOPBACK.test(parseHostPort(listen)?.host ?? ""))
    throw complain(
      "listen",
      "tokens would cross the network unencrypted; set certificate and certificateKey, or withoutTls = true behind a proxy",
    );
  const owners = new Map<string, string>();
  for (const [name, caller] of Object.entries(settings.callers)) {
    const other = owners.get(caller.token);
    if (other !== undefined) throw complain(`callers.${name}.token`, `the caller ${other} has the same token`);
    if (caller.token === settings.metricsToken) throw complain("metricsToken", `the caller ${name} has the same token`);
    owners.set(caller.token, name);
  }
}

/** Finds the line of a setting such as `nodes[1].url`, or else of the nearest table around it. */
function findLine(text: string, path: string): number | undefined {
  const toName = (written: string): string => written.replaceAll(/["'\s]/g, "");
  const counts = new Map<string, number>();
  let table = "";
  let best: { readonly line: number; readonly length: number } | undefined;
  for (const [index, line] of text.split("\n").entries()) {
    const [, brackets, header] = /^(\[\[?)([^[\]]+)\]/.exec(line.trim()) ?? [];
    if (header !== undefined) table = toName(header);
    if (brackets === "[[") {
      const count = counts.get(table) ?? 0;
      counts.set(table, count + 1);
      table += `[${count}]`;
    }
    const key = /^([^=#[]+)=/.exec(line)?.[1];
    const name = header !== undefined ? table : key && [table, toName(key)].filter(Boolean).join(".");
    const encloses = name && (path === name || path.startsWith(`${name}.`) || path.startsWith(`${name}[`));
    if (encloses && name.length > (best?.length ?? 0)) best = { line: index + 1, length: name.length };
  }
  return best?.line;
}
