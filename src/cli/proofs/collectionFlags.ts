/** The flags and the report that `cairn collections prove` and `cairn collections verify` share. */
import { existsSync } from "node:fs";
import { fromBinaryString } from "../../../base/bytes.ts";
import type { Key } from "../../application/key.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import type { Moment } from "../../audit/collections/checkProof.ts";
import type { ProvenCollection } from "../../audit/collections/proofFile.ts";
import { computeBounds, describeSelection, type Selection } from "../../audit/collections/selection.ts";
import { formatKey, stringifyEscaped, toReadableKey } from "../../client/light/readableState.ts";
import type { GenesisFile } from "../../directory/genesisFile.ts";
import { formatUtcTime, toPrintable } from "../../system/displayText.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { parseHeightFlag, parseTime } from "../input.ts";
import { formatFields, printError, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { listTrustFields, toVerdictJson } from "./verifyProof.ts";

type SharedFlags = Omit<Flags["collectionsVerify"], "genesis">;

export function parseSelectionFlags(
  collection: string,
  { index, value, prefix, from, before }: SharedFlags,
): Selection {
  // Numbers have no prefixes, so digits are text here.
  const begin = /^["[]/.test(prefix ?? "") ? parseKey(prefix) : prefix || undefined;
  const selection = {
    collection,
    index,
    value: parseKey(value),
    prefix: begin,
    from: parseKey(from),
    before: parseKey(before),
  };
  unwrapOrFail(computeBounds(selection), "invalid");
  return selection;
}

function parseKey(text: string | undefined): Key | undefined {
  const json = parseStrictJson(text ?? "");
  if (json.ok) return json.value as Key;
  // A list whose quotes a shell has removed would otherwise select nothing.
  if (text?.startsWith("["))
    throw new Failure("invalid", `${text} ${json.error}: write a list as '["alba",7]', and such a text as '"[a]"'`);
  return text;
}

export function parseMomentFlags({ height, time }: SharedFlags): Moment {
  if (/^\d{4}-\d\d-\d\d$/.test(time ?? ""))
    throw new Failure(
      "invalid",
      `--time ${time}: add the time and the zone; in UTC, that day ends at ${time}T23:59:59.999Z`,
    );
  return {
    height: parseHeightFlag("--height", height),
    time: time === undefined ? undefined : parseTime("--time", time),
  };
}

export function requireNewFile(out: string): void {
  if (out === "-") throw new Failure("invalid", "--out must name a file, which appears only when it is complete");
  if (existsSync(out))
    throw new Failure("unavailable", `${out} exists already; delete it, or name another file with --out`);
}

export function printWarnings(warnings: readonly string[]): void {
  for (const warning of warnings) printError(`warning: ${toPrintable(warning)}`);
}

/**
 * Prints what a proof shows. The caller has compared `--time` with it.
 * @param disclosed the state keys outside the selection that the report names
 */
export function printProvenCollection(
  title: string,
  proven: ProvenCollection,
  genesis: GenesisFile,
  flags: SharedFlags,
  disclosed?: readonly string[],
): ExitStatus {
  const { selection, entries, verdict, next, applicationVersion, migrating } = proven;
  const { height, id, header } = verdict.proven;
  const { time } = parseMomentFlags(flags);
  const facts = {
    selection,
    entries,
    nextTime: next?.header.time ?? null,
    applicationVersion,
    migrating,
    file: flags.out,
    neighbours: disclosed?.map((key) => toReadableKey(fromBinaryString(key), undefined)),
  };
  return printResult(flags, { ...toVerdictJson(verdict, genesis), kind: "collection", ...facts }, () => {
    const fields = Object.entries({
      entries: `${entries}`,
      "as of": time === undefined ? "" : formatUtcTime(time),
      after: `block ${height} of ${formatUtcTime(header.time)}, ${id}${next ? "" : "; they may have changed since"}`,
      until: next ? `block ${next.height} of ${formatUtcTime(next.header.time)}` : "",
      migration: migrating
        ? `to version ${applicationVersion} is not shown to have ended: values may have an earlier form, and histories may lack its versions`
        : "",
      discloses: disclosed?.length
        ? `${disclosed.map(formatStateKey).join(" and ")}, from beside the selection; values appear only as hashes`
        : "",
    }).filter(([, text]) => text !== "");
    return `${title} ${describeSelection(selection)}\n\n${formatFields([...fields, ...listTrustFields(verdict, genesis)])}`;
  });
}

/** Formats any key of the state. One that belongs to no entry or index is shown as text, since it can have names in it. */
function formatStateKey(key: string): string {
  const bytes = fromBinaryString(key);
  const readable = toReadableKey(bytes, undefined);
  return readable.collection ? formatKey(readable) : stringifyEscaped(Buffer.from(bytes).toString());
}
