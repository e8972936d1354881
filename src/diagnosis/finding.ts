/** The result of a check of a node. */
import type { Problem } from "../api/node.ts";

/** The result of one check. Severity `critical` means that the node cannot start or cannot work. */
export interface Finding {
  readonly check: string;
  readonly severity: "ok" | Problem["severity"];
  readonly message: string;
  /** The next step for the operator. Absent if there is none, or if the message already states it. */
  readonly action?: string;
}

export function toFinding(check: string, { severity, message, action }: Problem): Finding {
  return { check, severity, message, action };
}
