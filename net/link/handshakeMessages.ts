/** Payloads of the handshake (Init) and close frames, as strict JSON with bounded fields. */

import { z } from "zod";
import { fromUtf8, utf8 } from "../../base/bytes.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { parseJson } from "../../base/jsonGuards.ts";
import type { ProtocolViolation } from "./frame.ts";
import { CLOSE_REASONS, type CloseReason } from "../types.ts";
import type { Init } from "./types.ts";

export const INIT_BYTES = 16 * 1024;
export const CLOSE_BYTES = 4 * 1024;
const DETAIL_CHARACTERS = 512;

// Control, format and unassigned characters are refused, because these strings are written to logs and terminals.
const PRINTABLE = /^\P{C}*$/u;
const countSchema = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);
const versionNumberSchema = z.number().int().nonnegative().max(0xffff);

const initSchema = z.strictObject({
  versionMajor: versionNumberSchema,
  versionMinor: versionNumberSchema,
  chainId: z.string().regex(/^[\x21-\x7e]{1,128}$/),
  features: z.array(z.string().regex(/^[\x21-\x7e]{1,64}$/)).max(32),
  name: z.string().max(64).regex(PRINTABLE),
  role: z.enum(["producer", "follower"]),
  listenAddresses: z.array(z.string().regex(/^[\x21-\x7e]{1,256}$/)).max(16),
  firstHeight: countSchema,
  irreversibleHeight: countSchema,
  startNonce: z.string().regex(/^[0-9a-f]{16}$/),
  startedAt: countSchema,
});

// Parses only the major version, which is checked first because another major version may have a different Init format.
const versionSchema = z.looseObject({ versionMajor: versionNumberSchema });

const closeSchema = z.strictObject({ reason: z.string().max(64), detail: z.string().max(DETAIL_CHARACTERS) });

/**
 * Encodes this node's Init message. Throws if it exceeds the limits that peers check. Strips Unicode format characters
 * from the name, because some writing systems use them but peers reject them.
 */
export function encodeInit(init: Init): Uint8Array {
  return utf8(JSON.stringify(initSchema.parse({ ...init, name: init.name.replace(/\p{Cf}/gu, "") })));
}

/** Feature flag of a node that runs the admission protocol. */
export const GATE_FEATURE = "gate/1";
/** Feature flag of a node that requests admission proofs in pages. Release 0.8.0 sends no pages without it. */
export const GATE_PAGES_FEATURE = "gate/2";
/** Feature flag that marks a redacted handshake (Init) message. The full message follows once the peer is admitted. */
export const REDACTED_FEATURE = "veiled";

/** Makes a redacted Init for a peer that is not admitted yet, without this node's name, addresses and heights. */
export function redactInit({ versionMajor, versionMinor, chainId, startNonce }: Init): Init {
  const nothing = { name: "", listenAddresses: [], firstHeight: 0, irreversibleHeight: 0, startedAt: 0 };
  const features = [GATE_FEATURE, GATE_PAGES_FEATURE, REDACTED_FEATURE];
  return { versionMajor, versionMinor, chainId, startNonce, features, role: "follower", ...nothing };
}

export function isRedactedInit({ features }: Init): boolean {
  return features.includes(REDACTED_FEATURE);
}

/** Decodes the peer's Init, and checks that major version and chain are the same as in `own`. */
export function decodeInitMessage(payload: Uint8Array, own: Init): Result<Init, ProtocolViolation> {
  const json = parseJson(fromUtf8(payload) ?? "");
  const versioned = versionSchema.safeParse(json);
  if (versioned.success && versioned.data.versionMajor !== own.versionMajor) {
    return err({
      reason: "wrongVersion",
      detail:
        `protocol versions differ: "${own.name}" speaks ${own.versionMajor}, the peer ${versioned.data.versionMajor}; ` +
        "all nodes of a chain need releases of Cairn that speak the same",
    });
  }
  const parsed = initSchema.safeParse(json);
  if (!parsed.success)
    return err({ reason: "badInit", detail: `Init is malformed: ${describeSchemaIssue(parsed.error)}` });
  const theirs = parsed.data;
  if (theirs.chainId !== own.chainId) {
    // A node of a private chain does not tell its name yet.
    const label = ({ name }: Init): string => (name === "" ? "one node" : `"${name}"`);
    const detail = `chains differ: ${label(own)} is on ${own.chainId}, ${label(theirs)} is on ${theirs.chainId}`;
    return err({ reason: "wrongChain", detail });
  }
  return ok(theirs);
}

export function encodeClose(reason: CloseReason, detail: string): Uint8Array {
  return utf8(JSON.stringify({ reason, detail: sanitizeDetail(detail) }));
}

/** Decodes the peer's reason for closing, and makes it safe for logs. An unknown reason becomes `connectionLost`. */
export function decodeCloseReason(payload: Uint8Array): Result<ProtocolViolation, ProtocolViolation> {
  const parsed = closeSchema.safeParse(parseJson(fromUtf8(payload) ?? ""));
  if (!parsed.success) return err({ reason: "undecodable", detail: "malformed close frame" });
  const { reason } = parsed.data;
  const detail = sanitizeDetail(parsed.data.detail);
  const known = CLOSE_REASONS.find((candidate) => candidate === reason);
  if (known !== undefined) return ok({ reason: known, detail });
  return ok({ reason: "connectionLost", detail: sanitizeDetail(`the peer closed for reason "${reason}": ${detail}`) });
}

function sanitizeDetail(text: string): string {
  return text.replace(/\p{C}/gu, " ").slice(0, DETAIL_CHARACTERS);
}

/** Describes the first schema violation by its field name, without any text from the peer. */
function describeSchemaIssue(error: z.ZodError): string {
  const issue = error.issues[0];
  if (issue === undefined) return "unknown";
  const where = issue.path.length === 0 ? "the object" : sanitizeDetail(issue.path.join("."));
  return issue.code === "unrecognized_keys" ? `${where} has unknown fields` : `${where}: ${issue.code}`;
}
