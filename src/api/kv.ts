/** Routes for the state of the key-value application. */
import { z } from "zod";
import { KV_LIMIT } from "./limits.ts";
import { attachedProducersSchema, EXAMPLE_PROVEN_PAGE, attachedProofSchema } from "./proofs.ts";
import { route } from "./route.ts";
import {
  type AnswerOf,
  atParam,
  base64url,
  bytesText,
  cursor,
  encoding,
  height,
  linearizable,
  wholeNumber,
  withProof,
} from "./schemas.ts";

/** A key with its value, and the height of the state that was read. */
export type KvAnswer = AnswerOf<typeof kvSchema>;
export type KvListAnswer = AnswerOf<typeof kvListSchema>;

const kvSchema = z.object({
  key: bytesText,
  value: base64url,
  text: z.string().optional().describe("the value, when it is UTF-8"),
  version: height.describe("names the last write; modulo 10^11, it is its height"),
  height: height.describe("height of the state that was read"),
  proof: attachedProofSchema,
  producers: attachedProducersSchema,
});

const kvListSchema = z.object({
  entries: z.array(kvSchema.omit({ height: true, proof: true, producers: true })),
  height,
  more: z.boolean(),
  next: z.string().nullable().describe("cursor of the next request; null at the end"),
  proof: attachedProofSchema,
  producers: attachedProducersSchema,
});

const EXAMPLE_ENTRY = { key: "greeting", value: "aGVsbG8", text: "hello", version: 2 };

const kvListQuery = z.strictObject({
  prefix: z.string().default("").meta({ example: "greet" }),
  after: z.string().optional().meta({ description: "only keys greater than this key", example: "greeting" }),
  cursor,
  limit: wholeNumber(1, KV_LIMIT).default(100).meta({ example: "20" }),
  at: atParam,
  encoding,
  proof: withProof,
});

export const kvListRoute = route({
  method: "GET",
  path: "/v1/kv",
  right: "read",
  operationId: "kvList",
  tag: "kv",
  summary: "Keys that begin with a prefix, in order, with their values",
  description:
    "A page has fewer than limit entries if they exceed 8 MiB together. next is the cursor of the next " +
    "request. " +
    EXAMPLE_PROVEN_PAGE,
  query: kvListQuery,
  answer: kvListSchema,
  example: { entries: [EXAMPLE_ENTRY], height: 2, more: true, next: "Z3JlZXRpbmc" },
  errors: ["NO_KV", "NO_PROOF"],
});

/**
 * The route that reads one key. Its path has a wildcard, because keys may have slashes that are not percent-encoded.
 */
export const kvGetRoute = route({
  method: "GET",
  path: "/v1/kv/*",
  right: "read",
  operationId: "kvGet",
  tag: "kv",
  summary: "The value of a key",
  description:
    "Slashes in a key need no escaping. A response in bytes has the headers cairn-version and " +
    "cairn-height. With linearizable, the value includes every write that was irreversible on any node " +
    "when the request arrived. The node asks the leader (under BFT all producers), which takes one or two " +
    "round trips.",
  params: z.object({ "*": z.string().meta({ example: "greeting" }) }),
  query: z.strictObject({
    at: atParam,
    encoding,
    linearizable,
    proof: withProof,
  }),
  answer: kvSchema,
  example: { ...EXAMPLE_ENTRY, height: 2 },
  bytes: "the value",
  errors: ["NO_KV", "KEY_NOT_FOUND", "NO_PROOF", "NO_LEADER", "NO_QUORUM", "BEHIND"],
});
