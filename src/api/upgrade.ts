/** Routes for fetching an application's code and test-running its upgrade before the producers approve it. */
import { z } from "zod";
import { VERSION_MAX } from "../../chain/versions.ts";
import { route } from "./route.ts";
import { type AnswerOf, count, height, hex, time, wholeNumber } from "./schemas.ts";

export type UpgradeTrial = AnswerOf<typeof trialSchema>;
export type BackgroundTrial = AnswerOf<typeof backgroundSchema>;
export type LateRepetition = AnswerOf<typeof lateRepetitionSchema>;
export type CheckedCalls = AnswerOf<typeof checkedCallsSchema>;
export type EntryCheck = AnswerOf<typeof entryCheckSchema>;
export type Misfits = AnswerOf<typeof misfitsSchema>;
export type ChangedEntry = AnswerOf<typeof changedEntrySchema>;
export type FieldChange = AnswerOf<typeof fieldChangeSchema>;
export type Loss = AnswerOf<typeof lossSchema>;
export type TrialProgress = AnswerOf<typeof progressSchema>;
export type TrialStep = Omit<TrialProgress, "application" | "code">;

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
    text: "//// cairn packed 4 ...",
  },
  errors: ["NO_CODE"],
});

/** The commands of release 0.8.0 refuse an answer without this field. */
const isFullCountSchema = z.boolean().describe("always true");

const backgroundSchema = z.object({
  switchMs: count.describe("estimated time for which the old version still serves, on an idle chain"),
  totalMs: count.describe("estimated time of the whole migration, on an idle chain"),
  counted: isFullCountSchema,
  collections: z.array(z.object({ name: z.string(), entries: count, tried: count })),
});

const misfitsSchema = z.object({ count, examples: z.array(z.string()).describe("the first few") });

const checkedCallsSchema = z.object({
  count,
  checked: count,
  refused: count.describe("checked calls whose operation or job the code lacks, or whose input it does not take"),
  examples: z.array(z.object({ key: z.string(), message: z.string() })),
  ending: misfitsSchema
    .optional()
    .describe(
      "accepted calls that would fail, because the code would run them with another input, or because they newly fail in a dry run; the runs of an operation stop after a few failures",
    ),
  changed: misfitsSchema
    .optional()
    .describe("accepted calls that would run with another input than under the code in force"),
});

const lateRepetitionSchema = z.object({ key: z.string(), scheduledFor: time });

const requestsSchema = z.object({
  ending: z.record(z.string(), count),
  outlasting: z.record(z.string(), count),
  partiesChecked: z.boolean().describe("false: an outlasting request still ends if it gets other parties"),
  counted: isFullCountSchema,
});

const entryCheckSchema = z.object({
  collections: z
    .array(z.object({ name: z.string(), entries: count, schema: z.boolean(), indexes: z.array(z.string()) }))
    .describe("the collections whose entries were all checked, and against what"),
  withoutSchema: z
    .array(z.string())
    .describe("the application's own collections that have entries, but no schema to check them"),
  unchecked: z.array(z.string()).describe("what else was left out, and why"),
  misfits: misfitsSchema.describe("the faults that make the trial fail"),
  earlierMisfits: misfitsSchema.describe("the faults that the code in force has, too"),
  tolerated: misfitsSchema.optional().describe("only from release 0.8.0: the faults by schemas of Zod 3.23 or older"),
  newerFields: misfitsSchema
    .optional()
    .describe("when the chain goes back to earlier code: entries with fields that it lacks"),
});

const fieldChangeSchema = z.object({
  field: z.string().describe("its path; empty for the whole value"),
  before: z.string().optional().describe("JSON, cut after 100 characters; absent if the field is new"),
  after: z.string().optional().describe("absent if the field vanishes"),
});

const vanishedFieldSchema = z.object({
  collection: z.string(),
  field: z.string(),
  entries: count.describe("entries that lose the field"),
  alone: count.describe("those of them that get no new field"),
  key: z.unknown().describe("of the first one"),
});

const lossSchema = z.object({
  kind: z.string().describe("fields, entries, history, requests, reservations, calls or roles"),
  name: z.string().describe("as the option loses of upgradeFrom lists it"),
  isDeclared: z.boolean().describe("false: propose and approve refuse the code"),
  text: z.string().describe("says what is lost"),
});

