/** `cairn code`: fetches packed applications from a node, compares them, and installs them in a node's directory. */
import { existsSync } from "node:fs";
import { type Packed, readPacked } from "../../runtime/loading/packedFile.ts";
import { callRoute } from "../../client/callRoute.ts";
import { producersRoute } from "../../api/node.ts";
import { getCodePath, findCode, listCodeHashes } from "../../directory/codeFiles.ts";
import { downloadCode, pollForCode } from "../../governance/pollForCode.ts";
import { diffFiles, summarizeDifference } from "../../governance/packedDifference.ts";
import { installCode } from "../../governance/codeConsent.ts";
import { fetchProposals } from "../../governance/publishedProposals.ts";
import { normalizeHex } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient } from "../client.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { formatFields, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { formatDifferenceSummary, formatFileDifference } from "./formatDifference.ts";
import { describeIsolation, toPackedJson, listPackedFileSummary, writePackedFile } from "./packedOutput.ts";

const HASH_PATTERN = /^[0-9a-f]{64}$/;
const HASH_PREFIX_PATTERN = /^[0-9a-f]{12,64}$/;

export async function codeFetchCommand(hash: string, flags: Flags["fetch"]): Promise<ExitStatus> {
  if (!HASH_PREFIX_PATTERN.test(normalizeHex(hash)))
    throw new Failure("invalid", `${hash}: the hash of a packed application has 64 hex digits; give at least 12`);
  const code = await expandHashPrefix(normalizeHex(hash), flags);
  const packed = await fetchCode(code, flags);
  const file = writePackedFile(flags.out ?? `${packed.name}-${packed.version}-${code.slice(0, 12)}.cairn`, packed);
  return printResult(flags, toPackedJson(file, packed), () => formatFields(listPackedFileSummary(file, packed)));
}

export async function codeDiffCommand(old: string, next: string, flags: Flags["diff"]): Promise<ExitStatus> {
  const [before, after] = [await readFileOrHash(old, flags), await readFileOrHash(next, flags)];
  const [summary, files] = [summarizeDifference(before, after), diffFiles(before, after)];
  const [from, to] = [toPackedJson(old, before), toPackedJson(next, after)];
  const hunks = files.map(({ lines }) => lines);
  const json = { from, to, ...summary, files: summary.files.map((each, at) => ({ ...each, diff: hunks[at] })) };
  return printResult(flags, json, () => {
    const sides = [
      ["old", before],
      ["new", after],
    ] as const;
    const fields = sides.map(
      ([side, packed]) =>
        [
          side,
          `${packed.name}, version ${packed.version}, runs ${describeIsolation(packed)}, code ${packed.code}`,
        ] as const,
    );
    return [
      [formatFields(fields), ...formatDifferenceSummary(summary)].join("\n"),
      ...files.map(formatFileDifference),
    ].join("\n\n");
  });
}

/** Reads a packed file by its path, or by its hash from `--dir` or a node. Throws a Failure. */
async function readFileOrHash(given: string, flags: Flags["diff"]): Promise<Packed> {
  const [start, { dir }] = [normalizeHex(given), flags];
  if (existsSync(given) || !HASH_PREFIX_PATTERN.test(start)) return unwrapOrFail(readPacked(given), "invalid");
  if (dir === undefined) return fetchCode(await expandHashPrefix(start, flags), flags);
  const stored = [...listCodeHashes(dir, "installed"), ...listCodeHashes(dir, "received")];
  const [code, other] = new Set(stored.filter((each) => each.startsWith(start)));
  const packed = code === undefined || other !== undefined ? undefined : findCode(dir, code);
  if (packed !== undefined) return packed;
  const remedy = other === undefined ? "leave --dir out to ask a node" : "give all 64 digits";
  const what = other === undefined ? "no intact file" : "more than one file";
  throw new Failure("refused", `${dir} has ${what} whose hash begins with ${start}; ${remedy}`);
}

export async function codeInstallCommand(dir: string, given: string, flags: ClientFlags): Promise<ExitStatus> {
  const code = normalizeHex(given);
  const packed =
    HASH_PATTERN.test(code) && !existsSync(given)
      ? flags.url === undefined
        ? await pollForCode(() => findCode(dir, code))
        : (findCode(dir, code) ?? (await fetchCode(code, flags)))
      : unwrapOrFail(readPacked(given), "invalid");
  if (packed === undefined) {
    const remedy = "wait until the node has fetched it, name the packed file instead, or name another node with --url";
    throw new Failure("refused", `${dir} has not received the code ${code}; ${remedy}`);
  }
  installCode(dir, packed);
  const file = getCodePath(dir, "installed", packed.code);
  const text = `${formatFields(listPackedFileSummary(file, packed))}\n\nThe node runs this code once the chain names it. It needs no restart.`;
  return printResult(flags, toPackedJson(file, packed), () => text);
}

/** Expands a hash prefix to the full hash of code that is in force or proposed. Throws a Failure. */
async function expandHashPrefix(start: string, flags: ClientFlags): Promise<string> {
  if (HASH_PATTERN.test(start)) return start;
  const client = createCliClient(flags);
  const now = await callRoute(client, producersRoute, {});
  const { proposals } = await fetchProposals(client);
  const named = [
    ...[now, now.waiting, now.change].map((each) => each?.terms.code),
    ...proposals.flatMap(({ difference: { code } }) => [code?.from, code?.to]),
  ];
  const [code, other] = new Set(named.filter((each) => each?.startsWith(start)));
  if (typeof code === "string" && other === undefined) return code;
  const what = other === undefined ? "no code that is in force or proposed" : "more than one file";
  throw new Failure("refused", `${what} has a hash that begins with ${start}; give all 64 digits`);
}

/** Fetches a packed application from a node, and verifies its hash. Throws a Failure. */
async function fetchCode(code: string, flags: ClientFlags): Promise<Packed> {
  const client = createCliClient(flags);
  const packed = await pollForCode(() => downloadCode(client, code));
  if (packed !== undefined) return packed;
  const remedy = "Compare the hash with the proposal in cairn producers, or ask another node with --url";
  throw new Failure("refused", `the node has no packed application with the hash ${code}\n${remedy}`);
}
