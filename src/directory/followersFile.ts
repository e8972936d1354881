/**
 * Stores which followers (non-voting nodes) may connect. Commands write the operator's decisions to `followers.json`,
 * and a copy to `followers.last.json` that survives a restore of `followers.json`. The node writes the producers'
 * signed follower lists and the proofs of producer changes to `admissions.json`. Each file thus has one writer.
 */
import { join } from "node:path";
import { z } from "zod";
import { fromBase64Url, toBase64Url } from "../../base/base64url.ts";
import { utf8 } from "../../base/bytes.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isProducer } from "../../chain/producers/configuration.ts";
import { isMember, type SetsFrom } from "../../chain/producers/producerSets.ts";
import {
  type FollowerDecision,
  DECISIONS_MAX,
  FOLLOWER_NAME_BYTES,
  type FollowerList,
  mergeFollowerDecisions,
} from "../../consensus/membership/followerList.ts";
import { gateFrameMessage } from "../../consensus/membership/memberAdmission.ts";
import { isPrintable } from "../../base/printable.ts";
import { getSystemErrorCode } from "../system/systemError.ts";
import { readJsonValue, describeJsonFileError } from "../system/textFile.ts";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";
import { toValueIssue } from "./zodIssue.ts";

export const FOLLOWERS_FILE = "followers.json";
const FOLLOWERS_COPY_FILE = "followers.last.json";
export const ADMISSIONS_FILE = "admissions.json";

/**
 * Maximum size of a follower admission file. It fits the largest follower lists of 200 producers plus the longest
 * proof.
 */
const FILE_MAX_BYTES = 16 * 1024 * 1024;

export function isFollowerName(name: string): boolean {
  return name.isWellFormed() && isPrintable(name) && utf8(name).length <= FOLLOWER_NAME_BYTES;
}

/** An operator's decision to admit or revoke a follower, as stored in `followers.json`. */
export interface OwnDecision extends FollowerDecision {
  /** Height of the directory's chain at the time of the decision. */
  readonly height?: number | undefined;
}

/**
 * Turns a follower's admission into a revocation if the follower later became a producer. Otherwise the old admission
 * would let the node stay connected after it is removed as a producer or its key is replaced.
 */
export function computeEffectiveDecisions(
  decisions: readonly OwnDecision[],
  history: readonly SetsFrom[],
): FollowerDecision[] {
  return decisions.map(({ key, name, at, admitted, height = 0 }) => {
    const hasJoined = ({ from, sets }: SetsFrom): boolean =>
      from > height + 1 && isMember(sets, key) && !isProducer(sets.current, key);
    const hasEnded = admitted && history.some(hasJoined);
    return {
      key,
      name,
      at: hasEnded ? Math.min(at + 1, Number.MAX_SAFE_INTEGER) : at,
      admitted: admitted && !hasEnded,
    };
  });
}

const decisionSchema = z.strictObject({
  key: z.string().regex(/^[0-9a-f]{64}$/, "must be 64 lower-case hex digits"),
  name: z.string().refine(isFollowerName, `must be printable text of at most ${FOLLOWER_NAME_BYTES} bytes`),
  at: z.int().min(0),
  admitted: z.boolean(),
  height: z.int().min(0).optional(),
});
const followersSchema = z.strictObject({ followers: z.array(decisionSchema).max(DECISIONS_MAX) });
const admissionsSchema = z.strictObject({ frames: z.array(z.string()) });

/**
 * Reads the operator's decisions to admit or revoke followers; empty if there is no file. An error message includes the
 * file's path.
 */
export function readFollowerDecisions(dir: string): Result<readonly OwnDecision[], string> {
  const read = readJson(join(dir, FOLLOWERS_FILE), followersSchema);
  return read.ok ? ok(read.value?.followers ?? []) : read;
}

/** Merges in the decisions from `followers.last.json`, which a `followers.json` restored from a backup may lack. */
export function mergeBackupDecisions(dir: string, inFile: readonly OwnDecision[]): OwnDecision[] {
  const last = readJson(join(dir, FOLLOWERS_COPY_FILE), followersSchema);
  return mergeFollowerDecisions(inFile, (last.ok && last.value?.followers) || []);
}

/** Saves the decisions atomically. On failure, throws the system's error and leaves the file unchanged. */
export function writeFollowerDecisions(dir: string, decisions: readonly OwnDecision[]): void {
  // Blank out invalid follower names, which can come from producers' signed lists, because the file could otherwise not
  // be read back.
  const followers = decisions.map(({ key, name, at, admitted, height }) => ({
    key,
    name: isFollowerName(name) ? name : "",
    at,
    admitted,
    height,
  }));
  const text = formatJsonFile({ followers }, FILE_MAX_BYTES);
  writeAtomically(join(dir, FOLLOWERS_FILE), text);
  try {
    writeAtomically(join(dir, FOLLOWERS_COPY_FILE), text);
  } catch {
    // The main file is written, so the decisions hold. Without the copy, a restore relies on the signed lists.
  }
}

/**
 * Reads the stored messages with follower lists and producer change proofs; empty if there is no file. The caller must
 * verify their signatures.
 */
export function readAdmissions(dir: string): Result<Uint8Array[], string> {
  const read = readJson(join(dir, ADMISSIONS_FILE), admissionsSchema);
  return read.ok ? ok((read.value?.frames ?? []).flatMap((text) => fromBase64Url(text) ?? [])) : read;
}

/**
 * Atomically saves the messages with follower lists and producer change proofs. On failure, throws the system's error
 * and leaves the file unchanged.
 */
export function writeAdmissions(dir: string, frames: readonly Uint8Array[]): void {
  writeAtomically(join(dir, ADMISSIONS_FILE), formatJsonFile({ frames: frames.map(toBase64Url) }, FILE_MAX_BYTES));
}

/** Reads the stored follower lists of the present or the former producers. */
export function readFollowerLists(dir: string, kind: "list" | "formerList" = "list"): Result<FollowerList[], string> {
  const read = readAdmissions(dir);
  if (!read.ok) return read;
  const frames = read.value.map((bytes) => gateFrameMessage.decode(bytes));
  return ok(frames.flatMap((frame) => (frame.ok ? (frame.value[kind] ?? []) : [])));
}

/** Lists the followers that the given producers' lists admit, each list's oldest admission first. */
export function listAdmissions(
  lists: readonly { readonly producer: string; readonly decisions: readonly FollowerDecision[] }[],
) {
  return lists.flatMap(({ producer, decisions }) =>
    decisions
      .flatMap(({ key, name, at, admitted }) => (admitted ? [{ key, name, producer, since: at }] : []))
      .reverse(),
  );
}

function readJson<T>(file: string, schema: z.ZodType<T>): Result<T | undefined, string> {
  let value: unknown;
  try {
    value = readJsonValue(file, FILE_MAX_BYTES);
  } catch (error) {
    if (getSystemErrorCode(error) === "ENOENT") return ok(undefined);
    return err(describeJsonFileError(file, error));
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return ok(parsed.data);
  const { path, message } = toValueIssue(parsed.error, value);
  return err(`${file} is damaged: ${path === "" ? message : `${path}: ${message}`}`);
}
