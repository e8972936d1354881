/** One audit round: fetches a proof of each node's head block, and compares the proofs. */
import { type LightClient, LightError, type NodeReport, type SyncReport } from "../client/light/index.ts";
import type { AuditLog } from "./auditLog.ts";

/** The audit verdicts about a node that an operator must investigate. */
export const ALARMING_FINDINGS: ReadonlySet<NodeReport["verdict"]> = new Set(["lying", "wentBack", "forked"]);

/** The outcome of an audit round. The kind is `nothing` if no node returned a valid proof of its head. */
export type AuditRound =
  | { readonly kind: "report"; readonly report: SyncReport }
  | {
      readonly kind: "nothing";
      readonly why: string;
      readonly nodes: LightError["details"]["nodes"];
      readonly reports: readonly NodeReport[];
    };

/** Syncs the light client once, and saves the verified head in the audit log. */
export async function runAuditRound(
  light: LightClient,
  log?: AuditLog,
): Promise<AuditRound | { readonly kind: "forked"; readonly error: LightError }> {
  try {
    const report = await light.sync();
    log?.saveHead(report.head, light.state);
    return { kind: "report", report };
  } catch (error) {
    if (!(error instanceof LightError)) throw error;
    if (error.code === "FORKED") return { kind: "forked", error };
    const { nodes, reports = [] } = error.details;
    return { kind: "nothing", why: error.message, nodes, reports };
  }
}

export function getNodeReports(round: AuditRound): readonly NodeReport[] {
  return round.kind === "report" ? round.report.nodes : round.reports;
}
