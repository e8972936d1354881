/** Problems that come from the application's own work: migrations and scheduled calls. */
import { type ProblemCode, PROBLEMS } from "../../api/codes.ts";
import type { Problem } from "../../api/node.ts";
import { describeUpgradeRetry } from "../../application/faultMessages.ts";
import type { CallFailure } from "./scheduledCallMonitor.ts";
import type { MigrationFacts } from "./migrationMonitor.ts";

export function describeMigration({ status, isSkipped }: MigrationFacts): Problem {
  const { version, serving, phase, entries, collection, failure } = status;
  const facts = { version, phase, entries };
  const subject = `the migration to version ${version} of the application`;
  const done = `${entries.toLocaleString("en-US")} entries are done${collection === undefined ? "" : `, at present in ${collection}`}`;
  switch (phase) {
    case "blocking": {
      const message = `writes wait for ${subject}: ${entries === 0 ? "another producer executes it" : done}`;
      const action = "Wait, and restart no node: it would begin the migration again. Reads go on.";
      return makeProblem("MIGRATION_STOPS_WRITES", message, action, facts);
    }
    case "building": {
      const action = `No action is needed. Version ${serving} serves until that is done.`;
      return makeProblem("MIGRATING", `${subject} checks entries and builds indexes: ${done}`, action, facts);
    }
    case "converting": {
      const action = `No action is needed. Version ${serving} serves already.`;
      return makeProblem("MIGRATING", `${subject} rewrites the stored entries: ${done}`, action, facts);
    }
    case "failed": {
      const message = `${subject} has failed: ${failure ?? "the log of that time says why"}`;
      const fix = isSkipped ? describeUpgradeRetry(version, serving) : "Correct the code, which can keep its version";
      const how = serving === version ? ", with --upgrade if the entry exceeds a limit" : "";
      const action = `Version ${serving} serves, and no data is lost. ${fix}. Then pack and propose it${how}.`;
      return makeProblem("MIGRATION_FAILED", message, action, facts);
    }
  }
}

export function describeCallFailure({ subject, transaction, time, reason }: CallFailure): Problem {
  const message = `${subject} has failed: ${reason}`;
  const action =
    'Fix the cause, and have the application run it again. See "A call or job has failed" in monitoring.md.';
  return makeProblem("SCHEDULED_CALL_FAILED", message, action, { transaction, time });
}

function makeProblem(code: ProblemCode, message: string, action: string, facts: Problem["facts"]): Problem {
  return { code, severity: PROBLEMS[code].severity, message, action, facts };
}
