/** `cairn doctor DIR`: prints the diagnosis of a node. */
import { diagnoseNode } from "../../diagnosis/diagnose.ts";
import type { Finding } from "../../diagnosis/finding.ts";
import { toPrintable } from "../../system/displayText.ts";
import { collectConfigSources } from "../setup/config.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { formatFields, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export async function doctorCommand(dir: string, flags: Flags["doctor"]): Promise<ExitStatus> {
  const findings: Finding[] = [];
  for await (const finding of diagnoseNode(dir, collectConfigSources(flags))) findings.push(finding);
  const isWrong = findings.some(({ severity }) => severity === "critical");
  printResult(flags, { ok: !isWrong, findings }, () => formatFindings(findings));
  return isWrong ? EXIT.no : EXIT.ok;
}

function formatFindings(findings: readonly Finding[]): string {
  const checks = Math.max(...findings.map(({ check }) => check.length));
  return formatFields(
    findings.flatMap(({ check, severity, message, action }) => [
      [severity, `${check.padEnd(checks)}  ${toPrintable(message)}`] as const,
      ...(action === undefined ? [] : [["", `${" ".repeat(checks)}  ${toPrintable(action)}`] as const]),
    ]),
  );
}
