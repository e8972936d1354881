/** The vote record of a producer as JSON. */
import { toBase64Url } from "../../../base/base64url.ts";
import type { VoteRecord } from "../chainDirectory.ts";

export type VoteRecordJson = ReturnType<typeof toVoteRecordJson>;

export function toVoteRecordJson(vote: VoteRecord) {
  if (vote.verdict !== "ok") return { verdict: vote.verdict };
  const { engine, content } = vote.record;
  if (engine === "raft") return { verdict: "ok" as const, engine, ...content };
  if (engine === "vsr") return { verdict: "ok" as const, engine, ...content };
  const { highQcBytes, ...rest } = content;
  return { verdict: "ok" as const, engine, ...rest, highQcCertificate: toBase64Url(highQcBytes) };
}
