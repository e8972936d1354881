import { expect, test } from "vitest";
import { runContract } from "../contract/run.ts";
import { reservePorts } from "../fixtures/resources.ts";

/** Documented errors that no request from outside leads to in a short time. The tests of src/http cause them. */
const ELSEWHERE = [
  "AMBIGUOUS_ID",
  "AUTHOR_MISSING",
  "BEHIND",
  "BLOCKS_GONE",
  "BLOCK_IRREVERSIBLE",
  "BODY_TOO_LARGE", // sent as well, but a reset may overtake the answer
  "BUDGET_EXCEEDED",
  "BUSY",
  "CAP_REACHED", // test/sim/scenarios/guarantees/caps.test.ts
  "CHANGE_UNDER_WAY",
  "CLAUSE_INVALID", // test/chain/producers
  "CLIENT_LIMIT",
  "FORBIDDEN",
  "HEADERS_TOO_LARGE",
  "HOST_UNKNOWN",
  "GET /v1/forks/lost/{id}", // the lone producer loses no block
  "GET /v1/code/{hash}", // the chain under test has the built-in application
  "GET /v1/proofs/state", // the chain under test has the first rules
  "INTERNAL",
  "INVALID_CONTENT_LENGTH",
  "INVALID_INPUT", // the chain under test has the built-in application
  "KV_TOO_LARGE", // test/kv
  "KV_VERSION", // test/kv
  "NOT_ADMITTED",
  "NOT_AN_OPERATION",
  "NOT_AWAITED", // it needs the signature of a new producer
  "NOT_KEPT",
  "NOT_LEADER",
  "NOT_READY",
  "NO_ENGINE", // test/chain/producers
  "NO_KV",
  "POST /v1/lead/pass", // the lone producer has nobody to pass it to
  "NO_PROOF", // seen or not by timing: once its block is certified a transaction has a proof
  "NO_QUORUM",
  "NO_SNAPSHOT",
  "NO_TOPICS",
  "NO_VERSION",
  "OPERATION_COUNT", // test/kv
  "POST /v1/proposals", // it needs the signature of a producer
  "PROPOSAL_EXPIRED", // the chain under test has the first rules
  "REQUEST_TIMEOUT",
  "STOPPING",
  "TOO_MANY_OFF",
  "TOO_MANY_REJECTED",
  "TOO_MANY_STREAMS",
  "TRANSACTION_FAILED",
  "UNKNOWN_FIELD",
  "UNKNOWN_OPERATION", // the chain under test has the built-in application
];

test("a node answers as its OpenAPI document says, whatever is asked, and serves on", async () => {
  const { faults, requests, unseen } = await runContract({
    basePort: await reservePorts(),
    slow: false,
    note: () => undefined,
  });
  expect(faults).toEqual([]);
  expect(requests).toBeGreaterThan(800);
  expect(unseen.filter((name) => !ELSEWHERE.includes(name))).toEqual([]);
}, 300_000);
