/**
 * `NAME.member.json`: the public file that describes an organisation's node. It holds one producer entry for a genesis,
 * and may list the administrators of the organisation's accounts.
 */
import { z } from "zod";
import { isPrintable } from "../../base/printable.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { readJsonValue, describeJsonFileError } from "../system/textFile.ts";
import { type GenesisProducer, producerSchema } from "./genesisFile.ts";
import { isPublicKey, NOT_PUBLIC_KEY_MESSAGE } from "./signing/publicKey.ts";
import { toValueIssue } from "./zodIssue.ts";

const MEMBER_MAX_BYTES = 16 * 1024;

/** Schema of an organisation in the initial state of the accounts library. */
export const organisationSchema = z.strictObject({
  title: z.string().min(1).max(200).refine(isPrintable, "must be printable text"),
  admins: z.record(z.string(), producerSchema.shape.key),
  encryptionKey: z
    .string()
    .regex(/^age1[02-9ac-hj-np-z]{58}$/, "must be an age recipient of the kind X25519, age1...")
    .optional(),
});
export type Organisation = z.output<typeof organisationSchema>;

export const memberSchema = producerSchema.extend({ organisation: organisationSchema.optional() });
export type Member = GenesisProducer & { readonly organisation?: Organisation | undefined };

export function toGenesisProducer({ organisation: _, ...producer }: Member): GenesisProducer {
  return producer;
}

/** Reads the producer entry of a member file. An error message includes the file's path. */
export function readMemberProducerEntry(file: string): Result<GenesisProducer, string> {
  const member = readMember(file);
  return member.ok ? ok(toGenesisProducer(member.value)) : member;
}

/** Reads a member file, including its organisation. */
export function readMember(file: string): Result<Member, string> {
  let value: unknown;
  try {
    value = readJsonValue(file, MEMBER_MAX_BYTES);
  } catch (error) {
    return err(describeJsonFileError(file, error));
  }
  const parsed = memberSchema.safeParse(value);
  if (parsed.success) {
    const { key, governanceKey = key } = parsed.data;
    const [wrong] = Object.entries({ key, governanceKey }).find(([, each]) => !isPublicKey(each)) ?? [];
    return wrong === undefined ? ok(parsed.data) : err(`${file}: ${wrong} ${NOT_PUBLIC_KEY_MESSAGE}`);
  }
  const { path, message } = toValueIssue(parsed.error, value, memberSchema);
  return err(`${file} is not a member file: ${path === "" ? message : `${path}: ${message}`}`);
}