const changedEntrySchema = z.object({
  collection: z.string(),
  key: z.unknown(),
  before: z.string().optional().describe("JSON, cut after 1,000 characters; absent if the entry is added"),
  after: z.string().optional().describe("absent if the entry is deleted"),
  fields: z.array(fieldChangeSchema).optional().describe("the first fields that differ"),
});

const trialSchema = z.object({
  application: count.describe("the version that was tried"),
  works: z.boolean().describe("whether the migration ends, and all entries fit. Other fields can still show harm"),
  because: z.string().optional().describe("why it does not work"),
  unfit: z.boolean().optional().describe("true: the sandbox of the newest rules refuses something in the code"),
  height: height.optional().describe("height of the state that was migrated"),
  durationMs: count.optional(),
  longestStepMs: count.optional().describe("longest time between two yields, in which a node can do nothing else"),
  collections: z
    .array(z.object({ name: z.string(), added: count, changed: count, deleted: count }))
    .optional()
    .describe("entries that the upgrade's block would add, change and delete; collections that stay are left out"),
  runtime: z
    .object({ from: z.string(), to: z.string() })
    .optional()
    .describe("present if the code has another runtime than the code in force: their releases of quickjs-wasi"),
  stopMs: count.optional().describe("estimated time for which all writes stop"),
  background: backgroundSchema.optional().describe("present if the migration goes on after the upgrade's block"),
  stalls: z.boolean().optional().describe("true: it fails in the background, and would wait for corrected code"),
  corrupts: z
    .boolean()
    .optional()
    .describe("true: it would convert entries twice, write them in two ways, or misread entries or an index"),
  entryCheck: entryCheckSchema.optional().describe("the check of all entries after the migration"),
  changedEntries: z.array(changedEntrySchema).optional().describe("the first few entries that the migration changes"),
  vanishedFields: z
    .array(vanishedFieldSchema)
    .optional()
    .describe("only from release 0.8.0: the fields that the migration takes from entries"),
  losses: z.array(lossSchema).optional().describe("the stored data and the waiting work that the upgrade loses"),
  beginsVersion: z.boolean().optional().describe("whether the code brings a new version, which can declare losses"),
  revisited: misfitsSchema.optional().describe("entries that a loop of the migration adds, and then converts again"),
  doubtsCodeInForce: z
    .boolean()
    .optional()
    .describe(
      "true: the code in force is missing, or its source files may be edited, so no comparison with it is reliable",
    ),
  waitingWorkCheck: z
    .object({
      steps: z
        .boolean()
        .describe(
          "false: a migration, or doubt about the code in force, has prevented the check of the calls' steps. It never covers the time of a migration",
        ),
    })
    .optional()
    .describe("the check of waiting calls, jobs and requests. Absent if the trial ends early or has nothing to run"),
  requestInputs: z
    .object({
      count: count.describe("waiting requests that the upgrade does not let expire"),
      ending: misfitsSchema.describe(
        "those that cannot run, because the code refuses or changes their input, or takes no approvals for it",
      ),
      changed: misfitsSchema.describe("those that would run with another input than under the code in force"),
    })
    .optional(),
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
    "The chain does not change. The trial runs in a thread, and checks all entries. One runs at a time; " +
    "concurrent requests for the same version share its result, so repeat a request that has timed out. " +
    "A trial ends if no request has waited for it for 10 s, or if it makes no progress for 4 minutes, and then fails.",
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

const progressSchema = z.object({
  application: count.describe("the version that is tried"),
  code: hex.optional(),
  phase: z.string().describe("starting, calls, building, converting or checking"),
  collection: z.string().optional(),
  done: count.describe("entries or calls of this phase"),
  total: count.describe("0 if it is unknown"),
});

export const trialProgressRoute = route({
  method: "GET",
  path: "/v1/upgrade/progress",
  right: "read",
  operationId: "trialProgress",
  tag: "application",
  summary: "How far the running trial of an upgrade has come",
  answer: z.object({ trial: progressSchema.nullable().describe("null if none runs") }),
  example: { trial: { application: 2, phase: "checking", collection: "tickets", done: 1_200, total: 30_000 } },
});
