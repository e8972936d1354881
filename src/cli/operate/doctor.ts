/** `cairn doctor DIR`: prints the diagnosis of a node. */
import { findingsOf } from "../../diagnosis/diagnose.ts";
import type { Finding } from "../../diagnosis/finding.ts";
import { printable } from "../../system/shownText.ts";
import { settingSources } from "../setup/config.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { fields, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export async function doctorCommand(dir: string, flags: Flags["doctor"]): Promise<ExitStatus> {
  const findings: Finding[] = [];
  for await (const finding of findingsOf(dir, settingSources(flags))) findings.push(finding);
  const isWrong = findings.some(({ severity }) => severity === "critical");
  printResult(flags, { ok: !isWrong, findings }, () => findingsText(findings));
  return isWrong ? EXIT.no : EXIT.ok;
}

function findingsText(findings: readonly Finding[]): string {
  const checks = Math.max(...findings.map(({ check }) => check.length));
  return fields(
    findings.flatMap(({ check, severity, message, action }) => [
      [severity, `${check.padEnd(checks)}  ${printable(message)}`] as const,
      ...(action === undefined ? [] : [["", `${" ".repeat(checks)}  ${printable(action)}`] as const]),
    ]),
  );
}
