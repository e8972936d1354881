/** `NAME.member.json`: the public file by which an organisation names its node. It is one producer of a genesis. */
import { err, ok, type Result } from "../../base/result.ts";
import { readJsonValue, whyNoJson } from "../system/textFile.ts";
import { type GenesisProducer, producerSchema } from "./genesisFile.ts";
import { issueOf } from "./zodIssue.ts";

const MEMBER_MAX_BYTES = 16 * 1024;

/** Reads a member file. The error is a sentence that names the file. */
export function readMemberFile(file: string): Result<GenesisProducer, string> {
  let value: unknown;
  try {
    value = readJsonValue(file, MEMBER_MAX_BYTES);
  } catch (error) {
    return err(whyNoJson(file, error));
  }
  const parsed = producerSchema.safeParse(value);
  if (parsed.success) return ok(parsed.data);
  const { path, message } = issueOf(parsed.error, value, producerSchema);
  return err(`${file} is not a member file: ${path === "" ? message : `${path}: ${message}`}`);
}
