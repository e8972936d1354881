/**
 * Trusted code uses the library of the node that runs it, and an older library ignores an option that it does not know.
 * Such an option therefore needs rules that the older release cannot run.
 */
import type { Application } from "../../../chain/execution/application.ts";
import { TRUSTED_LOGIN_RULES, type Versions } from "../../../chain/versions.ts";
import type { DefinedApplication } from "../../application/define.ts";

/** The guard that the option `logins` adds has this source. An import would load accounts for every application. */
const LOGIN_GUARD_SOURCE = "cairn-ledger/accounts/v2 logins";

/** Implements {@link Application.findRulesConflict}. Earlier versions count, because an upgrade can pass through them. */
export function findRulesConflict(newest: Application, { rules, application }: Versions): string | undefined {
  if (rules >= TRUSTED_LOGIN_RULES) return undefined;
  for (let each: Application | undefined = newest; isDefinedByLibrary(each); each = each.previous)
    if (each.version <= application && each.guardedBy(LOGIN_GUARD_SOURCE).length > 0)
      return `trusted code with the option logins needs version ${TRUSTED_LOGIN_RULES} of the rules, because release 0.5.0 computes other results`;
  return undefined;
}

/** This test avoids `instanceof`, because source files can import another copy of the library. */
function isDefinedByLibrary(application: Application | undefined): application is DefinedApplication<{}, {}, {}> {
  return application !== undefined && "guardedBy" in application;
}
