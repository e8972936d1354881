/** Deliberate faults in the records of outcomes (docs/design/protocol.md, section 4, "Outcomes"). */
import type { MutationSpec } from "./runner.ts";

const OF_CHAIN = ["test/chain/outcomes/callRecords.test.ts"];
const OF_ACCOUNTS = ["test/application/idempotencyKeys.test.ts"];

export const OUTCOMES: readonly MutationSpec[] = [
  {
    tag: "O1",
    name: "a transaction can have two idempotency keys",
    file: "chain/outcomes/keyedPayload.ts",
    find: "element === undefined || count < elements.value.length - 1",
    replace: "element === undefined",
    tests: OF_CHAIN,
  },
  {
    tag: "O2",
    name: "a replaced public key takes idempotency keys from its former account",
    file: "chain/outcomes/keyOwners.ts",
    find: "[author, name as string]",
    replace: "[name as string, author]",
    tests: OF_ACCOUNTS,
  },
  {
    tag: "O3",
    name: "an attempt from just before a failure still runs",
    file: "chain/outcomes/callRecords.ts",
    find: "readSeenHeight(nonce) < lastFailure.height",
    replace: "readSeenHeight(nonce) < lastFailure.height - 1",
    tests: OF_CHAIN,
  },
  {
    tag: "O4",
    name: "records age by the chain's time",
    file: "chain/outcomes/recordStore.ts",
    find: "Number(lastDay > before.lastDay)",
    replace: "Math.max(0, lastDay - before.lastDay)",
    tests: OF_CHAIN,
  },
  {
    tag: "O5",
    name: "the record of a request lacks its result",
    file: "chain/outcomes/requestRecords.ts",
    find: ", ...executions.get(request)",
    replace: "",
    tests: OF_ACCOUNTS,
  },
];
