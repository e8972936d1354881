/** `cairn pack` and `cairn code`: make a packed application, fetch it from a node, and install it in a node's directory. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { codeRoute } from "../../api/upgrade.ts";
import { APPLICATION_NAMES } from "../../application/loading/applicationByName.ts";
import { loadPacked, resolveSource } from "../../application/loading/loadApplication.ts";
import type { OldFormUse } from "../../application/oldForm.ts";
import type { PackedApplication } from "../../application/packing/bundle.ts";
import { explainFailure, type PackFailure, packIsolated } from "../../application/packing/packIsolated.ts";
import { packTrusted } from "../../application/trusted/packTrusted.ts";
import { decodePacked, isPackedFile, type Packed, readPacked } from "../../application/loading/packedFile.ts";
import { call } from "../../client/call.ts";
import { producersRoute } from "../../api/node.ts";
import { ClientError } from "../../client/index.ts";
import { codeFile, findCode } from "../../directory/codeFiles.ts";
import { onceArrived } from "../../governance/arrival.ts";
import { installCode } from "../../governance/consent.ts";
import { proposalsAt } from "../../governance/published.ts";
import { asHex, printable } from "../../system/shownText.ts";
import { whyNotWritten } from "../../system/systemError.ts";
import { writeWhole } from "../../system/wholeFile.ts";
import { answerOf, type ClientFlags, clientOf } from "../client.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { locateApplication } from "../setup/project.ts";
import { fields, printError, printResult } from "../terminal.ts";

const HASH = /^[0-9a-f]{64}$/;

interface OutFlags {
  readonly out?: string;
  readonly json?: boolean;
}

export async function packCommand(
  module: string | undefined,
  flags: OutFlags & { readonly trusted?: boolean },
): Promise<ExitStatus> {
  const { packed, packages, outside } = await pack(findEntry(module), flags.trusted !== true);
  for (const path of packed.isIsolated ? [] : outside) {
    const harm = "A call such as Date.now() there goes unnoticed, and halts nodes. Move the file into the project";
    printError(`warning: ${path} lies outside the project, so it runs like a package, without the sandbox. ${harm}`);
  }
  const file = writePacked(flags.out ?? `${packed.name}-${packed.version}.cairn`, packed);
  return printResult(flags, { ...factsOf(file, packed), packages }, () =>
    fields([...linesOf(file, packed), ["packages", packages.join(", ") || "none"]]),
  );
}

/** Finds the file that exports the application. Throws CliError 2. */
function findEntry(module: string | undefined): string {
  if (/(?:^|\s)(?:-C|--conditions|--preserve-symlinks)\b/.test(process.env["NODE_OPTIONS"] ?? ""))
    throw new CliError(
      EXIT.usage,
      "NODE_OPTIONS changes how imports are resolved, and thus the hash; unset it for cairn pack",
    );
  // A path such as src/application.ts would be taken for the name of a package.
  const isFile = module !== undefined && /\.m?[jt]s$/.test(module) && existsSync(module);
  const named = locateApplication(isFile ? resolve(module) : module);
  if (named === undefined)
    throw new CliError(
      EXIT.usage,
      "no package.json names an application here; name it: cairn pack ./src/application.ts",
    );
  const { name, folder } = named;
  if (APPLICATION_NAMES.includes(name) || isPackedFile(resolve(folder, name)))
    throw new CliError(EXIT.usage, `${name} is built in or packed already; name its source file`);
  return orThrow(resolveSource(name, folder), EXIT.usage);
}

async function pack(file: string, isIsolated: boolean): Promise<PackedApplication> {
  const explain = (failure: PackFailure): string =>
    failure.code === "notBundled" ? failure.message : explainFailure(failure, "--trusted");
  const refusal = (why: string | PackFailure): CliError =>
    new CliError(EXIT.usage, `application ${file}: ${typeof why === "string" ? why : explain(why)}`);
  const result = isIsolated ? packIsolated({ file, findsOldForm: true }) : await packTrusted(file);
  if (!result.ok) throw refusal(result.error);
  const made = result.value;
  // A package may need a file that it does not import, or a module of Node.js.
  const loaded = orThrow(loadPacked(made.packed), EXIT.usage);
  if (isIsolated && loaded.unfit !== undefined)
    throw refusal({ code: "notIsolated", message: printable(loaded.unfit) });
  if (made.oldForm !== undefined) refuseOldForm(made.oldForm);
  else printError("warning: the inherited operations and queries exceed the engine's limits in a trial; test them");
  if (isIsolated && loaded.describe?.().collections === undefined)
    printError(
      "warning: nodes cannot describe this application, so they list none of its collections, and run it slowly. " +
        "A schema is too large, or has a default that reads the clock or never returns",
    );
  return made;
}

