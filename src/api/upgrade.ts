/** Routes for fetching an application's code and test-running its upgrade before the producers approve it. */
import { z } from "zod";
import { VERSION_MAX } from "../../chain/versions.ts";
import { route } from "./route.ts";
import { type AnswerOf, count, height, hex, time, wholeNumber } from "./schemas.ts";

export type UpgradeTrial = AnswerOf<typeof trialSchema>;
export type BackgroundTrial = AnswerOf<typeof backgroundSchema>;
export type LateRepetition = AnswerOf<typeof lateRepetitionSchema>;
export type CheckedCalls = AnswerOf<typeof checkedCallsSchema>;

const codeHash = z.string().regex(/^[0-9a-f]{64}$/, "must be 64 lower-case hex digits");

const EXAMPLE_HASH = "c0de".repeat(16);

export const codeRoute = route({
  method: "GET",
  path: "/v1/code/:hash",
  right: "read",
  operationId: "code",
  tag: "application",
  summary: "A packed application that this node has installed or received",
  description:
    "A node fetches the files that the chain or an open proposal names from its peers. Trusted code runs only if it is installed.",
  params: z.object({ hash: codeHash.meta({ description: "SHA-256 of the file", example: EXAMPLE_HASH }) }),
  answer: z.object({
    code: hex,
    name: z.string().describe("of the application"),
    version: count,
    isolated: z.boolean().describe("whether it runs isolated, so that it needs no consent"),
    installed: z.boolean().describe("whether the operator has consented to it, or the chain has named isolated code"),
    text: z.string().describe("the file; code is the SHA-256 of its UTF-8"),
  }),
  example: {
    code: EXAMPLE_HASH,
    name: "tickets",
    version: 2,
    isolated: true,
    installed: false,
    text: "//// cairn packed 2 ...",
  },
  errors: ["NO_CODE"],
});

const isFullCountSchema = z.boolean().describe("false: there are more than the trial could count in its time");

const backgroundSchema = z.object({
  switchMs: count.describe("estimated time for which the old version still serves, on an idle chain"),
  totalMs: count.describe("estimated time of the whole migration, on an idle chain"),
  counted: isFullCountSchema,
  collections: z
    .array(z.object({ name: z.string(), entries: count, tried: count }))
    .describe("a large collection is tried by samples"),
});

const checkedCallsSchema = z.object({
  count,
  checked: count,
  refused: count.describe("checked calls whose operation or job the code lacks, or whose input it does not take"),
  examples: z.array(z.object({ key: z.string(), message: z.string() })),
});

const lateRepetitionSchema = z.object({ key: z.string(), scheduledFor: time });

const requestsSchema = z.object({
  ending: z.record(z.string(), count),
  outlasting: z.record(z.string(), count),
  partiesChecked: z.boolean().describe("false: an outlasting request still ends if it gets other parties"),
  counted: isFullCountSchema,
});

const trialSchema = z.object({
  application: count.describe("the version that was tried"),
  works: z.boolean(),
  because: z.string().optional().describe("why it does not work"),
  unfit: z.boolean().optional().describe("true: the sandbox of the newest rules refuses something in the code"),
  height: height.optional().describe("height of the state that was migrated"),
  durationMs: count.optional(),
  longestStepMs: count.optional().describe("longest time between two yields, in which a node can do nothing else"),
  collections: z
    .array(z.object({ name: z.string(), added: count, changed: count, deleted: count }))
    .optional()
    .describe("entries that the upgrade's block would add, change and delete; collections that stay are left out"),
  stopMs: count.optional().describe("estimated time for which all writes stop"),
  background: backgroundSchema.optional().describe("present if the migration goes on after the upgrade's block"),
  stalls: z.boolean().optional().describe("true: it fails in the background, and would wait for corrected code"),
  corrupts: z
    .boolean()
    .optional()
    .describe("true: it would convert entries twice, write them in two ways, or misread an index"),
  waitingCalls: checkedCallsSchema.optional().describe("scheduled calls, repeating calls and running jobs"),
  lateRepetitions: z
    .array(lateRepetitionSchema)
    .optional()
    .describe("one waiting run of each operation that the code repeats sooner; such runs keep their times"),
  failedCalls: checkedCallsSchema.optional().describe("calls and jobs that have failed, and could be retried"),
  requests: requestsSchema.optional().describe("numbers of the waiting requests of accounts, by operation"),
});

export const tryUpgradeRoute = route({
  method: "POST",
  path: "/v1/upgrade/trial",
  right: "write",
  operationId: "tryUpgrade",
  tag: "application",
  summary: "Tries the migration of a version of the application on a copy of the irreversible state",
  description:
    "The chain does not change. The trial runs in a thread, and ends after 4 minutes at the latest. One " +
    "runs at a time; concurrent requests for the same version share its result.",
  query: z.strictObject({
    application: wholeNumber(1, VERSION_MAX)
      .optional()
      .meta({ description: "the version; by default the newest one that this node has", example: "2" }),
    code: codeHash.optional().meta({
      description: "hash of an isolated or installed file; by default the code in force",
      example: EXAMPLE_HASH,
    }),
    rules: wholeNumber(1, VERSION_MAX)
      .optional()
      .meta({ description: "version of the rules, if the proposal brings a newer one", example: "7" }),
    only: z.enum(["rules"]).optional().meta({
      description: "rules: tries the code in force under the newest rules, without a migration",
      example: "rules",
    }),
  }),
  answer: trialSchema,
  example: {
    application: 2,
    works: true,
    height: 2,
    durationMs: 12,
    longestStepMs: 1,
    collections: [{ name: "tickets", added: 0, changed: 1, deleted: 0 }],
  },
  errors: ["NO_VERSION", "NOT_IMPLEMENTED"],
});
