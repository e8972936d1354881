/** Shows the files, packages and runtimes in which two packed files differ. */
import { posix } from "node:path";
import { type DifferenceSummary, type FileDifference, LIBRARY_NAME } from "../../governance/packedDifference.ts";
import { TYPES_MODULE } from "../../runtime/packing/reviewLayout.ts";
import { escapeForSingleLine, escapeMultiline, toPrintable } from "../../system/displayText.ts";
import { colourize, formatFields } from "../terminal.ts";

export function formatDifferenceSummary({ files, packages, runtime }: DifferenceSummary): string[] {
  const fileRows = files.map(({ path, change, added, removed }): [string, string] => {
    const counts = [added > 0 ? `+${added}` : [], removed > 0 ? `-${removed}` : []].flat().join(" ");
    return [`  ${change}`, `${toPrintable(path)} (${counts || "empty"})${describeOrigin(path)}`];
  });
  const packageRows = packages.map(({ name, from, to }): [string, string] => [
    `  ${toPrintable(name)}`,
    toPrintable(describePackageChange(name, from, to)),
  ]);
  return [
    files.length > 0 ? `These files differ:\n${formatFields(fileRows)}` : "No file differs",
    packages.length > 0
      ? `These packages differ. Names and versions are the proposer's claim; to check it, pack the sources and compare the hash:\n${formatFields(packageRows)}`
      : "No package differs",
    ...(runtime ? [`The runtime differs: quickjs-wasi ${runtime.from} -> ${runtime.to}`] : []),
  ];
}

function describeOrigin(path: string): string {
  if (posix.basename(path) === TYPES_MODULE) return ", the stored types as the proposer claims them";
  return path.startsWith("node_modules/") ? ", which cairn pack writes" : "";
}

function describePackageChange(name: string, from: readonly string[], to: readonly string[]): string {
  const [before, after] = [from.join(", "), to.join(", ")];
  if (from.length === 0) return `added ${after}`.trim();
  if (to.length === 0) return `removed ${before}`.trim();
  if (before !== after) return `${before} -> ${after}`;
  if (before !== "") return `${before}, with other code under the same version`;
  return name === LIBRARY_NAME ? "other code, as from another release or for other imports" : "other code";
}

/** Formats one file as a unified diff. */
export function formatFileDifference({ from, to, lines }: FileDifference): string {
  const header = [`--- ${from ?? "/dev/null"}`, `+++ ${to ?? "/dev/null"}`];
  const hunks = lines.map((line) => {
    const text = escapeMultiline(line);
    if (line.startsWith(" ")) return text;
    return colourize(line.startsWith("-") ? "red" : line.startsWith("+") ? "green" : "cyan", text);
  });
  return [...header.map((line) => colourize("bold", escapeForSingleLine(line))), ...hunks].join("\n");
}
