/** Deliberate faults in the lifetime of calls, and in idempotency keys. */
import type { MutationSpec } from "./runner.ts";

const KEYS = ["test/application/idempotencyKeys.test.ts"];
const AT_NODE = ["test/node/applications/idempotencyKeys.test.ts"];
const LIFETIME = ["test/client/lifetime.test.ts"];

export const CALLS: readonly MutationSpec[] = [
  {
    tag: "one call",
    name: "a key of the previous week is free again",
    file: "src/application/idempotency/usedKeys.ts",
    find: " ?? view.get(toWeekKey(week - 1) + rest)",
    replace: "",
    tests: KEYS,
  },
  {
    tag: "one call",
    name: "a key that was used before its signer had an account is free again",
    file: "src/application/idempotency/usedKeys.ts",
    find: "[account, author]",
    replace: "[account]",
    tests: KEYS,
  },
  {
    tag: "one call",
    name: "a replaced public key takes idempotency keys from its account",
    file: "src/application/idempotency/usedKeys.ts",
    find: " && accounts?.isInForce(state as never, author, context)",
    replace: "",
    tests: KEYS,
  },
  {
    tag: "one call",
    name: "keys are removed a week early",
    file: "src/application/idempotency/usedKeys.ts",
    find: "(week + 2) * WEEK_MS",
    replace: "(week + 1) * WEEK_MS",
    tests: KEYS,
  },
  {
    tag: "one call",
    name: "a new version forgets the accounts that own keys",
    file: "src/application/define.ts",
    find: "    next.signerAccounts = this.signerAccounts;\n",
    replace: "",
    tests: KEYS,
  },
  {
    tag: "one call",
    name: "the client returns the first outcome for another input",
    file: "src/client/submit/idempotencyKeys.ts",
    find: "use?.hash === keyed.hash",
    replace: "use !== undefined",
    tests: AT_NODE,
  },
  {
    tag: "one call",
    name: "the client reports a refused repetition as not done",
    file: "src/client/submit/idempotencyKeys.ts",
    find: 'return outcome.status !== "accepted"',
    replace: 'return outcome.status !== "invalid" && outcome.status !== "accepted"',
    tests: AT_NODE,
  },
  {
    tag: "one call",
    name: "a call lives for 30 s whatever its caller allows",
    file: "src/client/submit/lifetime.ts",
    find: "Math.max(wantedMs, SHORT_LIFETIME_MS)",
    replace: "SHORT_LIFETIME_MS",
    tests: LIFETIME,
  },
  {
    tag: "one call",
    name: "the client blames a clock that is right",
    file: "src/client/submit/submission.ts",
    find: " || !seemsValid",
    replace: "",
    tests: LIFETIME,
  },
];