/** Throws CliError 2 if an inherited operation or query uses what a later version has removed. */
function refuseOldForm(uses: readonly OldFormUse[]): void {
  const lineOf = ({ call, kind, name, collection, version, isSeen }: OldFormUse): string =>
    printable(
      `the inherited ${call} ${isSeen ? "uses" : "may use"} the ${kind} ${name} of ${collection}, which version ${version} removes`,
    );
  for (const use of uses) if (!use.isSeen) printError(`warning: ${lineOf(use)}`);
  const seen = uses.filter(({ isSeen }) => isSeen).map(lineOf);
  if (seen.length > 0)
    throw new CliError(EXIT.usage, [...seen, "Define each of them again in the newest version"].join("\n"));
}

export async function codeFetchCommand(hash: string, flags: ClientFlags & OutFlags): Promise<ExitStatus> {
  if (!/^[0-9a-f]{12,64}$/.test(asHex(hash)))
    throw new CliError(EXIT.usage, `${hash}: the hash of a packed application has 64 hex digits; give at least 12`);
  const code = await wholeHash(asHex(hash), flags);
  const packed = await fetchCode(code, flags);
  const file = writePacked(flags.out ?? `${packed.name}-${packed.version}-${code.slice(0, 12)}.cairn`, packed);
  return printResult(flags, factsOf(file, packed), () => fields(linesOf(file, packed)));
}

export async function codeInstallCommand(dir: string, given: string, flags: ClientFlags): Promise<ExitStatus> {
  const code = asHex(given);
  const packed =
    HASH.test(code) && !existsSync(given)
      ? flags.url === undefined
        ? await onceArrived(() => findCode(dir, code))
        : (findCode(dir, code) ?? (await fetchCode(code, flags)))
      : orThrow(readPacked(given), EXIT.usage);
  if (packed === undefined) {
    const remedy = "wait until the node has fetched it, name the packed file instead, or name another node with --url";
    throw new CliError(EXIT.no, `${dir} has not received the code ${code}; ${remedy}`);
  }
  installCode(dir, packed);
  const file = codeFile(dir, "installed", packed.code);
  const text = `${fields(linesOf(file, packed))}\n\nThe node runs this code once the chain names it. It needs no restart.`;
  return printResult(flags, factsOf(file, packed), () => text);
}

/** Completes the beginning of a hash by the code that a node's chain and proposals name. Throws CliError. */
async function wholeHash(start: string, flags: ClientFlags): Promise<string> {
  if (HASH.test(start)) return start;
  const client = clientOf(flags);
  const now = await answerOf(call(client, producersRoute, {}));
  const { proposals = [] } = (await proposalsAt(client)) ?? {};
  const named = [
    ...[now, now.waiting, now.change].map((each) => each?.terms?.code),
    ...proposals.flatMap(({ difference: { code } }) => [code?.from, code?.to]),
  ];
  const [code, other] = new Set(named.filter((each) => each?.startsWith(start)));
  if (typeof code === "string" && other === undefined) return code;
  const what = other === undefined ? "no code that is in force or proposed" : "more than one file";
  throw new CliError(EXIT.no, `${what} has a hash that begins with ${start}; give all 64 digits`);
}

/** Fetches a file from a node, and checks its hash. Throws CliError. */
export async function fetchCode(code: string, flags: ClientFlags): Promise<Packed> {
  const unlessMissing = (error: unknown): undefined => {
    if (error instanceof ClientError && error.details.nodeCode === "NO_CODE") return undefined;
    throw error;
  };
  const client = clientOf(flags);
  const answer = await onceArrived(() =>
    answerOf(call(client, codeRoute, { params: { hash: code } }).catch(unlessMissing)),
  );
  if (answer === undefined) {
    const remedy = "Compare the hash with the proposal in cairn producers, or ask another node with --url";
    throw new CliError(EXIT.no, `the node has no packed application with the hash ${code}\n${remedy}`);
  }
  const packed = decodePacked(Buffer.from(answer.text));
  if (packed.ok && packed.value.code === code) return packed.value;
  throw new CliError(
    EXIT.no,
    `the node has sent a file that does not have the hash ${code}; ask another node with --url`,
  );
}

function writePacked(file: string, { bytes }: Packed): string {
  if (existsSync(file) && !isPackedFile(file))
    throw new CliError(EXIT.usage, `${file} exists and is not a packed application; name another file with --out`);
  try {
    writeWhole(file, bytes);
    return file;
  } catch (error) {
    throw new CliError(EXIT.unreachable, whyNotWritten(file, error));
  }
}

function factsOf(file: string, { name, version, isIsolated, code, bytes }: Packed) {
  return { file, name, version, isolated: isIsolated, code, bytes: bytes.length };
}

function linesOf(
  file: string,
  { name, version, isIsolated, changesProducers, code, bytes }: Packed,
): [string, string][] {
  return [
    ["file", `${file}, ${Math.ceil(bytes.length / 1000)} kB`],
    ["application", `${name}, version ${version}`],
    [
      "runs",
      isIsolated
        ? `isolated${changesProducers ? ", and may change the producers" : ""}`
        : "as trusted code, with all rights of the node",
    ],
    ["code", code],
  ];
}
