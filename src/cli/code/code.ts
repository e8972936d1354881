/** `cairn code`: fetches a packed application from a node, and installs it in a node's directory. */
import { existsSync } from "node:fs";
import { codeRoute } from "../../api/upgrade.ts";
import { decodePackedFile, type Packed, readPacked } from "../../runtime/loading/packedFile.ts";
import { callRoute } from "../../client/callRoute.ts";
import { producersRoute } from "../../api/node.ts";
import { ClientError } from "../../client/index.ts";
import { getCodePath, findCode } from "../../directory/codeFiles.ts";
import { pollForCode } from "../../governance/pollForCode.ts";
import { installCode } from "../../governance/codeConsent.ts";
import { fetchProposals } from "../../governance/publishedProposals.ts";
import { normalizeHex } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient } from "../client.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { formatFields, printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { toPackedJson, listPackedFileSummary, writePackedFile } from "./packedOutput.ts";

const HASH_PATTERN = /^[0-9a-f]{64}$/;

export async function codeFetchCommand(hash: string, flags: Flags["fetch"]): Promise<ExitStatus> {
  if (!/^[0-9a-f]{12,64}$/.test(normalizeHex(hash)))
    throw new CliError(EXIT.usage, `${hash}: the hash of a packed application has 64 hex digits; give at least 12`);
  const code = await expandHashPrefix(normalizeHex(hash), flags);
  const packed = await fetchCode(code, flags);
  const file = writePackedFile(flags.out ?? `${packed.name}-${packed.version}-${code.slice(0, 12)}.cairn`, packed);
  return printResult(flags, toPackedJson(file, packed), () => formatFields(listPackedFileSummary(file, packed)));
}

export async function codeInstallCommand(dir: string, given: string, flags: ClientFlags): Promise<ExitStatus> {
  const code = normalizeHex(given);
  const packed =
    HASH_PATTERN.test(code) && !existsSync(given)
      ? flags.url === undefined
        ? await pollForCode(() => findCode(dir, code))
        : (findCode(dir, code) ?? (await fetchCode(code, flags)))
      : orThrow(readPacked(given), EXIT.usage);
  if (packed === undefined) {
    const remedy = "wait until the node has fetched it, name the packed file instead, or name another node with --url";
    throw new CliError(EXIT.no, `${dir} has not received the code ${code}; ${remedy}`);
  }
  installCode(dir, packed);
  const file = getCodePath(dir, "installed", packed.code);
  const text = `${formatFields(listPackedFileSummary(file, packed))}\n\nThe node runs this code once the chain names it. It needs no restart.`;
  return printResult(flags, toPackedJson(file, packed), () => text);
}

/** Expands a hash prefix to the full hash of code that is in force or proposed. Throws CliError. */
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
  throw new CliError(EXIT.no, `${what} has a hash that begins with ${start}; give all 64 digits`);
}

/** Fetches a packed application from a node, and verifies its hash. Throws CliError. */
async function fetchCode(code: string, flags: ClientFlags): Promise<Packed> {
  const unlessMissing = (error: unknown): undefined => {
    if (error instanceof ClientError && error.details.nodeCode === "NO_CODE") return undefined;
    throw error;
  };
  const client = createCliClient(flags);
  const answer = await pollForCode(() => callRoute(client, codeRoute, { params: { hash: code } }).catch(unlessMissing));
  if (answer === undefined) {
    const remedy = "Compare the hash with the proposal in cairn producers, or ask another node with --url";
    throw new CliError(EXIT.no, `the node has no packed application with the hash ${code}\n${remedy}`);
  }
  const packed = decodePackedFile(Buffer.from(answer.text));
  if (packed.ok && packed.value.code === code) return packed.value;
  throw new CliError(
    EXIT.no,
    `the node has sent a file that does not have the hash ${code}; ask another node with --url`,
  );
}
